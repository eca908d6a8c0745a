//! Finds the revision or log entry that was the newest at a time.
//!
//! Timestamps come from several members' clocks, so they need not be monotonic. The search picks
//! the revision that contradicts the fewest timestamps, so that one wrong clock does not affect the
//! result. A change stamped slightly after the target time is always excluded, as are all later
//! changes.

/// Timestamps that are out of order by more than this many milliseconds indicate a wrong clock.
pub const CLOCK_SKEW_MS: u64 = 5_000;

/// A revision with its time, and what is known about the revisions up to it.
#[derive(Clone, Copy, Default)]
struct Cut {
    revision: u64,
    unix_ms: u64,
    /// The next revision that has a time, with that time.
    next: Option<(u64, u64)>,
    /// If the times jump back after `next`: the last revision before the jump.
    before_jump: Option<u64>,
    /// `late` counts the timestamps so far that are well after the target time. `early` counts
    /// those that are well before it, or that are before it but follow a late one.
    late: i64,
    early: i64,
}

/// Finds the position that was the newest at a time, in a sequence of revisions or log entries.
#[derive(Default)]
pub struct TimeSearch {
    unix_ms: u64,
    oldest_ms: Option<u64>,
    last: Cut,
    best: Cut,
    /// The position with the latest timestamp that is not after the target time.
    closest: Cut,
    /// The revision just before the first timestamp that is slightly after the target time.
    before_near: Option<Cut>,
    /// Timestamps up to the target time count as 1, and later ones as -1.
    score: i64,
    best_score: i64,
}

impl TimeSearch {
    /// Starts a search for a time, in milliseconds since the Unix epoch.
    #[must_use]
    pub fn new(unix_ms: u64) -> Self {
        Self { unix_ms, ..Self::default() }
    }

    /// Like [`Self::new`], for a sequence whose first position has no time, such as the revision
    /// of an empty store.
    #[must_use]
    pub fn starting_at(position: u64, unix_ms: u64) -> Self {
        let start = Cut { revision: position, ..Cut::default() };
        Self { last: start, best: start, ..Self::new(unix_ms) }
    }

    /// Returns the position that contradicts the fewest timestamps, or 0 if the target time
    /// precedes all positions.
    #[must_use]
    pub fn best(&self) -> u64 {
        self.best.revision
    }

    /// Returns the time of [`Self::best`] in milliseconds since the Unix epoch, or 0 if it has none.
    #[must_use]
    pub fn best_unix_ms(&self) -> u64 {
        self.best.unix_ms
    }

    /// Returns the position that was added right after [`Self::best`].
    #[must_use]
    pub fn after_best(&self) -> Option<u64> {
        self.best.next.map(|(position, _)| position)
    }

    /// Returns the time of the first added position, in milliseconds since the Unix epoch.
    #[must_use]
    pub fn oldest_unix_ms(&self) -> Option<u64> {
        self.oldest_ms
    }

    /// Returns how many timestamps contradict [`Self::best`] by more than [`CLOCK_SKEW_MS`].
    #[must_use]
    pub fn contradictions(&self) -> u64 {
        (self.best.late + self.last.early - self.best.early)
            .max(self.rival().is_some().into())
            .cast_unsigned()
    }

    /// Returns a second candidate if the timestamps jump near [`Self::best`]. It may be the right
    /// one, because the timestamps of a wrong clock can outnumber those of a correct one.
    #[must_use]
    pub fn rival(&self) -> Option<u64> {
        let Self { best, closest, .. } = self;
        let is_apart = closest.revision < best.revision
            && closest.unix_ms.saturating_sub(best.unix_ms) > CLOCK_SKEW_MS;
        (is_apart || closest.late != best.late).then_some(closest.revision).or(best.before_jump)
    }

    /// Adds the next position, which must be at least 1, with its time.
    pub fn add(&mut self, revision: u64, unix_ms: u64) {
        self.oldest_ms.get_or_insert(unix_ms);
        let next_ms = self.best.next.get_or_insert((revision, unix_ms)).1;
        let (before, is_far) = (self.last, unix_ms.abs_diff(self.unix_ms) > CLOCK_SKEW_MS);
        self.last = Cut { revision, unix_ms, ..before };
        if unix_ms > self.unix_ms {
            self.score -= 1;
            self.last.late += i64::from(is_far);
            if unix_ms.saturating_add(CLOCK_SKEW_MS) < next_ms {
                self.best.before_jump.get_or_insert(before.revision);
            }
            if !is_far {
                self.before_near.get_or_insert(Cut { next: Some((revision, unix_ms)), ..before });
            }
            return;
        }
        self.score += 1;
        self.last.early += i64::from(is_far || self.last.late > 0);
        if unix_ms >= self.closest.unix_ms {
            self.closest = self.last;
        }
        if is_far {
            self.before_near = None;
        }
        if self.score > self.best_score {
            (self.best, self.best_score) = (self.before_near.unwrap_or(self.last), self.score);
        }
    }
}
