//! The check of the database quota before a write is proposed.
//! Apply checks the quota again, but still accepts writes that were proposed before it was reached.
//!
//! Source:     etcd's v3 API; docs/guides/maintenance.md.

use std::time::{Duration, Instant};

use member::message::{Message, ToDuties};
use member::shared::quota::Reservation;
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{AlarmType, TxnRequest};
use types::EtcdError;

use crate::handle::Handle;

/// How often the first waiting write checks for space.
const SPACE_POLL: Duration = Duration::from_millis(5);

impl Handle {
    /// Refuses a write of size `cost` if it would exceed this member's database quota. In that
    /// case, also raises the alarm that makes all members refuse writes. A request with cost 0,
    /// such as a delete or a compaction, is always accepted.
    ///
    /// With `--compact-before-quota`, the write may first wait while a compaction makes room. Keep the
    /// reservation until the write is applied.
    ///
    /// # Errors
    /// `NoSpace` when the write would exceed the quota; `RequestTooManyRequests` when a compaction
    /// has not made room within the request timeout.
    pub async fn check_space(&self, cost: i64) -> Result<Option<Reservation>, EtcdError> {
        let reservation = if cost > 0 && self.options().policies.compacts_before_quota {
            Some(Box::pin(self.wait_for_space(cost.unsigned_abs())).await?)
        } else {
            None
        };

        if cost <= 0 || self.inner().shared.quota.is_below(100, cost) {
            return Ok(reservation);
        }

        if !self.with_machine(|machine| self.inner().shared.quota.has_alarm(machine)).await {
            Box::pin(self.raise_alarm(cost)).await;
        }
        Err(EtcdError::NoSpace)
    }

    async fn raise_alarm(&self, cost: i64) {
        let shared = &self.inner().shared;
        let id = self.next_id();
        let request = shared.logins.encode_own(id, shared.quota.alarm_for_write(id, cost));

        // The write is refused in any case. If raising the alarm fails, the next refused write
        // tries to raise it again.
        drop(self.propose_encoded(self.inner().own_client.clone(), id, request, 0).await);
    }

    /// Reserves space for a write. Near the quota, waits while a compaction makes room.
    async fn wait_for_space(&self, bytes: u64) -> Result<Reservation, EtcdError> {
        let shared = &self.inner().shared;
        let options = self.options();
        let sizes = || {
            let uncommitted = shared.state.uncommitted_bytes();
            (shared.quota.used_bytes(), uncommitted)
        };
        if let Some(reservation) = shared.quota.gate.pass(bytes, sizes()) {
            return Ok(reservation);
        }

        // Writes wait in order of arrival, and only the first one polls for space.
        let quota_bytes = options.quota_bytes.unsigned_abs();
        let admitted = async {
            let mut turn = shared.quota.gate.turn(bytes).await;
            loop {
                let reservation = turn
                    .reserve(sizes())
                    .or_else(|| turn.take_from_reserve(sizes(), quota_bytes, Instant::now()));
                if let Some(reservation) = reservation {
                    return reservation;
                }

                self.send(Message::Duties(ToDuties::CheckSpace));
                tokio::time::sleep(SPACE_POLL).await;
            }
        };
        let in_time = tokio::time::timeout(options.timing.request_timeout(), admitted).await;
        if let Ok(reservation) = in_time {
            return Ok(reservation);
        }

        // A slow compaction is no reason to refuse a write that fits, or to raise the alarm.
        let reservation = shared.quota.gate.reserve(bytes, sizes(), quota_bytes);
        reservation.ok_or(EtcdError::RequestTooManyRequests)
    }

    /// Checks a transaction like [`Handle::check_space`].
    ///
    /// # Errors
    /// As [`Handle::check_space`].
    pub async fn check_txn_space(
        &self,
        txn: &TxnRequest,
    ) -> Result<Option<Reservation>, EtcdError> {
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
