//! Asks the other members whether corrupt files can be repaired from them.
//!
//! Uses:       `/members` of the peers, which Go etcd also serves.
//! Source:     docs/decisions/0047-self-repair.md.

use std::time::{Duration, Instant};

use config::Config;
use membership::Member;
use peers::client::Client;
use runtime::boot::BootError;
use runtime::boot::repair::{Damaged, Peers};
use runtime::{Handle, Options};
use types::{ClusterId, NodeId, with_causes};

use crate::error::StartError;

/// How long a start waits for the other members, which may be starting too.
const START_TIMEOUT: Duration = Duration::from_secs(10);
const ASK_TIMEOUT: Duration = Duration::from_secs(2);
const ASK_INTERVAL: Duration = Duration::from_millis(500);

/// Begins a repair after a failed start, and returns the members of the cluster.
pub(crate) async fn begin(
    config: &Config,
    options: &Options,
    client: &Client,
    error: BootError,
) -> Result<Vec<Member>, StartError> {
    let damaged = if config.repairs_itself() { Damaged::examine(options, &error) } else { None };
    let Some(damaged) = damaged else { return Err(error.into()) };
    let local = damaged.identity.node_id;
    let error = with_causes(&error);

    // The member list may be unreadable in the corrupt files, so also ask the members in
    // `--initial-cluster`.
    let mut urls = peer_urls(&damaged.members, local);
    let listed = config.flags.initial_cluster.split(',').filter_map(|pair| pair.split_once('='));
    let others = listed.filter(|(name, _)| *name != config.flags.name);
    urls.extend(others.map(|(_, url)| url.to_owned()));

    let deadline = Instant::now() + START_TIMEOUT;
    while !urls.is_empty() && Instant::now() < deadline {
        let peers = ask(client, &urls, local, damaged.identity.cluster_id).await;
        if damaged.can_repair_from(&peers) {
            tracing::warn!(
                error,
                "repairing: renaming the files to *.damaged and fetching their content from the leader"
            );
            damaged.begin_repair(options, &peers)?;
            return Ok(peers.members);
        }
        tokio::time::sleep(ASK_INTERVAL).await;
    }
    Err(StartError::NoRepair(error))
}

/// Waits until a running member has found corruption, and the cluster can do without it for a
/// repair.
pub(crate) async fn wanted(handle: &Handle) {
    handle.damage_found().await;

    let mut has_warned = false;
    loop {
        let local = handle.local();
        let urls = peer_urls(handle.membership().members.values(), local);
        let peers = ask(&handle.transport().client(), &urls, local, handle.cluster_id()).await;
        if peers.have_quorum() {
            return;
        }

        if !has_warned {
            has_warned = true;
            tracing::warn!(
                "the repair waits until the other members have a quorum of their own; if there \
                are none, save the data before this member stops"
            );
        }
        tokio::time::sleep(ASK_INTERVAL).await;
    }
}

fn peer_urls<'a>(members: impl IntoIterator<Item = &'a Member>, local: NodeId) -> Vec<String> {
    let others = members.into_iter().filter(|member| member.id != local);
    others.flat_map(|member| member.peer_urls.clone()).collect()
}

/// Gets the members from one of `urls`, and finds out which of them are running.
async fn ask(client: &Client, urls: &[String], local: NodeId, cluster: ClusterId) -> Peers {
    let members_at = async |urls: &[String]| {
        for url in urls.chunks(1) {
            // A peer that is being repaired itself knows no members.
            if let Ok((id, members)) = client.get_members(url, ASK_TIMEOUT).await
                && id == cluster
                && members.iter().any(|member| member.id == local)
            {
                return members;
            }
        }
        Vec::new()
    };

    let mut peers = Peers { members: members_at(urls).await, ..Peers::default() };
    for member in peers.members.iter().filter(|member| member.id != local) {
        if !members_at(&member.peer_urls).await.is_empty() {
            peers.running.insert(member.id);
        }
    }
    peers
}
