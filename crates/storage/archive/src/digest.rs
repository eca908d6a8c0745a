//! Hashes of the cluster's state, with which a restore drill checks its result.

use types::{Bucket, LogIndex};

use crate::catalog::list;
use crate::names::{HistoryId, Seal, counter};
use crate::store::{Store, StoreError};

/// How many of the newest digests are kept. One would not be enough: the log entries that lead to
/// the newest digest's state might not be archived yet, so a trial restore may need the digest
/// before it.
const KEPT: usize = 2;

/// A hash of keys, leases, users, roles and the v2 tree, with which a trial restore checks its
/// result. The hashes of two databases are comparable only if both databases have finished their
/// compactions.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct Digest {
    /// CRC-32C of the rows.
    #[prost(fixed32, tag = "1")]
    pub hash: u32,
}

impl Digest {
    /// Adds a row. Rows must come in the order of [`Bucket::ALL`] and of their keys.
    pub fn add(&mut self, bucket: Bucket, key: &[u8], value: &[u8]) {
        let value = match bucket {
            Bucket::Key | Bucket::AuthUsers | Bucket::AuthRoles | Bucket::V2 => value,
            // A lease's row has its TTL, which each member raises to a minimum that depends on its
            // own election timeout. The rows may differ between members, so only the lease ID is
            // hashed.
            Bucket::Lease => &[],
            // The other buckets are not hashed. They hold the membership, the cluster version,
            // alarms, the auth settings, the authors of changes, the v2 history and metadata.
            _ => return,
        };

        // The lengths keep the boundary between key and value from being ambiguous.
        for field in [key, value] {
            self.hash = crc32c::crc32c_append(self.hash, &(field.len() as u64).to_be_bytes());
            self.hash = crc32c::crc32c_append(self.hash, field);
        }
    }
}

/// Returns the index and the name of each digest in a history, ascending.
pub(crate) fn digests(
    store: &dyn Store,
    history: &HistoryId,
) -> Result<Vec<(LogIndex, String)>, StoreError> {
    list(store, &format!("{history}/digests"), |name| {
        let (stem, seal) = Seal::split(name)?;
        counter(stem).map(LogIndex).map(|index| (index, format!("{}{seal}", history.digest(index))))
    })
}

/// Deletes old digests. Keeps the newest digests, and the digest at `base_index`, which belongs to
/// a copy of the database (a *base*).
///
/// # Errors
/// The store failed.
pub fn delete_old_digests(
    store: &dyn Store,
    history: &HistoryId,
    base_index: LogIndex,
) -> Result<(), StoreError> {
    let old = digests(store, history)?.into_iter().rev().skip(KEPT);
    let old = old.filter(|(index, _)| *index != base_index).map(|(_, name)| name);
    store.delete(&old.collect::<Vec<_>>())
}
