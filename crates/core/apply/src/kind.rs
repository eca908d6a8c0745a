//! The kind of request in a log entry, named as in etcd's metrics.
//!
//! Owns:       [`RequestKind`].
//! Uses:       `proto`.
//! Never:      influences how an entry is applied.
//! Invariants: the discriminant of a kind is its index in [`RequestKind::ALL`].
//! Source:     etcd's `applierV3backend.Apply` and `applyV2Request`.

use proto::v2_request::V2Request;

macro_rules! kinds {
    (v2: $($v2:ident = $method:literal),*; v3: $($v3:ident),*;) => {
        /// The kind of request in a log entry.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        #[expect(missing_docs, reason = "the names are etcd's")]
        pub enum RequestKind {
            $($v2,)*
            $($v3,)*
            /// Any other v3 request.
            Other,
        }

        impl RequestKind {
            /// All kinds of requests, in the order of their declaration.
            pub const ALL: &[Self] = &[$(Self::$v2,)* $(Self::$v3,)* Self::Other];

            /// Returns the values of the labels `version` and `op` in etcd's metrics.
            #[must_use]
            pub fn labels(self) -> (&'static str, &'static str) {
                match self {
                    $(Self::$v2 => ("v2", $method),)*
                    $(Self::$v3 => ("v3", stringify!($v3)),)*
                    Self::Other => ("v3", "unknown"),
                }
            }
        }
    };
}

kinds! {
    v2: V2Post = "POST", V2Put = "PUT", V2Delete = "DELETE", V2Get = "QGET", V2Sync = "SYNC",
        V2Other = "unknown";
    v3: Range, Put, DeleteRange, Txn, Compaction, LeaseGrant, LeaseRevoke, LeaseCheckpoint, Alarm,
        ClusterVersionSet, ClusterMemberAttrSet, DowngradeInfoSet, Authenticate, AuthEnable,
        AuthDisable, AuthUserAdd, AuthUserDelete, AuthUserChangePassword, AuthUserGrantRole,
        AuthUserRevokeRole, AuthRoleAdd, AuthRoleGrantPermission, AuthRoleRevokePermission,
        AuthRoleDelete, AuthStatus, AuthUserGet, AuthRoleGet, AuthUserList, AuthRoleList;
}

impl RequestKind {
    pub(crate) fn of_v2(request: &V2Request) -> Self {
        match request.method.as_str() {
            "POST" => Self::V2Post,
            "PUT" => Self::V2Put,
            "DELETE" => Self::V2Delete,
            "QGET" => Self::V2Get,
            "SYNC" => Self::V2Sync,
            _ => Self::V2Other,
        }
    }
}
