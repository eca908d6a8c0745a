//! Collects the facts that `check upgrade` evaluates, from a data directory or from a running
//! cluster.

use std::fmt;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow};
use etch_client::Client;
use etch_client::etcdserverpb::{self as pb, AlarmMember};
use etch_client::v2::{Error, Get, Versions, within};
use membership::{ClusterVersion, Member};
use proto::raftpb::Entry;
use types::NodeId;

/// Timeout for each request.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The state of a cluster, as far as it can be seen.
#[derive(Debug, Default)]
pub(super) struct Facts {
    pub(super) cluster_version: Option<ClusterVersion>,
    pub(super) members: Vec<(Member, Seen)>,
    pub(super) downgrade_target: Option<ClusterVersion>,
    pub(super) alarms: Vec<AlarmMember>,
    /// Whether there are v2 keys, users or roles; `None` if no member reports it.
    pub(super) has_v2_data: Option<bool>,
    /// Whether a member serves only gRPC at its client URL.
    pub(super) lacks_http: bool,
    /// The peer connections that are down, as (member, voter that it cannot reach).
    pub(super) missing_links: Vec<(NodeId, NodeId)>,
    /// `None` for a running cluster.
    pub(super) files: Option<Files>,
}

/// A member's response.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Seen {
    NotAsked,
    Version(String),
    /// It responded, but has no leader.
    Leaderless,
    /// It did not respond, for this reason.
    Silent(String),
}

/// Facts that are available only from a data directory.
#[derive(Debug, Default)]
pub(super) struct Files {
    pub(super) storage_version: Option<ClusterVersion>,
    /// The entries that are replayed at startup.
    pub(super) entries: Vec<Entry>,
}

impl Facts {
    pub(super) fn of_directory(data_dir: &Path, wal_dir: Option<&Path>) -> Result<Self> {
        // This error's message already includes its cause.
        let found = datadir::inspect(data_dir, wal_dir).map_err(|error| anyhow!("{error}"))?;
        Ok(Self {
            cluster_version: found.membership.version,
            members: found
                .membership
                .members
                .into_values()
                .map(|it| (it, Seen::NotAsked))
                .collect(),
            downgrade_target: found.downgrade_target,
            alarms: found.alarms,
            has_v2_data: Some(found.has_v2_data),
            files: Some(Files { storage_version: found.storage_version, entries: found.entries }),
            ..Self::default()
        })
    }

    pub(super) async fn of_cluster(client: &Client) -> Result<Self> {
        let client = client.with_time_limit(Some(TIMEOUT));
        let listed = client.cluster_members(false).await;
        let members = listed.map_err(|error| error.root_cause()).context("list the members")?;

        let mut facts = Self::default();
        for member in &members {
            let seen = facts.ask_member(&client, member, &members).await;
            let seen = seen.unwrap_or_else(|error| Seen::Silent(format!("{error:#}")));
            let pb::Member { id, name, peer_urls, client_urls, is_learner } = member.clone();
            let member = Member { id: NodeId(id), name, peer_urls, client_urls, is_learner };
            facts.members.push((member, seen));
        }

        facts.alarms =
            client.alarm(pb::AlarmRequest::default()).await.context("list alarms")?.alarms;
        Ok(facts)
    }

    /// Adds what one member knows, and returns its state.
    async fn ask_member(
        &mut self,
        cluster: &Client,
        member: &pb::Member,
        members: &[pb::Member],
    ) -> Result<Seen> {
        anyhow::ensure!(!member.name.is_empty(), "it was added and has never started");
        let client = cluster.reach_member(member, members).await?;
        let status = client.status(pb::StatusRequest {}).await?;
        // A member that is cut off responds, but adds as little to the quorum as a stopped one.
        if status.leader == 0 {
            return Ok(Seen::Leaderless);
        }

        let downgrade = status.downgrade_info;
        let target = downgrade.filter(|it| it.enabled).map(|it| it.target_version);
        self.downgrade_target =
            self.downgrade_target.or(target.and_then(|it| ClusterVersion::parse(&it)));

        // These requests use another connection, so they serve only for facts about the cluster.
        // With `--listen-client-http-urls`, the member serves them at a URL that it does not list.
        let http = client.v2()?;
        let Ok(Versions { cluster, .. }) = within(TIMEOUT, http.versions()).await else {
            self.lacks_http = true;
            return Ok(Seen::Version(status.version));
        };
        self.cluster_version = self.cluster_version.max(ClusterVersion::parse(&cluster));

        // Members that respond to this tool may still be cut off from each other.
        if let Ok(metrics) = within(TIMEOUT, http.metrics()).await {
            self.missing_links.extend(missing_links(&metrics, member, members));
        }

        // These requests fail if the member does not serve v2, and may fail if v2 auth is enabled.
        let has_keys = within(TIMEOUT, http.keys().get("/", Get::default())).await;
        let has_keys = match has_keys {
            Ok(root) => Some(root.node.nodes.is_some_and(|nodes| !nodes.is_empty())),
            Err(Error::Key(_)) => Some(true),
            Err(_) => None,
        };
        self.has_v2_data = self.has_v2_data.max(has_keys);
        Ok(Seen::Version(status.version))
    }
}

/// Finds the voters without a connection in the `metrics` of `member`. Finds none if these are the
/// metrics of another member.
fn missing_links(
    metrics: &str,
    member: &pb::Member,
    members: &[pb::Member],
) -> Vec<(NodeId, NodeId)> {
    let start = format!("etcd_network_active_peers{{Local=\"{:x}\",Remote=\"", member.id);
    let links: Vec<&str> = metrics.lines().filter_map(|line| line.strip_prefix(&start)).collect();
    if links.is_empty() {
        return Vec::new();
    }

    let voters = members.iter().filter(|other| other.id != member.id && !other.is_learner);
    let missing = voters.filter(|voter| !links.contains(&format!("{:x}\"}} 1", voter.id).as_str()));
    missing.map(|voter| (NodeId(member.id), NodeId(voter.id))).collect()
}

impl fmt::Display for Facts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.cluster_version {
            Some(version) => writeln!(f, "cluster version: {version}")?,
            None if self.lacks_http => writeln!(f, "cluster version: unknown")?,
            None => writeln!(f, "cluster version: not decided")?,
        }
        for (member, seen) in &self.members {
            let role = if member.is_learner { "learner" } else { "voter" };
            write!(f, "member {}: {role}", member.label())?;
            match seen {
                Seen::Version(version) => writeln!(f, ", version {}", version.escape_debug())?,
                Seen::NotAsked | Seen::Leaderless | Seen::Silent(_) => writeln!(f)?,
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_to_a_voter_is_missing_unless_the_members_own_metrics_show_it() {
        let member = |id| pb::Member { id, is_learner: id == 0xe, ..pb::Member::default() };
        let members = [0xa, 0xb, 0xc, 0xd, 0xe].map(member);
        let metrics = "etcd_network_active_peers{Local=\"a\",Remote=\"b\"} 1\n\
                       etcd_network_active_peers{Local=\"a\",Remote=\"c\"} 0\n";

        let expected = [(NodeId(0xa), NodeId(0xc)), (NodeId(0xa), NodeId(0xd))];
        assert_eq!(missing_links(metrics, &members[0], &members), expected);
        assert_eq!(missing_links(metrics, &members[1], &members), []);
    }
}
