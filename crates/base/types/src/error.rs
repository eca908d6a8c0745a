//! All errors of the v3 API that clients can see: text and gRPC code.

/// The gRPC status codes that [`EtcdError::code`] returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum GrpcCode {
    /// gRPC status code 1.
    Canceled = 1,
    /// gRPC status code 2.
    Unknown = 2,
    /// gRPC status code 3.
    InvalidArgument = 3,
    /// gRPC status code 4.
    DeadlineExceeded = 4,
    /// gRPC status code 5.
    NotFound = 5,
    /// gRPC status code 6.
    AlreadyExists = 6,
    /// gRPC status code 7.
    PermissionDenied = 7,
    /// gRPC status code 8.
    ResourceExhausted = 8,
    /// gRPC status code 9.
    FailedPrecondition = 9,
    /// gRPC status code 11.
    OutOfRange = 11,
    /// gRPC status code 12.
    Unimplemented = 12,
    /// gRPC status code 13.
    Internal = 13,
    /// gRPC status code 14.
    Unavailable = 14,
    /// gRPC status code 15.
    DataLoss = 15,
    /// gRPC status code 16.
    Unauthenticated = 16,
}

macro_rules! error_table {
    ($($variant:ident = $code:ident, $text:literal;)*) => {
        /// An error of the v3 API, with the same text on every member. The variants have the names
        /// used in tests/etcd/api-v3.md 7.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
        pub enum EtcdError {
            $(#[doc = $text] #[error($text)] $variant,)*
        }

        impl EtcdError {
            /// All errors of the error table.
            pub const ALL: &'static [Self] = &[$(Self::$variant,)*];

            /// Returns the gRPC code that clients get with this error.
            #[must_use]
            pub fn code(self) -> GrpcCode {
                match self {
                    $(Self::$variant => GrpcCode::$code,)*
                }
            }

            /// Returns the text that clients get with this error.
            #[must_use]
            pub fn text(self) -> &'static str {
                match self {
                    $(Self::$variant => $text,)*
                }
            }
        }
    };
}

// For two errors, another gRPC code would fit better than `Unknown`. They keep `Unknown` because
// every release of etcd sends it (internals/api-quirks.md).
error_table! {
    EmptyKey = InvalidArgument, "etcdserver: key is not provided";
    KeyNotFound = InvalidArgument, "etcdserver: key not found";
    ValueProvided = InvalidArgument, "etcdserver: value is provided";
    LeaseProvided = InvalidArgument, "etcdserver: lease is provided";
    TooManyOps = InvalidArgument, "etcdserver: too many operations in txn request";
    DuplicateKey = InvalidArgument, "etcdserver: duplicate key given in txn request";
    InvalidClientAPIVersion = InvalidArgument, "etcdserver: invalid client api version";
    InvalidSortOption = InvalidArgument, "etcdserver: invalid sort option";
    Compacted = OutOfRange, "etcdserver: mvcc: required revision has been compacted";
    FutureRev = OutOfRange, "etcdserver: mvcc: required revision is a future revision";
    NoSpace = ResourceExhausted, "etcdserver: mvcc: database space exceeded";
    KeyMemoryFull = ResourceExhausted, "etcdserver: the member has no memory for more keys; delete keys and compact, or raise its memory limit";
    LeaseNotFound = NotFound, "etcdserver: requested lease not found";
    LeaseExist = FailedPrecondition, "etcdserver: lease already exists";
    LeaseTTLTooLarge = OutOfRange, "etcdserver: too large lease TTL";
    WatchCanceled = Canceled, "etcdserver: watch canceled";
    MemberExist = FailedPrecondition, "etcdserver: member ID already exist";
    PeerURLExist = FailedPrecondition, "etcdserver: Peer URLs already exists";
    MemberNotEnoughStarted = Unknown, "etcdserver: re-configuration failed due to not enough started members";
    MemberBadURLs = InvalidArgument, "etcdserver: given member URLs are invalid";
    MemberNotFound = NotFound, "etcdserver: member not found";
    MemberNotLearner = FailedPrecondition, "etcdserver: can only promote a learner member";
    LearnerNotReady = FailedPrecondition, "etcdserver: can only promote a learner member which is in sync with leader";
    TooManyLearners = FailedPrecondition, "etcdserver: too many learner members in cluster";
    ClusterIDMismatch = FailedPrecondition, "etcdserver: cluster ID mismatch";
    RequestTooLarge = InvalidArgument, "etcdserver: request is too large";
    ResponseTooLarge = ResourceExhausted, "etcdserver: response is too large, ask for fewer keys";
    WriteResponseTooLarge = ResourceExhausted, "etcdserver: response is too large, ask for fewer keys; the write was applied";
    RequestTooManyRequests = Unknown, "etcdserver: too many requests";
    RootUserNotExist = FailedPrecondition, "etcdserver: root user does not exist";
    RootRoleNotExist = FailedPrecondition, "etcdserver: root user does not have root role";
    UserAlreadyExist = FailedPrecondition, "etcdserver: user name already exists";
    UserEmpty = InvalidArgument, "etcdserver: user name is empty";
    UserNotFound = FailedPrecondition, "etcdserver: user name not found";
    RoleAlreadyExist = FailedPrecondition, "etcdserver: role name already exists";
    RoleNotFound = FailedPrecondition, "etcdserver: role name not found";
    RoleEmpty = InvalidArgument, "etcdserver: role name is empty";
    AuthFailed = InvalidArgument, "etcdserver: authentication failed, invalid user ID or password";
    PermissionNotGiven = InvalidArgument, "etcdserver: permission not given";
    PermissionDenied = PermissionDenied, "etcdserver: permission denied";
    RoleNotGranted = FailedPrecondition, "etcdserver: role is not granted to the user";
    PermissionNotGranted = FailedPrecondition, "etcdserver: permission is not granted to the role";
    AuthNotEnabled = FailedPrecondition, "etcdserver: authentication is not enabled";
    InvalidAuthToken = Unauthenticated, "etcdserver: invalid auth token";
    InvalidAuthMgmt = InvalidArgument, "etcdserver: invalid auth management";
    AuthOldRevision = InvalidArgument, "etcdserver: revision of auth store is old";
    NoLeader = Unavailable, "etcdserver: no leader";
    NotLeader = FailedPrecondition, "etcdserver: not leader";
    LeaderChanged = Unavailable, "etcdserver: leader changed";
    NotCapable = FailedPrecondition, "etcdserver: not capable";
    Stopped = Unavailable, "etcdserver: server stopped";
    Timeout = Unavailable, "etcdserver: request timed out";
    TimeoutDueToLeaderFail = Unavailable, "etcdserver: request timed out, possibly due to previous leader failure";
    TimeoutDueToConnectionLost = Unavailable, "etcdserver: request timed out, possibly due to connection lost";
    TimeoutWaitAppliedIndex = Unavailable, "etcdserver: request timed out, waiting for the applied index took too long";
    Unhealthy = Unavailable, "etcdserver: unhealthy cluster";
    Corrupt = DataLoss, "etcdserver: corrupt cluster";
    NotSupportedForLearner = FailedPrecondition, "etcdserver: rpc not supported for learner";
    BadLeaderTransferee = FailedPrecondition, "etcdserver: bad leader transferee";
    WrongDowngradeVersionFormat = InvalidArgument, "etcdserver: wrong downgrade target version format";
    InvalidDowngradeTargetVersion = InvalidArgument, "etcdserver: invalid downgrade target version";
    ClusterVersionUnavailable = FailedPrecondition, "etcdserver: cluster version not found during downgrade";
    DowngradeInProcess = FailedPrecondition, "etcdserver: cluster has a downgrade job in progress";
    NoInflightDowngrade = FailedPrecondition, "etcdserver: no inflight downgrade job";
    Canceled = Canceled, "etcdserver: request canceled";
    DeadlineExceeded = DeadlineExceeded, "etcdserver: context deadline exceeded";
    UnknownMethod = Unknown, "etcdserver: unknown method";
    TimeoutLeaderTransfer = Unknown, "etcdserver: request timed out, leader transfer took too long";
    NoPasswordUser = Unknown, "auth: authentication failed, password was given for no password user";
    VerifyOnly = Unknown, "auth: token signing attempted with verify-only key";
    PasswordTooLong = Unknown, "bcrypt: password length exceeds 72 bytes";
    SessionExpired = Unknown, "mutex: session is expired";
    ElectionNoLeader = Unknown, "election: no leader";
    ElectionNotLeader = Unknown, "election: not leader";
    MissingLeaderKey = Unknown, "\"leader\" field must be provided";
}

impl EtcdError {
    /// Returns the gRPC code that clients older than etcd 3.6 expect for this error, if it differs
    /// from the current code. Such a client compares code and text, and tries the next endpoint
    /// only if both match.
    #[must_use]
    pub fn code_before_3_6(self) -> Option<GrpcCode> {
        match self {
            Self::NotCapable | Self::NotSupportedForLearner | Self::ClusterVersionUnavailable => {
                Some(GrpcCode::Unavailable)
            }
            _ => None,
        }
    }
}

/// Reason for refusing a watcher whose range contains no key. Clients get it as text, without a
/// gRPC code.
pub const WATCH_EMPTY_RANGE: &str = "mvcc: watcher range is empty";
/// Reason for refusing a watcher whose ID is already used on the same stream. Clients get it as
/// text, without a gRPC code.
pub const WATCH_DUPLICATE_ID: &str = "mvcc: duplicate watch ID provided on the WatchStream";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_messages_are_unique_and_prefixed() {
        let mut texts: Vec<_> = EtcdError::ALL.iter().map(|error| error.text()).collect();
        texts.sort_unstable();
        let rows = texts.len();
        texts.dedup();
        assert_eq!(texts.len(), rows);
        // Only errors that etcd passes on from its libraries lack the prefix.
        let mut own = EtcdError::ALL.iter().filter(|error| error.code() != GrpcCode::Unknown);
        assert!(own.all(|error| error.text().starts_with("etcdserver: ")));
    }
}
