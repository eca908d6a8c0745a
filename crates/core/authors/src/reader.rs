//! Looks up stamps: the time and author of a change.

use std::ops::ControlFlow;

use bytes::Bytes;
use mvcc::HistoryError;
use proto::stamp::Stamp;

use crate::block::{Series, first_of, stamps};

/// The callback of [`Rows::scan`]. It receives the key and the value of each row, and ends the scan
/// by returning `ControlFlow::Break`.
pub type Visit<'a> = &'a mut dyn FnMut(&[u8], &[u8]) -> ControlFlow<()>;

/// The rows of the bucket `etchAuthors` at one moment.
pub trait Rows {
    /// Calls `visit` for the rows from the key `from` on, in ascending order.
    ///
    /// # Errors
    /// The database cannot be read.
    fn scan(&self, from: &[u8], visit: Visit<'_>) -> Result<(), HistoryError>;

    /// Returns the value of one row.
    ///
    /// # Errors
    /// The database cannot be read.
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, HistoryError> {
        // If the row is missing, the scan starts at the next higher key, so the key of the first
        // row must be compared with `key`.
        let mut found = None;
        self.scan(key, &mut |first, value| {
            found = (first == key).then(|| Bytes::copy_from_slice(value));
            ControlFlow::Break(())
        })?;
        Ok(found)
    }
}

/// Looks up the time and author (the *stamp*) of v3 revisions, or of v2 indexes. It caches the last
/// row that it read, so it is fastest for revisions or indexes that are close to each other.
pub struct Reader<'a> {
    rows: &'a dyn Rows,
    series: Series,
    /// The row that was read last: the first revision or v2 index that it covers, and its value.
    last: Option<(u64, Bytes)>,
}

impl<'a> Reader<'a> {
    /// Creates a reader.
    #[must_use]
    pub fn new(rows: &'a dyn Rows, series: Series) -> Self {
        Self { rows, series, last: None }
    }

    /// Returns the stamp of a revision or of a v2 index, if it has one.
    ///
    /// # Errors
    /// The database cannot be read.
    pub fn stamp(&mut self, number: u64) -> Result<Option<Stamp<'_>>, HistoryError> {
        let first = first_of(number);
        let row = match self.last.take() {
            Some((known, row)) if known == first => row,
            // No row is cached, or a different row is. A row that does not exist is cached as an
            // empty row, which has no stamps.
            _ => self.rows.get(&self.series.row_key(number))?.unwrap_or_default(),
        };
        let (_, row) = self.last.insert((first, row));

        Ok(stamps(first, row).find(|(found, _)| *found == number).map(|(_, stamp)| stamp))
    }
}
