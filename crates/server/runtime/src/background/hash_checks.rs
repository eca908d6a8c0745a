//! Compares the data of the members by hashes: at a start, regularly, and after compactions.
//!
//! Invariants: only hashes of the same revision and the same compacted revision are compared. A
//!             member that agrees with the majority is never blamed.
//! Source:     peer-protocol.md 17.

use std::time::Duration;

use http::{HeaderValue, StatusCode};
use member::boot::lost_log::how_to_replace;
use membership::Member;
use mvcc::HashReply;
use peers::client::Call;
use proto::etcdserverpb::alarm_request::AlarmAction;
use proto::etcdserverpb::{AlarmRequest, AlarmType, InternalRaftRequest};
use serde::Deserialize;
use tokio::task::JoinSet;
use types::{EtcdError, NodeId};

use crate::handle::Handle;
use crate::threads::stop::StopReason;

/// Stands for the whole cluster in an alarm, if no majority agrees.
const UNKNOWN: NodeId = NodeId(0);

#[derive(Default, Deserialize)]
#[serde(default)]
struct PeerHash {
    hash: u32,
    compact_revision: i64,
}

/// The size of the cluster, and the hashes of those members that could be compared.
struct Hashes {
    members: usize,
    known: Vec<(NodeId, u32)>,
}

impl Hashes {
    fn suspects(&self) -> Vec<NodeId> {
        let others = |hash| self.known.iter().filter(move |it| it.1 != hash).map(|it| it.0);
        let mut dissenters = self.known.iter().map(|it| others(it.1).collect::<Vec<_>>());
        let is_settled =
            |ids: &Vec<_>| ids.is_empty() || 2 * (self.known.len() - ids.len()) > self.members;
        dissenters.find(is_settled).unwrap_or_else(|| vec![UNKNOWN])
    }
}

impl Handle {
    /// Compares this member's data with that of the peers that answer. If it differs, and no
    /// majority agrees with it, stops the member and returns false.
    pub async fn passes_initial_check(&self) -> bool {
        tracing::info!("starting initial corruption check");
        let own = match self.hash_for_peers(0).await {
            Ok((own, _)) => own,
            Err(error) => {
                self.stop().begin(StopReason::Fault(format!("initial corruption check: {error}")));
                return false;
            }
        };
        let (local, suspects) = (self.local(), self.compare(own).await.suspects());
        if !suspects.contains(&local) && !suspects.contains(&UNKNOWN) {
            tracing::info!("initial corruption checking passed; no corruption");
            return true;
        }
        let replace = self.with_machine(|machine| how_to_replace(machine.membership(), local));
        let text =
            format!("{local} found data inconsistency with peers; to take their data, {replace}");
        self.stop().begin(StopReason::Fault(text));
        false
    }

    /// Like [`Handle::hash_kv`], but prefers the hash of a compaction at this revision.
    pub(crate) async fn hash_for_peers(
        &self,
        revision: i64,
    ) -> Result<(HashReply, i64), EtcdError> {
        let current = self.with_machine(|machine| machine.store().current_revision());
        let wanted = if revision == 0 { current } else { revision };
        let stored = self.inner().shared.compaction_hashes.all();
        match stored.into_iter().find(|hash| hash.hash_revision == wanted) {
            Some(hash) => Ok((hash, current)),
            None => self.hash_kv(revision).await,
        }
    }

    async fn compare(&self, own: HashReply) -> Hashes {
        let members = self.with_machine(|machine| machine.membership().members.clone());
        let peers = members.values().filter(|member| member.id != self.local());
        let asked: JoinSet<_> = peers.map(|peer| ask(self.clone(), peer.clone(), own)).collect();
        let mut known: Vec<_> = asked.join_all().await.into_iter().flatten().collect();
        known.push((self.local(), own.hash));
        Hashes { members: members.len(), known }
    }

    /// Compares a hash, and raises the alarms that follow. Returns whether the result is final.
    async fn check(&self, own: HashReply) -> bool {
        let hashes = self.compare(own).await;
        let (suspects, revision) = (hashes.suspects(), own.hash_revision);
        for &suspect in &suspects {
            tracing::error!(
                %suspect, revision, hashes = ?hashes.known,
                "members have different data; replace the suspect (0: no majority agrees), then run `etcdctl alarm disarm`"
            );
            let (action, alarm) = (AlarmAction::Activate.into(), AlarmType::Corrupt.into());
            let alarm = Some(AlarmRequest { action, member_id: suspect.0, alarm });
            let request = InternalRaftRequest { alarm, ..Default::default() };
            if let Err(error) = self.propose(request).await {
                tracing::warn!(%error, "failed to raise the alarm; the next check tries again");
            }
        }
        !suspects.is_empty() || hashes.known.len() == hashes.members
    }
}

async fn ask(handle: Handle, peer: Member, own: HashReply) -> Option<(NodeId, u32)> {
    let body = format!(r#"{{"revision":{}}}"#, own.hash_revision).into();
    let mut call = Call { body, ..Call::get("/members/hashkv") };
    call.headers
        .insert("x-etcd-cluster-id", HeaderValue::try_from(handle.cluster_id().to_string()).ok()?);
    let timing = handle.options().timing;
    // The peer gets time to apply the revision.
    handle.sleep(timing.tick).await;
    for url in &peer.peer_urls {
        let answer = handle.inner().calls.call(url, &call, timing.request_timeout()).await;
        if let Some(answer) = answer.ok().filter(|answer| answer.status == StatusCode::OK) {
            let theirs: PeerHash = serde_json::from_slice(&answer.body).ok()?;
            return (theirs.compact_revision == own.compact_revision)
                .then_some((peer.id, theirs.hash));
        }
    }
    tracing::info!(peer = %peer.id, revision = own.hash_revision, "peer has no hash to compare");
    None
}

/// Lets the leader compare all data regularly.
pub(crate) async fn check_regularly(handle: Handle) {
    while leads_after(&handle, handle.options().policies.hash_check).await {
        match handle.hash_for_peers(0).await {
            Ok((own, _)) => {
                let is_complete = handle.check(own).await;
                tracing::info!(is_complete, "finished peer corruption check");
            }
            Err(error) => tracing::warn!(%error, "failed to hash the data for a corruption check"),
        }
    }
}

/// Lets the leader compare the newest compaction that all members have hashed.
pub(crate) async fn check_compactions(handle: Handle) {
    while leads_after(&handle, handle.options().policies.compaction_hash_check).await {
        let mut is_complete = false;
        for own in handle.inner().shared.compaction_hashes.all() {
            is_complete = is_complete || handle.check(own).await;
        }
        tracing::info!(is_complete, "finished compaction hash check");
    }
}

/// Waits for the end of an interval at which this member leads. Returns false if none will come.
async fn leads_after(handle: &Handle, interval: Option<Duration>) -> bool {
    while let Some(interval) = interval
        && handle.sleep(interval).await
    {
        if handle.leader() == handle.local() {
            return true;
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_majority_can_name_suspects() {
        let cases: [(usize, &[u32], &[u64]); 7] = [
            (1, &[7], &[]),
            (5, &[7, 7], &[]),
            (3, &[8, 7, 7], &[1]),
            (5, &[7, 8, 7, 9, 7], &[2, 4]),
            (3, &[7, 8], &[0]),
            (4, &[7, 7, 8, 8], &[0]),
            (5, &[7, 7, 8], &[0]),
        ];
        for (members, hashes, expected) in cases {
            let known = (1..).map(NodeId).zip(hashes.iter().copied()).collect();
            let found: Vec<u64> =
                Hashes { members, known }.suspects().iter().map(|it| it.0).collect();
            assert_eq!(found, expected, "{hashes:?} of {members}");
        }
    }
}
