//! The v3 request in a log entry.

use std::collections::BTreeMap;

use auth::{Authorizer, Change};
use proto::entry::{EntryPayload, decode_payload};
use proto::etcdserverpb as pb;
use proto::membershippb;
use proto::raftpb::{Entry, EntryType};
use types::{EtcdError, LeaseId};

use crate::kind::RequestKind;

/// The request in a v3 log entry. An `InternalRaftRequest` has an optional field for each kind of
/// request; this enum holds the field that is set.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Request<'a> {
    Range(&'a pb::RangeRequest),
    Put(&'a pb::PutRequest),
    DeleteRange(&'a pb::DeleteRangeRequest),
    Txn(&'a pb::TxnRequest),
    Compaction(&'a pb::CompactionRequest),
    LeaseGrant(&'a pb::LeaseGrantRequest),
    LeaseRevoke(&'a pb::LeaseRevokeRequest),
    LeaseCheckpoint(&'a pb::LeaseCheckpointRequest),
    Alarm(&'a pb::AlarmRequest),
    Authenticate(&'a pb::InternalAuthenticateRequest),
    Auth(Change<'a>),
    Cluster(ClusterRequest<'a>),
    /// A request that changes nothing, such as a read of users or roles that a member running Go
    /// etcd sent through the log. Only the proposing member needs the result.
    NoEffect,
    Unknown,
}

/// A request about members or versions. Unlike other v3 requests, it is applied again when the log
/// is replayed after a restart, even if the database already has its changes.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ClusterRequest<'a> {
    Version(&'a membershippb::ClusterVersionSetRequest),
    Attributes(&'a membershippb::ClusterMemberAttrSetRequest),
    Downgrade(&'a membershippb::DowngradeInfoSetRequest),
}

/// Whether the state machine supports this kind of entry. An unsupported kind stops the member.
#[must_use]
pub fn is_known_entry(entry: &Entry) -> bool {
    match (entry.entry_type, decode_payload(&entry.data)) {
        (EntryType::Normal, Ok(EntryPayload::V3(fields))) => {
            let (request, _) = Request::of(&fields);
            !matches!(request, Request::Unknown)
        }
        (EntryType::Normal, payload) => payload.is_ok(),
        (EntryType::ConfChange, _) => true,
        (EntryType::ConfChangeV2, _) => false,
    }
}

/// Whether an entry might change the keys, leases or users of clients. The result is false for
/// reads, logins, compactions, lease checkpoints, v2 SYNC requests, and changes of the members or
/// versions. It is also false for the entries that members append at each start and after each
/// election.
#[must_use]
pub fn may_hold_write(entry: &Entry) -> bool {
    if entry.entry_type != EntryType::Normal || entry.data.is_empty() {
        return false;
    }

    match decode_payload(&entry.data) {
        Ok(EntryPayload::V3(fields)) => {
            let (request, _) = Request::of(&fields);
            !matches!(
                request,
                Request::Cluster(_)
                    | Request::Compaction(_)
                    | Request::LeaseCheckpoint(_)
                    | Request::Authenticate(_)
                    | Request::Range(_)
                    | Request::NoEffect
            )
        }
        // The members and the cluster version are under `/0` in the v2 tree.
        Ok(EntryPayload::V2(request)) => {
            !matches!(RequestKind::of_v2(&request), RequestKind::V2Get | RequestKind::V2Sync)
                && !request.path.starts_with("/0/")
        }
        // Empty entries were handled above, so this entry cannot be decoded. Its content is
        // unknown, and it counts as a write.
        _ => true,
    }
}

/// Summarizes the requests in `entries` for an operator, without keys or values:
/// `1 DeleteRange, 2 Put (log entries 7 to 9)`. Returns `None` if there are none.
#[must_use]
pub fn summarize_requests(entries: &[Entry]) -> Option<String> {
    let mut counts = BTreeMap::<String, usize>::new();
    for entry in entries.iter().filter(|entry| !entry.data.is_empty()) {
        let kind = match (entry.entry_type, decode_payload(&entry.data)) {
            (EntryType::Normal, Ok(EntryPayload::V3(fields))) => {
                let (_, kind) = Request::of(&fields);
                format!("{kind:?}")
            }
            // An entry that cannot be decoded is counted as "v2" too.
            (EntryType::Normal, _) => "v2".to_owned(),
            (EntryType::ConfChange | EntryType::ConfChangeV2, _) => "ConfChange".to_owned(),
        };
        *counts.entry(kind).or_default() += 1;
    }

    let counts: Vec<_> = counts.iter().map(|(kind, count)| format!("{count} {kind}")).collect();
    let first = entries.first()?.index;
    let last = entries.last()?.index;
    (!counts.is_empty()).then(|| format!("{} (log entries {first} to {last})", counts.join(", ")))
}

impl<'a> Request<'a> {
    /// Returns the request of an entry, and its kind for the metrics.
    pub(crate) fn of(entry: &'a pb::InternalRaftRequest) -> (Self, RequestKind) {
        macro_rules! first_field {
            ($($field:ident($it:pat) as $kind:ident => $request:expr,)*) => {
                match entry {
                    $(pb::InternalRaftRequest { $field: Some($it), .. } => {
                        ($request, RequestKind::$kind)
                    })*
                    // No field that this server knows is set.
                    _ => (Self::Unknown, RequestKind::Other),
                }
            };
        }

        first_field! {
            cluster_version_set(it) as ClusterVersionSet => Self::Cluster(ClusterRequest::Version(it)),
            cluster_member_attr_set(it) as ClusterMemberAttrSet => Self::Cluster(ClusterRequest::Attributes(it)),
            downgrade_info_set(it) as DowngradeInfoSet => Self::Cluster(ClusterRequest::Downgrade(it)),
            range(it) as Range => Self::Range(it),
            put(it) as Put => Self::Put(it),
            delete_range(it) as DeleteRange => Self::DeleteRange(it),
            txn(it) as Txn => Self::Txn(it),
            compaction(it) as Compaction => Self::Compaction(it),
            lease_grant(it) as LeaseGrant => Self::LeaseGrant(it),
            lease_revoke(it) as LeaseRevoke => Self::LeaseRevoke(it),
            lease_checkpoint(it) as LeaseCheckpoint => Self::LeaseCheckpoint(it),
            alarm(it) as Alarm => Self::Alarm(it),
            authenticate(it) as Authenticate => Self::Authenticate(it),
            auth_enable(_) as AuthEnable => Self::Auth(Change::AuthEnable),
            auth_disable(_) as AuthDisable => Self::Auth(Change::AuthDisable),
            auth_user_add(it) as AuthUserAdd => Self::Auth(Change::UserAdd(it)),
            auth_user_delete(it) as AuthUserDelete => Self::Auth(Change::UserDelete(it)),
            auth_user_change_password(it) as AuthUserChangePassword => Self::Auth(Change::UserChangePassword(it)),
            auth_user_grant_role(it) as AuthUserGrantRole => Self::Auth(Change::UserGrantRole(it)),
            auth_user_revoke_role(it) as AuthUserRevokeRole => Self::Auth(Change::UserRevokeRole(it)),
            auth_role_add(it) as AuthRoleAdd => Self::Auth(Change::RoleAdd(it)),
            auth_role_grant_permission(it) as AuthRoleGrantPermission => Self::Auth(Change::RoleGrantPermission(it)),
            auth_role_revoke_permission(it) as AuthRoleRevokePermission => Self::Auth(Change::RoleRevokePermission(it)),
            auth_role_delete(it) as AuthRoleDelete => Self::Auth(Change::RoleDelete(it)),
            auth_status(_) as AuthStatus => Self::NoEffect,
            auth_user_get(_) as AuthUserGet => Self::NoEffect,
            auth_role_get(_) as AuthRoleGet => Self::NoEffect,
            auth_user_list(_) as AuthUserList => Self::NoEffect,
            auth_role_list(_) as AuthRoleList => Self::NoEffect,
            downgrade_version_test(_) as Other => Self::NoEffect,
        }
    }

    /// Checks the user's permissions when the entry is applied. Members that run etch and members
    /// that run Go etcd must refuse the same writes, or their data would diverge. So this method
    /// checks exactly the writes that Go etcd checks when it applies an entry. Other requests, such
    /// as compactions and lease grants, are authorized only by the member that proposes them.
    pub(crate) fn authorize(self, may: &Authorizer<'_>) -> Result<(), EtcdError> {
        match self {
            Self::Range(range) => may.read(&range.key, &range.range_end),
            Self::Put(put) => may.put(put),
            Self::DeleteRange(delete) => may.delete(delete),
            Self::Txn(txn) => may.txn(txn),
            Self::LeaseRevoke(revoke) => may.write_lease(LeaseId(revoke.id)),
            Self::Auth(_) => may.root(),
            Self::Compaction(_)
            | Self::LeaseGrant(_)
            | Self::LeaseCheckpoint(_)
            | Self::Alarm(_)
            | Self::Authenticate(_)
            | Self::Cluster(_)
            | Self::NoEffect
            | Self::Unknown => Ok(()),
        }
    }
}
