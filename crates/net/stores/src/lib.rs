//! Opens the store that the URL of an archive names: a directory, or a bucket of S3.
//!
//! Owns:       the connections to S3, and the runtime that they run on.
//! Uses:       `object_store`; the variables and files of the AWS tools.
//! Never:      sends a request before it is asked to; knows what an object means.
//! Invariants: each request has a time limit, and no error names a secret key.
//! Source:     docs/guides/backup.md.

mod aws;
mod s3;

use std::sync::Arc;

use archive::{DirectoryStore, Location, Store, StoreError};
use osdisk::OsDisk;

/// Opens a store. Its methods block, and must not be called from an async task.
///
/// # Errors
/// The settings for S3 cannot be read, or contradict each other.
pub fn open(location: &Location) -> Result<Arc<dyn Store>, StoreError> {
    Ok(match location {
        Location::Directory(path) => Arc::new(DirectoryStore::new(Arc::new(OsDisk), path.clone())),
        Location::S3 { bucket, prefix } => {
            let variable = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
            let settings = aws::Settings::read(&variable, &|path| std::fs::read_to_string(path));
            Arc::new(s3::Bucket::open(bucket, prefix, settings.map_err(StoreError)?)?)
        }
    })
}
