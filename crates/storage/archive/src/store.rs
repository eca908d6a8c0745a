//! What the archive needs from the place where it is kept.

use bytes::Bytes;

/// Size in bytes of the largest object that is read, before and after decompression. An object has
/// some megabytes, and at most one entry or row more.
pub(crate) const OBJECT_MAX_BYTES: u64 = 1 << 30;

/// Objects by name. Names have slashes between their folders. Each call blocks, for a limited time.
pub trait Store: Send + Sync {
    /// Stores an object durably, whole or not at all. It may be there although this has failed.
    ///
    /// # Errors
    /// The store is away, full, or refuses.
    fn put(&self, name: &str, content: Bytes) -> Result<(), StoreError>;

    /// Returns an object, which must have at most `bytes_max`.
    ///
    /// # Errors
    /// The object is missing or too large, or the store is away or refuses.
    fn get(&self, name: &str, bytes_max: u64) -> Result<Bytes, StoreError>;

    /// Returns the names of the objects and folders directly in a folder, in any order and without
    /// the name of that folder. The top is `""`. A missing folder is empty.
    ///
    /// # Errors
    /// The store is away, or refuses.
    fn list(&self, folder: &str) -> Result<Vec<String>, StoreError>;

    /// Deletes objects, in any order. A missing one counts as deleted.
    ///
    /// # Errors
    /// The store is away, or refuses. Some of the objects may be gone.
    fn delete(&self, names: &[String]) -> Result<(), StoreError>;
}

/// What a store was asked to do, and why it has not.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct StoreError(pub String);
