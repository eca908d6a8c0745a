//! Samples the rows, to estimate what takes their space, and how much of it a compaction would free.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use apply::StampRows;
use authors::{Authorship, Reader, Series};
use backend::View;
use mvcc::HistoryError;
use mvcc::kv::KvView;
use types::{Bucket, RevKey, Revision};

use crate::shared::history::{ViewSource, read_error};
use crate::shared::space::author_name;
use crate::shared::state::State;

/// How many samples are taken from a database that has reached its quota. With this many, the
/// estimates are off by less than about 1 % of the database's size.
const SAMPLES: u64 = 16_384;
/// A survey reads this many bytes at a time. It shares the `Duties` step with lease expiry, which a
/// longer read would delay.
const BATCH_BYTES: u64 = 4 << 20;
/// The size of a row's header in its page.
const ROW_HEADER_BYTES: usize = 16;
/// A sample keeps this much of a key, so that long keys do not fill the memory or the log.
const KEY_BYTES_MAX: usize = 128;

/// One scan of the committed rows, which estimates how much space a compaction at each revision
/// would free. It runs in batches, and holds no read view of the database between them.
///
/// The quota counts whole pages, and rows rarely fill a page: values of 1 kB leave a quarter of it
/// unused. So each row counts with its share of its page. Otherwise the unused space in the pages of
/// a long history would seem to be live data, and that history might never be compacted.
pub(super) struct Survey {
    next: RevKey,
    /// The sampling interval. The rows are treated as one stream of bytes, cut into pieces
    /// (*strides*) of this length. One byte of each stride is picked, and the row that contains it
    /// is sampled and counted with the size of the whole stride.
    stride_bytes: u64,
    /// The size of the rows that were read so far, with their shares of unused space.
    read_bytes: u64,
    /// Like `read_bytes`, but without unused space.
    row_bytes: u64,
    strides: u64,
    /// The sampled rows that a compaction could delete. When the pass ends, they are sorted by
    /// `freed_at`.
    samples: Vec<Sample>,
    /// All sampled rows, the oldest first; only after [`Survey::with_rows`].
    rows: Option<Vec<SampledRow>>,
}

/// A row that stands for `bytes` of the database.
pub(super) struct SampledRow {
    /// The key, up to [`KEY_BYTES_MAX`].
    pub(super) key: Vec<u8>,
    pub(super) written_at: Revision,
    pub(super) bytes: u64,
}

struct Sample {
    written_at: Revision,
    freed_at: Revision,
    /// The size of the rows that this sample stands for.
    bytes: u64,
}

/// Describes the history that a compaction deletes, for the log message and the metrics.
pub(super) struct Loss {
    pub(super) bytes: u64,
    /// When the oldest readable revision was written, in Unix milliseconds: `from_ms` for the
    /// oldest revision before the compaction, and `to_ms` for the oldest after it.
    pub(super) from_ms: Option<u64>,
    pub(super) to_ms: Option<u64>,
    /// The client that wrote the largest share of the deleted bytes, and that share in percent.
    pub(super) top_writer: (String, u64),
}

impl Survey {
    /// Begins a pass through a database of up to `bytes`.
    pub(super) fn new(bytes: u64) -> Self {
        let stride_bytes = bytes / SAMPLES + 1;
        Self {
            next: RevKey::default(),
            stride_bytes,
            read_bytes: 0,
            row_bytes: 0,
            strides: 0,
            samples: vec![],
            rows: None,
        }
    }

    /// Like [`Survey::new`], but also keeps the sampled rows.
    pub(super) fn with_rows(bytes: u64) -> Self {
        Self { rows: Some(Vec::new()), ..Self::new(bytes) }
    }

    pub(super) fn rows(&self) -> &[SampledRow] {
        self.rows.as_deref().unwrap_or_default()
    }

    /// Reads the next batch, and returns whether the pass has ended.
    pub(super) fn advance(&mut self, state: &State) -> Result<bool, HistoryError> {
        let end = self.read_bytes + BATCH_BYTES;
        let mut rows = Vec::new();
        let mut has_ended = true;
        let from = self.next.to_live();
        let scanned = state.view().scan_sized(Bucket::Key, &from, &mut |key, value, page_share| {
            // Only corruption can make a key or, below, a value unparsable, because loading a
            // database fails on such rows. The row is left out of the samples.
            let Some((revision, _)) = RevKey::parse(key) else { return ControlFlow::Continue(()) };
            if self.read_bytes >= end {
                self.next = revision;
                has_ended = false;
                return ControlFlow::Break(());
            }

            self.row_bytes += (ROW_HEADER_BYTES + key.len() + value.len()) as u64;
            let bytes = self.weigh(page_share);
            if bytes > 0
                && let Ok(pair) = KvView::parse(value)
            {
                rows.push((pair.key.to_vec(), revision, bytes));
            }
            ControlFlow::Continue(())
        });
        scanned.map_err(|error| read_error(&error))?;

        if let Some(kept) = &mut self.rows {
            kept.extend(rows.iter().map(|(key, revision, bytes)| SampledRow {
                key: key[..key.len().min(KEY_BYTES_MAX)].to_vec(),
                written_at: revision.main,
                bytes: *bytes,
            }));
        }

        // The store's key index knows which compaction would delete each sampled row. Live rows are
        // left out.
        self.samples.extend(rows.into_iter().filter_map(|(key, revision, bytes)| {
            let freed_at = state.read().machine.store().freed_at(&key, revision)?;
            Some(Sample { written_at: revision.main, freed_at, bytes })
        }));

        if has_ended {
            self.samples.sort_by_key(|sample| sample.freed_at);
        }
        Ok(has_ended)
    }

    /// Adds the next row's size to the bytes read. Returns how many bytes of the database the row
    /// represents as a sample, or 0 if the row is not sampled.
    fn weigh(&mut self, page_share: u64) -> u64 {
        self.read_bytes += page_share;
        let first = self.strides;
        let stride = self.stride_bytes;

        // The picked byte has a pseudo-random offset in its stride. With a fixed offset, a workload
        // that repeats at the length of a stride would always have the same kind of row sampled.
        let offset = |number: u64| (number.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32) % stride;
        while self.strides * stride + offset(self.strides) < self.read_bytes {
            self.strides += 1;
        }
        (self.strides - first) * stride
    }

    /// Returns the size of all rows, live or not, without the unused space in their pages.
    pub(super) fn row_bytes(&self) -> u64 {
        self.row_bytes
    }

    /// Returns how much of a database of `size` bytes would remain if all the history that this
    /// survey has found were compacted.
    pub(super) fn live_bytes(&self, size: u64) -> u64 {
        let history_bytes: u64 = self.samples.iter().map(|sample| sample.bytes).sum();
        size.saturating_sub(history_bytes)
    }

    /// Returns the lowest revision at which a compaction would free at least `bytes`. If no
    /// compaction frees that much, returns the revision that frees the most. Returns `None` if
    /// nothing can be freed.
    pub(super) fn revision_freeing(&self, bytes: u64) -> Option<Revision> {
        let mut freed = 0;
        let enough = self.samples.iter().find(|sample| {
            freed += sample.bytes;
            freed >= bytes
        });
        enough.or(self.samples.last()).map(|sample| sample.freed_at)
    }

    /// Describes a compaction that moves the oldest readable revision from `from` to `to`.
    pub(super) fn loss(
        &self,
        view: &dyn View,
        from: Revision,
        to: Revision,
    ) -> Result<Loss, HistoryError> {
        let rows = StampRows(&ViewSource { view, threads: 1 });
        let mut stamps = Reader::new(&rows, Series::V3);
        let mut author_of = |at: Revision| stamps.stamp(at.0.cast_unsigned()).map(Authorship::from);

        // A compaction at `to` keeps the tombstones written at `to` itself, so rows of that
        // revision are not counted as deleted.
        let mut writers = BTreeMap::<String, u64>::new();
        let freed = |sample: &&Sample| sample.freed_at <= to && sample.written_at < to;
        for sample in self.samples.iter().filter(freed) {
            *writers.entry(author_name(&author_of(sample.written_at)?)).or_default() +=
                sample.bytes;
        }
        let bytes: u64 = writers.values().sum();
        let (writer, most) =
            writers.into_iter().max_by_key(|(_, bytes)| *bytes).unwrap_or_default();

        let time =
            |author: Authorship| (author.unix_ms > 0).then_some(author.unix_ms.cast_unsigned());
        Ok(Loss {
            bytes,
            // The first write has revision 2.
            from_ms: time(author_of(from.max(Revision(2)))?),
            to_ms: time(author_of(to)?),
            top_writer: (writer, most * 100 / bytes.max(1)),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sampling_is_unbiased_when_rows_repeat_at_the_sampling_interval() {
        for stride in [200, 256, 1000, 1024] {
            let mut survey = Survey::new((stride - 1) * SAMPLES);
            let pairs = (0..SAMPLES).map(|_| [survey.weigh(stride / 2), survey.weigh(stride / 2)]);
            let first: u64 = pairs.map(|pair| pair[0]).sum();
            assert!((490..510).contains(&(first * 1000 / survey.read_bytes)), "{stride}: {first}");
        }
    }
}
