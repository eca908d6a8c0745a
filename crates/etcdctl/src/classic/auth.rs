//! `auth`: enables or disables auth.
//!
//! Source:     etcdctl 3.4.

use std::path::PathBuf;

use cli::{Command, Stop, print};
use etch_client::v2::Client;
use etch_client::{Config, HttpProxy};

use super::session::{self, Call};
use super::stop::{misused, refused};
use crate::choose::global_flags;
use crate::shared::open_access;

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
    call.in_time(client.enable_auth()).await.map_err(refused)?;
    print("Authentication Enabled\n")?;
    open_access::warn(v3_config(call, &client)).await;
    Ok(())
}

/// Returns the settings with which a v3 client reaches the same members.
pub(super) fn v3_config(call: &Call, client: &Client) -> Config {
    let path = |flag| {
        let given = call.globals.text(flag).map(PathBuf::from);
        given.or_else(|| global_flags::variable(flag).map(PathBuf::from))
    };
    let mut config = Config::new(client.endpoints().iter().map(ToString::to_string).collect());
    config.tls.ca = path("ca-file");
    config.tls.cert = path("cert-file");
    config.tls.key = path("key-file");
    config.http_proxy = HttpProxy::from_environment();
    config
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
    call.in_time(client.disable_auth()).await.map_err(refused)?;
    print("Authentication Disabled\n")
}

async fn connect(call: &Call) -> Result<Client, Stop> {
    if !call.arguments.is_empty() {
        return Err(misused("No arguments accepted"));
    }
    call.connect_for_auth().await
}
