//! Logs which members are missing while a starting member cannot find a leader.
//!
//! Uses:       the connections of the transport, and the member list.

use std::time::Duration;

use membership::Member;
use runtime::Handle;
use tokio::time::{Instant, sleep};

/// Time after which the missing members are logged for the first time. By then, a cluster whose
/// members are all running has elected a leader.
const FIRST_AFTER: Duration = Duration::from_secs(2);
/// Time between two log messages about missing members.
const REPEAT_AFTER: Duration = Duration::from_secs(10);
/// How often to check whether there is a leader.
const PAUSE: Duration = Duration::from_millis(100);

/// Logs which members are missing, repeatedly until there is a leader. `initial` contains the
/// members of a new cluster.
pub(crate) async fn log_until_leader(handle: Handle, initial: Vec<Member>) {
    let mut next = Instant::now() + FIRST_AFTER;
    while handle.leader().is_none() {
        if Instant::now() >= next {
            next += REPEAT_AFTER;
            log_missing(&handle, &initial);
        }
        sleep(PAUSE).await;
    }
    handle.transport().leader_found();
}

fn log_missing(handle: &Handle, initial: &[Member]) {
    let known: Vec<Member> = handle.membership().members.values().cloned().collect();
    // A newly created member knows the other members only after it has applied the first entries of
    // the log.
    let members = if known.len() < initial.len() { initial } else { &known };
    let connected = handle.transport().connected_peers();
    let is_here = |member: &Member| member.id == handle.local() || connected.contains(&member.id);
    let voters = members.iter().filter(|member| !member.is_learner);
    let (here, missing): (Vec<&Member>, Vec<&Member>) = voters.partition(|member| is_here(member));
    let all = here.len() + missing.len();
    let missing: Vec<String> = missing.into_iter().map(describe).collect();
    if here.len() > all / 2 {
        tracing::info!(?missing, "waiting for a leader: {} of {all} members", here.len());
    } else {
        tracing::info!(?missing, "waiting for a majority: {} of {all} members", here.len());
    }
}

/// Returns the name and the peer URLs of a member in the format of `--initial-cluster`.
fn describe(member: &Member) -> String {
    let urls = member.peer_urls.join(",");
    if member.name.is_empty() { urls } else { format!("{}={urls}", member.name) }
}
