//! `downgrade`: prepares a cluster for an older version of etcd.
//!
//! Source:     Go's etcdctl.

use cli::{Call, Command, Stop};
use etch_client::etcdserverpb::DowngradeRequest;
use etch_client::etcdserverpb::downgrade_request::DowngradeAction;

use super::session::{self, BAD_ARGUMENTS, Session, failed};
use super::show::Done;

pub(crate) const COMMAND: Command = Command::group(
    "downgrade",
    "prepare the cluster for an older version of etcd",
    &[VALIDATE, ENABLE, CANCEL],
);

const VALIDATE: Command = Command::new(
    "validate",
    "<version>",
    "check whether a downgrade to this version is possible",
    &[],
    validate,
);

fn validate(call: &Call) -> Result<(), Stop> {
    ask(call, "validate", DowngradeAction::Validate, target(call)?)
}

const ENABLE: Command =
    Command::new("enable", "<version>", "start a downgrade to this version", &[], enable);

fn enable(call: &Call) -> Result<(), Stop> {
    ask(call, "enable", DowngradeAction::Enable, target(call)?)
}

const CANCEL: Command = Command::new("cancel", "", "cancel a downgrade", &[], cancel);

fn cancel(call: &Call) -> Result<(), Stop> {
    ask(call, "cancel", DowngradeAction::Cancel, String::new())
}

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
