//! Collects the events of one response up to a size limit, without splitting a revision.

use std::ops::ControlFlow;

use authors::VALUE_MAX_BYTES;
use bytes::Bytes;
use proto::etch::{EventsRequest, EventsResponse, KeyEvent};

use super::Kept;

/// Once a batch has reached one of these limits, it accepts no rows of a further revision.
const FULL: Amounts = Amounts { rows: 4096, row_bytes: 16 << 20, events: 1000, bytes: 1 << 20 };
/// Maximum number of rows in a batch.
pub(super) const ROWS_MAX: usize = 16_384;
/// The higher limits that apply while a batch reads the remaining rows of its latest revision. A
/// revision that exceeds one of them is deferred to the next response. If that revision is the
/// batch's first, it can never fit, so the response tells the client that changes are missing
/// (`has_gap`). `row_bytes` needs no limit, because the maximum request size bounds the rows of one
/// revision.
const OVERFULL: Amounts =
    Amounts { rows: ROWS_MAX, row_bytes: usize::MAX, events: 5000, bytes: 4 << 20 };

/// The size of a batch, or a limit for that size. `rows` and `row_bytes` count all that was read,
/// while `events` and `bytes` count only what passed the filter and goes to the client.
#[derive(Default)]
struct Amounts {
    rows: usize,
    row_bytes: usize,
    events: usize,
    /// The size of the keys and values in the events.
    bytes: usize,
}

impl Amounts {
    fn reaches(&self, limit: &Self) -> bool {
        self.rows >= limit.rows
            || self.row_bytes >= limit.row_bytes
            || self.events >= limit.events
            || self.bytes >= limit.bytes
    }
}

/// The events collected for one response. The caller fills in their times and authors later.
pub(super) struct Batch {
    events: Vec<KeyEvent>,
    amounts: Amounts,
    value_max_bytes: usize,
    /// The revisions of the first row and of the latest one.
    revisions: Option<(i64, i64)>,
    /// The revision of the first row that [`Batch::admit`] rejected because the batch was full.
    refused: Option<i64>,
}

impl Batch {
    pub(super) fn new(request: &EventsRequest) -> Self {
        Self {
            events: Vec::new(),
            amounts: Amounts::default(),
            value_max_bytes: if request.with_values { usize::MAX } else { VALUE_MAX_BYTES },
            revisions: None,
            refused: None,
        }
    }

    /// Counts the next row towards the batch's limits, whether or not the client wants its event.
    /// Returns `Break` instead if the batch is full.
    pub(super) fn admit(&mut self, revision: i64, row: &[u8]) -> ControlFlow<()> {
        // A response must not end within a revision, so a revision that has begun gets the higher
        // limits.
        let (first, latest) = self.revisions.unwrap_or((revision, revision));
        let limit = if revision == latest { &OVERFULL } else { &FULL };
        if self.is_ended() || self.amounts.reaches(limit) {
            self.refused.get_or_insert(revision);
            return ControlFlow::Break(());
        }

        self.revisions = Some((first, revision));
        self.amounts.rows += 1;
        self.amounts.row_bytes += row.len();
        ControlFlow::Continue(())
    }

    /// Whether the batch is full, which means that [`Batch::admit`] has rejected a row.
    pub(super) fn is_ended(&self) -> bool {
        self.refused.is_some()
    }

    /// Adds the event of the row that was admitted last. A delete has no value.
    pub(super) fn push(&mut self, revision: i64, key: &[u8], value: Option<&[u8]>, lease: i64) {
        let whole = value.unwrap_or_default();
        let shown = &whole[..whole.len().min(self.value_max_bytes)];
        self.amounts.events += 1;
        self.amounts.bytes += key.len() + shown.len();

        self.events.push(KeyEvent {
            key: Bytes::copy_from_slice(key),
            revision,
            is_delete: value.is_none(),
            value: Bytes::copy_from_slice(shown),
            value_size: i64::try_from(whole.len()).unwrap_or(i64::MAX),
            lease,
            ..KeyEvent::default()
        });
    }

    /// Builds the response. The caller must have passed all rows up to the revision `last` to
    /// [`Batch::admit`], or have stopped at a row that `admit` rejected.
    pub(super) fn finish(mut self, last: i64, kept: &Kept) -> EventsResponse {
        // The first revision alone does not fit, so asking again would never make progress.
        if self.revisions.is_some_and(|(first, _)| self.refused == Some(first)) {
            return kept.gap();
        }

        // The batch may have filled up in the middle of a revision. The events of that revision are
        // removed, so that the client gets all of them together in the next response.
        let revision = self.refused.map_or(last, |refused| refused - 1);
        self.events.retain(|event| event.revision <= revision);
        let has_more = revision < kept.complete;
        EventsResponse { events: self.events, revision, has_more, has_gap: false }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Offers revisions from 1 on with these numbers of rows. Returns the number of events, the
    /// revision, `has_more` and `has_gap`.
    fn collect(rows: &[usize], wanted_value: Option<&[u8]>) -> (usize, i64, bool, bool) {
        let mut batch = Batch::new(&EventsRequest { with_values: true, ..Default::default() });
        for revision in (1..).zip(rows).flat_map(|(at, count)| std::iter::repeat_n(at, *count)) {
            if batch.admit(revision, b"").is_continue() && wanted_value.is_some() {
                batch.push(revision, b"k", wanted_value, 0);
            }
        }
        let last = i64::try_from(rows.len()).unwrap();
        let response = batch.finish(last, &Kept { forgotten: 0, complete: last, current: last });
        (response.events.len(), response.revision, response.has_more, response.has_gap)
    }

    #[test]
    fn a_full_response_is_cut_only_at_a_revision_boundary() {
        let (small, large) = (Some(&b"v"[..]), vec![0; 600_000]);
        assert_eq!(collect(&[1; 1000], small), (1000, 1000, false, false));
        assert_eq!(collect(&[1; 1001], small), (1000, 1000, true, false));
        assert_eq!(collect(&[999, 128, 1], small), (1127, 2, true, false));
        assert_eq!(collect(&[1; 3], Some(&large)), (2, 2, true, false));
        assert_eq!(collect(&[1; 5000], None), (0, 4096, true, false));
    }

    #[test]
    fn a_revision_with_too_many_events_is_reported_as_a_gap() {
        let small = Some(&b"v"[..]);
        assert_eq!(collect(&[5000, 1], small), (5000, 1, true, false));
        assert_eq!(collect(&[2, 5001, 1], small), (2, 1, true, false));
        assert_eq!(collect(&[5001, 1], small), (0, 2, false, true));
        assert_eq!(collect(&[ROWS_MAX, 1], None), (0, 1, true, false));
        assert_eq!(collect(&[ROWS_MAX + 1, 1], None), (0, 2, false, true));
    }
}
