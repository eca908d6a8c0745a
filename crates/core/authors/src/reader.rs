//! Looks up stamps: the time and author of a change.

use std::ops::ControlFlow;

use bytes::Bytes;
use mvcc::HistoryError;
use proto::stamp::Stamp;

use crate::block::{Series, first_of, stamps};

/// Gets the key and the value of each row, until it returns `ControlFlow::Break`.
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
        // The scan starts at the next higher key if the row is missing.
        let mut found = None;
        self.scan(key, &mut |first, value| {
            found = (first == key).then(|| Bytes::copy_from_slice(value));
            ControlFlow::Break(())
        })?;
        Ok(found)
    }
}

/// Finds the stamps of one series. It is fastest for numbers that are close to each other.
pub struct Reader<'a> {
    rows: &'a dyn Rows,
    series: Series,
    /// The first number and the value of the row that was read last.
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
            _ => self.rows.get(&self.series.row_key(number))?.unwrap_or_default(),
        };
        let (_, row) = self.last.insert((first, row));

        Ok(stamps(first, row).find(|(found, _)| *found == number).map(|(_, stamp)| stamp))
    }
}
