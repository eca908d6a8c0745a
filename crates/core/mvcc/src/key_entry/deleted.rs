//! The form of an index entry for a key that was put once and then deleted.

use types::{RevKey, Revision};

use super::Origin;
use crate::changes::{Change, Kind};
use crate::deleted_key::DeletedKey;

/// A key with its tombstone and the put before it. Earlier revisions are stored as differences,
/// which are short as varints.
#[derive(Clone, Debug)]
pub(crate) struct Deleted {
    pub(super) key: DeletedKey,
}

impl Deleted {
    /// `replaced_bytes` is as for [`DeletedKey::new`].
    pub(super) fn new(
        key: &[u8],
        (put, origin): (Change, Origin),
        tombstone: RevKey,
        replaced_bytes: usize,
    ) -> Self {
        // The origin may come from a row of the database, and can then be any number.
        let numbers = [
            tombstone.main.0,
            tombstone.sub,
            tombstone.main.0 - put.main.0,
            put.revision().sub << 1 | i64::from(put.has_lease()),
            put.main.0.wrapping_sub(origin.create_revision.0),
            origin.version,
        ];
        Self { key: DeletedKey::new(key, &numbers.map(i64::cast_unsigned), replaced_bytes) }
    }

    /// Creates a record for which [`Deleted::put`] must not be called.
    pub(super) fn without_put(key: &[u8], tombstone: RevKey) -> Self {
        let numbers = [tombstone.main.0, tombstone.sub];
        Self { key: DeletedKey::new(key, &numbers.map(i64::cast_unsigned), 0) }
    }

    pub(super) fn tombstone(&self) -> Change {
        let [main, sub] = self.key.numbers().map(u64::cast_signed);
        Change::new(RevKey::new(Revision(main), sub), Kind::Tombstone)
    }

    pub(super) fn put(&self) -> (Change, Origin) {
        let [deleted_at, _, before_delete, sub_and_lease, since_creation, version] =
            self.key.numbers().map(u64::cast_signed);

        let main = deleted_at - before_delete;
        let revision = RevKey::new(Revision(main), sub_and_lease >> 1);
        let kind = if sub_and_lease & 1 == 0 { Kind::Put } else { Kind::LeasedPut };
        let create_revision = Revision(main.wrapping_sub(since_creation));
        (Change::new(revision, kind), Origin { create_revision, version })
    }
}
