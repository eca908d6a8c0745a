//! The database quota: the check before a write is proposed, the warning, and this member's alarm.
//! Apply checks the quota again, but still accepts writes that were proposed before it was reached.
//!
//! Source:     api-v3.md 9.3; docs/guides/space.md.

use std::cell::Cell;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::{Duration, Instant};

use prost::Message as _;
use proto::etcdserverpb::alarm_request::AlarmAction;
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{AlarmMember, AlarmRequest, AlarmType, InternalRaftRequest, TxnRequest};
use types::EtcdError;

use crate::handle::Handle;

/// The share of the quota, in percent, from which the member warns.
const WARN_PERCENT: i64 = 80;
/// The share of the quota, in percent, below which the alarm is disarmed. The distance from 100
/// keeps the next few writes from raising it again.
const DISARM_PERCENT: i64 = 90;
/// How often the size of the database is compared with the quota.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Writes that are applied above the quota propose the alarm at most this often.
const ALARM_INTERVAL: Duration = Duration::from_millis(100);

/// The size in bytes of the write that raised this member's alarm, or 1 if it is unknown. It is 0
/// if the quota has raised no alarm; an alarm that an operator has raised is not disarmed.
#[derive(Default)]
pub(crate) struct QuotaAlarm(AtomicI64);

impl Handle {
    /// Refuses a write of size `cost` if it would exceed this member's database quota. In that
    /// case, also raises the alarm that makes all members refuse writes. A request with cost 0,
    /// such as a delete or a compaction, is always accepted.
    ///
    /// # Errors
    /// `NoSpace` when the write would exceed the quota.
    pub async fn check_space(&self, cost: i64) -> Result<(), EtcdError> {
        if cost <= 0 || self.is_below(100, cost) {
            return Ok(());
        }
        if !self.has_quota_alarm() {
            // The write is refused in any case. If raising the alarm fails, the next refused write
            // tries to raise it again.
            let proposal = Box::pin(self.propose(self.alarm_for_write(cost)));
            drop(proposal.await);
        }
        Err(EtcdError::NoSpace)
    }

    /// Checks a transaction like [`Handle::check_space`].
    ///
    /// # Errors
    /// `NoSpace`.
    pub async fn check_txn_space(&self, txn: &TxnRequest) -> Result<(), EtcdError> {
        let cost = apply::txn_cost(txn);
        // Old releases apply nested puts in spite of the alarm, and would diverge from this member.
        // So such a transaction is kept out of the log.
        let mut ops = txn.success.iter().chain(&txn.failure);
        let is_nested = ops.any(|op| matches!(op.request, Some(Request::RequestTxn(_))));
        let is_full = || {
            let alarms = self.with_machine(apply::Machine::alarms);
            alarms.iter().any(|alarm| alarm.alarm() == AlarmType::Nospace)
        };
        if is_nested && cost > 0 && is_full() {
            // Another member may have acknowledged that the alarm is disarmed.
            Box::pin(self.linearize()).await?;
            if is_full() {
                return Err(EtcdError::NoSpace);
            }
        }
        self.check_space(cost).await
    }

    /// Whether the database stays below `percent` of the quota if `cost` bytes are added.
    fn is_below(&self, percent: i64, cost: i64) -> bool {
        let quota = i128::from(self.options().quota_bytes);
        let size = i128::from(self.inner().shared.quota_bytes()) + i128::from(cost);
        quota <= 0 || size * 100 < quota * i128::from(percent)
    }

    fn has_quota_alarm(&self) -> bool {
        let alarm = AlarmMember { member_id: self.local().0, alarm: AlarmType::Nospace.into() };
        self.with_machine(|machine| machine.alarms().contains(&alarm))
    }

    /// Records that a write of size `cost` did not fit, and returns the request for the alarm.
    fn alarm_for_write(&self, cost: i64) -> InternalRaftRequest {
        let (size, quota) = (self.inner().shared.quota_bytes(), self.options().quota_bytes);
        tracing::warn!(size, quota, "alarm raised: database space exceeded");
        self.inner().quota_alarm.0.store(cost, Ordering::Relaxed);
        self.alarm_request(AlarmAction::Activate)
    }

    fn alarm_request(&self, action: AlarmAction) -> InternalRaftRequest {
        let (member_id, alarm) = (self.local().0, AlarmType::Nospace.into());
        let alarm = Some(AlarmRequest { action: action.into(), member_id, alarm });
        InternalRaftRequest { alarm, ..InternalRaftRequest::default() }
    }
}

/// Returns a function that proposes the alarm for an exceeded database quota. It does not wait for
/// the result: if a proposal fails, a later write above the quota proposes the alarm again.
pub(crate) fn alarm_proposer(handle: Handle) -> Box<dyn Fn() + Send> {
    let proposed_at = Cell::new(None::<Instant>);
    Box::new(move || {
        if proposed_at.get().is_none_or(|at| at.elapsed() >= ALARM_INTERVAL) {
            proposed_at.set(Some(Instant::now()));
            handle.submit_in_background(|id| {
                let header = Some(handle.own_header(id));
                InternalRaftRequest { header, ..handle.alarm_for_write(1) }.encode_to_vec().into()
            });
        }
    })
}

/// Warns when the database approaches its quota, and disarms the alarm when there is space again.
pub(crate) async fn monitor(handle: Handle) {
    tokio::select! {
        () = handle.published() => {}
        _ = handle.stopped() => return,
    }
    let refused = &handle.inner().quota_alarm.0;
    // An alarm from before the start counts as raised by the quota, which may be larger now.
    refused.fetch_max(i64::from(handle.has_quota_alarm()), Ordering::Relaxed);
    let warning = &handle.counters().quota_warning;
    while handle.sleep(CHECK_INTERVAL).await {
        let (size, quota) = (handle.inner().shared.quota_bytes(), handle.options().quota_bytes);
        let is_near = !handle.is_below(WARN_PERCENT, 0);
        if is_near && warning.value() == 0 {
            tracing::warn!(
                size,
                quota,
                "the database uses over {WARN_PERCENT} % of its quota; compact the history, delete \
                 keys or raise --quota-backend-bytes"
            );
        }
        warning.set(u64::from(is_near));
        let cost = refused.load(Ordering::Relaxed);
        if handle.options().policies.clears_quota_alarm
            && cost > 0
            && handle.is_below(DISARM_PERCENT, cost)
            && handle.propose(handle.alarm_request(AlarmAction::Deactivate)).await.is_ok()
        {
            tracing::info!(size, quota, "alarm disarmed: the database has space again");
            let _ = refused.compare_exchange(cost, 0, Ordering::Relaxed, Ordering::Relaxed);
        }
    }
}
