//! The changes that one commit writes to the database, and the checks that they must pass.
//!
//! Owns:       the batch type.
//! Uses:       `page` for the size limits.
//! Never:      builds pages.
//! Invariants: every batch that `validate` accepts can be written.

use bytes::Bytes;

use crate::error::BoltError;
use crate::page::{KEY_BYTES_MAX, VALUE_BYTES_MAX};

/// The changes of the rows in one bucket, with ascending keys. A value of `None` deletes the row.
pub type Ops = Vec<(Bytes, Option<Bytes>)>;

/// The changes that one commit writes to the database, sorted by bucket name and key, without
/// duplicates.
///
/// If a bucket that the batch names does not exist, the commit creates it, even if the batch has no
/// changes for that bucket.
#[derive(Clone, Debug, Default)]
pub struct SortedBatch {
    /// The name of each bucket, and the changes of its rows.
    pub buckets: Vec<(Bytes, Ops)>,
}

impl SortedBatch {
    /// Checks that the changes are in order, unique and not too large.
    pub(crate) fn validate(&self) -> Result<(), BoltError> {
        require_ascending("bucket names ascend", self.buckets.iter().map(|(name, _)| name))?;

        for (name, ops) in &self.buckets {
            require_key(name)?;
            require_ascending("keys of a bucket ascend", ops.iter().map(|(key, _)| key))?;
            for (key, value) in ops {
                require_key(key)?;
                let value_bytes = value.as_ref().map_or(0, Bytes::len);
                require_at_most("value bytes", VALUE_BYTES_MAX, value_bytes)?;
            }
        }
        Ok(())
    }
}

/// Checks the size of a key or bucket name.
pub(crate) fn require_key(key: &[u8]) -> Result<(), BoltError> {
    if key.is_empty() {
        return Err(BoltError::Limit { what: "key bytes, at least", limit: 1, found: 0 });
    }
    require_at_most("key bytes", KEY_BYTES_MAX, key.len())
}

/// Checks the size of a value.
pub(crate) fn require_value(value: &[u8]) -> Result<(), BoltError> {
    require_at_most("value bytes", VALUE_BYTES_MAX, value.len())
}

fn require_at_most(what: &'static str, limit: usize, found: usize) -> Result<(), BoltError> {
    if found <= limit {
        return Ok(());
    }
    Err(BoltError::Limit { what, limit: limit as u64, found: found as u64 })
}

fn require_ascending<'a>(
    what: &'static str,
    keys: impl Iterator<Item = &'a Bytes>,
) -> Result<(), BoltError> {
    let mut last: Option<&Bytes> = None;
    for (position, key) in keys.enumerate() {
        if last.is_some_and(|last| last >= key) {
            return Err(BoltError::Limit { what, limit: 0, found: position as u64 });
        }
        last = Some(key);
    }
    Ok(())
}
