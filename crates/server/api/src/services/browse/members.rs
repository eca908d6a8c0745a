//! The methods `Members` and `MakeLeader`.

use std::collections::BTreeMap;
use std::time::{Instant, SystemTime};

use diagnosis::{Examination, Observation, Report};
use futures_util::future::join_all;
use proto::etch as pb;
use runtime::{ArchiveProgress, Certificate, Handle, PeerStatus, Silence};
use types::error::GrpcCode;
use types::{EtcdError, NodeId};

use super::{catch_up, number};
use crate::call::Call;
use crate::error::{Error, Result};

/// Reports the state of all members, with findings. The members are asked again until
/// `Examination::assess` has a final result.
pub(crate) async fn members(call: &mut Call, _: pb::MembersRequest) -> Result<pb::MembersResponse> {
    let mut examination = Examination::default();
    let began = Instant::now();
    loop {
        let (mut cluster, mut observed) = survey(call.handle()).await;

        // Only root may see the names of keys and writers.
        if call.still_may(|may| may.root()).is_err() {
            for observation in observed.values_mut() {
                observation.report = observation.report.take().map(Report::without_names);
            }
        }

        match examination.assess(&mut cluster, &observed, began.elapsed()) {
            Some(interval) => tokio::time::sleep(interval).await,
            None => return Ok(cluster),
        }
    }
}

/// Asks all members for their state, once.
async fn survey(handle: &Handle) -> (pb::MembersResponse, BTreeMap<u64, Observation>) {
    let own = handle.status().await;
    let (members, compacted_revision) = handle
        .with_machine(|machine| {
            (machine.membership().members.clone(), machine.store().compacted_revision())
        })
        .await;
    let responses = join_all(members.values().map(|member| observe(handle, member))).await;

    let mut states = Vec::new();
    let mut observed = BTreeMap::new();
    for (member, (state, observation)) in members.values().cloned().zip(responses) {
        if let Some(observation) = observation {
            observed.insert(member.id.0, observation);
        }

        // An alarm applies to all members if it names no member or a removed one.
        let concerns = |id: u64| id == member.id.0 || members.keys().all(|known| known.0 != id);
        let alarms = own.alarms.iter().filter(|alarm| concerns(alarm.member_id));
        states.push(pb::MemberState {
            id: member.id.0,
            alarms: alarms.map(|alarm| alarm.alarm().as_str_name().to_owned()).collect(),
            name: member.name,
            client_urls: member.client_urls,
            peer_urls: member.peer_urls,
            is_learner: member.is_learner,
            ..state
        });
    }

    let cluster = pb::MembersResponse {
        members: states,
        cluster_id: own.cluster_id.0,
        local: own.member_id.0,
        revision: own.revision.0,
        compacted_revision: compacted_revision.0,
        cluster_version: own.cluster_version.map(|version| version.to_string()).unwrap_or_default(),
        unix_ms: unix_ms(SystemTime::now()),
        certificates: handle.certificates().own.into_iter().map(certificate).collect(),
        ..pb::MembersResponse::default()
    };
    (cluster, observed)
}

/// Asks one member for its state. There is no observation if nothing responds at its address.
async fn observe(
    handle: &Handle,
    member: &membership::Member,
) -> (pb::MemberState, Option<Observation>) {
    let sent_ms = unix_ms(SystemTime::now());
    let status = match handle.status_of(member).await {
        Ok(status) => status,
        Err(silence) => return (silent(&silence), None),
    };
    let received_ms = unix_ms(SystemTime::now());

    // The member has read its clock at some moment between the request and the response, so the
    // offset is known only as a range.
    let clock_offset_ms =
        status.unix_ms.map(|ms| ms.saturating_sub(received_ms)..=ms.saturating_sub(sent_ms));
    let gap = "it runs Go's etcd, whose peer port does not report its state";
    let observation = Observation {
        cluster_id: status.cluster_id.map(|id| id.0),
        clock_offset_ms,
        report: status.report.clone(),
        gap: if status.report.is_none() { gap.to_owned() } else { String::new() },
    };

    // Another server may respond at the member's address. That server's state must not be reported
    // as the member's.
    let state = if handle.is_status_of(member, &status) {
        responding(status)
    } else {
        pb::MemberState::default()
    };
    (state, Some(observation))
}

pub(crate) async fn make_leader(
    call: &mut Call,
    request: pb::MakeLeaderRequest,
) -> Result<pb::MakeLeaderResponse> {
    // The target may have been promoted a moment ago.
    catch_up(call).await?;

    let handle = call.handle();
    let target = NodeId(request.id);
    let member = handle.membership().members.get(&target).cloned();
    let member = member.ok_or(EtcdError::MemberNotFound)?;
    if member.is_learner {
        let text = "etch: a learner cannot lead; promote it first";
        return Err(Error::new(GrpcCode::FailedPrecondition, text));
    }

    // During a transfer to a member that is down, the leader would wait and take no writes. So the
    // target is checked first.
    let error = match handle.status_of(&member).await {
        Ok(status) if handle.is_status_of(&member, &status) => None,
        Ok(_) => Some("another server responds at its address".to_owned()),
        Err(silence) => Some(silence.error.to_string()),
    };
    if let Some(error) = error {
        let text = format!("etch: the member is not responding, so it cannot lead: {error}");
        return Err(Error::new(GrpcCode::FailedPrecondition, text));
    }

    handle.make_leader(target).await?;
    Ok(pb::MakeLeaderResponse {})
}

fn responding(status: PeerStatus) -> pb::MemberState {
    let stats = status.stats.unwrap_or_default();
    pb::MemberState {
        version: status.version,
        has_figures: status.stats.is_some(),
        is_go: status.stats.is_none(),
        database_bytes: stats.database_bytes,
        used_bytes: stats.quota_used_bytes,
        quota_bytes: stats.quota_bytes,
        certificates: status.certificates.into_iter().map(certificate).collect(),
        client_certificates: status.client_certificates.into_iter().map(certificate).collect(),
        archive: status.archive.map(archive),
        ..pb::MemberState::default()
    }
}

fn silent(Silence { error, since, .. }: &Silence) -> pb::MemberState {
    pb::MemberState {
        silent_since_ms: since.map_or(0, unix_ms),
        failure: error.failure().name().to_owned(),
        failure_text: error.to_string(),
        ..pb::MemberState::default()
    }
}

fn archive(progress: ArchiveProgress) -> pb::ArchiveProgress {
    pb::ArchiveProgress {
        url: progress.url,
        safe_unix_ms: number(progress.safe_unix_ms),
        safe_revision: number(progress.safe_revision),
        error: progress.error,
        unix_ms: number(progress.unix_ms),
        lag_max_ms: number(progress.lag_max_ms),
        is_ambiguous: progress.is_ambiguous,
    }
}

fn certificate(Certificate { purpose, name, ends_unix_ms }: Certificate) -> pb::Certificate {
    pb::Certificate { purpose, name, ends_unix_ms }
}

fn unix_ms(time: SystemTime) -> i64 {
    number(time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_millis())
}
