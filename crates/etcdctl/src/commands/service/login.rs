//! Opens the session for a command that must survive cluster outages.

use cli::{Call, Stop, TlsFlags};
use etch_client::Error;

use crate::shared::advice;
use crate::shared::session::{self, BAD_ARGUMENTS, BAD_CONNECTION, Session};
use crate::shared::show::Format;

/// Like [`session::run`], but also starts while no member can check the password: an instance must
/// not fail to start because its machine is up before the cluster.
pub(super) fn run(
    call: &Call,
    work: impl AsyncFnOnce(Session) -> Result<(), Stop>,
) -> Result<(), Stop> {
    let call = session::with_environment(call)?;
    session::note_flags(&call);
    let format = Format::of(&call)?;
    crate::shared::runtime::run(async {
        let client = session::client(&call, session::config(&call).await?)
            .map_err(|error| session::unusable(BAD_ARGUMENTS, &error, TlsFlags::V3))?;
        match client.with_time_limit(call.globals.time("dial-timeout")).authenticate().await {
            Ok(()) | Err(Error::DeadlineExceeded { .. }) => {}
            Err(error) => {
                let hint = advice::of_refusal(&error);
                return Err(session::stop(BAD_CONNECTION, error).with_hints(hint));
            }
        }
        let client = advice::with_outage_hints(&client, TlsFlags::V3);
        let client = client.with_time_limit(call.globals.time("command-timeout"));
        work(Session { client, format, call }).await
    })
}
