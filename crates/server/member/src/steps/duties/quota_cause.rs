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
use crate::shared::space::{author_name, key_text};
use crate::steps::handles::DutiesHandles;

/// A survey reads the whole database, so it is repeated only after the size has changed by the quota
/// divided by this.
const CHANGE_DIVISOR: u64 = 50;
/// The pause between surveys is this, plus [`BACKOFF_FACTOR`] times the last one's duration.
const BACKOFF: Duration = Duration::from_secs(10);
const BACKOFF_FACTOR: u32 = 50;
/// The newest tenth of the rows shows who adds the most.
const NEWEST_DIVISOR: usize = 10;

#[derive(Default)]
pub(super) struct QuotaCause {
    /// The running survey, and when it began.
    survey: Option<(Survey, Instant)>,
    last: Option<Surveyed>,
}

/// The end of a survey.
struct Surveyed {
    used_bytes: u64,
    /// Whether the quota had refused a write.
    was_full: bool,
    next_not_before: Instant,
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

        // When the quota becomes full, an operator looks at once, so that survey does not wait.
        let (used_bytes, quota_bytes) =
            (quota.used_bytes(), shared.options.quota_bytes.unsigned_abs());
        let is_full = quota.refused_bytes() > 0;
        if let (None, Some(last)) = (&self.survey, &self.last) {
            if last.used_bytes.abs_diff(used_bytes) < quota_bytes / CHANGE_DIVISOR {
                return None;
            }
            if now < last.next_not_before && (last.was_full || !is_full) {
                return Some(last.next_not_before);
            }
        }

        // The survey reads one batch per run, so that the other duties stay on time.
        let (survey, began) =
            self.survey.get_or_insert_with(|| (Survey::with_rows(used_bytes), now));
        let found = match survey.advance(&shared.state) {
            Ok(false) => return Some(now),
            Ok(true) => describe(survey.rows(), used_bytes, &*shared.state.view()),
            Err(error) => Err(error),
        };

        // Other readers of the database report its errors, and act on them.
        let cause = found
            .ok()
            .map(|text| format!("at {}% of the quota, {text}", percent(used_bytes, quota_bytes)));
        if let Some(cause) = &cause {
            tracing::warn!(cause, "found what fills the quota; `etcdctl du --history` shows more");
        }
        quota.set_cause(cause);

        let ended = shared.clock.now();
        let next_not_before = ended + BACKOFF + (ended - *began) * BACKOFF_FACTOR;
        self.last = Some(Surveyed { used_bytes, was_full: is_full, next_not_before });
        self.survey = None;
        None
    }
}

fn describe(rows: &[SampledRow], used_bytes: u64, view: &dyn View) -> Result<String, HistoryError> {
    let bytes = |rows: &[SampledRow]| rows.iter().map(|row| row.bytes).sum::<u64>();
    if bytes(rows) * 2 <= used_bytes {
        let share = percent(bytes(rows), used_bytes);
        return Ok(format!(
            "v3 keys took only {share}% of the database; `etcdctl du --v2 /` shows the v2 keys"
        ));
    }

    let newest = &rows[rows.len() - rows.len().div_ceil(NEWEST_DIVISOR)..];
    let all = largest(rows, used_bytes, "the database", view)?;
    Ok(format!("{all}; {}", largest(newest, bytes(newest), "the newest revisions", view)?))
}

/// Names the prefix and the writer that have most of `rows`, with their shares of `whole`.
fn largest(
    rows: &[SampledRow],
    whole_bytes: u64,
    whole: &str,
    view: &dyn View,
) -> Result<String, HistoryError> {
    let source = ViewSource { view, threads: 1 };
    let stamp_rows = StampRows(&source);
    let mut stamps = Reader::new(&stamp_rows, Series::V3);
    let mut writers = BTreeMap::<String, u64>::new();
    for row in rows {
        let author = stamps.stamp(row.written_at.0.cast_unsigned())?.into();
        *writers.entry(author_name(&author)).or_default() += row.bytes;
    }

    let (writer, writer_bytes) =
        writers.into_iter().max_by_key(|(_, bytes)| *bytes).unwrap_or_default();
    let (prefix, prefix_bytes) = largest_prefix(rows);
    Ok(format!(
        "\"{}\" took {}% of {whole}, and {} wrote {}%",
        key_text(prefix),
        percent(prefix_bytes, whole_bytes).min(100),
        writer.escape_debug(),
        percent(writer_bytes, whole_bytes).min(100)
    ))
}

fn percent(part: u64, whole: u64) -> u64 {
    part * 100 / whole.max(1)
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
