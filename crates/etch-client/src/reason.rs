//! The error messages of servers, and what they mean.
//!
//! Invariants: no other code of the client or the tools compares these messages.
//! Source:     etcd 3.4 to 3.7, Go's gRPC library, and tonic.

/// Defines [`Reason`], with the fragments of its messages. The first row that matches wins.
macro_rules! reasons {
    ($($(#[$doc:meta])* $name:ident = [$first:literal $(, $other:literal)*];)*) => {
        /// The exact reason for which a server has refused a request. etcd tells it only in the
        /// message, because it uses one status code for unrelated errors.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        #[non_exhaustive]
        pub enum Reason {
            $($(#[$doc])* $name,)*
        }

        impl Reason {
            /// Looks for fragments, because proxies and cancelled watches add a prefix.
            pub(crate) fn of(message: &str) -> Option<Self> {
                const ROWS: &[(Reason, &[&str])] = &[$((Reason::$name, &[$first $(, $other)*]),)*];
                let is_in_message = |fragment: &&str| message.contains(fragment);
                let row = ROWS.iter().find(|(_, fragments)| fragments.iter().any(is_in_message));
                row.map(|(reason, _)| *reason)
            }

            /// Returns the message, for the errors that the client itself creates.
            pub(crate) const fn text(self) -> &'static str {
                match self {
                    $(Self::$name => $first,)*
                }
            }
        }
    };
}

reasons! {
    /// The member has no leader.
    NoLeader = ["etcdserver: no leader"];
    /// The leader changed during the request.
    LeaderChanged = ["etcdserver: leader changed"];
    /// The member is stopping.
    Stopped = ["etcdserver: server stopped"];
    /// The member gave up waiting for the result.
    Timeout = ["etcdserver: request timed out"];
    /// A proxy, or Go's gRPC library, has given up waiting.
    DeadlineExceeded = ["context deadline exceeded"];
    /// The connection broke before the response was complete.
    Broken = ["error reading from server"];
    /// The member is a learner, and the request had no effect.
    Learner = ["etcdserver: rpc not supported for learner"];
    /// The member has too many requests.
    Overloaded = ["etcdserver: too many requests"];
    /// Auth is on, and the request has no user.
    NoLogin = ["etcdserver: user name is empty", "Insufficient credentials"];
    /// The user or the password is wrong.
    WrongPassword = ["etcdserver: authentication failed, invalid user ID or password"];
    /// The user logs in only with a certificate.
    UserWithoutPassword = ["password was given for no password user"];
    /// The token has expired, or is from another cluster.
    InvalidToken = ["etcdserver: invalid auth token"];
    /// A user or role has changed since the token was issued or checked.
    OutdatedToken = ["etcdserver: revision of auth store is old"];
    /// Snapshots and changes of the members also need a root of v2.
    NeedsV2Root = ["etcdserver: permission denied: v2 auth is on"];
    /// v3 auth has closed the v2 API to this user.
    V2Closed = ["v3 auth is on: "];
    /// The cluster's version, or one of its members, does not allow v2 writes.
    NoV2Writes = ["v2 writes are refused", "v2 writes need"];
    /// The user lacks a permission.
    PermissionDenied = ["etcdserver: permission denied"];
    /// The request needs auth to be enabled.
    AuthDisabled = ["etcdserver: authentication is not enabled"];
    /// Auth needs the user `root`.
    NoRootUser = ["etcdserver: root user does not exist", "No root user available"];
    /// Auth needs the user `root` to have the role `root`.
    NoRootRole = ["etcdserver: root user does not have root role"];
    /// `root` cannot be removed while auth is on.
    RootIsNeeded = ["etcdserver: invalid auth management"];
    /// The user does not exist.
    UserNotFound = ["etcdserver: user name not found"];
    /// The role does not exist.
    RoleNotFound = ["etcdserver: role name not found"];
    /// The user exists already.
    UserExists = ["etcdserver: user name already exists"];
    /// The role exists already.
    RoleExists = ["etcdserver: role name already exists"];
    /// The user does not have the role.
    RoleNotGranted = ["etcdserver: role is not granted"];
    /// The role does not have the permission.
    PermissionNotGranted = ["etcdserver: permission is not granted"];
    /// The revision has been compacted.
    Compacted = ["etcdserver: mvcc: required revision has been compacted"];
    /// The revision does not exist yet.
    FutureRevision = ["etcdserver: mvcc: required revision is a future revision"];
    /// The cluster was restored or replaced.
    HistoryChanged = ["etcdclient: the cluster's history has changed"];
    /// The database has reached its quota.
    NoSpace = ["etcdserver: mvcc: database space exceeded"];
    /// One member's data differs from the rest.
    Corrupt = ["etcdserver: corrupt cluster"];
    /// The lease has expired or never existed.
    LeaseNotFound = ["etcdserver: requested lease not found"];
    /// The lease exists already.
    LeaseExists = ["etcdserver: lease already exists"];
    /// The key does not exist.
    KeyNotFound = ["etcdserver: key not found"];
    /// The key is empty.
    EmptyKey = ["etcdserver: key is not provided"];
    /// A transaction writes a key twice.
    DuplicateKey = ["etcdserver: duplicate key given"];
    /// A transaction has too many operations.
    TooManyOperations = ["etcdserver: too many operations in txn request"];
    /// The message exceeds the sender's limit.
    TooLargeToSend = ["send message larger than max"];
    /// The request exceeds the member's limit.
    TooLargeForMember = ["etcdserver: request is too large", "message larger than max", "http: POST too large"];
    /// A proxy has responded with HTTP status 413.
    TooLargeForProxy = ["a proxy refused the request as too large (HTTP status 413)", "received from server: 413"];
    /// The response exceeds the member's limit.
    TooLargeToRespond = ["etcdserver: response is too large"];
    /// The response exceeds the client's limit.
    TooLargeToReceive = ["message length too large"];
    /// Members are down, so a change of membership would risk the quorum.
    Unhealthy = ["etcdserver: unhealthy cluster"];
    /// Too few members would be running after the change.
    TooFewStarted = ["not enough started members"];
    /// The member does not exist.
    MemberNotFound = ["member not found", "No such member"];
    /// The member exists already.
    MemberExists = ["etcdserver: member ID already exist"];
    /// Another member has the peer URL.
    PeerUrlExists = ["etcdserver: Peer URLs already exists"];
    /// The learner has not caught up.
    LearnerBehind = ["learner member which is in sync with leader"];
    /// The member is a voter.
    NotLearner = ["can only promote a learner member"];
    /// The cluster has as many learners as it allows.
    TooManyLearners = ["too many learner members"];
    /// The member cannot become the leader.
    BadTransferee = ["etcdserver: bad leader transferee"];
    /// The cluster cannot be downgraded to that version.
    BadDowngradeTarget = ["invalid downgrade target version"];
    /// A downgrade is in progress.
    Downgrading = ["downgrade job in progress"];
    /// The member cannot stream a range.
    NoRangeStream = ["unknown method RangeStream"];
}
