//! The interface to the object store that holds an archive.

use bytes::Bytes;

/// Size in bytes of the largest object that is read, before and after decompression. An object
/// holds a few megabytes, plus at most one entry or row.
pub(crate) const OBJECT_MAX_BYTES: u64 = 1 << 30;

/// A store of named objects, such as a directory or an S3 bucket. Names are slash-separated paths.
/// Each call blocks for a limited time.
pub trait Store: Send + Sync {
    /// Stores an object durably and atomically. The object may exist even if the call fails.
    ///
    /// # Errors
    /// The store is unreachable or full, or rejects the request.
    fn put(&self, name: &str, content: Bytes) -> Result<(), StoreError>;

    /// Returns an object, which must not exceed `bytes_max`.
    ///
    /// # Errors
    /// The object is missing or too large, or the store is unreachable or rejects the request.
    fn get(&self, name: &str, bytes_max: u64) -> Result<Bytes, StoreError>;

    /// Returns the names of the objects and subdirectories directly in a directory, relative to it
    /// and in any order. The root is `""`. A missing directory is empty.
    ///
    /// # Errors
    /// The store is unreachable or rejects the request.
    fn list(&self, dir: &str) -> Result<Vec<String>, StoreError>;

    /// Deletes objects, in any order. An object that does not exist counts as deleted.
    ///
    /// # Errors
    /// The store is unreachable or rejects the request. Some of the objects may be gone.
    fn delete(&self, names: &[String]) -> Result<(), StoreError>;
}

/// A failed store operation and its cause.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct StoreError(pub String);
