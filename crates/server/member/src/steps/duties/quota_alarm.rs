//! Warns when the database approaches its quota, and disarms this member's NOSPACE alarm when there
//! is space again. The alarm is raised elsewhere, when a write does not fit into the quota.
//!
//! An alarm that an operator has raised since this member started is not disarmed.
//! [`Quota::refused_bytes`] tells such an alarm from the quota's. It holds the size of the write
//! that raised the alarm, or one of two special values:
//!
//! - 0: there is no alarm, or an operator may have raised it. That includes an alarm in a snapshot
//!   from the leader, because a snapshot does not say who has raised its alarms.
//! - 1: the alarm counts as caused by the quota, but the size of the write is unknown, for example
//!   because the alarm was raised before this member started.
//!
//! Source:     etcd's v3 API; docs/guides/maintenance.md.

use std::time::{Duration, Instant};

use proto::etcdserverpb::alarm_request::AlarmAction;

use super::proposer::{Pending, Proposer, take_result};
use super::timer::Timer;
use crate::shared::quota::Quota;
use crate::steps::handles::DutiesHandles;

/// The share of the quota, in percent, at which the member warns.
pub(super) const WARN_PERCENT: i64 = 80;
/// The share of the quota, in percent, below which the alarm is disarmed. It is well below 100, so
/// that the next few writes do not raise the alarm again.
pub(super) const DISARM_PERCENT: i64 = 90;
/// How often the size of the database is compared with the quota while the alarm is raised.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct QuotaAlarm {
    /// Times the checks for free space. It is `None` until the first call of `run`, which comes
    /// after the member has replayed its log, and so knows whether it had an alarm before startup.
    timer: Option<Timer>,
    /// The pending proposal that disarms the alarm.
    disarming: Option<Pending>,
}

impl QuotaAlarm {
    /// Logs a warning if the database is close to its quota, and proposes to disarm this member's
    /// NOSPACE alarm if there is space again. Returns the time of the next check, or `None` if there
    /// is no alarm that this member may disarm.
    pub(super) fn run(&mut self, shared: &DutiesHandles, proposer: &Proposer) -> Option<Instant> {
        let space = &shared.quota;
        let now = shared.clock.now();
        let size = space.used_bytes();
        let quota = shared.options.quota_bytes;

        let timer = self.timer.get_or_insert_with(|| {
            // This is the first run. If the member already has an alarm, it cannot know what raised
            // the alarm. It assumes that the quota did, so that the alarm is disarmed if the
            // operator has restarted the member with a larger quota.
            let published = shared.state.read();
            if space.has_alarm(&published.machine) {
                space.adopt_alarm();
            }
            Timer::start(CHECK_INTERVAL, now)
        });

        // After a failure, the refused write stays recorded, so a later check proposes again.
        if take_result(&mut self.disarming) == Some(Ok(())) {
            tracing::info!(size, quota, "alarm disarmed: the database has space again");
        }

        warn_if_near(shared);

        // With a `cost` of 0, there is no alarm, or an operator may have raised it, so it must stay.
        let cost = space.refused_bytes();
        if !shared.options.policies.clears_quota_alarm || cost <= 0 {
            timer.restart(now);
            return None;
        }

        if timer.fires(now) && self.disarming.is_none() && has_space(shared, cost) {
            let request = space.alarm_request(AlarmAction::Deactivate);
            self.disarming = Some(proposer.propose(request));
        }
        Some(timer.ends())
    }
}

/// Whether the database has enough space to disarm the alarm. `cost` is the size in bytes of the
/// write that raised the alarm. If that size is unknown, `cost` is 1, so that in effect only the
/// size of the database counts.
fn has_space(shared: &DutiesHandles, cost: i64) -> bool {
    let published = shared.state.read();
    let store = published.machine.store();
    let has_history = store.compacted_revision() < store.current_revision();
    if shared.quota.is_below(DISARM_PERCENT, cost) {
        return true;
    }

    // The database could be stuck above `DISARM_PERCENT`: the tombstones of the last delete can be
    // compacted only after another write, but the alarm blocks puts. So with
    // `--compact-before-quota`, once all other history is compacted, the alarm is disarmed as soon
    // as the database is below 100 % of the quota.
    shared.options.policies.compacts_before_quota
        && !has_history
        && shared.quota.is_below(Quota::WHOLE_PERCENT, 0)
}

fn warn_if_near(shared: &DutiesHandles) {
    let is_near = !shared.quota.is_below(WARN_PERCENT, 0);
    let warning = &shared.stats.quota_warning;

    // The metric `quota_warning` still holds `is_near` from the previous call (0 for false, 1 for
    // true). So the warning is logged only once each time the database grows past `WARN_PERCENT`.
    if is_near && warning.value() == 0 {
        tracing::warn!(
            size = shared.quota.used_bytes(),
            quota = shared.options.quota_bytes,
            "the database uses over {WARN_PERCENT} % of its quota; compact the history, delete \
             keys or raise --quota-backend-bytes"
        );
    }
    warning.set(u64::from(is_near));
}
