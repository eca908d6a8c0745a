//! Tasks of a member that wait for other members.

pub(crate) mod auto_compaction;
pub(crate) mod hash_checks;
pub(crate) mod restored;

use std::time::Duration;

use duties::Proposal;
use member::message::{Message, ToDuties};
use membership::{Member, Release};
use tokio::sync::watch;
use types::{EtcdError, NodeId};

use crate::handle::Handle;

/// Pause between two batches of lease checkpoints.
const CHECKPOINT_PAUSE: Duration = Duration::from_millis(250);
/// Pause between two attempts to publish this member's name and client URLs.
const PUBLISH_PAUSE: Duration = Duration::from_millis(100);
/// Time limit for another member to report its version.
const VERSION_TIMEOUT: Duration = Duration::from_secs(2);

/// Publishes this member's name and client URLs through the log, and retries until that succeeds.
pub(crate) async fn publish(
    handle: Handle,
    name: String,
    client_urls: Vec<String>,
    published: watch::Sender<bool>,
) {
    let mut has_caught_up = false;
    loop {
        // The format of the entry depends on the releases of the others. With a leader, this member
        // has heard from at least the one that gets the entry first.
        let has_leader = handle.leader_by(handle.deadline()).await.is_ok();
        let known = handle.with_machine(|it| it.membership().members.get(&handle.local()).cloned());
        if let Some(known) = known.filter(|_| has_leader) {
            let member = Member { name: name.clone(), client_urls: client_urls.clone(), ..known };
            let proposal = duties::publish_attributes(&member, handle.inner().shared.versions());
            match propose(&handle, proposal).await {
                Ok(()) => {
                    tracing::info!(local = %handle.local(), name, "published local member");
                    published.send_replace(true);
                    return;
                }
                // The member is still replaying its log, and need not wait longer than that takes.
                Err(EtcdError::RequestTooManyRequests) if !has_caught_up => {
                    has_caught_up = handle.linearize().await.is_ok();
                    if has_caught_up {
                        continue;
                    }
                }
                // A missing leader is no reason for a warning: the cluster may still be starting,
                // and the server logs which members are missing.
                Err(error) if handle.leader() == NodeId(0) => {
                    tracing::debug!(%error, "failed to publish local member");
                }
                Err(error) => tracing::warn!(%error, "failed to publish local member"),
            }
        }
        tokio::select! {
            () = tokio::time::sleep(PUBLISH_PAUSE) => {}
            _ = handle.stopped() => return,
        }
    }
}

/// Regularly lets the leader write lease checkpoints.
pub(crate) async fn request_lease_checkpoints(handle: Handle) {
    while handle.options().policies.checkpoints_leases && handle.sleep(CHECKPOINT_PAUSE).await {
        if handle.leader() == handle.local() {
            // A Go leader without checkpoints would renew a lease only up to its last checkpoint.
            let is_safe = handle.peer_releases().iter().all(|peer| *peer == Some(Release::Etch));
            handle.send(Message::Duties(ToDuties::CheckpointLeases { is_safe }));
        }
    }
}

/// Asks all members for their versions whenever the leader wants to know them.
pub(crate) async fn report_versions(handle: Handle) {
    loop {
        tokio::select! {
            () = handle.inner().router.versions_wanted.notified() => {}
            _ = handle.stopped() => return,
        }
        handle.send(Message::Duties(ToDuties::Versions(ask_versions(&handle).await)));
    }
}

async fn ask_versions(handle: &Handle) -> Vec<Option<String>> {
    let members: Vec<(NodeId, Vec<String>)> = handle.with_machine(|machine| {
        let members = machine.membership().members.values();
        members.map(|member| (member.id, member.peer_urls.clone())).collect()
    });
    let mut asked = tokio::task::JoinSet::new();
    let mut versions = Vec::new();
    for (id, urls) in members {
        if id == handle.local() {
            versions.push(Some(handle.announced_version()));
            continue;
        }
        let client = handle.transport().client();
        asked.spawn(async move {
            let answer = client.get_version(&urls, VERSION_TIMEOUT).await;
            answer.ok().map(|versions| versions.etcdserver)
        });
    }
    while let Some(answer) = asked.join_next().await {
        versions.push(answer.ok().flatten());
    }
    versions
}

async fn propose(handle: &Handle, proposal: Proposal) -> Result<(), EtcdError> {
    match proposal {
        Proposal::V2(request) => handle.propose_v2(request).await.map(drop),
        Proposal::V3(request) => handle.propose(*request).await.map(drop),
    }
}
