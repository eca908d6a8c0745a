//! Collects the member list and cluster ID for a member without a log: from its flags, from
//! discovery or from the other members.

mod error;
mod pause;
mod registry;
pub(crate) mod srv;
pub(crate) mod v2;
pub(crate) mod v3;

use std::collections::BTreeMap;
use std::time::Duration;

use config::bootstrap::{InitialCluster, system_resolver, urls_match, verify};
use config::url::texts;
use config::{ClusterState, Config, EndpointUrl};
use membership::{ClusterVersion, Member};
use peers::client::Client;
use runtime::boot::BootstrapData;
use types::NodeId;

use crate::error::StartError;

pub use self::error::ServiceError;

/// Timeout for resolving the host names in `--initial-cluster`.
const RESOLVE_TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout for asking another initial member whether this member has already been bootstrapped.
const ALREADY_TIMEOUT: Duration = Duration::from_secs(1);
/// Timeout for requesting the member list from a member of a running cluster.
const JOIN_TIMEOUT: Duration = Duration::from_secs(10);
/// The lowest version of a cluster that this member can join.
const OLDEST: ClusterVersion = ClusterVersion { major: 3, minor: 0 };

/// What a member without a log needs to start: the data for creating its log, and the members that
/// its transport connects to.
pub(crate) struct Plan {
    pub(crate) bootstrap_data: BootstrapData,
    pub(crate) peers: Vec<Member>,
}

/// Whether this is the first attempt to create the log of this member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Attempt {
    First,
    /// An earlier attempt left an incomplete log.
    Again,
}

/// Collects everything that is needed to create the log of this member.
pub(crate) async fn plan(
    config: &Config,
    client: &Client,
    attempt: Attempt,
) -> Result<Plan, StartError> {
    let config = &discovered(config, attempt).await?;
    let cluster = verified(config).await?;
    if config.flags.initial_cluster_state == ClusterState::Existing {
        join(config, client, &cluster).await
    } else {
        found(config, client, &cluster).await
    }
}

/// Parses and checks `--initial-cluster`, which may have to resolve names.
pub(crate) async fn verified(config: &Config) -> Result<InitialCluster, StartError> {
    let config = config.clone();
    let checked =
        tokio::task::spawn_blocking(move || verify(&config, &mut system_resolver(RESOLVE_TIMEOUT)));
    Ok(checked.await.map_err(|_| StartError::NoClusterInfo)??)
}

/// Returns the settings of this member. If a discovery service is configured, the initial cluster
/// in them comes from that service.
async fn discovered(config: &Config, attempt: Attempt) -> Result<Config, StartError> {
    let mut config = config.clone();
    if let Some(records) = &config.srv_bootstrap {
        config.flags.initial_cluster = srv::find_cluster(records, Some(&config)).await?;
    }
    let has_service = config.v2_bootstrap.is_some() || config.v3_bootstrap.is_some();
    if has_service && config.flags.initial_cluster_state == ClusterState::Existing {
        return Err(StartError::BootstrapOfExisting);
    }
    if let Some(service) = &config.v3_bootstrap {
        config.flags.initial_cluster = v3::join(service, &config).await?;
        config.flags.initial_cluster_token.clone_from(&service.token);
    }
    let Some(service) = &config.v2_bootstrap else { return Ok(config) };
    config.flags.initial_cluster = v2::join(service, &config, attempt).await?;
    // The URL of the discovery service becomes the cluster token, so that clusters found through
    // different URLs get different IDs.
    config.flags.initial_cluster_token.clone_from(&service.url);
    Ok(config)
}

async fn found(
    config: &Config,
    client: &Client,
    cluster: &InitialCluster,
) -> Result<Plan, StartError> {
    let named: BTreeMap<String, Vec<String>> =
        cluster.iter().map(|(name, urls)| (name.clone(), texts(urls))).collect();
    let (members, cluster_id) =
        membership::bootstrap::initial_members(&named, &config.flags.initial_cluster_token)?;
    let local = members.iter().find(|member| member.name == config.flags.name);
    let local = local.map_or(NodeId(0), |member| member.id);
    let others = members.iter().filter(|member| member.id != local);
    let urls: Vec<String> = others.flat_map(|member| member.peer_urls.clone()).collect();
    if let Ok((running, known)) = client.get_members(&urls, ALREADY_TIMEOUT).await {
        let has_started = |member: &Member| !member.client_urls.is_empty();
        if known.iter().any(|member| member.id == local && has_started(member)) {
            return Err(StartError::AlreadyBootstrapped(local));
        }
        // After `etcdctl member replace`, the cluster expects a different ID at these URLs.
        let own = named.get(&config.flags.name);
        let is_successor = |it: &&Member| it.id != local && Some(&it.peer_urls) == own;
        if let Some(successor) = known.iter().find(is_successor).filter(|_| running == cluster_id) {
            if has_started(successor) {
                return Err(StartError::AlreadyBootstrapped(successor.id));
            }
            let bootstrap_data =
                BootstrapData { local: successor.id, cluster_id, members: Vec::new() };
            return Ok(Plan { bootstrap_data, peers: known });
        }
        if running != cluster_id && known.iter().any(has_started) {
            // After `etcdctl member add`, the running cluster expects a member at these URLs.
            if known.iter().any(|it| Some(&it.peer_urls) == own && !has_started(it)) {
                return Err(StartError::OtherCluster { running, new: cluster_id });
            }
            tracing::warn!(
                "running-cluster-id" = %running,
                "new-cluster-id" = %cluster_id,
                "other members still belong to another cluster; waiting until a majority has \
                 restarted with empty data directories and the new token. To join the running \
                 cluster instead, stop this member, delete its data directory, and run `etcdctl \
                 member add` or `etcdctl member replace`"
            );
        }
    }
    let bootstrap_data = BootstrapData { local, cluster_id, members: members.clone() };
    Ok(Plan { bootstrap_data, peers: members })
}

async fn join(
    config: &Config,
    client: &Client,
    cluster: &InitialCluster,
) -> Result<Plan, StartError> {
    let others = cluster.iter().filter(|(name, _)| *name != config.flags.name);
    let mut urls: Vec<String> = others.flat_map(|(_, urls)| texts(urls)).collect();
    urls.sort();
    let (cluster_id, members) =
        client.get_members(&urls, JOIN_TIMEOUT).await.map_err(|_| StartError::NoClusterInfo)?;
    let for_match = (cluster.clone(), members.clone(), config.flags.name.clone());
    let matched = tokio::task::spawn_blocking(move || {
        let (cluster, members, name) = for_match;
        match_members(&cluster, &members, &name)
    });
    let local = matched.await.map_err(|_| StartError::NoClusterInfo)??;
    if members.iter().any(|member| member.id == local && !member.client_urls.is_empty()) {
        return Err(StartError::AlreadyBootstrapped(local));
    }
    check_versions(client, &members, local).await?;
    let bootstrap_data = BootstrapData { local, cluster_id, members: Vec::new() };
    Ok(Plan { bootstrap_data, peers: members })
}

/// Matches each entry of `--initial-cluster` with a member of the running cluster by its peer URLs,
/// and returns the ID that the cluster has assigned to this member.
fn match_members(
    cluster: &InitialCluster,
    members: &[Member],
    name: &str,
) -> Result<NodeId, StartError> {
    let failed = |reason: String| StartError::PeerUrls { found: describe(members), reason };
    if cluster.len() != members.len() {
        return Err(failed("member count is unequal".to_owned()));
    }
    let mut resolve = system_resolver(RESOLVE_TIMEOUT);
    let mut left: Vec<&Member> = members.iter().collect();
    let mut local = None;
    // URLs that are equal as text come first, so that the name of a dead member is not looked up.
    let is_spelled = |member: &Member, urls: &[EndpointUrl]| {
        member.peer_urls.len() == urls.len()
            && texts(urls).iter().all(|url| member.peer_urls.contains(url))
    };
    let mut entries: Vec<_> = cluster.iter().collect();
    entries.sort_by_key(|(_, urls)| !members.iter().any(|member| is_spelled(member, urls)));
    for (entry, urls) in entries {
        let position = left.iter().position(|member| is_spelled(member, urls)).or_else(|| {
            left.iter().position(|member| {
                let theirs: Result<Vec<EndpointUrl>, _> =
                    member.peer_urls.iter().map(|url| EndpointUrl::parse(url)).collect();
                theirs.is_ok_and(|theirs| urls_match(&theirs, urls, &mut resolve).is_ok())
            })
        });
        let Some(position) = position else {
            let urls = texts(urls).join(",");
            let reason = format!("PeerURLs: no match found for existing member ({entry}={urls})");
            return Err(failed(reason));
        };
        let member = left.swap_remove(position);
        if entry == name {
            local = Some(member.id);
        }
    }
    local.ok_or_else(|| failed(format!("couldn't find local name \"{name}\"")))
}

/// Checks that at least one other member reports a cluster version, and that this server supports
/// every reported version.
async fn check_versions(
    client: &Client,
    members: &[Member],
    local: NodeId,
) -> Result<(), StartError> {
    let mut seen = false;
    for member in members.iter().filter(|member| member.id != local) {
        let Ok(versions) = client.get_version(&member.peer_urls, JOIN_TIMEOUT).await else {
            continue;
        };
        let Some(version) = ClusterVersion::parse(&versions.etcdcluster) else { continue };
        if version < OLDEST || version > ClusterVersion::NEWEST {
            return Err(StartError::Incompatible);
        }
        seen = true;
    }
    if seen { Ok(()) } else { Err(StartError::Incompatible) }
}

fn describe(members: &[Member]) -> String {
    let texts: Vec<String> = members
        .iter()
        .map(|member| format!("{}={}", member.id, member.peer_urls.join(",")))
        .collect();
    format!("{{{}}}", texts.join(" "))
}
