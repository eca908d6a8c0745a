//! `downgrade`: prepares a cluster for an older version of etcd.
//!
//! Source:     Go's etcdctl.

mod lowering;

use std::time::Duration;

use cli::{Call, Command, Stop};
use etch_client::Client;
use etch_client::Reason;
use etch_client::etcdserverpb::downgrade_request::DowngradeAction;
use etch_client::etcdserverpb::{DowngradeRequest, DowngradeResponse, StatusRequest};

use crate::shared::session::{self, BAD_ARGUMENTS, Session, failed};
use crate::shared::show::Done;

/// Timeout for reading `/version`.
const VERSION_TIMEOUT: Duration = Duration::from_secs(2);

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

const ENABLE: Command = Command::new(
    "enable",
    "<version>",
    "lower the cluster version, so that members can run this release",
    &[],
    enable,
);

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
        let request = DowngradeRequest { action: action.into(), version: version.clone() };
        let is_enable = action == DowngradeAction::Enable;
        let response = match session.client.downgrade(request).await {
            Ok(response) => response,
            // An earlier run has begun the downgrade, and may have failed while it waited.
            Err(_) if is_enable && is_in_progress(&session, &version).await => {
                DowngradeResponse { header: None, version: version.clone() }
            }
            Err(error) if error.is(Reason::BadDowngradeTarget) => {
                return Err(failed(error).with_hint(&explain_target(&session, &version).await));
            }
            Err(error) if error.is(Reason::Downgrading) => {
                let hint = "it ends a few seconds after every member runs etch or, for 3.5 and later, \
                     the older release";
                return Err(failed(error).with_hint(hint));
            }
            Err(error) => return Err(failed(error)),
        };

        // The response only means that the downgrade has begun. A Go leader takes seconds to lower
        // the version, and the older release cannot open a data directory before then.
        if is_enable {
            lowering::wait(&session, &version).await?;
        }

        let text = format!("Downgrade {name} success, cluster version {}", response.version);
        session.show(&Done { text, header: response.header, has_fields: false })
    })
}

/// Whether a downgrade to this target is in progress.
async fn is_in_progress(session: &Session, target: &str) -> bool {
    let status = session.client.status(StatusRequest {}).await;
    let info = status.ok().and_then(|status| status.downgrade_info);
    info.is_some_and(|info| info.enabled && minor_of(&info.target_version) == minor_of(target))
}

/// Reads the cluster version from `/version`, if an endpoint serves that path.
async fn cluster_version(client: &Client) -> Option<String> {
    let versions = async { client.v2()?.versions().await };
    let versions = tokio::time::timeout(VERSION_TIMEOUT, versions).await.ok()?.ok()?;
    Some(versions.cluster)
}

/// Returns 6 for `3.6` and `3.6.0`.
fn minor_of(version: &str) -> Option<u16> {
    version.strip_prefix("3.")?.split('.').next()?.parse().ok()
}

/// Says why a target is invalid. The server's version misleads, because a new cluster of etch
/// reports 3.7 while its cluster version is 3.4.
async fn explain_target(session: &Session, target: &str) -> String {
    const RULE: &str = "the target must be one release below the cluster version";
    let Some(cluster) = cluster_version(&session.client).await else {
        return format!("{RULE}, which is `etcdcluster` in /version");
    };

    match minor_of(&cluster).zip(minor_of(target)) {
        Some((current, wanted)) if current <= wanted => format!(
            "the cluster version is {cluster}, so etcd {target} needs no downgrade; see `etcdutl \
             check upgrade --to 3.{wanted}`"
        ),
        _ => format!("{RULE}, which is {cluster}, and at least 3.4"),
    }
}
