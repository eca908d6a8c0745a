//! Reads a database from the device in small parts, to find corruption in pages that are otherwise
//! never read.
//!
//! Never:      keeps a view between two calls, because the pages of that view could not be reused
//!             meanwhile.

use std::ops::ControlFlow;
use std::sync::Arc;

use bytes::Bytes;

use crate::error::BoltError;
use crate::page::ELEMENT_BYTES;
use crate::view::View;

/// Reads all rows of a database from the device, a few per call, to find corrupt pages. It
/// remembers the bucket and the key at which the next call continues.
#[derive(Debug, Default)]
pub struct Scrubber {
    bucket: Bytes,
    key: Vec<u8>,
}

impl Scrubber {
    /// Reads the pages of the next rows, until the size of those rows reaches `budget_bytes`.
    /// Returns the size of these rows, or `None` if the pass has ended. A budget of 0 reads no row,
    /// and also yields `None`.
    ///
    /// # Errors
    /// [`BoltError::Io`] or [`BoltError::Corrupt`].
    pub fn advance(&mut self, view: &View, budget_bytes: u64) -> Result<Option<u64>, BoltError> {
        // A cached page would hide corruption on the device, so read through a second view that
        // bypasses the cache. The writer does not know about the second view. But `view` shows the
        // same commit, and so keeps the pages from being overwritten.
        let (store, meta) = view.parts();
        let uncached = View::new(Arc::new(store.uncached()), *meta);

        let mut bytes = 0;
        for bucket in uncached.buckets()? {
            // Buckets come in ascending order, so earlier calls have finished those with smaller
            // names. Once the budget is used up, the position must stay where it is for the next
            // call.
            if bucket < self.bucket || bytes >= budget_bytes {
                continue;
            }
            if bucket > self.bucket {
                *self = Self { bucket, key: Vec::new() };
            }

            uncached.scan(&self.bucket, &self.key.clone(), &mut |key, value| {
                bytes += (ELEMENT_BYTES + key.len() + value.len()) as u64;
                // Appending a zero byte gives the smallest key after this row. The next call
                // continues there.
                self.key = [key, &[0]].concat();
                if bytes < budget_bytes {
                    ControlFlow::Continue(())
                } else {
                    ControlFlow::Break(())
                }
            })?;
        }

        Ok((bytes > 0).then_some(bytes))
    }
}
