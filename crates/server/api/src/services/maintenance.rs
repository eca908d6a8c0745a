//! The Maintenance service, except for snapshots.

use apply::{Machine, Response as Applied};
use membership::ClusterVersion;
use proto::etcdserverpb as pb;
use proto::etcdserverpb::alarm_request::AlarmAction;
use runtime::Defragmented;
use types::error::GrpcCode;
use types::{EtcdError, NodeId, Revision};

use crate::call::Call;
use crate::error::{Error, Result};
use crate::reply;

pub(crate) async fn alarm(call: &mut Call, request: pb::AlarmRequest) -> Result<pb::AlarmResponse> {
    // Any user may list the alarms, which needs no log entry.
    if request.action == i32::from(AlarmAction::Get) {
        call.handle().linearize().await?;
        let mut alarms = call.handle().with_machine(Machine::alarms).await;
        if request.alarm != i32::from(pb::AlarmType::None) {
            alarms.retain(|alarm| alarm.alarm == request.alarm);
        }
        return Ok(pb::AlarmResponse { header: Some(call.current_header()), alarms });
    }

    call.authorize(|may| may.root()).await?;
    let done = call.propose(|entry| entry.alarm = Some(request)).await?;
    match (call.header_of(&done), done.response) {
        (header, Applied::Alarm(alarms)) => Ok(pb::AlarmResponse { header: Some(header), alarms }),
        (_, other) => Err(reply::mismatch(&other)),
    }
}

pub(crate) async fn status(call: &mut Call, _: pb::StatusRequest) -> Result<pb::StatusResponse> {
    let handle = call.handle();
    let seen = handle.status().await;

    let mut errors = Vec::new();
    if seen.leader.is_none() {
        errors.push(EtcdError::NoLeader.text().to_owned());
    }
    errors.extend(seen.alarms.iter().map(alarm_text));

    let target =
        handle.with_machine(Machine::downgrade_target).await.map(|target| target.to_string());
    Ok(pb::StatusResponse {
        header: Some(reply::header(handle, seen.revision, seen.term)),
        version: handle.client_version(),
        db_size: i64::try_from(seen.db_size).unwrap_or(i64::MAX),
        leader: seen.leader.unwrap_or_default().0,
        raft_index: seen.commit.0,
        raft_term: seen.term.0,
        raft_applied_index: seen.applied.0,
        errors,
        db_size_in_use: i64::try_from(seen.db_size_in_use).unwrap_or(i64::MAX),
        is_learner: seen.is_learner,
        storage_version: ClusterVersion::storage(seen.cluster_version).to_string(),
        db_size_quota: handle.options().quota_bytes,
        downgrade_info: Some(pb::DowngradeInfo {
            enabled: target.is_some(),
            target_version: target.unwrap_or_default(),
        }),
    })
}

pub(crate) async fn defragment(
    call: &mut Call,
    _: pb::DefragmentRequest,
) -> Result<pb::DefragmentResponse> {
    match call.handle().defragment().await? {
        Defragmented::Completely => Ok(pb::DefragmentResponse { header: None }),
        Defragmented::WithoutErasing => {
            Err(Error::new(GrpcCode::ResourceExhausted, Defragmented::NOT_ERASED))
        }
    }
}

pub(crate) async fn hash(call: &mut Call, _: pb::HashRequest) -> Result<pb::HashResponse> {
    let (hash, revision) = call.handle().hash().await?;
    Ok(pb::HashResponse { header: Some(call.header(revision)), hash })
}

pub(crate) async fn hash_kv(
    call: &mut Call,
    request: pb::HashKvRequest,
) -> Result<pb::HashKvResponse> {
    let (hash, current) = call.handle().hash_for_clients(Revision(request.revision)).await?;
    Ok(pb::HashKvResponse {
        header: Some(call.header(current)),
        hash: hash.hash,
        compact_revision: hash.compact_revision.0,
        hash_revision: hash.hash_revision.0,
    })
}

pub(crate) async fn move_leader(
    call: &mut Call,
    request: pb::MoveLeaderRequest,
) -> Result<pb::MoveLeaderResponse> {
    call.handle().move_leader(NodeId(request.target_id)).await?;
    Ok(pb::MoveLeaderResponse { header: None })
}

/// Formats an alarm as Go prints the alarm's message, `memberID:5 alarm:NOSPACE `, with the
/// trailing space.
fn alarm_text(alarm: &pb::AlarmMember) -> String {
    format!("memberID:{} alarm:{} ", alarm.member_id, alarm.alarm().as_str_name())
}
