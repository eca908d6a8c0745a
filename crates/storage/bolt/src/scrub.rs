//! Reads a database from the device in small parts, to find corruption in pages that are otherwise
//! never read.
//!
//! Never:      keeps a view between two parts, because its pages could not be reused meanwhile.

use std::ops::ControlFlow;
use std::sync::Arc;

use bytes::Bytes;

use crate::error::BoltError;
use crate::page::ELEMENT_BYTES;
use crate::view::View;

/// The position of one pass through a database.
#[derive(Debug, Default)]
pub struct Scrubber {
    bucket: Bytes,
    key: Vec<u8>,
}

impl Scrubber {
    /// Reads the pages of the next rows, about `budget_bytes` of them. Returns the size of these
    /// rows, or `None` if the pass has ended.
    ///
    /// # Errors
    /// [`BoltError::Io`] or [`BoltError::Corrupt`].
    pub fn advance(&mut self, view: &View, budget_bytes: u64) -> Result<Option<u64>, BoltError> {
        // A cached page would hide corruption on the device. The new view pins nothing, but `view`
        // keeps the same pages from being overwritten.
        let (store, meta) = view.parts();
        let uncached = View::new(Arc::new(store.uncached()), *meta);

        let mut bytes = 0;
        for bucket in uncached.buckets()? {
            if bucket < self.bucket || bytes >= budget_bytes {
                continue;
            }
            if bucket > self.bucket {
                *self = Self { bucket, key: Vec::new() };
            }

            uncached.scan(&self.bucket, &self.key.clone(), &mut |key, value| {
                bytes += (ELEMENT_BYTES + key.len() + value.len()) as u64;
                // The next part continues at the smallest key after this row.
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
