//! Opens the store that the URL of an archive names: a directory, or an S3 bucket.
//!
//! Owns:       the connections to S3, and the runtime that they run on.
//! Uses:       `object_store`; the variables and files of the AWS tools.
//! Never:      sends a request before it is asked to; knows what an object means.
//! Invariants: a request that makes no progress times out, and no error names a secret key. A
//!             listing is whole, or fails.
//! Source:     docs/guides/backup.md.

mod aws;
mod replies;
mod s3;
mod transport;

use std::sync::Arc;
use std::time::Duration;

use archive::{DirectoryStore, Location, Store, StoreError};
use osdisk::OsDisk;

/// Opens a store. Its methods block, and must not be called from an async task. A request to
/// S3 is retried for 5 s, and then for `retry_timeout` if the server has responded before.
///
/// # Errors
/// The settings for S3 cannot be read, or contradict each other.
pub fn open(location: &Location, retry_timeout: Duration) -> Result<Arc<dyn Store>, StoreError> {
    Ok(match location {
        Location::Directory(path) => Arc::new(DirectoryStore::new(Arc::new(OsDisk), path.clone())),
        Location::S3 { bucket, prefix } => {
            Arc::new(s3::Bucket::open(bucket, prefix, retry_timeout)?)
        }
    })
}
