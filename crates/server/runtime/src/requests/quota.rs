//! The database quota: the check before a write is proposed, the warning, and this member's alarm.
//! Apply checks the quota again, but still accepts writes that were proposed before it was reached.
//!
//! Source:     api-v3.md 9.3; docs/guides/space.md.

use std::time::Duration;

use proto::etcdserverpb::alarm_request::AlarmAction;
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{AlarmMember, AlarmType, TxnRequest};
use types::EtcdError;

use crate::handle::Handle;

/// The share of the quota, in percent, from which the member warns.
const WARN_PERCENT: i64 = 80;
/// The share of the quota, in percent, below which the alarm is disarmed. The distance from 100
/// keeps the next few writes from raising it again.
const DISARM_PERCENT: i64 = 90;
/// How often the size of the database is compared with the quota.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

impl Handle {
    /// Refuses a write of size `cost` if it would exceed this member's database quota. In that
    /// case, also raises the alarm that makes all members refuse writes. A request with cost 0,
    /// such as a delete or a compaction, is always accepted.
    ///
    /// # Errors
    /// `NoSpace` when the write would exceed the quota.
    pub async fn check_space(&self, cost: i64) -> Result<(), EtcdError> {
        if cost <= 0 || self.inner().shared.quota.is_below(100, cost) {
            return Ok(());
        }
        if !self.has_quota_alarm() {
            // The write is refused in any case. If raising the alarm fails, the next refused write
            // tries to raise it again.
            let proposal = Box::pin(self.propose(self.inner().shared.quota.alarm_for_write(cost)));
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

    fn has_quota_alarm(&self) -> bool {
        let alarm = AlarmMember { member_id: self.local().0, alarm: AlarmType::Nospace.into() };
        self.with_machine(|machine| machine.alarms().contains(&alarm))
    }
}

/// Warns when the database approaches its quota, and disarms the alarm when there is space again.
pub(crate) async fn monitor(handle: Handle) {
    tokio::select! {
        () = handle.published() => {}
        _ = handle.stopped() => return,
    }
    let space = &handle.inner().shared.quota;
    // An alarm from before the start counts as raised by the quota, which may be larger now.
    space.replace_refused(0, i64::from(handle.has_quota_alarm()));
    let warning = &handle.stats().quota_warning;
    while handle.sleep(CHECK_INTERVAL).await {
        let (size, quota) = (space.used_bytes(), handle.options().quota_bytes);
        let is_near = !space.is_below(WARN_PERCENT, 0);
        if is_near && warning.value() == 0 {
            tracing::warn!(
                size,
                quota,
                "the database uses over {WARN_PERCENT} % of its quota; compact the history, delete \
                 keys or raise --quota-backend-bytes"
            );
        }
        warning.set(u64::from(is_near));
        let cost = space.refused_bytes();
        if handle.options().policies.clears_quota_alarm
            && cost > 0
            && space.is_below(DISARM_PERCENT, cost)
            && handle.propose(space.alarm_request(AlarmAction::Deactivate)).await.is_ok()
        {
            tracing::info!(size, quota, "alarm disarmed: the database has space again");
            space.replace_refused(cost, 0);
        }
    }
}
