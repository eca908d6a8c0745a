//! Collects the member list and cluster ID for a member without a log: from its flags, from
//! discovery or from the other members.

mod backoff;
mod error;
mod registry;
pub(crate) mod srv;
pub(crate) mod v2;
pub(crate) mod v3;

use std::collections::BTreeMap;
use std::time::Duration;

use config::bootstrap::{InitialCluster, Resolve, system_resolver, urls_match, verify};
use config::url::texts;
use config::{ClusterState, Config, EndpointUrl};
use membership::{ClusterVersion, Member};
use peers::client::Client;
use runtime::boot::BootstrapData;
use types::{ClusterId, NodeId};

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
        plan_join(config, client, &cluster).await
    } else {
        plan_new_cluster(config, client, &cluster).await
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

    // The discovery service's token or URL becomes the cluster token, so that clusters with
    // different discovery tokens or URLs get different IDs.
    if let Some(service) = &config.v3_bootstrap {
        config.flags.initial_cluster = v3::join(service, &config).await?;
        config.flags.initial_cluster_token.clone_from(&service.token);
    }
    if let Some(service) = &config.v2_bootstrap {
        config.flags.initial_cluster = v2::join(service, &config, attempt).await?;
        config.flags.initial_cluster_token.clone_from(&service.url);
    }
    Ok(config)
}

/// Plans the start of an initial member of a new cluster.
async fn plan_new_cluster(
    config: &Config,
    client: &Client,
    cluster: &InitialCluster,
) -> Result<Plan, StartError> {
    // All initial members compute the same IDs from the same flags.
    let named: BTreeMap<String, Vec<String>> =
        cluster.iter().map(|(name, urls)| (name.clone(), texts(urls))).collect();
    let (members, cluster_id) =
        membership::bootstrap::initial_members(&named, &config.flags.initial_cluster_token)?;
    let local = members.iter().find(|member| member.name == config.flags.name);
    let local = local.map_or(NodeId(0), |member| member.id);

    // `--initial-cluster-state` may also be `new` for a member that has lost its data, or was added
    // or replaced later. So ask the other members whether the cluster already runs.
    let others = members.iter().filter(|member| member.id != local);
    let urls: Vec<String> = others.flat_map(|member| member.peer_urls.clone()).collect();
    if let Ok((running, known)) = client.get_members(&urls, ALREADY_TIMEOUT).await {
        if known.iter().any(|member| member.id == local && has_started(member)) {
            return Err(StartError::AlreadyBootstrapped(local));
        }

        // After `etcdctl member replace`, the cluster expects a different ID at these URLs.
        let own_urls = named.get(&config.flags.name);
        let is_successor =
            |member: &&Member| member.id != local && Some(&member.peer_urls) == own_urls;
        if running != cluster_id {
            check_other_cluster(running, cluster_id, &known, own_urls)?;
        } else if let Some(successor) = known.iter().find(is_successor) {
            if has_started(successor) {
                return Err(StartError::AlreadyBootstrapped(successor.id));
            }
            let bootstrap_data =
                BootstrapData { local: successor.id, cluster_id, members: Vec::new() };
            return Ok(Plan { bootstrap_data, peers: known });
        }
    }

    let bootstrap_data = BootstrapData { local, cluster_id, members: members.clone() };
    Ok(Plan { bootstrap_data, peers: members })
}

/// Handles peers that belong to the cluster `running` instead of the cluster `new`. Does nothing if
/// no member of `running` has started. Otherwise fails if `running` expects this member to join,
/// and logs a warning if not.
fn check_other_cluster(
    running: ClusterId,
    new: ClusterId,
    members: &[Member],
    own_urls: Option<&Vec<String>>,
) -> Result<(), StartError> {
    // While `running` bootstraps, its initial members cannot be told from an added member.
    if !members.iter().any(has_started) {
        return Ok(());
    }

    // After `etcdctl member add`, the running cluster expects a member at these URLs.
    if members.iter().any(|member| Some(&member.peer_urls) == own_urls && !has_started(member)) {
        return Err(StartError::OtherCluster { running, new });
    }

    tracing::warn!(
        "running-cluster-id" = %running,
        "new-cluster-id" = %new,
        "other members still belong to another cluster; waiting until a majority has restarted \
         with empty data directories and the new token. To join the running cluster instead, stop \
         this member, delete its data directory, and run `etcdctl member add` or `etcdctl member \
         replace`"
    );
    Ok(())
}

/// Whether a member has ever run in its cluster. A member publishes its client URLs at its start.
fn has_started(member: &Member) -> bool {
    !member.client_urls.is_empty()
}

/// Plans the start of a member that was added to a running cluster.
async fn plan_join(
    config: &Config,
    client: &Client,
    cluster: &InitialCluster,
) -> Result<Plan, StartError> {
    let others = cluster.iter().filter(|(name, _)| *name != config.flags.name);
    let mut urls: Vec<String> = others.flat_map(|(_, urls)| texts(urls)).collect();
    urls.sort();
    let (cluster_id, members) =
        client.get_members(&urls, JOIN_TIMEOUT).await.map_err(|_| StartError::NoClusterInfo)?;

    // Matching may have to resolve host names, which blocks.
    let matched = tokio::task::spawn_blocking({
        let cluster = cluster.clone();
        let members = members.clone();
        let name = config.flags.name.clone();
        move || match_members(&cluster, &members, &name)
    });
    let local = matched.await.map_err(|_| StartError::NoClusterInfo)??;

    if members.iter().any(|member| member.id == local && has_started(member)) {
        return Err(StartError::AlreadyBootstrapped(local));
    }
    check_versions(client, &members, local).await?;

    // The log starts empty. The leader sends the members, with everything else.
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

    // Entries whose URLs are equal as strings are matched first, so that the name of a dead member
    // is not looked up.
    let mut resolve = system_resolver(RESOLVE_TIMEOUT);
    let mut entries: Vec<_> = cluster.iter().collect();
    entries.sort_by_key(|(_, urls)| !members.iter().any(|member| has_equal_urls(member, urls)));

    let mut unmatched: Vec<&Member> = members.iter().collect();
    let mut local = None;
    for (entry, urls) in entries {
        let equal = unmatched.iter().position(|member| has_equal_urls(member, urls));
        let position = equal.or_else(|| {
            unmatched.iter().position(|member| resolves_to_urls(member, urls, &mut resolve))
        });
        let Some(position) = position else {
            let urls = texts(urls).join(",");
            let reason = format!("PeerURLs: no match found for existing member ({entry}={urls})");
            return Err(failed(reason));
        };

        let member = unmatched.swap_remove(position);
        if entry == name {
            local = Some(member.id);
        }
    }
    local.ok_or_else(|| failed(format!("couldn't find local name \"{name}\"")))
}

/// Whether a member's peer URLs are the same strings as `urls`.
fn has_equal_urls(member: &Member, urls: &[EndpointUrl]) -> bool {
    member.peer_urls.len() == urls.len()
        && texts(urls).iter().all(|url| member.peer_urls.contains(url))
}

/// Whether a member's peer URLs resolve to the same addresses as `urls`.
fn resolves_to_urls(member: &Member, urls: &[EndpointUrl], resolve: Resolve<'_>) -> bool {
    let theirs: Result<Vec<EndpointUrl>, _> =
        member.peer_urls.iter().map(|url| EndpointUrl::parse(url)).collect();
    theirs.is_ok_and(|theirs| urls_match(&theirs, urls, resolve).is_ok())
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
        // Skip members that are down, and those whose cluster version is `not_decided`.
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
