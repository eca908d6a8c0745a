//! What one member knows about one limited prefix.
//!
//! Times are those of [`PrefixLimits::now`](super::PrefixLimits::now).

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use parking_lot::Mutex;
use prefix_limits::{Bucket, Limit};

use crate::shared::space::key_text;

/// The recent rate is that of the last complete window and the current one.
const WINDOW_SECONDS: u64 = 5;
/// How long a writer is named after it was last delayed or refused.
const HELD_TIME: Duration = Duration::from_secs(15);
/// The number of such writers that an account names.
const HELD_MAX: usize = 16;

/// The account of a prefix.
pub struct Account {
    prefix: Vec<u8>,
    end: Option<Vec<u8>>,
    /// Writes that wait for this account hold this lock in the order of their arrival.
    pub turn: tokio::sync::Mutex<()>,
    pub(super) state: Mutex<State>,
}

#[derive(Default)]
pub(super) struct State {
    pub(super) limit: Limit,
    bucket: Bucket,
    /// `None` without a size limit.
    pub(super) live_bytes: Option<u64>,
    /// The size of this member's writes that were admitted, and are not finished.
    pub(super) passed_bytes: u64,
    /// By how much those may grow the live data.
    pub(super) passed_growth: u64,
    pub(super) waiting_bytes: u64,
    pub(super) waiting: u64,
    written_bytes: u64,
    /// The number of the current window, its bytes, and those of the one before.
    window: (u64, u64, u64),
    /// When each writer was last delayed or refused.
    held: BTreeMap<String, Duration>,
    refused_for_rate: u64,
    pub(super) refused_for_size: u64,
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
        /// What the puts of the write would add.
        added_bytes: u64,
    },
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Rate { prefix, rate } => write!(
                f,
                "etcdserver: prefix rate exceeded: \"{}\" is limited to {rate} bytes per second; write more slowly",
                key_text(prefix)
            ),
            Self::Size { prefix, size, live_bytes, added_bytes } => write!(
                f,
                "etcdserver: prefix size exceeded: \"{}\" is limited to {size} bytes, has {live_bytes}, and this write adds {added_bytes}; delete keys or raise the limit",
                key_text(prefix)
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
        // The count runs without the lock, so that requests do not wait for it. That is safe because
        // only `Apply`, the caller, changes the size.
        let known = self.state.lock().live_bytes;
        let live_bytes = limit.size.map(|_| known.unwrap_or_else(count));

        let mut state = self.state.lock();
        if state.limit.rate != limit.rate {
            // The debt is a time, which was computed with the old rate.
            state.bucket = Bucket::default();
        }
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
    pub(super) fn count(&self, old_bytes: u64, new_bytes: u64, lateness: Duration, now: Duration) {
        let state = &mut *self.state.lock();
        if let Some(live_bytes) = &mut state.live_bytes {
            *live_bytes = (*live_bytes + new_bytes).saturating_sub(old_bytes);
        }

        state.written_bytes += new_bytes;
        if lateness.is_zero() {
            state.advance_window(now);
            state.window.1 += new_bytes;
        }

        // A write from before this member's start is not charged at all.
        if let (Some(rate), Some(at)) = (state.limit.rate, now.checked_sub(lateness)) {
            state.bucket.charge(rate, new_bytes, at);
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
    pub(super) fn delay(&self, ahead_bytes: u64, now: Duration) -> Duration {
        let delay = |rate| self.bucket.delay(rate, self.passed_bytes + ahead_bytes, now);
        self.limit.rate.map_or(Duration::ZERO, delay)
    }

    pub(super) fn has_room(&self, growth: u64) -> bool {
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

    pub(super) fn note_held(&mut self, writer: &str, now: Duration) {
        self.held.retain(|_, at| now.saturating_sub(*at) < HELD_TIME);
        if self.held.len() < HELD_MAX || self.held.contains_key(writer) {
            self.held.insert(writer.to_owned(), now);
        }
    }
}
