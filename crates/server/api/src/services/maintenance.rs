//! The Maintenance service, except for snapshots.

use apply::{Machine, Response as Applied};
use membership::ClusterVersion;
use proto::etcdserverpb as pb;
use proto::etcdserverpb::alarm_request::AlarmAction;
use proto::etcdserverpb::downgrade_request::DowngradeAction;
use proto::membershippb::DowngradeInfoSetRequest;
use types::{EtcdError, NodeId, Revision};

use crate::call::Call;
use crate::error::Result;
use crate::reply;

pub(crate) async fn alarm(call: &mut Call, request: pb::AlarmRequest) -> Result<pb::AlarmResponse> {
    if request.action == i32::from(AlarmAction::Get) {
        call.handle().linearize().await?;
        let mut alarms = call.handle().with_machine(Machine::alarms).await;
        alarms.retain(|alarm| [pb::AlarmType::None.into(), alarm.alarm].contains(&request.alarm));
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
    let (seen, options) = (handle.status().await, handle.options());
    let mut errors = Vec::new();
    if seen.leader.is_none() {
        errors.push(EtcdError::NoLeader.text().to_owned());
    }
    errors.extend(seen.alarms.iter().map(alarm_text));
    let target =
        handle.with_machine(Machine::downgrade_target).await.map(|target| target.to_string());
    let storage_version =
        seen.cluster_version.filter(|it| !it.has_v2()).unwrap_or(ClusterVersion::V3_5);
    Ok(pb::StatusResponse {
        header: Some(reply::header(handle, seen.revision, seen.term)),
        version: handle.announced_version(),
        db_size: i64::try_from(seen.db_size).unwrap_or(i64::MAX),
        leader: seen.leader.unwrap_or_default().0,
        raft_index: seen.commit.0,
        raft_term: seen.term.0,
        raft_applied_index: seen.applied.0,
        errors,
        db_size_in_use: i64::try_from(seen.db_size_in_use).unwrap_or(i64::MAX),
        is_learner: seen.is_learner,
        storage_version: storage_version.to_string(),
        db_size_quota: options.quota_bytes,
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
    call.handle().defragment().await?;
    Ok(pb::DefragmentResponse { header: None })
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

/// Validates, starts or cancels a downgrade. Once it has started, the leader lowers the cluster
/// version, and ends the downgrade when all members report that version.
pub(crate) async fn downgrade(
    call: &mut Call,
    request: pb::DowngradeRequest,
) -> Result<pb::DowngradeResponse> {
    let action = DowngradeAction::try_from(request.action).map_err(|_| EtcdError::UnknownMethod)?;
    call.handle().linearize().await?;
    let (current, running) = call
        .handle()
        .with_machine(|machine| (machine.cluster_version(), machine.downgrade_target()))
        .await;
    let current = current.ok_or(EtcdError::ClusterVersionUnavailable)?;
    let change = if action == DowngradeAction::Cancel {
        running.map(|_| DowngradeInfoSetRequest::default())
    } else {
        let target = ClusterVersion::parse(&request.version)
            .or_else(|| ClusterVersion::parse(&format!("{}.0", request.version)))
            .ok_or(EtcdError::WrongDowngradeVersionFormat)?;
        if running.is_some() {
            return Err(EtcdError::DowngradeInProcess.into());
        }
        let previous = ClusterVersion::new(current.major, current.minor.saturating_sub(1));
        if target != previous || target < ClusterVersion::V3_4 {
            return Err(EtcdError::InvalidDowngradeTargetVersion.into());
        }
        let start = DowngradeInfoSetRequest { enabled: true, ver: target.to_string() };
        (action == DowngradeAction::Enable).then_some(start)
    };
    if change.is_some() {
        call.propose(|entry| entry.downgrade_info_set = change).await?;
    }
    Ok(pb::DowngradeResponse { header: Some(call.current_header()), version: current.to_string() })
}

/// Formats an alarm as Go prints the alarm's message, `memberID:5 alarm:NOSPACE `, with the
/// trailing space.
fn alarm_text(alarm: &pb::AlarmMember) -> String {
    format!("memberID:{} alarm:{} ", alarm.member_id, alarm.alarm().as_str_name())
}
