//! A member that runs but serves no clients yet, and the members that it waits for.

use proto::etch::{MemberState, MembersResponse, Quorum};
use serde::{Deserialize, Serialize};

use crate::finding::{self, Problem, name_of};
use crate::roster::Participation;

/// The path at which a client port reports [`Waiting`], until the member serves clients.
pub const WAITING_PATH: &str = "/etch/waiting";

/// Why a member serves no clients.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Waiting {
    /// Why the member waits, as its own log message puts it.
    pub reason: String,
    /// All members, including the waiting member. The list is empty if that member knows a leader.
    pub members: Vec<Peer>,
}

/// One member of the cluster, as seen by a member that is still waiting to serve clients.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Peer {
    /// Its member ID.
    pub id: u64,
    /// Empty if it comes from `member add` and has never started.
    pub name: String,
    /// Where the waiting member looks for it.
    pub peer_urls: Vec<String>,
    /// Whether it is a learner.
    pub is_learner: bool,
    /// Empty if it is connected. Otherwise a value of [`MemberState::failure`], [`Peer::FOREIGN`]
    /// or [`Peer::UNCONNECTED`].
    pub failure: String,
    /// The error message.
    pub failure_text: String,
}

impl Peer {
    /// The server at its address has another cluster ID.
    pub const FOREIGN: &str = "foreign";
    /// It responds, but there is no raft connection.
    pub const UNCONNECTED: &str = "unconnected";

    /// Returns its name and its peer URLs in the format of `--initial-cluster`.
    #[must_use]
    pub fn describe(&self) -> String {
        let urls = self.peer_urls.join(",");
        if self.name.is_empty() { urls } else { format!("{}={urls}", self.name) }
    }

    fn state(&self) -> MemberState {
        let participation = match self.failure.as_str() {
            // `UNCONNECTED` means that the member has responded to a status request, and only lacks
            // a raft connection. So it is not down.
            "" | Self::UNCONNECTED => Participation::Leaderless,
            Self::FOREIGN => Participation::Foreign,
            // The request to the member has failed for any of the reasons in
            // `MemberState::failure`, such as a refused connection, a timeout or a TLS error.
            _ => Participation::Down,
        };
        MemberState {
            id: self.id,
            name: self.name.clone(),
            peer_urls: self.peer_urls.clone(),
            is_learner: self.is_learner,
            failure: self.failure.clone(),
            failure_text: self.failure_text.clone(),
            participation: participation.name().to_owned(),
            ..MemberState::default()
        }
    }
}

impl Waiting {
    /// Returns the voters to which the member has no connection.
    pub fn missing(&self) -> impl Iterator<Item = &Peer> {
        self.members.iter().filter(|peer| !peer.is_learner && !peer.failure.is_empty())
    }

    /// Returns the errors with which the member has failed to reach the missing voters.
    pub(crate) fn failures(&self) -> String {
        let failed = self.missing().filter(|peer| !peer.failure_text.is_empty());
        let describe = |peer: &Peer| format!("{}: {}", peer.name, peer.failure_text);
        failed.map(describe).collect::<Vec<_>>().join("; ")
    }

    /// Returns the reason and the missing voters, in one line.
    #[must_use]
    pub fn summary(&self) -> String {
        let mut missing: Vec<_> = self.missing().map(Peer::describe).collect();
        if missing.is_empty() {
            return self.reason.clone();
        }

        missing.sort();
        format!("{}; missing: {}", self.reason, missing.join(", "))
    }
}

/// Describes a cluster in which no endpoint serves clients. `endpoints` has the endpoints that have
/// reported why they wait.
///
/// This never reports `no-quorum`. The missing members may be unreachable from here and yet have a
/// quorum among themselves. The remedy for a lost quorum, `etcdutl recover`, would then split the
/// cluster in two.
#[must_use]
pub fn waiting_cluster(endpoints: &[(String, Waiting)]) -> MembersResponse {
    let mut cluster = MembersResponse::default();
    for (endpoint, waiting) in endpoints {
        let problem = Problem::Waiting { endpoint, waiting, is_cluster_serving: false };
        cluster.findings.push(problem.describe());
    }

    // If a member's data was deleted, or its `--initial-cluster` is wrong, the endpoints report
    // different member lists. Use the longest list. Among lists of equal length, use the list of
    // the first endpoint.
    let reports = endpoints.iter().rev().map(|(_, waiting)| waiting);
    let Some(waiting) = reports.max_by_key(|waiting| waiting.members.len()) else { return cluster };
    cluster.members = waiting.members.iter().map(Peer::state).collect();
    cluster.members.sort_by_key(name_of);

    for member in &cluster.members {
        let problem = match member.failure.as_str() {
            "" => continue,
            Peer::FOREIGN => Problem::ClusterMismatch(member),
            // The member is unreachable, or responds without a raft connection (`UNCONNECTED`).
            // `finding::missing` tells the two cases apart.
            _ => Problem::Missing(member),
        };
        cluster.findings.push(problem.describe());
    }

    let voters = cluster.members.iter().filter(|member| !member.is_learner).count();
    let voters = u32::try_from(voters).unwrap_or(u32::MAX);
    // The list has no members if every waiting member knows a leader; see `Waiting::members`.
    if voters > 0 {
        cluster.quorum = Some(Quorum { voters, active: 0, needed: voters / 2 + 1, may_fail: 0 });
    }
    finding::conclude(&mut cluster);
    cluster
}

/// Adds a finding that says why `endpoint` serves no clients, in a cluster whose other members do.
/// The new finding replaces the findings that only say that the endpoint or its member gives no
/// useful response.
pub fn add_waiting(cluster: &mut MembersResponse, endpoint: &str, waiting: &Waiting) {
    let owner = crate::endpoints::owner_of(cluster, endpoint);
    // If the endpoint's member is `down` with the failure `other`, that finding names no cause, so
    // it is replaced. A finding with a specific failure, such as a failed TLS handshake, stays: it
    // may explain why the member waits.
    let rejecting = owner.filter(|member| member.failure == "other").map(|member| member.id);
    let owner = owner.map(|member| member.id);

    cluster.findings.retain(|finding| match finding.kind.as_str() {
        "endpoint-down" => finding.url != endpoint,
        "down" => finding.member_ids.first().copied() != rejecting,
        _ => true,
    });

    let mut finding = Problem::Waiting { endpoint, waiting, is_cluster_serving: true }.describe();
    finding.member_ids.extend(owner);
    cluster.findings.push(finding);
    finding::conclude(cluster);
}
