//! `auth`: enables or disables auth.
//!
//! Source:     etcdctl 3.4.

use cli::{Command, Stop, print};
use etch_client::v2::Client;

use super::session::{self, Call};

pub(crate) const COMMAND: Command =
    Command::group("auth", "enable or disable authentication", &[ENABLE, DISABLE]);

const ENABLE: Command = Command::new(
    "enable",
    "",
    "enable authentication: requests need a user with permission",
    &[],
    |call| session::run(call, enable),
);

async fn enable(call: &Call) -> Result<(), Stop> {
    let client = connect(call).await?;
    call.in_time(client.enable_auth()).await.map_err(Stop::plain)?;
    print("Authentication Enabled\n")
}

const DISABLE: Command = Command::new(
    "disable",
    "",
    "disable authentication: all clients get full access",
    &[],
    |call| session::run(call, disable),
);

async fn disable(call: &Call) -> Result<(), Stop> {
    let client = connect(call).await?;
    call.in_time(client.disable_auth()).await.map_err(Stop::plain)?;
    print("Authentication Disabled\n")
}

async fn connect(call: &Call) -> Result<Client, Stop> {
    if !call.arguments.is_empty() {
        return Err(Stop::plain("No arguments accepted"));
    }
    call.connect_for_auth().await
}
