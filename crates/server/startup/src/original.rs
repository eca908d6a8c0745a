//! Finds out whether a data directory is a copy of one whose member is running.
//!
//! Source:     docs/decisions/0076-members-check-their-data.md.

use std::collections::BTreeSet;
use std::time::Duration;

use config::Config;
use config::url::texts;
use futures_util::future::join_all;
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use http::StatusCode;
use joining::{Occupant, Presence};
use peers::client::{Call, Client};
use runtime::boot::{Booted, Found};
use runtime::hello::PRESENCE_PATH;
use types::{ClusterId, NodeId};

use crate::error::StartError;
use crate::interim::{self, Reason};
use crate::open::Opened;
use crate::ports::Ports;

/// Timeout for a request. A member that cannot reach its own URL starts this much later.
const TIMEOUT: Duration = Duration::from_secs(1);
/// Timeout for a URL that the flags do not advertise. The data is then probably a copy, and its
/// original may be far away.
const FOREIGN_TIMEOUT: Duration = Duration::from_secs(5);

/// A starting process that looks for another with its ID.
#[derive(Clone, Copy)]
pub(crate) struct Search {
    id: NodeId,
    cluster: ClusterId,
    /// A random number by which the process recognises its own response. It is never 0, which is
    /// the nonce of a process that does not search.
    nonce: u64,
}

impl Search {
    pub(crate) fn new(Booted { metadata, .. }: &Booted) -> Self {
        Self {
            id: metadata.node_id,
            cluster: metadata.cluster_id,
            nonce: rand::random::<u64>().max(1),
        }
    }

    /// What the peer ports must respond during the search.
    pub(crate) fn presence(self) -> Presence {
        Presence { id: self.id, nonce: self.nonce, ..Presence::default() }
    }

    /// Returns this member's URLs, as the first of `peers` to respond has them. The original may have
    /// moved since the copy was made.
    pub(crate) async fn urls_known_at(self, client: &Client, peers: &[String]) -> Vec<String> {
        let mut lists: FuturesUnordered<_> =
            peers.chunks(1).map(|url| client.get_members(url, TIMEOUT)).collect();
        while let Some(list) = lists.next().await {
            // The URL may now belong to another cluster.
            if let Ok((cluster, members)) = list
                && cluster == self.cluster
                && let Some(own) = members.into_iter().find(|member| member.id == self.id)
            {
                return own.peer_urls;
            }
        }
        Vec::new()
    }

    /// Finds out which process responds with this member's ID at `urls`. An original at any of them
    /// takes precedence.
    pub(crate) async fn occupant(
        self,
        config: &Config,
        client: &Client,
        urls: impl IntoIterator<Item = String>,
    ) -> Occupant {
        let found = join_all(urls.into_iter().map(|url| self.ask(config, client, url))).await;
        found.into_iter().flatten().max().unwrap_or(Occupant::Nobody)
    }

    async fn ask(self, config: &Config, client: &Client, url: String) -> Option<Occupant> {
        let is_advertised = texts(&config.flags.initial_advertise_peer_urls).contains(&url);
        let timeout = if is_advertised { TIMEOUT } else { FOREIGN_TIMEOUT };
        let response = client.call(&url, Call::get(PRESENCE_PATH), timeout).await.ok()?;

        // Go's etcd does not have this path. Its member list tells only whose URL this is.
        if response.status == StatusCode::NOT_FOUND {
            let (cluster, members) =
                client.get_members(std::slice::from_ref(&url), timeout).await.ok()?;
            let is_own = members
                .iter()
                .any(|member| member.id == self.id && member.peer_urls.contains(&url));
            return (cluster == self.cluster && is_own).then_some(Occupant::Original(url));
        }

        let Presence { id, nonce, .. } = serde_json::from_slice(&response.body).ok()?;
        if id != self.id {
            None
        } else if nonce == self.nonce {
            Some(Occupant::Own)
        } else {
            Some(Occupant::Original(url))
        }
    }
}

/// Checks that the data is not a copy of a running member's data, for a member without `auto`.
/// Never returns for a copy: if the copy exited or kept checking, it would take over when the
/// original member restarts.
pub(crate) async fn hold_back_copy(
    config: &Config,
    client: &Client,
    Opened { booted, known }: &Opened,
    ports: Ports<'_>,
) -> Result<(), StartError> {
    let search = Search::new(booted);
    let members = || booted.stored.logged.members.values().chain(known);

    // A copy of a sole member has no peers to disturb, and new data is no copy.
    let others = members().filter(|member| member.id != search.id);
    let other_urls: Vec<_> = others.flat_map(|member| member.peer_urls.clone()).collect();
    if other_urls.is_empty() || booted.found == Found::Fresh {
        return Ok(());
    }

    // Look for the original at this member's URLs, as the data and the peers know them. The URLs at
    // which this process listens are skipped.
    let _peers = interim::serve_peers(ports.peers, move || search.presence(), |_| None)?;
    let registered = search.urls_known_at(client, &other_urls).await;
    let listens_at = texts(&config.flags.listen_peer_urls);
    let own = members().filter(|member| member.id == search.id);
    let stored = own.flat_map(|member| member.peer_urls.clone());
    let urls: BTreeSet<_> =
        stored.chain(registered).filter(|url| !listens_at.contains(url)).collect();
    let Occupant::Original(url) = search.occupant(config, client, urls).await else {
        return Ok(());
    };

    let reason = Reason::new();
    let _probes = interim::serve_clients(ports.clients, &reason, None)?;
    reason.set(&joining::copy_reason(
        &url,
        "restart it with --force-new-cluster, or use `etcdutl recover`",
    ));
    std::future::pending().await
}
