//! What one member knows about one limited prefix.
//!
//! Times are those of [`PrefixLimits::now`](super::PrefixLimits::now).

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use prefix_limits::{Bucket, Limit};

/// The recent rate is that of the last complete window and the current one.
const WINDOW_SECONDS: u64 = 5;
/// How long a writer is named after it was last delayed or refused.
const HELD_TIME: Duration = Duration::from_secs(15);
/// The number of such writers that an account names.
const HELD_MAX: usize = 16;
/// The memory of a waiting request, if that is more than its size.
const WAITER_BYTES_MIN: u64 = 4096;

/// The account of a prefix.
pub struct Account {
    prefix: Vec<u8>,
    end: Option<Vec<u8>>,
    /// Writes that wait for this account hold this lock in the order of their arrival.
    pub turn: tokio::sync::Mutex<()>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    limit: Limit,
    bucket: Bucket,
    /// `None` without a size limit.
    live_bytes: Option<u64>,
    /// This member's writes that have passed, and are not finished.
    passed_bytes: u64,
    /// By how much those may grow the live data.
    passed_growth: u64,
    waiting_bytes: u64,
    waiting: u64,
    written_bytes: u64,
    /// The number of the current window, its bytes, and those of the one before.
    window: (u64, u64, u64),
    /// When each writer was last delayed or refused.
    held: BTreeMap<String, Duration>,
    refused_for_rate: u64,
    refused_for_size: u64,
}

/// A reading of an account.
#[derive(Clone, Debug)]
pub struct PrefixUsage {
    /// The prefix.
    pub prefix: Vec<u8>,
    /// Its limit.
    pub limit: Limit,
    /// `None` without a size limit.
    pub live_bytes: Option<u64>,
    /// Written through all members, since this one started.
    pub written_bytes: u64,
    /// The same per second, in the last five to ten seconds.
    pub recent_rate: u64,
    /// The writes that wait at this member.
    pub waiting: u64,
    /// The writers that this member has delayed or refused in the last 15 seconds.
    pub held_writers: Vec<String>,
    /// The writes that this member has refused because of the rate.
    pub refused_for_rate: u64,
    /// The same because of the size.
    pub refused_for_size: u64,
}

/// Why a write is refused. Nothing of it was proposed.
#[derive(Clone, Debug)]
pub enum Refusal {
    /// It would wait too long, or behind too many others.
    Rate {
        /// The limited prefix.
        prefix: Vec<u8>,
        /// Its bytes per second.
        rate: u64,
    },
    /// It would grow the prefix beyond its size.
    Size {
        /// The limited prefix.
        prefix: Vec<u8>,
        /// Its size limit in bytes.
        size: u64,
        /// The size of its live data.
        live_bytes: u64,
    },
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Rate { prefix, rate } => write!(
                f,
                "etcdserver: prefix rate exceeded: \"{}\" is limited to {rate} bytes per second; write more slowly",
                prefix.escape_ascii()
            ),
            Self::Size { prefix, size, live_bytes } => write!(
                f,
                "etcdserver: prefix size exceeded: \"{}\" is limited to {size} bytes, and has {live_bytes}; delete some of its keys",
                prefix.escape_ascii()
            ),
        }
    }
}

impl Account {
    pub(super) fn new(prefix: Vec<u8>) -> Self {
        let end = crate::shared::changed_keys::end_of(&prefix);
        Self { prefix, end, turn: tokio::sync::Mutex::default(), state: Mutex::default() }
    }

    /// Returns the prefix.
    pub fn prefix(&self) -> &[u8] {
        &self.prefix
    }

    pub(super) fn end(&self) -> Option<&[u8]> {
        self.end.as_deref()
    }

    /// `count` returns the size of the live data, and is called only if that is needed and unknown.
    pub(super) fn set_limit(&self, limit: Limit, count: impl FnOnce() -> u64) {
        // Only `Apply` changes the size, so it cannot change during the count. Writes need the lock.
        let known = self.state.lock().live_bytes;
        let live_bytes = limit.size.map(|_| known.unwrap_or_else(count));

        let mut state = self.state.lock();
        state.limit = limit;
        state.live_bytes = live_bytes;
    }

    pub(super) fn forget_size(&self) {
        self.state.lock().live_bytes = None;
    }

    pub(super) fn recount(&self, count: impl FnOnce() -> u64) {
        let size = self.state.lock().limit.size;
        let live_bytes = size.map(|_| count());
        self.state.lock().live_bytes = live_bytes;
    }

    /// Counts a committed change of one key, from a pair of one size to a pair of another.
    pub(super) fn count(&self, old_bytes: u64, new_bytes: u64, is_charging: bool, now: Duration) {
        let state = &mut *self.state.lock();
        if let Some(live_bytes) = &mut state.live_bytes {
            *live_bytes = (*live_bytes + new_bytes).saturating_sub(old_bytes);
        }

        state.written_bytes += new_bytes;
        state.advance_window(now);
        state.window.1 += new_bytes;

        if let Some(rate) = state.limit.rate.filter(|_| is_charging) {
            state.bucket.charge(rate, new_bytes, now);
        }
    }

    /// Returns how long the next write must wait.
    pub fn delay(&self, now: Duration) -> Duration {
        self.state.lock().delay(0, now)
    }

    /// Returns how long a write must wait that comes after all waiting ones. Writes at other members
    /// make it longer.
    pub fn delay_in_line(&self, now: Duration) -> Duration {
        let state = self.state.lock();
        state.delay(state.waiting_bytes, now)
    }

    /// Counts a write as refused for the rate.
    pub fn refuse_for_rate(&self, writer: &str, now: Duration) -> Refusal {
        let mut state = self.state.lock();
        state.refused_for_rate += 1;
        state.note_held(writer, now);
        Refusal::Rate { prefix: self.prefix.clone(), rate: state.limit.rate.map_or(0, u64::from) }
    }

    /// Counts a write as refused for the size.
    pub fn refuse_for_size(&self, writer: &str, now: Duration) -> Refusal {
        let mut state = self.state.lock();
        state.refused_for_size += 1;
        state.note_held(writer, now);

        let (size, live_bytes) =
            (state.limit.size.map_or(0, u64::from), state.live_bytes.unwrap_or(0));
        Refusal::Size { prefix: self.prefix.clone(), size, live_bytes }
    }

    pub(super) fn usage(&self, now: Duration) -> PrefixUsage {
        let mut state = self.state.lock();
        state.advance_window(now);
        let (number, current, previous) = state.window;
        let began = Duration::from_secs(number.saturating_sub(1) * WINDOW_SECONDS);
        let millis = u64::try_from(now.saturating_sub(began).as_millis()).unwrap_or(u64::MAX);

        let held = state.held.iter().filter(|(_, at)| now.saturating_sub(**at) < HELD_TIME);
        PrefixUsage {
            prefix: self.prefix.clone(),
            limit: state.limit,
            live_bytes: state.live_bytes,
            written_bytes: state.written_bytes,
            recent_rate: (current + previous).saturating_mul(1000) / millis.max(1),
            waiting: state.waiting,
            held_writers: held.map(|(writer, _)| writer.clone()).collect(),
            refused_for_rate: state.refused_for_rate,
            refused_for_size: state.refused_for_size,
        }
    }
}

impl State {
    fn delay(&self, ahead_bytes: u64, now: Duration) -> Duration {
        let delay = |rate| self.bucket.delay(rate, self.passed_bytes + ahead_bytes, now);
        self.limit.rate.map_or(Duration::ZERO, delay)
    }

    fn has_room(&self, growth: u64) -> bool {
        let bytes = self.live_bytes.unwrap_or(0) + growth;
        self.limit.size.is_none_or(|size| bytes <= size.get())
    }

    fn advance_window(&mut self, now: Duration) {
        let (number, current, _) = self.window;
        match (now.as_secs() / WINDOW_SECONDS).saturating_sub(number) {
            0 => {}
            1 => self.window = (number + 1, 0, current),
            passed => self.window = (number + passed, 0, 0),
        }
    }

    fn note_held(&mut self, writer: &str, now: Duration) {
        self.held.retain(|_, at| now.saturating_sub(*at) < HELD_TIME);
        if self.held.len() < HELD_MAX || self.held.contains_key(writer) {
            self.held.insert(writer.to_owned(), now);
        }
    }
}

/// What one write needs from one account.
#[derive(Clone)]
pub struct Claim {
    /// The account.
    pub account: Arc<Account>,
    /// The size of the write's puts under the prefix.
    pub bytes: u64,
    /// By how much it grows the live data at most. Until that is measured, all its keys count as new.
    pub growth: u64,
}

impl Claim {
    /// Whether the write need not wait, and has so much room that its growth need not be measured.
    pub fn is_free(&self, now: Duration) -> bool {
        // Overwrites that count as new keys must leave room for the writes that really add some.
        let state = self.account.state.lock();
        let is_ample = state.has_room(2 * (state.passed_growth + self.growth));
        is_ample && state.waiting == 0 && state.delay(0, now).is_zero()
    }

    /// Whether the write fits into the size, after the writes in flight at this member.
    pub fn fits(&self) -> bool {
        let state = self.account.state.lock();
        self.growth == 0 || state.has_room(state.passed_growth + self.growth)
    }

    /// Whether it fits if those turn out to add nothing.
    pub fn may_fit(&self) -> bool {
        self.account.state.lock().has_room(self.growth)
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

/// A write that has passed its limits. Until it is applied, only this keeps the next write from using
/// the same bytes.
#[must_use = "keep it until the write is applied"]
#[derive(Default)]
pub struct Pass(Vec<Claim>);

impl Pass {
    /// Lets a write pass.
    #[inline]
    pub fn new(claims: Vec<Claim>) -> Self {
        for claim in &claims {
            let mut state = claim.account.state.lock();
            state.passed_bytes += claim.bytes;
            state.passed_growth += claim.growth;
        }
        Self(claims)
    }
}

impl Drop for Pass {
    #[inline]
    fn drop(&mut self) {
        for claim in &self.0 {
            let mut state = claim.account.state.lock();
            state.passed_bytes -= claim.bytes;
            state.passed_growth -= claim.growth;
        }
    }
}
