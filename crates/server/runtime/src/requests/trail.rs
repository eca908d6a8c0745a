//! Tracks the time that a request spends in each stage, even if it fails or is cancelled.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use member::waiters::StageTimes;
use parking_lot::{Mutex, MutexGuard};

tokio::task_local! {
    static CURRENT: Trail;
}

/// Collects the times of one request. If it asks raft more than once, the longest wait is kept.
#[derive(Clone, Default)]
pub struct Trail(Arc<Mutex<Noted>>);

#[derive(Default)]
struct Noted {
    passage: Option<StageTimes>,
    is_read_only: bool,
    request_bytes: usize,
    sample: Sample,
    user: Option<Arc<str>>,
}

/// The data from which a request's keys are reported, if the request turns out to be slow.
#[derive(Clone)]
pub enum Sample {
    /// The encoded request.
    Request(Bytes),
    /// Its first keys, with their range ends.
    Keys(Vec<(Bytes, Bytes)>),
}

impl Default for Sample {
    fn default() -> Self {
        Self::Keys(Vec::new())
    }
}

/// The name and the duration of each stage of a request, in order.
#[derive(Clone, Copy, Debug)]
pub struct Stages(pub [(&'static str, Duration); 5]);

impl Trail {
    /// Runs a request, whose proposals and linearizable reads then record their times here.
    pub fn follow<F: Future>(&self, request: F) -> impl Future<Output = F::Output> + use<F> {
        CURRENT.scope(self.clone(), request)
    }

    /// Notes that the running request is a transaction that only reads.
    pub fn mark_read_only() {
        if let Some(trail) = Self::current() {
            trail.lock().is_read_only = true;
        }
    }

    /// Notes the size of the running request in bytes, and a sample with its keys.
    pub fn note_request(bytes: usize, sample: Sample) {
        let _ = CURRENT.try_with(|trail| {
            let mut noted = trail.lock();
            noted.request_bytes = bytes;
            noted.sample = sample;
        });
    }

    /// Notes who has sent the running request.
    pub fn note_user(name: &Arc<str>) {
        let _ = CURRENT.try_with(|trail| trail.lock().user = Some(Arc::clone(name)));
    }

    /// The sample that was passed to [`Trail::note_request`].
    #[must_use]
    pub fn sample(&self) -> Sample {
        self.lock().sample.clone()
    }

    /// The name that was passed to [`Trail::note_user`].
    #[must_use]
    pub fn user(&self) -> Option<Arc<str>> {
        self.lock().user.clone()
    }

    /// The size that was passed to [`Trail::note_request`], or 0.
    #[must_use]
    pub fn request_bytes(&self) -> usize {
        self.lock().request_bytes
    }

    /// Whether the request has called [`Trail::mark_read_only`].
    #[must_use]
    pub fn is_read_only(&self) -> bool {
        self.lock().is_read_only
    }

    /// Divides the time of the request among its stages. Without raft, all of it is `answer`.
    #[must_use]
    pub fn stages(&self, began: Instant, ended: Instant) -> Stages {
        let passage = self.lock().passage.unwrap_or(StageTimes::not_taken(began));

        // Each time is clamped between the previous one and the end, so that the stages add up to
        // the total.
        let taken = passage.taken.max(began).min(ended);
        let committed = passage.committed.max(taken).min(ended);
        let applied = passage.applied.max(committed).min(ended);
        let log_write = passage.log_write.min(committed - taken);

        Stages([
            ("queue", taken - began),
            ("log write", log_write),
            ("quorum", committed - taken - log_write),
            ("apply", applied - committed),
            ("answer", ended - applied),
        ])
    }

    pub(crate) fn current() -> Option<Self> {
        CURRENT.try_with(Self::clone).ok()
    }

    /// Records the times of one wait for raft, unless an earlier wait was longer.
    pub(crate) fn note(&self, passage: StageTimes) {
        let kept = &mut self.lock().passage;
        if kept.is_none_or(|kept| kept.applied - kept.taken <= passage.applied - passage.taken) {
            *kept = Some(passage);
        }
    }

    fn lock(&self) -> MutexGuard<'_, Noted> {
        self.0.lock()
    }
}

impl Stages {
    /// Returns the name of the stage that took longest.
    #[must_use]
    pub fn slowest(&self) -> &'static str {
        self.0.iter().max_by_key(|(_, took)| *took).map_or("", |(name, _)| name)
    }
}

/// Returns the stage times of a request that has waited for other members from `taken` until now.
pub(crate) fn without_quorum(taken: Instant) -> StageTimes {
    StageTimes { taken, ..StageTimes::not_taken(Instant::now()) }
}

/// Notes a wait in the trail of the running request when it is dropped, however the wait ends.
pub(crate) struct Wait<F: Fn(Instant) -> StageTimes> {
    trail: Option<Trail>,
    began: Instant,
    passage: F,
}

impl<F: Fn(Instant) -> StageTimes> Wait<F> {
    /// `passage` is called at the end, with the start time.
    pub(crate) fn begin(passage: F) -> Self {
        Self { trail: Trail::current(), began: Instant::now(), passage }
    }
}

impl<F: Fn(Instant) -> StageTimes> Drop for Wait<F> {
    fn drop(&mut self) {
        if let Some(trail) = &self.trail {
            trail.note((self.passage)(self.began));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stage_durations_sum_to_the_total_and_the_slowest_is_reported() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        for (taken, log_write, committed, applied, slowest) in [
            (7, 1, 8, 9, "queue"),
            (1, 60, 8, 9, "log write"),
            (1, 1, 8, 9, "quorum"),
            (2, 1, 1, 11, "apply"),
            (1, 1, 2, 3, "answer"),
        ] {
            let (trail, log_write) = (Trail::default(), Duration::from_secs(log_write));
            trail.note(StageTimes {
                taken: at(taken),
                log_write,
                committed: at(committed),
                applied: at(applied),
            });
            trail.note(StageTimes::not_taken(at(10)));
            let stages = trail.stages(start, at(10));
            assert_eq!(stages.slowest(), slowest);
            assert_eq!(stages.0.iter().map(|(_, took)| took.as_secs()).sum::<u64>(), 10);
        }
    }
}
