//! Finds out whom a starting member waits for, for its log, `etcdctl doctor` and the console.
//!
//! Uses:       the connections of the transport, the member list, and the peers' status.

use std::time::Duration;

use diagnosis::{Peer, Waiting};
use futures_util::future::join_all;
use membership::Member;
use runtime::Handle;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

/// Time after which the missing members are logged for the first time. By then, a cluster whose
/// members are all running has elected a leader.
const FIRST_AFTER: Duration = Duration::from_secs(2);
/// Time between two log messages about missing members.
const REPEAT_AFTER: Duration = Duration::from_secs(10);
/// How often to check whether there is a leader.
const LEADER_POLL: Duration = Duration::from_millis(100);
/// The interval between attempts to find out why members are missing.
const INQUIRY_INTERVAL: Duration = Duration::from_secs(1);

/// Logs which members are missing, repeatedly until there is a leader. `initial` contains the
/// members of a new cluster.
pub(crate) async fn log_until_leader(handle: Handle, initial: Vec<Member>) {
    let mut next = Instant::now() + FIRST_AFTER;
    while handle.leader().is_none() {
        if Instant::now() >= next {
            next += REPEAT_AFTER;
            let waiting = leaderless(&handle, &members(&handle, &initial));
            let missing: Vec<String> = waiting.missing().map(Peer::describe).collect();
            tracing::info!(?missing, "{}", waiting.reason);
        }
        sleep(LEADER_POLL).await;
    }

    // From now on, the transport logs a refused connection as a warning.
    handle.transport().leader_found();
}

/// Keeps `waiting` current, and never returns. Requests only read it, so clients that have not
/// logged in cannot make the member call its peers.
pub(crate) async fn follow(handle: &Handle, initial: &[Member], waiting: &watch::Sender<Waiting>) {
    loop {
        sleep(INQUIRY_INTERVAL).await;
        waiting.send_replace(inquire(handle, initial).await);
    }
}

/// Returns what the member waits for, with the reason why each missing member is not connected.
async fn inquire(handle: &Handle, initial: &[Member]) -> Waiting {
    if handle.leader().is_some() {
        let reason = "catching up with the leader, and checking its data".to_owned();
        return Waiting { reason, members: Vec::new() };
    }

    let members = members(handle, initial);
    let mut waiting = leaderless(handle, &members);
    let peers = members.iter().zip(&mut waiting.members);
    let missing = peers.filter(|(_, peer)| !peer.failure.is_empty());
    join_all(missing.map(|(member, peer)| find_cause(handle, member, peer))).await;
    waiting
}

/// Asks a member without a raft connection for its status, and records in `peer` how that fails.
async fn find_cause(handle: &Handle, member: &Member, peer: &mut Peer) {
    let (failure, text) = match handle.status_of(member).await {
        Err(silence) => (silence.error.failure().name(), silence.error.to_string()),
        Ok(status) => match status.cluster_id.filter(|id| *id != handle.cluster_id()) {
            Some(id) => {
                let expected = handle.cluster_id().0;
                (Peer::FOREIGN, format!("cluster ID mismatch: {:x}, expected {expected:x}", id.0))
            }
            // The expected member responds, so its response does not explain the missing
            // connection.
            None if handle.is_status_of(member, &status) => return,
            None => ("other", "another member responds at its address".to_owned()),
        },
    };
    failure.clone_into(&mut peer.failure);
    peer.failure_text = text;
}

fn members(handle: &Handle, initial: &[Member]) -> Vec<Member> {
    let known: Vec<Member> = handle.membership().members.values().cloned().collect();
    // A newly created member knows the other members only after it has applied the first entries of
    // the log.
    if known.len() < initial.len() { initial.to_vec() } else { known }
}

/// Describes a member without a leader from its connections alone.
fn leaderless(handle: &Handle, members: &[Member]) -> Waiting {
    let connected = handle.transport().connected_peers();
    let describe = |member: &Member| {
        let is_here = member.id == handle.local() || connected.contains(&member.id);
        Peer {
            id: member.id.0,
            name: member.name.clone(),
            peer_urls: member.peer_urls.clone(),
            is_learner: member.is_learner,
            failure: if is_here { String::new() } else { Peer::UNCONNECTED.to_owned() },
            failure_text: String::new(),
        }
    };
    let members = members.iter().map(describe).collect();
    let mut waiting = Waiting { reason: String::new(), members };

    let voters = waiting.members.iter().filter(|member| !member.is_learner).count();
    let here = voters - waiting.missing().count();
    let awaited = if here > voters / 2 { "a leader" } else { "a majority" };
    waiting.reason = format!("waiting for {awaited}: {here} of {voters} members");
    waiting
}
