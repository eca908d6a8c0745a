//! What one write needs from an account, and holds in it while it waits or is in flight.

use std::sync::Arc;
use std::time::Duration;

use mvcc::Store;
use proto::etcdserverpb::PutRequest;

use super::account::{Account, Refusal};
use super::write::{Growth, Write, put_bytes};

/// The memory of a waiting request, if that is more than its size.
const WAITER_BYTES_MIN: u64 = 4096;

/// What one write needs from one account.
pub struct Claim {
    /// The account.
    pub account: Arc<Account>,
    /// The size of the write's puts under the prefix.
    bytes: u64,
    /// Until [`Claim::measure`] is called, this assumes that all keys are new.
    growth: Growth,
    /// Whether a put keeps its value, whose size the request does not tell.
    keeps_value: bool,
}

impl Claim {
    pub(super) fn new(account: Arc<Account>) -> Self {
        Self { account, bytes: 0, growth: Growth::default(), keeps_value: false }
    }

    pub(super) fn add(&mut self, put: &PutRequest) {
        self.bytes += put_bytes(put);
        self.growth = Growth { gross: self.bytes, net: self.bytes };
        self.keeps_value |= put.ignore_value;
    }

    /// Replaces the estimates of `bytes` and `growth`, using the stored values of the write's keys.
    pub fn measure(&mut self, write: Write<'_>, store: &Store) {
        self.bytes = write.bytes(self.account.prefix(), store);
        self.growth = write.growth(self.account.prefix(), store);
    }

    /// Whether the write need not wait, and has so much room that it need not be measured.
    pub fn is_free(&self, now: Duration) -> bool {
        // Overwrites that count as new keys must leave room for the writes that really add some.
        let state = self.account.state.lock();
        let is_ample = state.has_room(2 * (state.passed_growth + self.growth.gross));
        is_ample && !self.keeps_value && state.waiting == 0 && state.delay(0, now).is_zero()
    }

    /// Whether the prefix stays within its size limit, even if all of this member's writes in flight
    /// succeed too.
    pub fn fits(&self) -> bool {
        let passed_growth = {
            let state = self.account.state.lock();
            if self.growth.gross == 0 || state.has_room(state.passed_growth + self.growth.gross) {
                return true;
            }
            state.passed_growth
        };

        // The write depends on what it frees, which a write in flight may count on too.
        passed_growth == 0 && self.may_fit()
    }

    /// Whether the prefix stays within its size limit if the writes in flight add nothing.
    ///
    /// This is false for a prefix that is already above the limit, even if the write frees as much as
    /// it adds. Otherwise writes at several members could each take credit for the same delete, and
    /// grow the prefix without bound.
    pub fn may_fit(&self) -> bool {
        self.account.state.lock().has_room(self.growth.net)
    }

    /// Counts the write as refused for the size.
    pub fn refuse_for_size(&self, writer: &str, now: Duration) -> Refusal {
        let mut state = self.account.state.lock();
        state.refused_for_size += 1;
        state.note_held(writer, now);

        Refusal::Size {
            prefix: self.account.prefix().to_vec(),
            size: state.limit.size.map_or(0, u64::from),
            live_bytes: state.live_bytes.unwrap_or(0),
            added_bytes: self.growth.gross,
        }
    }

    /// Counts the write as waiting. Returns `None` if the waiting writes would need more than
    /// `memory_bytes_max`. The first one may have any size.
    pub fn wait(&self, writer: &str, memory_bytes_max: u64, now: Duration) -> Option<Waiter<'_>> {
        let mut state = self.account.state.lock();
        let memory_bytes =
            (state.waiting_bytes + self.bytes).max((state.waiting + 1) * WAITER_BYTES_MIN);
        if state.waiting > 0 && memory_bytes > memory_bytes_max {
            return None;
        }

        state.waiting += 1;
        state.waiting_bytes += self.bytes;
        state.note_held(writer, now);
        Some(Waiter(self))
    }
}

/// A write that counts as waiting until this is dropped.
pub struct Waiter<'a>(&'a Claim);

impl Drop for Waiter<'_> {
    fn drop(&mut self) {
        let mut state = self.0.account.state.lock();
        state.waiting -= 1;
        state.waiting_bytes -= self.0.bytes;
    }
}

/// Reserves an admitted write's bytes in its accounts until this is dropped. Accounts count a write only
/// when it is applied, so without the reservation, concurrent writes would all get the same room.
#[must_use = "keep it until the write is applied"]
#[derive(Default)]
pub struct Pass(Vec<Claim>);

impl Pass {
    /// Lets a write pass all rates and sizes.
    #[inline]
    pub fn new(claims: Vec<Claim>) -> Self {
        claims.iter().for_each(reserve);
        Self(claims)
    }

    /// Lets a write pass one rate, before its size is checked.
    pub fn for_rate(claim: &Claim) -> Self {
        Self::new(vec![Claim { bytes: claim.bytes, ..Claim::new(Arc::clone(&claim.account)) }])
    }
}

fn reserve(claim: &Claim) {
    let mut state = claim.account.state.lock();
    state.passed_bytes += claim.bytes;
    state.passed_growth += claim.growth.gross;
}

impl Drop for Pass {
    #[inline]
    fn drop(&mut self) {
        for claim in &self.0 {
            let mut state = claim.account.state.lock();
            state.passed_bytes -= claim.bytes;
            state.passed_growth -= claim.growth.gross;
        }
    }
}
