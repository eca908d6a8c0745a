//! What each method needs, what each event does to a credential, and the outcomes that follow.

use methods::Method;

use super::site::Credential;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Event {
    AuthEnabled,
    Renewed,
    Expired,
    UnrelatedChange,
    PasswordChanged,
    UserDeleted,
    /// With the same password and role.
    UserReadded,
    PermissionRevoked,
    ListedInCrl,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    /// Auth let the request through. It may have failed for another reason.
    Served,
    NoUser,
    InvalidToken,
    OldRevision,
    Denied,
    Disconnected,
    Timeout,
}

impl Outcome {
    pub(super) fn of(response: &str) -> Self {
        let messages = [
            ("etcdserver: user name is empty", Self::NoUser),
            ("etcdserver: invalid auth token", Self::InvalidToken),
            ("revision of auth store is old", Self::OldRevision),
            ("permission denied", Self::Denied),
            // etcd's response if a certificate without a user asks for root's rights.
            ("user name not found", Self::Denied),
        ];
        messages.iter().find(|it| response.contains(it.0)).map_or(Self::Served, |it| it.1)
    }
}

/// What the sample request of a method needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Need {
    Nothing,
    Login,
    /// An existing user. The response leaves out the keys that the user may not read.
    VisibleKeys,
    Keys,
    /// Like `Keys`, but an outdated JWT is enough.
    WatchedKeys,
    Root,
    /// The role `root`, for a call on keys.
    RootOnKeys,
}

const ROWS: [(Need, &str); 7] = [
    (Need::Nothing, "Authenticate AuthStatus Session Check ServerReflectionInfo"),
    (
        Need::Login,
        "LeaseGrant LeaseRevoke LeaseKeepAlive LeaseTimeToLive MemberList Alarm Status Members \
         Samples ChangePassword",
    ),
    (Need::VisibleKeys, "Children Find Summary Leases Locks Events Moment"),
    (
        Need::Keys,
        "Range Put Txn DeleteRange RangeStream LeaseLeases Lock Unlock Campaign Proclaim \
         Leader Observe Resign Search History Decode Changes Space",
    ),
    (
        Need::Root,
        "Compact MemberAdd MemberRemove MemberUpdate MemberPromote Defragment Hash HashKV Snapshot \
         MoveLeader Downgrade AuthEnable AuthDisable UserAdd UserGet UserList UserDelete \
         UserChangePassword UserGrantRole UserRevokeRole RoleAdd RoleGet RoleList RoleDelete \
         RoleGrantPermission RoleRevokePermission MakeLeader Raise Base Top ClusterTop HeldBack \
         List",
    ),
    (Need::WatchedKeys, "Watch"),
    (Need::RootOnKeys, "Permitted"),
];

pub(super) fn need(method: &Method) -> Need {
    if (method.service, method.name) == ("grpc.health.v1.Health", "Watch") {
        return Need::Nothing;
    }
    let row = ROWS.iter().find(|(_, names)| names.split(' ').any(|it| it == method.name));
    row.unwrap_or_else(|| panic!("{}/{} has no row", method.service, method.name)).0
}

/// The outcome of a new call by a user without the role `root`, once it has a connection.
pub(super) fn new_call(credential: Credential, event: Event, need: Need) -> Outcome {
    let is_token = credential != Credential::Certificate;
    let is_outdated = credential == Credential::Jwt
        && matches!(event, Event::UnrelatedChange | Event::PermissionRevoked);
    match (open_stream(credential, event), need) {
        (Outcome::Disconnected, _) => Outcome::Disconnected,
        (_, Need::Nothing) => Outcome::Served,
        (refusal @ (Outcome::NoUser | Outcome::InvalidToken), _) => refusal,
        _ if is_token && event == Event::Expired => Outcome::InvalidToken,
        (_, Need::Keys | Need::VisibleKeys | Need::RootOnKeys) if is_outdated => {
            Outcome::OldRevision
        }
        (_, Need::Root | Need::RootOnKeys) | (Outcome::Denied, Need::Keys | Need::WatchedKeys) => {
            Outcome::Denied
        }
        (_, Need::VisibleKeys) if event == Event::UserDeleted => Outcome::Denied,
        _ => Outcome::Served,
    }
}

/// The outcome for a stream or waiting call that was opened before the event.
pub(super) fn open_stream(credential: Credential, event: Event) -> Outcome {
    let is_token = credential != Credential::Certificate;
    match event {
        Event::ListedInCrl => Outcome::Disconnected,
        Event::AuthEnabled if is_token => Outcome::NoUser,
        Event::PasswordChanged | Event::UserDeleted | Event::UserReadded if is_token => {
            Outcome::InvalidToken
        }
        Event::PermissionRevoked | Event::UserDeleted => Outcome::Denied,
        Event::AuthEnabled
        | Event::Renewed
        | Event::Expired
        | Event::UnrelatedChange
        | Event::PasswordChanged
        | Event::UserReadded => Outcome::Served,
    }
}
