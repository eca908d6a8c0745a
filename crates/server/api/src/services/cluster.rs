//! The Cluster service. The headers of its responses have no revision.

use membership::Member;
use membership::strict::Rule;
use proto::etcdserverpb as pb;
use types::{EtcdError, NodeId, Revision};

use crate::call::Call;
use crate::error::Result;

pub(crate) async fn add(
    call: &mut Call,
    request: pb::MemberAddRequest,
) -> Result<pb::MemberAddResponse> {
    check_peer_urls(&request.peer_urls)?;
    let (member, members) =
        call.handle().add_member(&request.peer_urls, request.is_learner, Rule::Quorum).await?;
    call.subjects.iter_mut().for_each(|it| it.member = Some(member.id));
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
    check_peer_urls(&request.peer_urls)?;
    let members = call.handle().update_member(NodeId(request.id), &request.peer_urls).await?;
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

/// Checks that each peer URL has a known scheme, a host, a port and no path.
fn check_peer_urls(urls: &[String]) -> Result<()> {
    let good = |url: &String| {
        let rest = url.strip_prefix("http://").or_else(|| url.strip_prefix("https://"));
        let authority = rest.map(|rest| rest.strip_suffix('/').unwrap_or(rest));
        authority.is_some_and(|authority| {
            let port = authority.rsplit_once(':');
            !authority.contains('/')
                && port.is_some_and(|(host, port)| !host.is_empty() && port.parse::<u16>().is_ok())
        })
    };
    if urls.is_empty() || !urls.iter().all(good) {
        return Err(EtcdError::MemberBadURLs.into());
    }
    Ok(())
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn malformed_or_missing_peer_urls_are_refused() {
        let check = |url: &str| check_peer_urls(&[url.to_owned()]).is_ok();
        assert!(check("http://127.0.0.1:2380"));
        assert!(check("https://[::1]:2380"));
        for bad in
            ["", "127.0.0.1:2380", "http://host", "http://h:1/path", "ftp://h:1", "http://:1"]
        {
            assert!(!check(bad), "{bad}");
        }
        assert!(check_peer_urls(&[]).is_err());
    }
}
