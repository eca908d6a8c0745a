//! Why an archive cannot be read.

use types::LogIndex;

use crate::store::StoreError;

/// Why an archive cannot satisfy a request.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The store failed.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// An object's content does not match its name.
    #[error("{object} is corrupt: {reason}")]
    Corrupt {
        /// The name of the object.
        object: String,
        /// What is wrong with it.
        reason: String,
    },
    /// An object is encrypted, and no secret key (an *identity* in `age`) was given.
    #[error("the archive is encrypted")]
    NoIdentity,
    /// The named object is encrypted, and none of the given secret keys decrypts it.
    #[error("{0} cannot be decrypted with any of the given keys")]
    WrongIdentity(String),
    /// The archive has no complete copy of the database (a *base*), from which a restore must
    /// start.
    #[error("the archive has nothing to restore")]
    Empty,
    /// No history has the state that was asked for.
    #[error("the archive does not have that state")]
    NotCovered,
    /// The requested state matches more than one history, so the operator must choose which history
    /// to restore.
    #[error("several histories match the requested state")]
    Ambiguous,
    /// A restore to a point in time was requested. A member's clock was wrong, so either of these
    /// two entries may have been the newest entry at that time.
    #[error("a member's clock was wrong, so that time may mean entry {0} or entry {1}")]
    UnclearTime(LogIndex, LogIndex),
}

impl Error {
    pub(crate) fn corrupt(object: &str, reason: impl ToString) -> Self {
        Self::Corrupt { object: object.to_owned(), reason: reason.to_string() }
    }
}
