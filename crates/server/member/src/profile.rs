//! Measures the steps of a proposal, for one proposal at a time. Included only with the Cargo
//! feature `profile`; otherwise each function here is empty.
//!
//! ```text
//!  Received - Posted - Stepped - Written - Durable - Committed - Applying - Applied - Answered
//!     encode   batch    raft      fsync     raft,      wake-up     apply      wake-up
//!                                           network    of apply               of the client runtime
//! ```
//!
//! Owns:       the time at which each stage was last reached; the measured samples.
//! Never:      distinguishes between proposals. With several in progress, a sample whose stages are
//!             out of order is dropped; the remaining samples may mix stages of different
//!             proposals.
//! Source:     the stages of ARCHITECTURE.md, "One request, end to end".

/// A stage that each proposal passes on its way from the client request to the reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// The crate that serves clients has passed the request to this crate.
    Received,
    /// The proposal is registered and in the raft thread's inbox.
    Posted,
    /// The raft thread has taken the proposal out of its inbox.
    Stepped,
    /// The proposal's entry is being written to the log.
    Written,
    /// The log is synced to disk.
    Durable,
    /// The entry is committed and was passed to the apply thread.
    Committed,
    /// The apply thread has taken the entry out of its queue.
    Applying,
    /// The entry is applied.
    Applied,
    /// The client's request has received the outcome of the proposal.
    Answered,
}

#[cfg(not(feature = "profile"))]
mod recorder {
    use super::Stage;

    /// Does nothing in this build.
    #[inline]
    pub fn mark(_stage: Stage) {}

    /// Does nothing in this build.
    #[inline]
    pub fn report() {}
}

#[cfg(feature = "profile")]
mod recorder {
    use std::sync::atomic::{AtomicU64, Ordering};
    use std::sync::{LazyLock, Mutex, PoisonError};
    use std::time::Instant;

    use super::Stage;

    /// The name of the step that ends with each stage, in the order of [`Stage`].
    const SPANS: [&str; 9] = [
        "total, from request to reply",
        "encode, pass through batcher to inbox",
        "wake raft",
        "raft: propose",
        "log: write and fdatasync",
        "raft: commit (network and followers, if any)",
        "wake apply",
        "apply",
        "wake client runtime",
    ];
    const STAGES: usize = SPANS.len();
    /// Limit for the number of samples. Once it is reached, further samples are dropped.
    const SAMPLES_MAX: usize = 200_000;

    static ORIGIN: LazyLock<Instant> = LazyLock::new(Instant::now);
    static MARKS: [AtomicU64; STAGES] = [const { AtomicU64::new(0) }; STAGES];
    static SAMPLES: Mutex<Vec<[u64; STAGES]>> = Mutex::new(Vec::new());

    /// Records that a proposal has reached this stage. The last stage completes a sample.
    pub fn mark(stage: Stage) {
        let now_ns = u64::try_from(ORIGIN.elapsed().as_nanos()).unwrap_or(u64::MAX);
        MARKS[stage as usize].store(now_ns, Ordering::Release);
        if stage == Stage::Answered {
            take_sample();
        }
    }

    fn take_sample() {
        let mut marks: [u64; STAGES] =
            std::array::from_fn(|stage| MARKS[stage].load(Ordering::Acquire));
        // With several members an entry may be committed before this member's log is synced.
        let (durable, committed) = (Stage::Durable as usize, Stage::Committed as usize);
        let was_durable_first = (marks[durable - 1]..=marks[committed]).contains(&marks[durable]);
        if !was_durable_first {
            marks[durable] = marks[committed];
        }
        if !marks.is_sorted() {
            return;
        }
        let mut spans = [0; STAGES];
        spans[0] = marks[STAGES - 1] - marks[0];
        for stage in 1..STAGES {
            spans[stage] = marks[stage] - marks[stage - 1];
        }
        let mut samples = SAMPLES.lock().unwrap_or_else(PoisonError::into_inner);
        if samples.len() < SAMPLES_MAX {
            samples.push(spans);
        }
    }

    /// Logs one line for each step with the measured times, and deletes the samples.
    pub fn report() {
        let samples = std::mem::take(&mut *SAMPLES.lock().unwrap_or_else(PoisonError::into_inner));
        if samples.is_empty() {
            return;
        }
        for stage in (1..STAGES).chain([0]) {
            let mut times: Vec<u64> = samples.iter().map(|spans| spans[stage]).collect();
            times.sort_unstable();
            let micros =
                |ns: u64| format!("{:.1}", std::time::Duration::from_nanos(ns).as_secs_f64() * 1e6);
            let at = |percent: usize| micros(times[(times.len() - 1) * percent / 100]);
            let mean = times.iter().sum::<u64>() / times.len() as u64;
            tracing::info!(
                span = SPANS[stage],
                samples = times.len(),
                mean_us = micros(mean),
                p50_us = at(50),
                p90_us = at(90),
                p99_us = at(99),
                "profile"
            );
        }
    }
}

pub use recorder::{mark, report};
