//! Keeps a member out whose restored data has a different history than its cluster.
//!
//! Uses:       `/members` of the peers, which Go etcd also serves.
//! Never:      changes the data directory.
//! Invariants: a member that starts from a restored snapshot stays passive until a peer confirms
//!             that it has never run in their cluster.
//! Source:     docs/decisions/0039.

use std::time::Duration;

use consensus::Input;
use member::boot::lost_log::how_to_replace;
use membership::Member;
use membership::json::members_from_json;
use peers::client::Call;

use crate::handle::Handle;
use crate::threads::stop::StopReason;

/// Time limit for one peer to return its member list.
const LIST_TIMEOUT: Duration = Duration::from_secs(1);
/// Pause before asking all peers again, if none of them has answered.
const LIST_PAUSE: Duration = Duration::from_millis(100);

/// Whether this member starts from a restored snapshot and has not run since the restore. Only a
/// log created by a restore begins with a snapshot of the first term, because no leader is ever
/// elected in that term.
pub(crate) fn is_newly_restored(status: &consensus::Status) -> bool {
    status.term.0 <= 1
        && status.first_index.0 > 1
        && status.last_index.0 + 1 == status.first_index.0
}

/// Lets a newly restored member participate as soon as a peer confirms that this member has never
/// run in the peer's cluster. If the member has run there, it stops, because its restored data is
/// not part of the cluster's history, even if its log seems to match.
pub(crate) async fn admit(handle: Handle) {
    tokio::select! {
        has_run = has_run_before(&handle) => decide(&handle, has_run),
        _ = handle.stopped() => {}
    }
}

fn decide(handle: &Handle, has_run: bool) {
    let shared = &handle.inner().shared;
    if !has_run {
        return handle.send(Input::Admitted);
    }
    let local = shared.local;
    let replace = how_to_replace(shared.state.read().machine.membership(), local);
    handle.stop().begin(StopReason::Fault(format!(
        "member {local} has already run in this cluster, and its data directory has since been \
         replaced by a restored snapshot, which is not a part of the cluster's history. To \
         bring the member back, {replace}"
    )));
}

/// Asks the peers, until one of them answers, whether this member has already run in their cluster.
async fn has_run_before(handle: &Handle) -> bool {
    let local = handle.local();
    tracing::info!(
        %local,
        "this member starts from a restored snapshot; it stays passive until a peer confirms \
        that it has never run in the cluster"
    );
    loop {
        let others: Vec<Member> = handle.with_machine(|machine| {
            let members = machine.membership().members.values();
            members.filter(|member| member.id != local).cloned().collect()
        });
        let mut is_known = false;
        for url in others.iter().flat_map(|member| &member.peer_urls) {
            let call = Call::get("/members");
            let Ok(answer) = handle.inner().calls.call(url, &call, LIST_TIMEOUT).await else {
                continue;
            };
            let Ok(members) = members_from_json(&answer.body) else { continue };
            let listed = members.iter().find(|member| member.id == local);
            if listed.is_some_and(|member| !member.client_urls.is_empty()) {
                return true;
            }
            is_known |= listed.is_some();
        }
        if is_known || others.is_empty() {
            return false;
        }
        tokio::time::sleep(LIST_PAUSE).await;
    }
}
