//! Tests log entries about users and roles, and the permission check at apply time.

use proto::etcdserverpb::{
    AuthEnableRequest, AuthUserAddRequest, AuthUserGrantRoleRequest, InternalRaftRequest,
    RequestHeader,
};
use types::{Bucket, EtcdError};

use super::harness::{Peer, Rows, put, settings, v3_reply, with_header};
use crate::{FatalError, Machine, SnapshotBase};

/// Returns an entry with a plaintext password, as etcd 3.4 writes it.
fn add_user(name: &str) -> InternalRaftRequest {
    let add = AuthUserAddRequest { name: name.into(), password: "pw".into(), ..Default::default() };
    InternalRaftRequest { auth_user_add: Some(add), ..with_header(1) }
}

/// Returns a member with auth on at auth revision 4, and the users `root` and `ann`.
fn guarded() -> Peer {
    let grant = AuthUserGrantRoleRequest { user: "root".into(), role: "root".into() };
    let mut peer = Peer::new();
    for request in [
        add_user("root"),
        add_user("ann"),
        InternalRaftRequest { auth_user_grant_role: Some(grant), ..with_header(1) },
        InternalRaftRequest { auth_enable: Some(AuthEnableRequest {}), ..with_header(1) },
    ] {
        v3_reply(peer.request(&request)).unwrap();
    }
    peer
}

#[test]
fn requests_refused_by_auth_checks_write_nothing() {
    let mut peer = guarded();
    for (user, auth_revision, request, expected) in [
        ("", 0, put("k", "v"), Some(EtcdError::UserEmpty)),
        ("root", 3, put("k", "v"), Some(EtcdError::AuthOldRevision)),
        ("ann", 4, put("k", "v"), Some(EtcdError::PermissionDenied)),
        ("gone", 4, put("k", "v"), Some(EtcdError::PermissionDenied)),
        ("root", 4, put("k", "v"), None),
        ("ann", 4, add_user("bob"), Some(EtcdError::PermissionDenied)),
        ("root", 4, add_user(&"x".repeat(40_000)), Some(EtcdError::RequestTooLarge)),
        ("root", 3, add_user("bob"), None),
    ] {
        let header = Some(RequestHeader { id: 1, username: user.into(), auth_revision });
        let applied = peer.request(&InternalRaftRequest { header, ..request });
        assert_eq!(applied.ops.is_empty(), expected.is_some(), "{user} {expected:?}");
        assert_eq!(v3_reply(applied).err(), expected, "{user}");
    }
}

#[test]
fn all_members_store_the_same_users_and_restore_them() {
    let (one, mut other) = (guarded(), guarded());
    other.flush();
    let restored = Peer::restored(other.rows, settings(), SnapshotBase::default());
    assert_eq!(restored.machine.auth(), one.machine.auth());
    let hash = |name| one.machine.auth().password_hash(name).unwrap();
    assert!(hash("ann").starts_with(b"$2a$10$") && hash("ann") != hash("root"));
}

#[test]
fn malformed_rows_are_refused() {
    for bucket in auth::BUCKETS {
        let mut rows = Rows::default();
        rows.put(bucket, b"authRevision", &[0xff]);
        let error = Machine::restore(&rows, settings(), SnapshotBase::default()).unwrap_err();
        assert!(matches!(error, FatalError::BadRow { .. }), "{error}");
    }
}

#[test]
fn the_auth_revision_starts_at_one_and_survives_a_restore() {
    let key = &b"authRevision"[..];
    assert_eq!(Peer::new().rows.row(Bucket::Auth, key), Some(&[0, 0, 0, 0, 0, 0, 0, 1][..]));
    let mut rows = Rows::default();
    rows.put(Bucket::Auth, key, &[0, 0, 0, 0, 0, 0, 0, 4]);
    let peer = Peer::restored(rows, settings(), SnapshotBase::default());
    assert_eq!(peer.rows.row(Bucket::Auth, key), Some(&[0, 0, 0, 0, 0, 0, 0, 4][..]));
}
