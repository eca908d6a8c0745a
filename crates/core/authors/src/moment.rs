//! Finds the revision that was current at a given time, from the stored timestamps.

use std::ops::{ControlFlow, RangeInclusive};

use mvcc::HistoryError;
use proto::etch::MomentResponse;
use types::TimeSearch;

use crate::block::{Series, stamps};
use crate::reader::Rows;

/// Returns which of the `readable` revisions or v2 indexes was current at `unix_ms`. `empty` is the
/// revision or index of a store that was never written to.
///
/// # Errors
/// The rows cannot be read.
pub fn find_moment(
    rows: &dyn Rows,
    series: Series,
    (readable, empty): (RangeInclusive<u64>, u64),
    unix_ms: u64,
) -> Result<MomentResponse, HistoryError> {
    // If the history is readable from its beginning, the empty store is a candidate too.
    let mut search = if *readable.start() <= empty {
        TimeSearch::starting_at(empty, unix_ms)
    } else {
        TimeSearch::new(unix_ms)
    };

    rows.scan(&series.row_key(*readable.start()), &mut |key, row| {
        // Both series share the bucket, so a key of the other series ends the scan.
        let Some(first) = series.first_in(key) else { return ControlFlow::Break(()) };
        for (revision, stamp) in stamps(first, row) {
            // The time 0 means that the time is unknown.
            if stamp.unix_ms > 0 && readable.contains(&revision) {
                search.add(revision, stamp.unix_ms);
            }
        }
        ControlFlow::Continue(())
    })?;

    // Some revisions have no timestamp. If any lie between the best match and the next revision
    // with a timestamp, each of them may have been current at `unix_ms` instead of the best match.
    let next_stamped = search.after_best().unwrap_or(readable.end() + 1);
    let unknown = next_stamped.saturating_sub(search.best() + 1);

    // The best match may be the revision of the empty store, which has no timestamp. If the
    // revisions right after it have no timestamps either, they could all have been written years
    // before `unix_ms`. "The store was empty" would then be wrong, so the result is unknown.
    let is_known = search.best_unix_ms() > 0 || (search.best() > 0 && unknown == 0);
    Ok(MomentResponse {
        revision: if is_known { search.best().cast_signed() } else { 0 },
        unix_ms: search.best_unix_ms().cast_signed(),
        oldest_unix_ms: search.oldest_unix_ms().unwrap_or(0).cast_signed(),
        unknown: if is_known { unknown.cast_signed() } else { 0 },
        disordered: search.contradictions().cast_signed(),
    })
}
