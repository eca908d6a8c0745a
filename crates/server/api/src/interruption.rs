//! When the server ends a stream or a waiting call.

use tokio::time::{Instant, sleep_until};
use types::EtcdError;

use crate::call::Call;
use crate::error::Error;
use crate::method::Access;

/// Completes when the server must end an open-ended call, with the error for the client.
/// `ends_at_logout` is false for a handler that checks the login itself.
pub(crate) async fn interrupted(
    call: &Call,
    access: Access,
    ends_at_logout: bool,
    deadline: Option<Instant>,
) -> Error {
    tokio::select! {
        () = sleep_until(deadline.unwrap_or_else(Instant::now)), if deadline.is_some() => {
            Error::deadline_exceeded()
        }
        () = call.handle().leader_lost(), if call.caller.needs_leader => EtcdError::NoLeader.into(),
        () = call.handle().streams_closing() => EtcdError::Stopped.into(),
        error = revoked(call, access), if ends_at_logout && access != Access::Anyone => error,
    }
}

/// Completes when the caller is no longer logged in, or has lost the role `root` that it needs.
/// Handlers check the permissions for keys before each response.
async fn revoked(call: &Call, access: Access) -> Error {
    let needs_root = matches!(access, Access::Root | Access::HighestRoot);
    let mut changes = call.handle().auth_changes();
    loop {
        let verdict = call.still_may(|may| if needs_root { may.root() } else { may.login() });
        if let Err(error) = verdict {
            return Error::logged_out(error).unwrap_or_else(|| error.into());
        }

        if changes.changed().await.is_err() {
            return EtcdError::Stopped.into();
        }
    }
}
