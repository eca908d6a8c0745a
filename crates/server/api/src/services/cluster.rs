//! The Cluster service. The headers of its responses have no revision.

use gourl::EndpointUrl;
use membership::strict::Rule;
use membership::{ClusterVersion, Member};
use proto::etcdserverpb as pb;
use types::{EtcdError, NodeId, Revision};

use crate::call::Call;
use crate::error::Result;

pub(crate) async fn add(
    call: &mut Call,
    request: pb::MemberAddRequest,
) -> Result<pb::MemberAddResponse> {
    let urls = peer_urls(call, &request.peer_urls)?;
    let (member, members) =
        call.handle().add_member(&urls, request.is_learner, Rule::Quorum).await?;

    // The request has no ID, so the audit record gets the new member's ID here.
    if let Some(subjects) = &mut call.subjects {
        subjects.member = Some(member.id);
    }

    Ok(pb::MemberAddResponse {
        header: Some(call.header(Revision::ZERO)),
        member: Some(message(&member)),
        members: messages(&members),
    })
}

pub(crate) async fn remove(
    call: &mut Call,
    request: pb::MemberRemoveRequest,
) -> Result<pb::MemberRemoveResponse> {
    let members = call.handle().remove_member(NodeId(request.id)).await?;
    Ok(pb::MemberRemoveResponse {
        header: Some(call.header(Revision::ZERO)),
        members: messages(&members),
    })
}

pub(crate) async fn update(
    call: &mut Call,
    request: pb::MemberUpdateRequest,
) -> Result<pb::MemberUpdateResponse> {
    let urls = peer_urls(call, &request.peer_urls)?;
    let members = call.handle().update_member(NodeId(request.id), &urls).await?;
    Ok(pb::MemberUpdateResponse {
        header: Some(call.header(Revision::ZERO)),
        members: messages(&members),
    })
}

pub(crate) async fn list(
    call: &mut Call,
    request: pb::MemberListRequest,
) -> Result<pb::MemberListResponse> {
    let handle = call.handle();
    if request.linearizable {
        handle.linearize().await?;
    }
    let members = handle.membership().members.values().map(message).collect();
    Ok(pb::MemberListResponse { header: Some(call.header(Revision::ZERO)), members })
}

pub(crate) async fn promote(
    call: &mut Call,
    request: pb::MemberPromoteRequest,
) -> Result<pb::MemberPromoteResponse> {
    let members = call.handle().promote_member(NodeId(request.id), call.caller.token()).await?;
    Ok(pb::MemberPromoteResponse {
        header: Some(call.header(Revision::ZERO)),
        members: messages(&members),
    })
}

/// Validates the peer URLs of a request. They may have a path from cluster version 3.6 on.
fn peer_urls(call: &Call, urls: &[String]) -> Result<Vec<String>> {
    let takes_paths = call.handle().membership().version >= Some(ClusterVersion::V3_6);
    Ok(EndpointUrl::check_peer_urls(urls, takes_paths).map_err(|_| EtcdError::MemberBadURLs)?)
}

fn messages(members: &[Member]) -> Vec<pb::Member> {
    members.iter().map(message).collect()
}

fn message(member: &Member) -> pb::Member {
    pb::Member {
        id: member.id.0,
        name: member.name.clone(),
        peer_urls: member.peer_urls.clone(),
        client_urls: member.client_urls.clone(),
        is_learner: member.is_learner,
    }
}
