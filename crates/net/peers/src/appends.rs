//! Statistics about append messages for `/v2/stats`: their number and rate, and the latency of
//! followers.
//!
//! Owns:       the last batches in both directions, and the latency measurement in progress for
//!             each follower.
//! Uses:       `stats`.
//! Never:      reads a clock or takes a lock more than once for each batch.
//! Invariants: memory is limited; for each follower only one measurement is in progress at a time,
//!             with entries that were never sent to it before.
//! Source:     etcd `etcdserver/api/v2stats`; docs/internals/differences.md.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use proto::raftpb::{Message, MessageType};

use crate::stats::Counter;

/// Number of batches from which a rate is computed; etcd uses the same number of messages.
const BATCHES_MAX: usize = 200;
/// After this time without append messages, no rate is reported.
const RATE_IDLE_MAX: Duration = Duration::from_secs(1);

/// Statistics about append messages in one direction (sent or received).
#[derive(Debug, Default)]
pub struct Flow {
    count: Counter,
    recent: Mutex<VecDeque<Batch>>,
}

#[derive(Clone, Copy, Debug)]
struct Batch {
    at: Instant,
    messages: usize,
    bytes: usize,
}

/// The recent rate of append messages.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Rate {
    /// Messages per second.
    pub messages: f64,
    /// Bytes per second.
    pub bytes: f64,
}

impl Flow {
    pub(crate) fn note(&self, messages: usize, bytes: usize) {
        if messages > 0 {
            self.note_at(Instant::now(), messages, bytes);
        }
    }

    fn note_at(&self, at: Instant, messages: usize, bytes: usize) {
        self.count.add(messages);

        let mut recent = self.recent.lock();
        if recent.len() == BATCHES_MAX {
            recent.pop_front();
        }
        recent.push_back(Batch { at, messages, bytes });
    }

    /// Returns the number of append messages since the start.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.count.value()
    }

    /// Returns the rate between the first and the last of the recent batches. `None` when the last
    /// batch is more than a second old, or when there is only one.
    #[must_use]
    pub fn rate(&self) -> Option<Rate> {
        self.rate_at(Instant::now())
    }

    fn rate_at(&self, now: Instant) -> Option<Rate> {
        let mut recent = self.recent.lock();
        let first = *recent.front()?;
        let last = *recent.back()?;

        // Drop the old batches, or the idle time would lower the next rate.
        if now.saturating_duration_since(last.at) > RATE_IDLE_MAX {
            recent.clear();
            return None;
        }

        let seconds = last.at.saturating_duration_since(first.at).as_secs_f64();
        if seconds == 0.0 {
            return None;
        }

        let sum = |part: fn(&Batch) -> usize| to_float(recent.iter().map(part).sum());
        Some(Rate {
            messages: sum(|batch| batch.messages) / seconds,
            bytes: sum(|batch| batch.bytes) / seconds,
        })
    }
}

/// The last entry of an append message: the leader's term and the entry's index.
pub(crate) type Position = (u64, u64);

/// Returns the last entry of an append message; `None` when it has no entries and only updates the
/// commit index.
pub(crate) fn end(message: &Message) -> Option<Position> {
    message.entries.last().map(|entry| (message.term, entry.index))
}

/// Statistics about the append messages sent to one follower.
#[derive(Debug, Default)]
pub struct Follower {
    /// Number of sent messages.
    pub sent: Counter,
    /// Number of messages that were dropped or could not be delivered.
    pub failed: Counter,
    /// The log index whose acknowledgement ends the latency measurement in progress; 0 when there
    /// is none.
    awaited: AtomicU64,
    timing: Mutex<Timing>,
}

#[derive(Debug, Default)]
struct Timing {
    /// Term and start time of the latency measurement in progress.
    sample: Option<(u64, Instant)>,
    samples: u64,
    sum: f64,
    sum_of_squares: f64,
    latency: Latency,
}

/// Times from sending entries until the follower has acknowledged them, in milliseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
#[expect(missing_docs, reason = "the names describe them")]
pub struct Latency {
    pub current: f64,
    pub average: f64,
    pub standard_deviation: f64,
    pub minimum: f64,
    pub maximum: f64,
}

impl Follower {
    /// Returns the latencies; all are zero before the first measurement.
    #[must_use]
    pub fn latency(&self) -> Latency {
        self.timing.lock().latency
    }

    /// Starts a latency measurement for sent entries, unless one is in progress. The argument is
    /// the last of the entries; no earlier message may have contained that entry.
    pub(crate) fn sending(&self, (term, index): Position) {
        if self.awaited.load(Ordering::Relaxed) == 0 {
            self.timing.lock().sample = Some((term, Instant::now()));
            self.awaited.store(index, Ordering::Relaxed);
        }
    }

    /// Ends the latency measurement in progress if this response acknowledges the measured entries.
    pub(crate) fn responded(&self, message: &Message) {
        let is_ack = message.message_type == MessageType::AppResp && !message.reject;
        let awaited = self.awaited.load(Ordering::Relaxed);
        if !is_ack || awaited == 0 || message.index < awaited {
            return;
        }

        // If the term has changed, a new leader may have replaced the measured entries.
        let mut timing = self.timing.lock();
        if let Some((term, began)) = timing.sample
            && term == message.term
        {
            timing.observe(began.elapsed());
        }

        timing.sample = None;
        self.awaited.store(0, Ordering::Relaxed);
    }

    /// Ends the latency measurement in progress without a result, because the measured messages may
    /// be lost.
    pub(crate) fn interrupted(&self) {
        self.awaited.store(0, Ordering::Relaxed);
    }

    /// Records an append message that was sent as a request of its own. `took` is the time until
    /// the response.
    pub(crate) fn exchanged(&self, took: Duration) {
        self.sent.add(1);
        self.timing.lock().observe(took);
    }
}

impl Timing {
    fn observe(&mut self, took: Duration) {
        let current = took.as_secs_f64() * 1000.0;
        let is_first = self.samples == 0;
        self.samples += 1;
        self.sum += current;
        self.sum_of_squares += current * current;

        // Exact for up to 2^53 samples.
        let samples = self.samples as f64;
        let average = self.sum / samples;
        // Rounding can make the difference slightly negative.
        let variance = (self.sum_of_squares / samples - average * average).max(0.0);

        self.latency = Latency {
            current,
            average,
            standard_deviation: variance.sqrt(),
            minimum: if is_first { current } else { self.latency.minimum.min(current) },
            maximum: self.latency.maximum.max(current),
        };
    }
}

/// Exact for values up to 2^53.
fn to_float(count: usize) -> f64 {
    count as f64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_append_rate_is_reported_only_after_two_recent_batches() {
        let flow = Flow::default();
        let began = Instant::now();
        let at = |millis| began + Duration::from_millis(millis);
        assert_eq!(flow.rate_at(at(0)), None);
        flow.note_at(at(0), 3, 300);
        assert_eq!(flow.rate_at(at(0)), None);
        flow.note_at(at(500), 1, 100);
        let rate = Rate { messages: 8.0, bytes: 800.0 };
        assert_eq!(flow.rate_at(at(1500)), Some(rate));
        assert_eq!(flow.rate_at(at(1501)), None);
        assert_eq!(flow.count(), 4);
        for number in 0..1000 {
            flow.note_at(at(2000 + number), 1, 1);
        }
        assert_eq!(flow.recent.lock().len(), BATCHES_MAX);
    }

    fn ack(term: u64, index: u64) -> Message {
        Message { message_type: MessageType::AppResp, term, index, ..Message::default() }
    }

    #[test]
    fn append_latency_is_sampled_only_on_the_matching_acknowledgement() {
        let follower = Follower::default();
        follower.responded(&ack(1, 5));
        follower.sending((1, 7));
        follower.sending((1, 9));
        follower.responded(&ack(1, 6));
        follower.responded(&Message { reject: true, ..ack(1, 8) });
        assert_eq!(follower.timing.lock().samples, 0);
        follower.responded(&ack(1, 7));
        assert_eq!(follower.timing.lock().samples, 1);
        follower.responded(&ack(1, 9));
        assert_eq!(follower.timing.lock().samples, 1, "no measurement is in progress");
        follower.sending((1, 11));
        follower.responded(&ack(3, 12));
        assert_eq!(follower.timing.lock().samples, 1, "these are not the measured entries");
        follower.sending((3, 13));
        follower.interrupted();
        follower.responded(&ack(3, 13));
        assert_eq!(follower.timing.lock().samples, 1);
    }

    #[test]
    fn follower_latency_reports_current_mean_deviation_minimum_and_maximum() {
        let follower = Follower::default();
        assert_eq!(follower.latency(), Latency::default());
        for millis in [2, 4, 9] {
            follower.exchanged(Duration::from_millis(millis));
        }
        let Latency { current, average, standard_deviation, minimum, maximum } = follower.latency();
        let found = [current, average, standard_deviation, minimum, maximum];
        let expected = [9.0, 5.0, (26.0_f64 / 3.0).sqrt(), 2.0, 9.0];
        let is_near = |(found, expected): (f64, f64)| (found - expected).abs() < 1e-9;
        assert!(found.into_iter().zip(expected).all(is_near), "{found:?}");
        assert_eq!(follower.sent.value(), 3);
    }
}
