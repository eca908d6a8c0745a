//! Finds the revision that was current at a time.
//!
//! Times come from the clocks of several members, and so need not rise. The choice is the revision
//! that the fewest times contradict, so that one wrong clock does not move it. A change that is
//! stamped a little after the time is left out in any case, with all that follow it.

use std::ops::{ControlFlow, RangeInclusive};

use mvcc::HistoryFault;
use proto::etch::MomentResponse;

use crate::block::{Series, stamps};
use crate::reader::Rows;

/// Times that are out of order by more than this many milliseconds show a wrong clock.
pub const CLOCK_SKEW_MS: u64 = 5_000;

/// A revision with its time, and what is known about the revisions up to it.
#[derive(Clone, Copy, Default)]
struct Cut {
    revision: u64,
    unix_ms: u64,
    /// The next revision that has a time.
    next: Option<u64>,
    /// How many times up to here lie far before the time asked for, and far after it.
    early: i64,
    late: i64,
}

/// Returns which of the `readable` revisions or v2 indexes was the newest at a time. `empty` is
/// the number of a store in which nothing has happened.
///
/// # Errors
/// The rows cannot be read.
pub fn find_moment(
    rows: &dyn Rows,
    series: Series,
    (readable, empty): (RangeInclusive<u64>, u64),
    unix_ms: u64,
) -> Result<MomentResponse, HistoryFault> {
    let mut search = Search { unix_ms, ..Search::default() };
    if *readable.start() <= empty {
        (search.last.revision, search.best.revision) = (empty, empty);
    }
    rows.scan(&series.row_key(*readable.start()), &mut |key, row| {
        let Some(first) = series.first_in(key) else { return ControlFlow::Break(()) };
        for (revision, stamp) in stamps(first, row) {
            if stamp.unix_ms > 0 && readable.contains(&revision) {
                search.add(revision, stamp.unix_ms);
            }
        }
        ControlFlow::Continue(())
    })?;
    let Search { best, last, oldest_ms, .. } = search;
    let unknown = best.next.unwrap_or(readable.end() + 1).saturating_sub(best.revision + 1);
    // Without any earlier time, an unknown revision may be years older than the time asked for.
    let is_known = best.unix_ms > 0 || (best.revision > 0 && unknown == 0);
    Ok(MomentResponse {
        revision: if is_known { best.revision.cast_signed() } else { 0 },
        unix_ms: best.unix_ms.cast_signed(),
        oldest_unix_ms: oldest_ms.unwrap_or(0).cast_signed(),
        unknown: if is_known { unknown.cast_signed() } else { 0 },
        disordered: best.late + last.early - best.early,
    })
}

#[derive(Default)]
struct Search {
    unix_ms: u64,
    oldest_ms: Option<u64>,
    last: Cut,
    best: Cut,
    /// The revision before the first time that is only a little too late.
    before_near: Option<Cut>,
    /// Times up to the one asked for count 1, and later ones -1.
    score: i64,
    best_score: i64,
}

impl Search {
    fn add(&mut self, revision: u64, unix_ms: u64) {
        self.oldest_ms.get_or_insert(unix_ms);
        self.best.next.get_or_insert(revision);
        let (before, is_far) = (self.last, unix_ms.abs_diff(self.unix_ms) > CLOCK_SKEW_MS);
        self.last = Cut { revision, unix_ms, ..before };
        if unix_ms > self.unix_ms {
            self.score -= 1;
            self.last.late += i64::from(is_far);
            if !is_far {
                self.before_near.get_or_insert(Cut { next: Some(revision), ..before });
            }
            return;
        }
        self.score += 1;
        if is_far {
            self.last.early += 1;
            self.before_near = None;
        }
        if self.score > self.best_score {
            (self.best, self.best_score) = (self.before_near.unwrap_or(self.last), self.score);
        }
    }
}
