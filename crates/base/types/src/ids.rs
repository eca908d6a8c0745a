//! Types for the identifiers and indexes of raft and etcd.

use std::fmt;

macro_rules! id_type {
    ($(#[$doc:meta])* $name:ident($inner:ty), $format:literal) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[derive(serde::Deserialize, serde::Serialize)]
        pub struct $name(pub $inner);

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, $format, self.0)
            }
        }

        impl From<$inner> for $name {
            fn from(value: $inner) -> Self {
                Self(value)
            }
        }
    };
}

id_type!(
    /// ID of a member, printed as lower-case hexadecimal without leading zeros. Zero means "none".
    NodeId(u64),
    "{:x}"
);
id_type!(
    /// ID of a cluster, printed as lower-case hexadecimal without leading zeros.
    ClusterId(u64),
    "{:x}"
);
id_type!(
    /// A raft term.
    Term(u64),
    "{}"
);
id_type!(
    /// An index in the raft log; the first entry has index 1.
    LogIndex(u64),
    "{}"
);
id_type!(
    /// ID of a request that is proposed to raft, unique in the cluster
    /// (internals/peer-protocol.md).
    RequestId(u64),
    "{}"
);
id_type!(
    /// ID of a lease, printed as lower-case hexadecimal without leading zeros, as by `etcdctl`.
    /// Zero means "none".
    LeaseId(i64),
    "{:x}"
);

impl Term {
    /// The term of a new or restored log, before its first election.
    pub const BOOTSTRAP: Self = Self(1);
}

impl LogIndex {
    /// Returns the index that follows this one in the log.
    #[must_use]
    pub fn next(self) -> Self {
        Self(self.0 + 1)
    }
}
