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
    /// `None` for a running cluster.
    pub(super) files: Option<Files>,
}

/// A member's response.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Seen {
    NotAsked,
    Version(String),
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
        })
    }

    pub(super) async fn of_cluster(client: &Client) -> Result<Self> {
        let client = client.with_time_limit(Some(TIMEOUT));
        let listed = client.member_list(pb::MemberListRequest::default()).await;
        let listed =
            listed.map_err(|it| anyhow!(it.connection_failure().unwrap_or(it.to_string())));
        let mut facts = Self::default();
        for member in listed.context("list the members")?.members {
            let pb::Member { id, name, peer_urls, client_urls, is_learner } = member;
            let member = Member { id: NodeId(id), name, peer_urls, client_urls, is_learner };
            let seen = match facts.ask_member(&client, &member).await {
                Ok(version) => Seen::Version(version),
                Err(error) => Seen::Silent(format!("{error:#}")),
            };
            facts.members.push((member, seen));
        }
        facts.alarms =
            client.alarm(pb::AlarmRequest::default()).await.context("list alarms")?.alarms;
        Ok(facts)
    }

    /// Adds what one member knows, and returns its version.
    async fn ask_member(&mut self, cluster: &Client, member: &Member) -> Result<String> {
        anyhow::ensure!(member.is_started(), "it was added and has never started");
        let client = cluster.with_members(member.client_urls.clone())?;
        let http = client.v2()?;
        let Versions { server, cluster } = within(TIMEOUT, http.versions()).await?;
        self.cluster_version = self.cluster_version.max(ClusterVersion::parse(&cluster));
        let downgrade = client.status(pb::StatusRequest {}).await?.downgrade_info;
        let target = downgrade.filter(|it| it.enabled).map(|it| it.target_version);
        self.downgrade_target =
            self.downgrade_target.or(target.and_then(|it| ClusterVersion::parse(&it)));
        // These requests fail if the member does not serve v2, and may fail if v2 auth is enabled.
        let has_keys = within(TIMEOUT, http.keys().get("/", Get::default())).await;
        let has_keys = match has_keys {
            Ok(root) => Some(root.node.nodes.is_some_and(|nodes| !nodes.is_empty())),
            Err(Error::Key(_)) => Some(true),
            Err(_) => None,
        };
        self.has_v2_data = self.has_v2_data.max(has_keys);
        Ok(server)
    }
}

impl fmt::Display for Facts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.cluster_version {
            Some(version) => writeln!(f, "cluster version: {version}")?,
            None => writeln!(f, "cluster version: not decided")?,
        }
        for (member, seen) in &self.members {
            let role = if member.is_learner { "learner" } else { "voter" };
            write!(f, "member {}: {role}", member.label())?;
            match seen {
                Seen::Version(version) => writeln!(f, ", version {}", version.escape_debug())?,
                Seen::NotAsked | Seen::Silent(_) => writeln!(f)?,
            }
        }
        Ok(())
    }
}
