//! The error of a call.

use std::borrow::Cow;

use types::error::GrpcCode;
use types::{EtcdError, grpc_text};

pub(crate) type Result<T> = std::result::Result<T, Error>;

/// The errors that tell a client to log in again.
const LOGGED_OUT: [EtcdError; 2] = [EtcdError::InvalidAuthToken, EtcdError::UserEmpty];

/// Why a call failed, as its client sees it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Error {
    /// The gRPC status code.
    pub code: GrpcCode,
    /// The error message, which clients match on.
    pub message: Cow<'static, str>,
}

impl Error {
    /// Creates an error that is not in the table of [`EtcdError`].
    pub fn new(code: GrpcCode, message: impl Into<Cow<'static, str>>) -> Self {
        Self { code, message: message.into() }
    }

    pub(crate) fn needs_login() -> Self {
        Self::new(GrpcCode::PermissionDenied, grpc_text::NEEDS_LOGIN)
    }

    /// Returns the error that ends a stream whose client must log in again, or `None` if `error`
    /// means something else. The code is `Unavailable`, because clients reopen their watches only
    /// after that code.
    pub(crate) fn logged_out(error: EtcdError) -> Option<Self> {
        LOGGED_OUT.contains(&error).then(|| Self::new(GrpcCode::Unavailable, error.text()))
    }

    pub(crate) fn is_logged_out(&self) -> bool {
        LOGGED_OUT.iter().any(|error| error.text() == self.message)
    }

    pub(crate) fn deadline_exceeded() -> Self {
        Self::new(GrpcCode::DeadlineExceeded, grpc_text::DEADLINE_EXCEEDED)
    }
}

impl From<EtcdError> for Error {
    fn from(error: EtcdError) -> Self {
        Self::new(error.code(), error.text())
    }
}
