//! v2 discovery: the members of a new cluster find each other through a directory in another
//! cluster.
//!
//! Owns:       the order of the steps, and the backoff while the service is unreachable.
//! Uses:       `etch-client` for the directory.
//! Never:      writes files, so a member that finds the cluster full has changed nothing.
//! Invariants: each member registers once; if too many register, the earliest ones form the
//!             cluster.
//! Source:     etcd 3.4's v2 API.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use config::bootstrap::{cluster_text, parse_initial_cluster};
use config::{Config, Fallback, V2Bootstrap};
use etch_client::v2::Node;
use types::NodeId;

use crate::bootstrap::Attempt;

use super::backoff::Backoff;
use super::error::ServiceError;
use super::registry::{Listing, Registry};

/// Registers this member, waits until all members have registered, and returns the initial cluster.
///
/// # Errors
/// [`ServiceError`]. If the service is unreachable, the call retries instead.
pub(crate) async fn join(
    service: &V2Bootstrap,
    config: &Config,
    attempt: Attempt,
) -> Result<String, ServiceError> {
    let own = vec![(config.flags.name.clone(), config.flags.initial_advertise_peer_urls.clone())];
    let local = own_id(&service.url, config)?;
    let mut search = Search::new(service, Some(local))?;

    // Look before registering: a member that finds the cluster full must not register.
    search.look().await?.admitted()?;
    search.register(local, &cluster_text(&own), attempt).await?;

    // Other members may have taken the last slots in the meantime.
    let seen = search.look().await?.admitted()?;
    search.wait(seen).await
}

/// Checks the URLs and certificates of the discovery service, without sending a request.
///
/// # Errors
/// As [`join`].
pub(crate) fn check(config: &Config) -> Result<(), ServiceError> {
    if let Some(service) = &config.v2_bootstrap {
        Registry::new(service)?;
    }
    if let Some(service) = &config.v3_bootstrap {
        super::v3::connect(service)?;
    }
    Ok(())
}

/// Returns whether this process becomes a proxy after discovery has failed with `error`. If not,
/// logs how to solve the problem.
pub(crate) fn falls_back(config: &Config, error: &ServiceError) -> bool {
    let Some(service) = &config.v2_bootstrap else { return false };
    if matches!(error, ServiceError::Full) && service.fallback == Fallback::Proxy {
        tracing::info!("discovery cluster full, falling back to proxy");
        return true;
    }
    error.advise(service, config);
    false
}

/// Returns the members of the cluster without registering, for a proxy.
///
/// # Errors
/// As [`join`].
pub(crate) async fn find_cluster(service: &V2Bootstrap) -> Result<String, ServiceError> {
    let mut search = Search::new(service, None)?;
    let seen = search.look().await?;
    search.wait(seen).await
}

/// Computes the ID that this member will have in the new cluster.
pub(super) fn own_id(token: &str, config: &Config) -> Result<NodeId, ServiceError> {
    let urls = config.flags.initial_advertise_peer_urls.iter().map(|url| url.as_str().to_owned());
    let own = BTreeMap::from([(config.flags.name.clone(), urls.collect())]);
    let (members, _) = membership::bootstrap::initial_members(&own, token)?;
    members.first().map(|member| member.id).ok_or(ServiceError::InvalidUrl)
}

/// One process's search for the members of its new cluster.
struct Search {
    registry: Registry,
    /// ID of this member; `None` for a proxy, which does not register.
    local: Option<NodeId>,
    backoff: Backoff,
}

/// The members registered in the discovery directory, in order of registration.
struct Seen {
    size: usize,
    /// The members that form the cluster: those that registered first, at most as many as the
    /// cluster size.
    nodes: Vec<Node>,
    /// Index of the v2 store from which this list was read. A watch for further members starts
    /// after it.
    index: u64,
    /// Whether other members have taken all slots in the cluster, so that the local member cannot
    /// join.
    is_full: bool,
}

impl Seen {
    fn admitted(self) -> Result<Self, ServiceError> {
        if self.is_full { Err(ServiceError::Full) } else { Ok(self) }
    }
}

impl Search {
    fn new(service: &V2Bootstrap, local: Option<NodeId>) -> Result<Self, ServiceError> {
        Ok(Self { registry: Registry::new(service)?, local, backoff: Backoff::default() })
    }

    /// Reads the cluster size and the registered members from the discovery service. Retries while
    /// the service is unreachable.
    async fn look(&mut self) -> Result<Seen, ServiceError> {
        loop {
            match self.registry.list().await {
                Ok(listing) => return Ok(classify(listing, self.local)),
                Err(error) if error.is_temporary() => {
                    self.backoff.after("cluster status check", &self.registry, &error).await;
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Registers the local member. An attempt that got no response may still have succeeded. The
    /// next attempt then finds this member already registered with the same value, which counts as
    /// success.
    async fn register(
        &mut self,
        local: NodeId,
        value: &str,
        attempt: Attempt,
    ) -> Result<(), ServiceError> {
        let mut may_be_ours = attempt == Attempt::Again;
        loop {
            let created = self.registry.create(local, value).await;
            let error = match created {
                Ok(index) => {
                    self.registry.wait_visible(local, index).await;
                    return Ok(());
                }
                Err(ServiceError::DuplicateId) if may_be_ours => {
                    match self.registry.value_of(local).await {
                        Ok(found) if found == value => return Ok(()),
                        Ok(_) => return Err(ServiceError::DuplicateId),
                        Err(error) => error,
                    }
                }
                Err(error) => error,
            };

            if !error.is_temporary() {
                return Err(error);
            }
            may_be_ours = true;
            self.backoff.after("registration", &self.registry, &error).await;
        }
    }

    /// Waits until all members of the new cluster have registered. Returns them in the format of
    /// `--initial-cluster`.
    async fn wait(&mut self, mut seen: Seen) -> Result<String, ServiceError> {
        let local = self.local.map(|local| local.to_string());
        for node in &seen.nodes {
            let name = name_of(node);
            let who = if Some(name) == local.as_deref() { "self" } else { "peer" };
            tracing::info!("found {who} {name} in the cluster");
        }

        let mut watcher = self.registry.watch(seen.index);
        while seen.nodes.len() < seen.size {
            let found = seen.nodes.len();
            let missing = seen.size - found;
            tracing::info!("found {found} peer(s), waiting for {missing} more");
            match watcher.next().await.map_err(ServiceError::from) {
                Ok(event) => take(&mut seen.nodes, event),
                Err(error) => {
                    if error.is_temporary() {
                        self.backoff.after("waiting for other nodes", &self.registry, &error).await;
                    } else if !error.is_history_lost() {
                        return Err(error);
                    }

                    // Events may have been missed, so read the whole list again. A proxy needs no
                    // slot in the cluster.
                    seen = self.look().await?;
                    if self.local.is_some() {
                        seen = seen.admitted()?;
                    }
                    watcher = self.registry.watch(seen.index);
                }
            }
        }

        tracing::info!("found {} needed peer(s)", seen.nodes.len());
        cluster_of(&seen.nodes, seen.size)
    }
}

/// Sorts the registered members by time of registration. The first ones form the cluster, as many
/// as the cluster size says.
fn classify(listing: Listing, local: Option<NodeId>) -> Seen {
    let Listing { size, mut nodes, index } = listing;
    nodes.sort_by_key(|node| node.created_index);

    let local = local.map(|local| local.to_string());
    let position = nodes.iter().position(|node| Some(name_of(node)) == local.as_deref());
    let is_full = nodes.len() >= size && position.is_none_or(|position| position >= size);
    nodes.truncate(size);
    Seen { size, nodes, index, is_full }
}

/// Updates `nodes` after `event`, which reports that a member has registered or was removed.
fn take(nodes: &mut Vec<Node>, event: etch_client::v2::Response) {
    let node = event.node;
    nodes.retain(|known| known.key != node.key);
    if !matches!(event.action.as_str(), "delete" | "expire" | "compareAndDelete") {
        tracing::info!("found peer {} in the cluster", name_of(&node));
        nodes.push(node);
    }
}

/// Returns the last part of the key of `node`. It is the ID under which a member registered.
pub(super) fn name_of(node: &Node) -> &str {
    node.key.rsplit('/').next().unwrap_or_default()
}

/// Joins the registered values into a string in the format of `--initial-cluster`.
fn cluster_of(nodes: &[Node], size: usize) -> Result<String, ServiceError> {
    let values: Vec<&str> = nodes.iter().map(|node| node.value.as_str()).collect();
    let cluster = values.join(",");
    let members = parse_initial_cluster(&cluster).map_err(|_| ServiceError::InvalidUrl)?;

    // Parsing merges the entries that have the same name.
    if members.len() == size { Ok(cluster) } else { Err(ServiceError::DuplicateName) }
}
