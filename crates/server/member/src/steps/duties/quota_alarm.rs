//! Warns when the database approaches its quota, and disarms this member's alarm when there is
//! space again. The alarm is raised by the write that does not fit.
//!
//! Source:     etcd's v3 API; docs/guides/maintenance.md.

use std::time::{Duration, Instant};

use proto::etcdserverpb::alarm_request::AlarmAction;

use super::proposer::{Pending, Proposer};
use super::timer::Timer;
use crate::shared::quota::Quota;
use crate::steps::handles::DutiesHandles;

/// The share of the quota, in percent, at which the member warns.
const WARN_PERCENT: i64 = 80;
/// The share of the quota, in percent, below which the alarm is disarmed. The distance from 100
/// keeps the next few writes from raising it again.
pub(super) const DISARM_PERCENT: i64 = 90;
/// How often the size of the database is compared with the quota while the alarm is raised.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct QuotaAlarm {
    /// Starts with the first run, when the member knows the alarms from before it started.
    timer: Option<Timer>,
    /// The entry that disarms the alarm, and the size of the write that had raised it.
    disarming: Option<(Pending, i64)>,
}

impl QuotaAlarm {
    /// Returns the time of the next check, if there is an alarm to disarm.
    pub(super) fn run(&mut self, shared: &DutiesHandles, proposer: &Proposer) -> Option<Instant> {
        let space = &shared.quota;
        let now = shared.clock.now();
        let size = space.used_bytes();
        let quota = shared.options.quota_bytes;

        let timer = self.timer.get_or_insert_with(|| {
            // Assume that an alarm from before startup was raised by the quota, so that it is
            // disarmed if the quota has been increased. A refused size of 0 means that no write was
            // refused, and 1 stands for a write of unknown size.
            space.replace_refused(0, i64::from(space.has_alarm(&shared.state.read().machine)));
            Timer::start(CHECK_INTERVAL, now)
        });

        if let Some((pending, cost)) = &mut self.disarming
            && let Some(result) = pending.result()
        {
            if result.is_ok() {
                tracing::info!(size, quota, "alarm disarmed: the database has space again");
                space.replace_refused(*cost, 0);
            }
            self.disarming = None;
        }

        warn_if_near(shared);

        // Without a refused write, any alarm was raised by an operator, and must stay.
        let cost = space.refused_bytes();
        if !shared.options.policies.clears_quota_alarm || cost <= 0 {
            timer.restart(now);
            return None;
        }

        if timer.fires(now) && self.disarming.is_none() && has_space(shared, cost) {
            let request = space.alarm_request(AlarmAction::Deactivate);
            self.disarming = Some((proposer.propose(request), cost));
        }
        Some(timer.ends())
    }
}

/// Whether the alarm can be disarmed, after a write of `cost` bytes has raised it.
fn has_space(shared: &DutiesHandles, cost: i64) -> bool {
    let published = shared.state.read();
    let store = published.machine.store();
    let has_history = store.compacted_revision() < store.current_revision();
    if shared.quota.is_below(DISARM_PERCENT, cost) {
        return true;
    }

    // The tombstones of the last delete can be compacted only after another write, but the alarm
    // blocks puts. So with `--compact-before-quota`, once all other history is compacted, the alarm
    // is disarmed as soon as the database is below the quota at all.
    shared.options.policies.compacts_before_quota
        && !has_history
        && shared.quota.is_below(Quota::WHOLE_PERCENT, 0)
}

fn warn_if_near(shared: &DutiesHandles) {
    let is_near = !shared.quota.is_below(WARN_PERCENT, 0);
    let warning = &shared.stats.quota_warning;

    // The gauge holds the previous result, so the warning is logged once per crossing.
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
