//! Changes of the cluster version: etcd's downgrade, and the service `etch.Version`.

use std::time::Duration;

use apply::Machine;
use membership::ClusterVersion;
use proto::etcdserverpb::downgrade_request::DowngradeAction;
use proto::etcdserverpb::{DowngradeRequest, DowngradeResponse};
use proto::etch::{RaiseVersionRequest, RaiseVersionResponse};
use proto::membershippb::{ClusterVersionSetRequest, DowngradeInfoSetRequest};
use runtime::Handle;
use types::EtcdError;
use types::error::GrpcCode;

use crate::call::Call;
use crate::error::{Error, Result};

/// How long a request waits for the leader to lower the version, and how often it checks.
const LOWERING_TIMEOUT: Duration = Duration::from_secs(2);
const LOWERING_POLL: Duration = Duration::from_millis(50);

/// Validates, starts or cancels a downgrade. Once it has started, the leader lowers the cluster
/// version, and ends the downgrade when all members announce that version.
pub(crate) async fn downgrade(
    call: &mut Call,
    request: DowngradeRequest,
) -> Result<DowngradeResponse> {
    let action = DowngradeAction::try_from(request.action).map_err(|_| EtcdError::UnknownMethod)?;
    let (mut current, running) = versions(call.handle()).await?;

    if action == DowngradeAction::Cancel {
        current = cancel(call, running).await?;
    } else {
        let target = parse(&request.version).ok_or(EtcdError::WrongDowngradeVersionFormat)?;
        if running.is_some() {
            return Err(EtcdError::DowngradeInProcess.into());
        }
        check_downgrade(call.handle(), current, target)?;

        if action == DowngradeAction::Enable {
            enable(call, target).await?;
        }
    }

    Ok(DowngradeResponse { header: Some(call.current_header()), version: current.to_string() })
}

/// Fails unless the cluster can be downgraded from `current` to `target`.
fn check_downgrade(handle: &Handle, current: ClusterVersion, target: ClusterVersion) -> Result<()> {
    // A downgrade goes back exactly one minor version.
    if target.next() != current || target < ClusterVersion::V3_4 {
        return Err(EtcdError::InvalidDowngradeTargetVersion.into());
    }

    let releases = handle.peer_releases();
    let has_go_member =
        releases.iter().flatten().any(|release| release.go_minor() == Some(current));
    if target == ClusterVersion::V3_4 && has_go_member {
        let message =
            "etch: members of etcd 3.5 would exit during a downgrade; move them to etch first";
        return Err(Error::new(GrpcCode::FailedPrecondition, message));
    }
    Ok(())
}

/// Starts a downgrade, and gives the leader a moment to lower the version.
async fn enable(call: &mut Call, target: ClusterVersion) -> Result<()> {
    // Go's 3.4 knows nothing of downgrades, so it would leave this one in progress for ever, and
    // Go's 3.5 refuses to start on such data. etch keeps whichever version is set, so the downgrade
    // is recorded only if some member may run Go's etcd, which would otherwise raise the version
    // again, or exit.
    let releases = call.handle().peer_releases();
    let all_run_etch =
        releases.iter().all(|peer| peer.is_some_and(|release| release.go_minor().is_none()));
    if target == ClusterVersion::V3_4 && all_run_etch {
        return set(call, target).await;
    }

    let start = DowngradeInfoSetRequest { enabled: true, ver: target.to_string() };
    call.propose(|entry| entry.downgrade_info_set = Some(start)).await?;

    // The operator may stop this member next, and start the older release on its files.
    wait_until_lowered(call, Some(target)).await;
    Ok(())
}

/// Ends a downgrade, and returns the resulting cluster version. Members of etch announce the lower
/// version at once, so the downgrade may count as finished although no member has been replaced.
async fn cancel(call: &mut Call, running: Option<ClusterVersion>) -> Result<ClusterVersion> {
    if running.is_some() {
        // The leader's entry must not lower the version after this call has returned.
        wait_until_lowered(call, running).await;
        call.propose(|entry| entry.downgrade_info_set = Some(DowngradeInfoSetRequest::default()))
            .await?;
    }

    // The former version is restored only if a downgrade has lowered it. As in etcd, the version
    // also stays while a member runs the older release.
    let (current, _) = versions(call.handle()).await?;
    let former = current.next();
    let was_lowered = running == Some(current)
        || call.handle().with_machine(Machine::lowered_from).await == Some(former);
    let has_older =
        call.handle().peer_releases().iter().flatten().any(|release| !release.supports(former));
    if !was_lowered || has_older {
        return Ok(current);
    }

    let explain = |error: Error| {
        Error::new(error.code, format!("{error}. The downgrade has ended at {current}"))
    };
    check_raise(call.handle(), former).await.map_err(explain)?;
    set(call, former).await?;
    check_stranded_v2_data(call.handle()).await?;
    Ok(former)
}

/// Waits until the leader has lowered the version to `target`, or for [`LOWERING_TIMEOUT`].
async fn wait_until_lowered(call: &mut Call, target: Option<ClusterVersion>) {
    let lowered = async {
        while call.handle().membership().version > target {
            tokio::time::sleep(LOWERING_POLL).await;
        }
    };
    let _ = tokio::time::timeout(LOWERING_TIMEOUT, lowered).await;
}

/// Raises the cluster version, or with `dry_run` only checks that this is possible.
pub(crate) async fn raise(
    call: &mut Call,
    request: RaiseVersionRequest,
) -> Result<RaiseVersionResponse> {
    let (previous, running) = versions(call.handle()).await?;

    let highest = previous.max(ClusterVersion::V3_7);
    let target = parse(&request.version).filter(|target| (previous..=highest).contains(target));
    let Some(target) = target else {
        let message = format!(
            "etch: the version must be at least the current {previous}, and at most {highest}"
        );
        return Err(Error::new(GrpcCode::InvalidArgument, message));
    };
    if running.is_some() {
        return Err(refusal(target, "a downgrade is in progress; run `etcdctl downgrade cancel`"));
    }

    // A v2 write can race with a raise, which leaves its data stranded. The first check finds such
    // data from an earlier raise, and the second check finds such data from this raise.
    check_stranded_v2_data(call.handle()).await?;
    if previous < target {
        check_raise(call.handle(), target).await?;
        if !request.dry_run {
            set(call, target).await?;
            check_stranded_v2_data(call.handle()).await?;
        }
    }

    Ok(RaiseVersionResponse {
        previous: previous.to_string(),
        version: target.to_string(),
        consequences: consequences(previous, target),
    })
}

/// Describes for the operator what no longer works after a raise.
fn consequences(previous: ClusterVersion, target: ClusterVersion) -> Vec<String> {
    let mut consequences = Vec::new();
    if previous < target {
        let name = format!("{}.{}", target.major, target.minor);
        consequences
            .push(format!("etcd before {name} can neither join nor open the data directories"));
    }
    if previous.has_v2() && !target.has_v2() {
        consequences.push("v2 writes are refused".to_owned());
    }
    consequences
}

/// Fails if v2 data exists at a cluster version that rejects v2 writes, and so also v2 deletes.
///
/// A v2 write that races with a raise can leave such data: its member has accepted the write under
/// the old version, and the write is applied after [`check_raise`] has looked. If that member
/// lags, the write arrives even after the raise has returned, and only a later call finds it.
async fn check_stranded_v2_data(handle: &Handle) -> Result<()> {
    let (current, _) = versions(handle).await?;
    if !current.has_v2() && has_v2_data(handle).await {
        let text = format!(
            "etch: the cluster version is {current}, but v2 keys, users or roles exist, so Go's etcd \
             would refuse the data; to delete them, first lower the version to 3.5 with `etcdctl \
             downgrade enable`, one release at a time"
        );
        return Err(Error::new(GrpcCode::FailedPrecondition, text));
    }
    Ok(())
}

async fn has_v2_data(handle: &Handle) -> bool {
    handle.with_machine(|machine| apply::has_v2_data(machine.v2())).await
}

/// Fails unless the data and all other members are ready for `target`.
async fn check_raise(handle: &Handle, target: ClusterVersion) -> Result<()> {
    if !target.has_v2() && has_v2_data(handle).await {
        let reason = "v2 keys, users or roles exist; copy the keys with `etcdutl v2-to-v3`, then delete all of them";
        return Err(refusal(target, reason));
    }

    let connected = handle.transport().connected_peers();
    for member in handle.membership().members.values() {
        if member.id == handle.local() {
            continue;
        }

        // A member that is down may be about to start with another release.
        let is_connected = connected.contains(&member.id);
        let problem = match handle.release_of(member.id) {
            Some(release) if is_connected && release.supports(target) => continue,
            Some(release) if is_connected => format!("runs {release}; upgrade it"),
            _ => "is not connected; start or remove it".to_owned(),
        };
        let reason = format!("member {} {problem}, and try again", member.label());
        return Err(refusal(target, &reason));
    }
    Ok(())
}

async fn set(call: &mut Call, version: ClusterVersion) -> Result<()> {
    let set = ClusterVersionSetRequest { ver: version.to_string() };
    call.propose(|entry| entry.cluster_version_set = Some(set)).await?;
    Ok(())
}

/// Returns the cluster version, and the target of a downgrade in progress.
async fn versions(handle: &Handle) -> Result<(ClusterVersion, Option<ClusterVersion>)> {
    handle.linearize().await?;
    let (current, running) = handle
        .with_machine(|machine| (machine.cluster_version(), machine.downgrade_target()))
        .await;
    Ok((current.ok_or(EtcdError::ClusterVersionUnavailable)?, running))
}

/// Parses a version with or without its patch number.
fn parse(text: &str) -> Option<ClusterVersion> {
    ClusterVersion::parse(text).or_else(|| ClusterVersion::parse(&format!("{text}.0")))
}

fn refusal(target: ClusterVersion, reason: &str) -> Error {
    Error::new(
        GrpcCode::FailedPrecondition,
        format!("etch: cannot raise the cluster version to {target}: {reason}"),
    )
}
