//! Finds the members of a cluster in the SRV records of a domain.
//!
//! Source:     server-config.md 8.

use std::time::Duration;

use config::bootstrap::{system_resolver, urls_match};
use config::{Config, EndpointUrl, SrvDiscovery};
use tokio::time::{Instant, sleep, timeout_at};

use super::DiscoveryError;

/// How long DNS is asked. The records of a container often appear only after its start.
const PATIENCE: Duration = Duration::from_secs(30);
const PAUSE: Duration = Duration::from_secs(1);

/// Returns the initial cluster. The member `local` must be among the records; the others are named
/// by numbers.
pub(crate) async fn find_cluster(
    records: &SrvDiscovery,
    local: Option<&Config>,
) -> Result<String, DiscoveryError> {
    let deadline = Instant::now() + PATIENCE;
    let mut error = format!("no answer from DNS for {} within {PATIENCE:?}", records.domain);
    while Instant::now() < deadline
        && let Ok(found) = timeout_at(deadline, look_up(records, local)).await
    {
        match found {
            Ok(cluster) => return Ok(cluster),
            Err(reason) => error = reason,
        }
        tracing::warn!(error, "failed to resolve during SRV discovery; retrying");
        sleep(PAUSE).await;
    }
    Err(DiscoveryError::Records(error))
}

async fn look_up(
    SrvDiscovery { domain, name }: &SrvDiscovery,
    local: Option<&Config>,
) -> Result<String, String> {
    let found = client::discover_service("_etcd-server", domain, name).await;
    let found = found.map_err(|error| error.to_string())?;
    let (mut cluster, mut has_local) = (Vec::new(), false);
    for (number, text) in found.iter().enumerate() {
        // The IDs follow from the URLs, which etcd writes without the dot of the root.
        let url =
            EndpointUrl::parse(&text.replace(".:", ":")).map_err(|error| error.to_string())?;
        let own =
            local.filter(|config| tokio::task::block_in_place(|| is_advertised(config, &url)));
        has_local |= own.is_some();
        cluster
            .push(format!("{}={url}", own.map_or(format!("srv-{number}"), |it| it.name.clone())));
    }
    match local.filter(|_| !has_local) {
        None => Ok(cluster.join(",")),
        Some(Config { name, .. }) => Err(format!(
            "cannot find local etcd member {name:?} in SRV records: none of {found:?} is in \
             --initial-advertise-peer-urls"
        )),
    }
}

fn is_advertised(config: &Config, url: &EndpointUrl) -> bool {
    let (url, resolve) = (std::slice::from_ref(url), &mut system_resolver(Duration::ZERO));
    config.initial_advertise_peer_urls.chunks(1).any(|own| urls_match(own, url, resolve).is_ok())
}
