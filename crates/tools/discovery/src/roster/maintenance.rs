//! Follows the keys that `service disable` writes.

use std::convert::Infallible;
use std::sync::Weak;
use std::time::Duration;

use etch_client::{Client, Error};
use registry::{DISABLED_PREFIX, STATUS_PREFIX, Status};
use tokio::time::sleep;
use tonic::Code;

use super::{Notice, Shared};
use crate::changes::Changes;
use crate::check::one_line;
use crate::listing::Pairs;
use crate::outage::{PAUSE, describe, is_outage, symptom};

const READ_TIMEOUT: Duration = Duration::from_secs(3);
/// The backoff after the cluster has rejected the read or the watch.
const REJECTED_BACKOFF: Duration = Duration::from_secs(10);

/// Keeps the roster informed about the instances under `key`, until the task is aborted.
pub(super) async fn follow(shared: Weak<Shared>, client: Client, key: String) {
    let client = client.with_outage_report(|_| {});
    let mut reported = None;
    loop {
        let Err(error) = follow_until_error(&shared, &client, &key).await;
        let is_outage = is_outage(&error);
        if let Some(shared) = shared.upgrade() {
            // Report an outage only at startup. Later the registrar reports outages and failed
            // logins.
            let message = if is_outage && shared.state().disabled.is_none() {
                Some(format!("{}; trying again", describe(&error)))
            } else {
                (error.code() == Some(Code::PermissionDenied)).then(|| format!(
                    "`service disable` and `service list --all` need a role that may read \
                     {DISABLED_PREFIX}{key}/ and write {STATUS_PREFIX}{key}/; continuing without them"
                ))
            };
            if let Some(message) =
                message.filter(|_| reported.replace(is_outage) != Some(is_outage))
            {
                (shared.notify)(Notice::Trouble(&message, symptom(&error).filter(|_| is_outage)));
            }
            if !is_outage {
                shared.set_disabled(None);
            }
        }
        sleep(if is_outage { PAUSE } else { REJECTED_BACKOFF }).await;
    }
}

async fn follow_until_error(
    shared: &Weak<Shared>,
    client: &Client,
    key: &str,
) -> Result<Infallible, Error> {
    let [first, end] = ["/", "0"].map(|last| format!("{DISABLED_PREFIX}{key}{last}"));
    let reader = client.with_time_limit(Some(READ_TIMEOUT));
    let mut changes = None;
    loop {
        let Pairs { revision, pairs, .. } =
            Pairs::read(&reader, (first.clone(), end.clone()), 0).await?;
        let disabled = pairs.iter().map(|pair| {
            let key = String::from_utf8_lossy(&pair.key[DISABLED_PREFIX.len()..]).into_owned();
            (key, one_line(&Status::parse(&pair.value).reason))
        });
        if let Some(shared) = shared.upgrade() {
            shared.set_disabled(Some(disabled.collect()));
        }
        let watch = || {
            Changes::after(
                &client.with_time_limit(None),
                first.clone().into(),
                end.clone().into(),
                revision,
            )
        };
        changes.get_or_insert_with(watch).next().await?;
    }
}
