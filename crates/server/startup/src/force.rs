//! Decides whether `--force-new-cluster` takes effect.
//!
//! The flag is easily left in a configuration. It would then evict the other members at each
//! restart, and with them the writes that this member lacks. So the member first looks for them.
//!
//! Owns:       the file `force-flag.tmp` in the log directory.
//! Uses:       `/members` of the peers, which Go's etcd also serves.
//! Invariants: members that respond and make a quorum, with this one, are not evicted.
//! Source:     docs/guides/members.md, "Forcing a new cluster".

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::{Duration, Instant};

use config::Config;
use config::url::texts;
use disk::OpenMode;
use futures_util::future::join_all;
use joining::{Occupant, Presence};
use membership::Member;
use peers::client::{Call, Client, ClientError};
use runtime::Options;
use runtime::boot::{BootError, Found};
use runtime::hello::PRESENCE_PATH;
use types::{ClusterId, NodeId};

use crate::error::StartError;
use crate::interim::{self, Reason};
use crate::open::{self, Opened};
use crate::original::Search;
use crate::ports::Ports;

/// This file exists if the last start had the flag. Its name ends in `.tmp`, because Go's etcd
/// warns about any other unknown file in the log directory.
const FLAG_FILE: &str = "force-flag.tmp";

/// For how many election timeouts a member with a [`Flag::LeftOver`] waits for the others.
const WAIT_ELECTIONS: u32 = 15;
const ASK_TIMEOUT: Duration = Duration::from_secs(2);
const ASK_INTERVAL: Duration = Duration::from_millis(100);

/// Why the flag is probably set.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Flag {
    /// The previous start did not have it, so an operator is recovering the cluster now.
    New,
    /// The previous start had it too. The other members may merely be restarting as well.
    LeftOver,
}

/// The state of a peer that responds.
enum Response {
    /// The peer runs, and has these members.
    Running(Vec<Member>),
    /// The peer is starting, and may be looking for this member in turn.
    Starting,
}

/// Opens the data directory of a member that has the flag, like [`open::or_bootstrap`]. Clears
/// `options.force_new_cluster` if the member starts as an ordinary one.
pub(crate) async fn open(
    config: &Config,
    options: &mut Options,
    client: &Client,
    ports: Ports<'_>,
) -> Result<Opened, StartError> {
    // If the directory cannot be read, opening it reports that.
    let path = options.paths.wal.join(FLAG_FILE);
    let had_flag = options.disk.exists(&path).unwrap_or(false);
    let flag = if had_flag { Flag::LeftOver } else { Flag::New };

    let opened = match open_unless_needed(config, options, client, ports, flag).await? {
        Some(opened) => {
            options.force_new_cluster = false;
            opened
        }
        None => open::or_bootstrap(config, options, client).await?,
    };

    // If the next start also has `--force-new-cluster`, this file shows that the operator may have
    // forgotten to remove the flag.
    options.disk.open(&path, OpenMode::CreateOrOpen).map_err(unrecorded)?;
    options.disk.sync_dir(&options.paths.wal).map_err(unrecorded)?;
    Ok(opened)
}

/// Records that this start does not have the flag.
pub(crate) fn forget(options: &Options) -> Result<(), StartError> {
    let path = options.paths.wal.join(FLAG_FILE);
    if options.disk.exists(&path).unwrap_or(false) {
        options.disk.remove_file(&path).map_err(unrecorded)?;
    }
    Ok(())
}

fn unrecorded(source: io::Error) -> StartError {
    StartError::System { operation: "record whether --force-new-cluster is set", source }
}

/// Opens the data directory as without the flag. Returns `None` if a new cluster must be forced.
async fn open_unless_needed(
    config: &Config,
    options: &Options,
    client: &Client,
    Ports { peers, clients }: Ports<'_>,
    flag: Flag,
) -> Result<Option<Opened>, StartError> {
    let ordinary = Options { force_new_cluster: false, ..options.clone() };
    let opened = match open::or_bootstrap(config, &ordinary, client).await {
        // The log of a backup from etcd 3.4 has a gap, which only the flag fills.
        Err(StartError::Boot(BootError::Raft(_))) if flag == Flag::New => return Ok(None),
        opened => opened?,
    };

    let booted = &opened.booted;
    match booted.found {
        // There is no cluster to replace yet.
        Found::Fresh | Found::Unbootstrapped => return Ok(Some(opened)),
        // The forced start refuses incomplete data.
        Found::Repairing { .. } => return Ok(None),
        Found::Existing { .. } => {}
    }

    // A removal that is not committed may never take effect, so those members count too.
    let mut members = booted.stored.committed.members.clone();
    members.extend(booted.stored.logged.members.clone());

    // A backup belongs to none of the members that it lists.
    let local = booted.metadata.node_id;
    let Some(own) = members.remove(&local) else { return Ok(None) };
    if members.is_empty() {
        // If an earlier start has done the flag's work, the files need not be read again.
        return Ok((flag == Flag::LeftOver).then_some(opened));
    }

    let search = Search::new(booted);
    let _peers = interim::serve_peers(peers, move || search.presence(), |_| None)?;
    if is_separate_copy(config, client, search, &own, flag).await {
        return Ok(None);
    }

    let others = Others { client, cluster: booted.metadata.cluster_id, own, members, flag };
    let mut has_quorum = others.have_quorum().await;

    // A release without history marks does not record the flag either, so it may be left over.
    let may_be_left_over = flag == Flag::LeftOver || !booted.is_marked();
    if !has_quorum && may_be_left_over {
        let timeout = options.timing.election_timeout() * WAIT_ELECTIONS;
        let reason = Reason::new();
        let _probes = interim::serve_clients(clients, &reason, None)?;
        reason.set(&format!(
            "--force-new-cluster may be left over; waiting {timeout:?} for the other members before \
             removing them"
        ));
        has_quorum = others.wait_for_quorum(timeout).await;
    }
    if !has_quorum {
        tracing::warn!("--force-new-cluster: no quorum responds; removing all other members");
        return Ok(None);
    }

    tracing::warn!(
        "ignoring --force-new-cluster, because a quorum responds; remove the flag, or stop the \
         other members first if you want a new cluster"
    );
    Ok(Some(opened))
}

/// Whether this process runs on a copy of the member's data, away from the member's URLs. The other
/// members never hear from a forced copy, so it evicts nobody.
async fn is_separate_copy(
    config: &Config,
    client: &Client,
    search: Search,
    own: &Member,
    flag: Flag,
) -> bool {
    match search.occupant(config, client, own.peer_urls.clone()).await {
        Occupant::Original(_) => true,
        Occupant::Own => false,
        // The member may be unable to reach its own URL, or may have moved with its old flags.
        Occupant::Nobody => {
            let advertised = texts(&config.flags.initial_advertise_peer_urls);
            let has_own_url = own.peer_urls.iter().any(|url| advertised.contains(url));
            !has_own_url && flag == Flag::New
        }
    }
}

/// The members that the flag would evict.
struct Others<'a> {
    client: &'a Client,
    cluster: ClusterId,
    own: Member,
    members: BTreeMap<NodeId, Member>,
    flag: Flag,
}

impl Others<'_> {
    async fn wait_for_quorum(&self, timeout: Duration) -> bool {
        let deadline = Instant::now() + timeout;
        while Instant::now() < deadline {
            tokio::time::sleep(ASK_INTERVAL).await;
            if self.have_quorum().await {
                return true;
            }
        }
        false
    }

    /// Whether the members that respond can keep the cluster running. This member counts as one of
    /// them: otherwise the second member of two could never be protected.
    async fn have_quorum(&self) -> bool {
        let stored: Vec<Member> = self.members.values().chain([&self.own]).cloned().collect();
        let mut responses = self.ask_all(self.members.values()).await;

        // Members may have joined or moved while this one was down.
        let mut changed = BTreeMap::new();
        for response in responses.values() {
            let Response::Running(list) = response else { continue };
            for member in list {
                let has_responded = responses.contains_key(&member.id);
                let is_stored = stored.iter().any(|known| is_same_peer(known, member));
                if !has_responded && !is_stored && member.id != self.own.id {
                    changed.insert(member.id, member.clone());
                }
            }
        }
        responses.extend(self.ask_all(changed.values()).await);

        let present: BTreeSet<NodeId> = responses.keys().copied().chain([self.own.id]).collect();
        responses.values().any(|response| {
            let list = match response {
                Response::Running(list) => list,
                Response::Starting => &stored,
            };

            // An operator may make a cluster from a removed member, which evicts nobody. But a
            // forgotten flag must not turn a removed member into a second cluster.
            let is_listed = list.iter().any(|member| member.id == self.own.id);
            (is_listed || self.flag == Flag::LeftOver) && is_quorum(&present, list)
        })
    }

    async fn ask_all(&self, members: impl Iterator<Item = &Member>) -> BTreeMap<NodeId, Response> {
        let urls = members.flat_map(|member| member.peer_urls.iter().map(|url| (member.id, url)));
        let ask = async |(id, url)| Some((id, self.ask(id, url).await?));
        join_all(urls.map(ask)).await.into_iter().flatten().collect()
    }

    /// Asks the member `id`. If its replacement responds at `url`, the list lacks `id`, so the
    /// response is not counted towards a quorum.
    async fn ask(&self, id: NodeId, url: &String) -> Option<Response> {
        match self.client.get_members(std::slice::from_ref(url), ASK_TIMEOUT).await {
            // The URL may now belong to another cluster.
            Ok((cluster, list)) => (cluster == self.cluster).then_some(Response::Running(list)),
            // A member that is starting refuses `/members`, but serves its presence.
            Err(ClientError::Refused { .. }) => {
                let reply = self.client.call(url, Call::get(PRESENCE_PATH), ASK_TIMEOUT).await;
                let presence: Presence = serde_json::from_slice(&reply.ok()?.body).ok()?;
                (presence.id == id).then_some(Response::Starting)
            }
            Err(_) => None,
        }
    }
}

fn is_same_peer(one: &Member, other: &Member) -> bool {
    one.id == other.id && one.peer_urls == other.peer_urls
}

fn is_quorum(present: &BTreeSet<NodeId>, members: &[Member]) -> bool {
    let voters = || members.iter().filter(|member| !member.is_learner);
    voters().filter(|voter| present.contains(&voter.id)).count() > voters().count() / 2
}
