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
use membership::Member;
use peers::client::{Call, Client};
use runtime::boot::{Booted, Found};
use runtime::hello::PRESENCE_PATH;
use types::{ClusterId, NodeId};

use crate::error::StartError;
use crate::interim::{self, Reason};
use crate::ports::{ClientPort, PeerPort};

/// A member that cannot reach its own URL starts this much later.
const TIMEOUT: Duration = Duration::from_secs(1);
/// For a URL that is not in the flags, where a copy is likely, and its original may be far away.
const FOREIGN_TIMEOUT: Duration = Duration::from_secs(5);

/// A starting process that looks for another with its ID.
#[derive(Clone, Copy)]
pub(crate) struct Search {
    id: NodeId,
    cluster: ClusterId,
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
            let mut members =
                list.into_iter().filter(|it| it.0 == self.cluster).flat_map(|it| it.1);
            if let Some(own) = members.find(|it| it.id == self.id) {
                return own.peer_urls;
            }
        }
        Vec::new()
    }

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
        if response.status == StatusCode::NOT_FOUND {
            // Go's etcd tells only whose URL this is.
            let (cluster, members) =
                client.get_members(std::slice::from_ref(&url), timeout).await.ok()?;
            let is_own = members.iter().any(|it| it.id == self.id && it.peer_urls.contains(&url));
            return (cluster == self.cluster && is_own).then_some(Occupant::Original(url));
        }
        let Presence { id, nonce, .. } = serde_json::from_slice(&response.body).ok()?;
        (id == self.id).then_some(if nonce == self.nonce {
            Occupant::Own
        } else {
            Occupant::Original(url)
        })
    }
}

/// The check without `auto`. Never returns for a copy: if it exited or kept asking, it would take
/// over when its original restarts.
pub(crate) async fn hold_back_copy(
    config: &Config,
    client: &Client,
    (booted, known): &(Booted, Vec<Member>),
    (peers, clients): (&[PeerPort], &[ClientPort]),
) -> Result<(), StartError> {
    let search = Search::new(booted);
    let urls_of = |is_own| {
        let members = booted.stored.logged.members.values().chain(known);
        members.filter(move |it| (it.id == search.id) == is_own).flat_map(|it| it.peer_urls.clone())
    };
    let others: Vec<_> = urls_of(false).collect();
    if others.is_empty() || booted.found == Found::Fresh {
        return Ok(());
    }
    let _peers = interim::serve_peers(peers, move || search.presence(), |_| None)?;
    let (current, listens_at) =
        (search.urls_known_at(client, &others).await, texts(&config.flags.listen_peer_urls));
    let urls: BTreeSet<_> =
        urls_of(true).chain(current).filter(|url| !listens_at.contains(url)).collect();
    let Occupant::Original(url) = search.occupant(config, client, urls).await else {
        return Ok(());
    };
    let reason = Reason::new();
    let _probes = interim::serve_clients(clients, &reason, None)?;
    reason.set(&joining::copy_reason(
        &url,
        "restart it with --force-new-cluster, or use `etcdutl recover`",
    ));
    std::future::pending().await
}
