//! The check of the database quota before a write is proposed.
//! Apply checks the quota again, but still accepts writes that were proposed before it was reached.
//!
//! Source:     etcd's v3 API; docs/guides/maintenance.md.

use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{AlarmType, TxnRequest};
use types::EtcdError;

use crate::handle::Handle;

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
        if !self.with_machine(|machine| self.inner().shared.quota.has_alarm(machine)).await {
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
        let is_full = || async {
            let alarms = self.with_machine(apply::Machine::alarms).await;
            alarms.iter().any(|alarm| alarm.alarm() == AlarmType::Nospace)
        };
        if is_nested && cost > 0 && is_full().await {
            // Another member may have acknowledged that the alarm is disarmed.
            Box::pin(self.linearize()).await?;
            if is_full().await {
                return Err(EtcdError::NoSpace);
            }
        }
        self.check_space(cost).await
    }
}
