//! `downgrade`: prepares a cluster for an older version of etcd.
//!
//! Source:     Go's etcdctl.

mod cancel;
mod enable;
mod validate;

use cli::{Call, Command, Stop};
use client::v3::etcdserverpb::DowngradeRequest;
use client::v3::etcdserverpb::downgrade_request::DowngradeAction;

use super::session::{self, BAD_ARGUMENTS, Session, failed};
use super::show::Done;

pub(crate) const COMMAND: Command = Command::group(
    "downgrade",
    "prepare the cluster for an older version of etcd",
    &[validate::COMMAND, enable::COMMAND, cancel::COMMAND],
);

fn target(call: &Call) -> Result<String, Stop> {
    let fail = |text: &str| Err(Stop::error(BAD_ARGUMENTS, text));
    match call.arguments.len() {
        0 => fail("TARGET_VERSION not provided"),
        1 if call.arg(0).is_empty() => fail("target version not provided"),
        1 => Ok(call.arg(0)),
        _ => fail("too many arguments"),
    }
}

fn ask(call: &Call, name: &str, action: DowngradeAction, version: String) -> Result<(), Stop> {
    session::run(call, async |session: Session| {
        let request = DowngradeRequest { action: action.into(), version };
        let response = session.client.downgrade(request).await.map_err(failed)?;
        let text = format!("Downgrade {name} success, cluster version {}", response.version);
        session.show(&Done { text, header: response.header, has_fields: false })
    })
}
