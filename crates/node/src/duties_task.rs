//! Periodic tasks of a member. It publishes its name and client URLs; while it is the leader, it
//! also proposes changes of the cluster version and the removal of expired v2 nodes.

use std::pin::Pin;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use duties::{Action, Duties, Input, Proposal, Settings};
use membership::Member;
use prost::Message as _;
use proto::etcdserverpb::RequestHeader;
use types::{EtcdError, NodeId, RequestId, Term};

use crate::handle::Handle;

/// How often the leader checks whether a periodic task is due.
const TICK: Duration = Duration::from_millis(500);
/// Minimum pause between removing two batches of expired v2 nodes, which gives event streams time
/// to read the events. After a large batch the pause is longer: [`EXPIRE_PAUSE_PER_NODE`] for each
/// expired node.
const EXPIRE_PAUSE: Duration = Duration::from_millis(5);
const EXPIRE_PAUSE_PER_NODE: Duration = Duration::from_micros(100);
/// Pause between two attempts to publish this member's name and client URLs.
const PUBLISH_PAUSE: Duration = Duration::from_millis(100);
/// Time limit for another member to report its version.
const VERSION_TIMEOUT: Duration = Duration::from_secs(2);

/// Publishes this member's name and client URLs through the log, and retries until that succeeds.
pub(crate) async fn publish(handle: Handle, name: String, client_urls: Vec<String>) {
    loop {
        let (known, version) = handle.with_machine(|machine| {
            let membership = machine.membership();
            (membership.members.get(&handle.local()).cloned(), membership.version)
        });
        if let Some(known) = known {
            let member = Member { name: name.clone(), client_urls: client_urls.clone(), ..known };
            let proposal = duties::publish_attributes(&member, version);
            match propose(&handle, proposal).await {
                Ok(()) => {
                    tracing::info!(local = %handle.local(), name, "published local member");
                    handle.inner().shared.published_self.send_replace(true);
                    return;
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

/// Runs the leader's periodic tasks until the member stops.
pub(crate) async fn run(handle: Handle, settings: Settings) {
    let mut duties = Duties::new(settings);
    let mut led: Option<Term> = None;
    let origin = std::time::Instant::now();
    let mut ticks = tokio::time::interval(TICK);
    let mut sync: Option<Sync> = None;
    // As in etcd, a new leader sets the version of a new cluster immediately, before clients
    // connect.
    let mut elected = handle.inner().shared.raft.subscribe();
    loop {
        tokio::select! {
            _ = ticks.tick() => {}
            Ok(()) = elected.changed() => {}
            was_full = ended(&mut sync) => {
                sync = None;
                perform(&handle, &mut duties, Input::V2Synced { was_full }).await;
            }
            _ = handle.stopped() => return,
        }
        let raft = handle.inner().shared.raft.borrow().clone();
        let leads = raft.is_leader.then_some(raft.term);
        if leads != led {
            led = leads;
            // A SYNC (the v2 request that removes expired nodes) has no effect if it was proposed
            // in an earlier term.
            sync = None;
            let change = match leads {
                Some(term) => Input::BecameLeader { term },
                None => Input::LostLeadership,
            };
            perform(&handle, &mut duties, change).await;
        }
        let version = handle.with_machine(apply::Machine::cluster_version);
        perform(&handle, &mut duties, Input::ClusterVersion(version)).await;
        if let Some(target) = handle.with_machine(apply::Machine::downgrade_target) {
            perform(&handle, &mut duties, Input::Downgrading(target)).await;
        }
        let now_ms = u64::try_from(origin.elapsed().as_millis()).unwrap_or(u64::MAX);
        perform(&handle, &mut duties, Input::Tick { now_ms }).await;
        if leads.is_some() && sync.is_none() {
            sync = expire_v2(&handle, &mut duties, now_ms);
        }
    }
}

/// A proposed SYNC (the v2 request that removes expired nodes), followed by a pause. Returns
/// whether the SYNC succeeded and more nodes may already have expired.
type Sync = Pin<Box<dyn Future<Output = bool> + Send>>;

async fn ended(sync: &mut Option<Sync>) -> bool {
    match sync {
        Some(sync) => sync.await,
        None => std::future::pending().await,
    }
}

/// Proposes a SYNC (the v2 request that removes expired nodes) if any v2 node has expired. Only one
/// SYNC runs at a time, so that other writes wait only briefly even if many nodes expire at the
/// same moment.
fn expire_v2(handle: &Handle, duties: &mut Duties, now_ms: u64) -> Option<Sync> {
    let unix = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let now = i64::try_from(unix.as_nanos()).unwrap_or(i64::MAX);
    let batch_size = duties.v2_batch_size();
    let time = handle.with_machine(|machine| machine.v2().sync_time(now, batch_size));
    let unix_ns = time.unwrap_or(now);
    let clock = Input::V2Clock { now_ms, unix_ns, has_ttl: time.is_some() };
    let nodes = u32::try_from(batch_size).unwrap_or(u32::MAX);
    let pause = EXPIRE_PAUSE.max(EXPIRE_PAUSE_PER_NODE.saturating_mul(nodes));
    duties.step(clock).into_iter().find_map(|action| {
        let Action::Propose { term, proposal } = action else { return None };
        let handle = handle.clone();
        Some(Box::pin(async move {
            let is_full = propose_duty(&handle, term, proposal).await && unix_ns != now;
            if is_full {
                tokio::time::sleep(pause).await;
            }
            is_full
        }) as Sync)
    })
}

/// Passes an input to the leader's duties, and executes the actions that result from it.
async fn perform(handle: &Handle, duties: &mut Duties, input: Input) {
    let mut inputs = vec![input];
    while let Some(input) = inputs.pop() {
        for action in duties.step(input) {
            match action {
                Action::AskVersions => {
                    inputs.push(Input::ClusterVersionsSeen(ask_versions(handle).await));
                }
                Action::Propose { term, proposal } => {
                    propose_duty(handle, term, proposal).await;
                }
            }
        }
    }
}

/// Proposes a request as the leader of `term`, and returns whether that succeeded. If this member
/// no longer leads that term, the request is dropped and not forwarded.
async fn propose_duty(handle: &Handle, term: Term, proposal: Proposal) -> bool {
    let make = |id: RequestId| match proposal {
        Proposal::V2(mut request) => {
            request.id = id.0;
            request.encode()
        }
        Proposal::V3(mut request) => {
            request.header = Some(RequestHeader { id: id.0, ..RequestHeader::default() });
            request.encode_to_vec().into()
        }
    };
    match handle.propose_as_leader(term, make).await {
        Ok(()) => true,
        // This member is no longer the leader, or it stops. The next leader has the same duties.
        Err(EtcdError::NotLeader | EtcdError::Stopped) => false,
        Err(error) => {
            tracing::warn!(%error, "failed to propose a periodic task of the leader");
            false
        }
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
            versions.push(Some(handle.options().server_version.clone()));
            continue;
        }
        asked.spawn(async move {
            let answer = transport::client::get_version(&urls, VERSION_TIMEOUT).await;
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
