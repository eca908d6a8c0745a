//! The top-level buckets of the database, and the type for a change of one row.

use bytes::Bytes;

/// A top-level bucket of the database file `member/snap/db` (internals/disk-formats.md). The
/// variants are
/// in the order in which the file contains the buckets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[expect(missing_docs, reason = "the names are etcd's; additional buckets are documented")]
pub enum Bucket {
    Alarm,
    Auth,
    AuthRoles,
    AuthUsers,
    Cluster,
    /// A bucket that etcd does not have, with the time and the author of each change
    /// (docs/format/authors.md).
    Authors,
    /// A bucket that etcd does not have, with one row for each node of the v2 tree
    /// (docs/format/v2-rows.md).
    V2,
    /// A bucket that etcd does not have, with one row for each event of the v2 history
    /// (docs/format/v2-events.md).
    V2Events,
    /// A bucket that etcd does not have. It records whether the rows of the v2 tree can be trusted,
    /// and the last log entry that they contain.
    V2Meta,
    Key,
    Lease,
    Members,
    MembersRemoved,
    Meta,
}

impl Bucket {
    /// All buckets, in the order in which the database file contains them.
    pub const ALL: [Self; 14] = [
        Self::Alarm,
        Self::Auth,
        Self::AuthRoles,
        Self::AuthUsers,
        Self::Cluster,
        Self::Authors,
        Self::V2,
        Self::V2Events,
        Self::V2Meta,
        Self::Key,
        Self::Lease,
        Self::Members,
        Self::MembersRemoved,
        Self::Meta,
    ];

    /// Returns the name of the bucket in the database file.
    #[must_use]
    pub fn name(self) -> &'static [u8] {
        match self {
            Self::Alarm => b"alarm",
            Self::Auth => b"auth",
            Self::AuthRoles => b"authRoles",
            Self::AuthUsers => b"authUsers",
            Self::Cluster => b"cluster",
            Self::Authors => b"etchAuthors",
            Self::V2 => b"etchV2",
            Self::V2Events => b"etchV2Events",
            Self::V2Meta => b"etchV2Meta",
            Self::Key => b"key",
            Self::Lease => b"lease",
            Self::Members => b"members",
            Self::MembersRemoved => b"members_removed",
            Self::Meta => b"meta",
        }
    }
}

/// A change of one row of the database.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Op {
    /// The bucket that contains the row.
    pub bucket: Bucket,
    /// The key of the row.
    pub key: Bytes,
    /// The new value of the row, or `None` to delete the row.
    pub value: Option<Bytes>,
}

impl Op {
    /// Creates a change that writes a row.
    #[must_use]
    pub fn put(bucket: Bucket, key: impl Into<Bytes>, value: impl Into<Bytes>) -> Self {
        Self { bucket, key: key.into(), value: Some(value.into()) }
    }

    /// Creates a change that deletes a row.
    #[must_use]
    pub fn delete(bucket: Bucket, key: impl Into<Bytes>) -> Self {
        Self { bucket, key: key.into(), value: None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bucket_list_is_sorted_by_name() {
        assert!(Bucket::ALL.windows(2).all(|pair| pair[0].name() < pair[1].name()));
    }
}
