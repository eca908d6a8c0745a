//! Finds the prefix and the writer that fill a database which is close to its quota.
//!
//! Source:     docs/guides/share.md.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use apply::StampRows;
use authors::{Reader, Series};
use backend::View;
use mvcc::HistoryError;

use super::quota_alarm::WARN_PERCENT;
use super::survey::{SampledRow, Survey};
use crate::shared::history::ViewSource;
use crate::shared::space::author_name;
use crate::steps::handles::DutiesHandles;

/// A survey reads the whole database. So the next one needs a change of this part of the quota, and
/// waits for this time plus [`BACKOFF_FACTOR`] times the last one's duration.
const CHANGE_DIVISOR: u64 = 50;
const BACKOFF: Duration = Duration::from_secs(10);
const BACKOFF_FACTOR: u32 = 50;
/// This part of the rows, the newest, shows who adds the most.
const NEWEST_DIVISOR: usize = 10;

#[derive(Default)]
pub(super) struct QuotaCause {
    /// The running survey, and when it began.
    survey: Option<(Survey, Instant)>,
    /// The size of the database at the last survey, and the earliest time for the next.
    last: Option<(u64, Instant)>,
}

impl QuotaCause {
    /// Returns the time of the next run, if one is due without a further change.
    pub(super) fn run(&mut self, shared: &DutiesHandles) -> Option<Instant> {
        let (quota, now) = (&shared.quota, shared.clock.now());
        if quota.is_below(WARN_PERCENT, quota.refused_bytes()) {
            // What has filled the quota before says nothing about the next time.
            if self.last.take().is_some() {
                quota.set_cause(None);
            }
            self.survey = None;
            return None;
        }

        if self.survey.is_none() {
            let change_min = shared.options.quota_bytes.unsigned_abs() / CHANGE_DIVISOR;
            match self.last {
                Some((bytes, _)) if bytes.abs_diff(quota.used_bytes()) < change_min => return None,
                Some((_, not_before)) if now < not_before => return Some(not_before),
                _ => {}
            }
        }

        // The survey reads one batch per run, so that the other duties stay on time.
        let (survey, began) =
            self.survey.get_or_insert_with(|| (Survey::with_rows(quota.used_bytes()), now));
        let cause = match survey.advance(&shared.state) {
            Ok(false) => return Some(now),
            Ok(true) => describe(survey.rows(), &*shared.state.view()),
            Err(error) => Err(error),
        };

        // Other readers of the database report its errors, and act on them.
        let cause = cause.unwrap_or_default();
        if let Some(cause) = &cause {
            tracing::warn!(cause, "found what fills the quota; `etcdctl du --history` shows more");
        }
        quota.set_cause(cause);

        let ended = shared.clock.now();
        self.last = Some((quota.used_bytes(), ended + BACKOFF + (ended - *began) * BACKOFF_FACTOR));
        self.survey = None;
        None
    }
}

/// Returns `None` if there are no rows.
fn describe(rows: &[SampledRow], view: &dyn View) -> Result<Option<String>, HistoryError> {
    if rows.is_empty() {
        return Ok(None);
    }

    let newest = &rows[rows.len() - rows.len().div_ceil(NEWEST_DIVISOR)..];
    Ok(Some(format!(
        "of the space of all v3 revisions, {}; of the newest, {}",
        largest(rows, view)?,
        largest(newest, view)?
    )))
}

fn largest(rows: &[SampledRow], view: &dyn View) -> Result<String, HistoryError> {
    let source = ViewSource { view, threads: 1 };
    let stamp_rows = StampRows(&source);
    let mut stamps = Reader::new(&stamp_rows, Series::V3);
    let mut writers = BTreeMap::<String, u64>::new();
    for row in rows {
        let author = stamps.stamp(row.written_at.0.cast_unsigned())?.into();
        *writers.entry(author_name(&author)).or_default() += row.bytes;
    }

    let total_bytes: u64 = rows.iter().map(|row| row.bytes).sum();
    let percent = |bytes: u64| bytes * 100 / total_bytes.max(1);
    let (writer, writer_bytes) =
        writers.into_iter().max_by_key(|(_, bytes)| *bytes).unwrap_or_default();
    let (prefix, prefix_bytes) = largest_prefix(rows);
    Ok(format!(
        "\"{}\" takes {}%, and {} wrote {}%",
        prefix.escape_ascii(),
        percent(prefix_bytes),
        writer.escape_debug(),
        percent(writer_bytes)
    ))
}

/// Returns the largest directory of the first level. If most of it is in one subdirectory or key, as in
/// `/registry/events/`, returns that instead.
fn largest_prefix(rows: &[SampledRow]) -> (&[u8], u64) {
    let mut found: (&[u8], u64) = (&[], 0);
    loop {
        let (prefix, bytes) = found;
        let mut children = BTreeMap::<&[u8], u64>::new();
        for row in
            rows.iter().filter(|row| row.key.starts_with(prefix) && row.key.len() > prefix.len())
        {
            // A slash at the start belongs to the name.
            let slash = row.key[prefix.len() + 1..].iter().position(|byte| *byte == b'/');
            let end = slash.map_or(row.key.len(), |slash| prefix.len() + slash + 2);
            *children.entry(&row.key[..end]).or_default() += row.bytes;
        }

        match children.into_iter().max_by_key(|(_, bytes)| *bytes) {
            Some(child) if child.1 * 3 >= bytes * 2 => found = child,
            _ => return found,
        }
    }
}

#[cfg(test)]
mod tests {
    use types::Revision;

    use super::*;

    #[test]
    fn the_named_prefix_is_as_long_as_it_still_explains_most() {
        for (keys, expected) in [
            ("/ml/model /ml/model /ml/model /ml/a /pay/a", "/ml/model"),
            (
                "/registry/events/a /registry/events/b /registry/events/c /registry/pods/a",
                "/registry/events/",
            ),
            ("/a/1 /a/2 /b/1 /c/1 /d/1", "/a/"),
            ("flat flat other", "flat"),
        ] {
            let row = |key: &str| SampledRow { key: key.into(), written_at: Revision(2), bytes: 1 };
            let rows = Vec::from_iter(keys.split(' ').map(row));
            assert_eq!(largest_prefix(&rows).0, expected.as_bytes());
        }
    }
}
