//! Finds the members of a cluster in the SRV records of a domain.
//!
//! Source:     Go's etcd.

use std::time::Duration;

use config::{Config, EndpointUrl, SrvBootstrap};
use gonet::{Address, preferred};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::ServiceError;

/// How long DNS queries are retried. The records of a container often appear only after its start.
const TIMEOUT: Duration = Duration::from_secs(30);
const RETRY_BACKOFF: Duration = Duration::from_secs(1);

/// Returns the initial cluster. The member `local` must be among the records; the others are named
/// by numbers.
pub(crate) async fn find_cluster(
    records: &SrvBootstrap,
    local: Option<&Config>,
) -> Result<String, ServiceError> {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        // The resolver's own limits end each attempt.
        let error = match look_up(records, local).await {
            Ok(cluster) => return Ok(cluster),
            Err(error) if Instant::now() >= deadline => return Err(ServiceError::Records(error)),
            Err(error) => error,
        };
        tracing::warn!(error, "failed to resolve during SRV discovery; retrying");
        sleep(RETRY_BACKOFF).await;
    }
}

async fn look_up(
    SrvBootstrap { domain, name }: &SrvBootstrap,
    local: Option<&Config>,
) -> Result<String, String> {
    let found = etch_client::discover_service("_etcd-server", domain, name).await;
    let found = found.map_err(|error| error.to_string())?;

    // The IDs are derived from the URLs, which etcd writes without the trailing dot.
    let urls = found.iter().map(|text| EndpointUrl::parse(&text.replace(".:", ":")));
    let urls = urls.collect::<Result<Vec<_>, _>>().map_err(|error| error.to_string())?;

    // The records contain no member names, so this member finds its entries by their URLs.
    let mut names: Vec<String> = (0..urls.len()).map(|number| format!("srv-{number}")).collect();
    if let Some(Config { flags, .. }) = local {
        let own = own_positions(&urls, &flags.initial_advertise_peer_urls).await;
        if own.is_empty() {
            return Err(format!(
                "cannot find local etcd member {name:?} in SRV records: none of {found:?} is in \
                 --initial-advertise-peer-urls"
            ));
        }
        for position in own {
            names[position].clone_from(&flags.name);
        }
    }

    let pairs = names.iter().zip(&urls).map(|(name, url)| format!("{name}={url}"));
    Ok(pairs.collect::<Vec<_>>().join(","))
}

/// Returns the positions in `urls` of those that resolve to an advertised URL. Names are looked up
/// only if the strings differ, and all at once, so that those of other members cause no delay.
async fn own_positions(urls: &[EndpointUrl], advertised: &[EndpointUrl]) -> Vec<usize> {
    let mut own = Vec::new();
    let mut comparisons = JoinSet::new();
    for wanted in advertised {
        if let Some(position) = urls.iter().position(|url| url == wanted) {
            own.push(position);
            continue;
        }
        for (position, url) in urls.iter().enumerate() {
            let same = is_same(url.clone(), wanted.clone());
            comparisons.spawn(async move { same.await.then_some(position) });
        }
    }

    while own.len() < advertised.len()
        && let Some(compared) = comparisons.join_next().await
    {
        own.extend(compared.ok().flatten());
    }
    own
}

async fn is_same(left: EndpointUrl, right: EndpointUrl) -> bool {
    if (left.scheme(), left.port()) != (right.scheme(), right.port()) {
        return false;
    }
    let [left, right] = [left, right].map(|url| Address::new(url.host(), url.port()));
    match tokio::join!(left.resolve(), right.resolve()) {
        (Ok(left), Ok(right)) => preferred(&left) == preferred(&right),
        _ => false,
    }
}
