//! Observes one member through its client port: `Status`, `/metrics` and `/debug/vars`.

use std::time::SystemTime;

use diagnosis::{Follower, Observation, Report, Syncs};
use etch_client::etcdserverpb::{StatusRequest, StatusResponse};
use etch_client::proto::etch::{Certificate, MemberState, MembersResponse};
use etch_client::v2::Document;
use etch_client::{Client, Code, Error, ErrorKind, Reason};
use serde_json::Value;

use super::metrics::Metrics;
use super::route::Route;

/// Observes one member, in rounds.
pub(super) struct Probe {
    route: Route,
    /// `None` until the member has responded with its ID.
    client: Option<Client>,
    /// Whether v3 auth is on.
    has_auth: bool,
    first_syncs: Option<Syncs>,
}

/// A member's responses in one round.
pub(super) struct Reading {
    endpoint: String,
    status: Result<StatusResponse, Error>,
    metrics: Result<Document, String>,
    /// The local time before and after the request for the metrics.
    asked_ms: (i64, i64),
    followers: Vec<Follower>,
    sync_ms: Option<u64>,
    has_open_v2: bool,
}

impl Probe {
    pub(super) fn new(route: Route, has_auth: bool) -> Self {
        Self { route, client: None, has_auth, first_syncs: None }
    }

    /// Returns a client for the member, or else for the server that has taken its place.
    async fn client(&mut self) -> Result<Client, Error> {
        if let Some(client) = &self.client {
            return Ok(client.clone());
        }
        match self.route.reach().await {
            Ok(client) => Ok(self.client.insert(client).clone()),
            Err(error) => self.route.stranger(&error).ok_or(error),
        }
    }

    pub(super) async fn take(&mut self) -> Reading {
        let client = self.client().await;
        let client = client.as_ref();
        let status = async { client.map_err(Clone::clone)?.status(StatusRequest {}).await }.await;
        let mut reading = Reading {
            endpoint: client.map_or_else(|_| self.route.address(), |it| it.endpoints().join(", ")),
            status,
            metrics: Err(String::new()),
            asked_ms: (unix_ms(SystemTime::now()), 0),
            followers: Vec::new(),
            sync_ms: None,
            has_open_v2: false,
        };
        let (Ok(client), Ok(status)) = (client, &reading.status) else { return reading };
        let id = status.header.unwrap_or_default().member_id;
        // Behind a load balancer, each request may reach another member.
        reading.metrics = read(client, "/metrics").await.and_then(|it| {
            let is_own = Metrics(&it.text).ids("etcd_server_id", "server_id") == [id];
            is_own.then_some(it).ok_or_else(|| "the response is not this member's".to_owned())
        });
        reading.asked_ms.1 = unix_ms(SystemTime::now());
        if let Some(syncs) = reading.metrics.as_ref().ok().and_then(|it| Metrics(&it.text).syncs())
        {
            let first = *self.first_syncs.get_or_insert(syncs);
            reading.sync_ms = syncs.mean_ms_since(first).or(syncs.mean_ms_since(Syncs::default()));
        }
        if status.leader == id
            && let Ok(vars) = read(client, "/debug/vars").await
        {
            reading.followers = followers(&vars.text, id).unwrap_or_default();
        }
        reading.has_open_v2 = self.has_auth && lacks_v2_auth(client).await;
        reading
    }
}

impl Reading {
    /// Updates the member at `position`, and returns the observation if a server has responded.
    pub(super) fn record(
        self,
        cluster: &mut MembersResponse,
        position: usize,
    ) -> Option<Observation> {
        let member = &mut cluster.members[position];
        member.endpoint.clone_from(&self.endpoint);
        let status = match &self.status {
            Ok(status) => status,
            Err(error) => return record_failure(member, error),
        };
        let header = status.header.unwrap_or_default();
        if (header.cluster_id, header.member_id) == (cluster.cluster_id, member.id) {
            self.record_member(member, status);
            if member.id == cluster.local {
                let metrics = self.metrics();
                let version = metrics.labels("etcd_cluster_version", "cluster_version").pop();
                let compacted = metrics.whole("etcd_debugging_mvcc_compact_revision");
                cluster.certificates.clone_from(&member.certificates);
                cluster.cluster_version = version.unwrap_or_default().to_owned();
                cluster.compacted_revision = compacted.unwrap_or_default();
            }
            cluster.revision = cluster.revision.max(header.revision);
            status.errors.iter().for_each(|error| record_alarm(&mut cluster.members, error));
        }
        Some(self.observation(status))
    }

    fn metrics(&self) -> Metrics<'_> {
        Metrics(self.metrics.as_ref().map_or("", |it| &it.text))
    }

    fn record_member(&self, member: &mut MemberState, status: &StatusResponse) {
        let quota = self.metrics().whole("etcd_server_quota_backend_bytes");
        member.failure.clear();
        member.failure_text.clear();
        member.silent_since_ms = 0;
        member.version.clone_from(&status.version);
        member.database_bytes = status.db_size.unsigned_abs();
        let used_bytes = self.metrics().whole("etcd_server_quota_used_bytes");
        member.used_bytes = used_bytes.unwrap_or(status.db_size_in_use).unsigned_abs();
        let (Ok(document), Some(quota)) = (&self.metrics, quota) else { return };
        member.has_figures = true;
        member.quota_bytes = quota;
        member.is_go = self.metrics().whole("etcd_disk_damaged").is_none();
        if member.certificates.is_empty() {
            member.certificates.extend(document.certificate.iter().map(|end| Certificate {
                purpose: "client".to_owned(),
                name: end.name.clone(),
                ends_unix_ms: unix_ms(end.at),
            }));
        }
    }

    fn observation(&self, status: &StatusResponse) -> Observation {
        let (header, metrics) = (status.header.unwrap_or_default(), self.metrics());
        let (sent_ms, received_ms) = self.asked_ms;
        let date = self.metrics.as_ref().ok().and_then(|it| it.date.as_deref());
        let date_ms = date
            .and_then(|it| chrono::DateTime::parse_from_rfc2822(it).ok())
            .map(|it| it.timestamp_millis());
        let report = Report {
            id: header.member_id,
            leader: status.leader,
            term: status.raft_term.into(),
            last_index: self.followers.iter().map(|it| it.matched).max().unwrap_or_default(),
            commit: status.raft_index.into(),
            applied: status.raft_applied_index.into(),
            connected: self
                .metrics
                .is_ok()
                .then(|| metrics.ids("etcd_network_active_peers", "Remote")),
            followers: self.followers.clone(),
            sync_ms: self.sync_ms,
            elections: metrics.elections(date_ms.unwrap_or(sent_ms)).unwrap_or_default(),
            is_damaged: metrics.whole("etcd_disk_damaged") == Some(1),
            panics: metrics.whole("etcd_server_panics_total").map_or(0, i64::unsigned_abs),
            has_open_v2: self.has_open_v2,
            snapshot_failures: Vec::from_iter(metrics.snapshot_failure(header.member_id)),
            ..Report::default()
        };
        Observation {
            cluster_id: Some(header.cluster_id),
            // The date is rounded down to a second, and servers reuse it for up to another one.
            clock_offset_ms: date_ms.map(|ms| ms - received_ms..=ms + 2_000 - sent_ms),
            report: Some(report),
            gap: self
                .metrics
                .as_ref()
                .err()
                .map(|it| format!("/metrics: {it}"))
                .unwrap_or_default(),
        }
    }
}

fn record_failure(member: &mut MemberState, error: &Error) -> Option<Observation> {
    let text = error_text(error);
    if matches!(
        error.code(),
        Some(Code::PermissionDenied | Code::Unauthenticated | Code::InvalidArgument)
    ) || error.is(Reason::PermissionDenied)
    {
        return Some(Observation { gap: text, ..Observation::default() });
    }

    let failure = match error.kind() {
        ErrorKind::Tls => "tls",
        ErrorKind::Timeout => "timeout",
        _ => error.fault().name(),
    };
    failure.clone_into(&mut member.failure);
    member.failure_text = text;
    None
}

/// Reads an error such as `memberID:12 alarm:NOSPACE`. Listing the alarms would need a quorum.
fn record_alarm(members: &mut [MemberState], error: &str) {
    let field = |name| error.split_once(name)?.1.split_whitespace().next();
    let Some(alarm) = field("alarm:").map(str::to_owned) else { return };
    let id = field("memberID:").and_then(|id| id.parse().ok());
    // An alarm for no member, or for one that has been removed, concerns all of them.
    let id = id.filter(|id: &u64| members.iter().any(|it| it.id == *id));
    for member in members.iter_mut().filter(|it| id.is_none_or(|id| id == it.id)) {
        if !member.alarms.contains(&alarm) {
            member.alarms.push(alarm.clone());
        }
    }
}

/// Whether the member serves the v2 API without a login, and has v2 auth off.
async fn lacks_v2_auth(client: &Client) -> bool {
    let Ok(document) = read(client, "/v2/auth/enable").await else { return false };
    serde_json::from_str::<Value>(&document.text).is_ok_and(|status| status["enabled"] == false)
}

/// Reads the progress of replication from `/debug/vars`, if the response is from the member `leader`.
fn followers(vars: &str, leader: u64) -> Option<Vec<Follower>> {
    let vars: Value = serde_json::from_str(vars).ok()?;
    if vars["raft.status"]["id"] != format!("{leader:x}") {
        return None;
    }

    let follower = |(id, progress): (&String, &Value)| {
        let id = u64::from_str_radix(id, 16).ok()?;
        Some(Follower { id, matched: progress["match"].as_u64()?.into(), is_silent: false })
    };
    vars["raft.status"]["progress"].as_object()?.iter().map(follower).collect()
}

pub(super) async fn read(client: &Client, path: &str) -> Result<Document, String> {
    let document = async { client.v2()?.document(path).await };
    let outcome = etch_client::v2::within(client.dial_timeout(), document).await;
    outcome.map_err(|error| error.to_string().trim_end().to_owned())
}

pub(super) fn error_text(error: &Error) -> String {
    error.root_cause().text
}

pub(super) fn unix_ms(time: SystemTime) -> i64 {
    chrono::DateTime::<chrono::Utc>::from(time).timestamp_millis()
}
