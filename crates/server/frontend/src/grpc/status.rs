//! Converts the errors of calls to gRPC statuses.

use api::Error;
use tonic::{Code, Status};
use types::EtcdError;

pub(crate) fn code(error: &Error) -> Code {
    Code::from_i32(error.code as i32)
}

pub(super) fn status(error: Error) -> Status {
    Status::new(code(&error), error.message)
}

/// Replaces the code of an error by the one that clients before etcd 3.6 expect, where the two
/// differ.
pub(crate) fn before_3_6(error: Error) -> Error {
    let known = EtcdError::ALL.iter().find(|known| known.text() == error.message);
    let old_code = known.and_then(|known| known.code_before_3_6());
    Error { code: old_code.unwrap_or(error.code), ..error }
}
