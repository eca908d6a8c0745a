//! `/etch/status` on the peer port: what a member tells another one, for its console and its archive.

use std::time::{Duration, SystemTime};

use diagnosis::Report;
use executor::Priority;
use http::StatusCode;
use membership::Member;
use peers::Fault;
use peers::client::{Call, ClientError, ServerVersions};
use serde::{Deserialize, Serialize};
use types::{ClusterId, LogIndex};

use crate::certificates::Certificate;
use crate::handle::Handle;
use crate::peer_api::report;

pub(crate) const PATH: &str = "/etch/status";
/// How long a peer may take to respond at each of its URLs.
const TIMEOUT: Duration = Duration::from_secs(1);

/// The state of a member.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct PeerStatus {
    /// The version of etcd that the member reports to clients.
    pub version: String,
    /// `None` for a member that runs Go's etcd.
    #[serde(rename = "figures")]
    pub stats: Option<MemberStats>,
    /// The certificates that the member has loaded.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub certificates: Vec<Certificate>,
    /// The certificates of the member's connected clients that are due for renewal.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub client_certificates: Vec<Certificate>,
    /// `None` unless the member writes the archive now.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub archive: Option<ArchiveProgress>,
    /// `None` for Go's etcd.
    pub report: Option<Report>,
    /// The member's clock, in milliseconds since 1970; `None` for Go's etcd.
    pub unix_ms: Option<i64>,
    /// The cluster that the response's header names.
    #[serde(skip)]
    pub cluster_id: Option<ClusterId>,
}

/// How far the writer of the archive has got. Times are by its clock, in milliseconds since 1970.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct ArchiveProgress {
    /// Its `--archive-url`.
    pub url: String,
    /// All that was acknowledged before this time can be restored; 0 if nothing can.
    pub safe_unix_ms: u64,
    /// The revision at that time.
    pub safe_revision: u64,
    /// Why the last attempt has failed; empty after a success.
    pub error: String,
    /// When the writer sent this response.
    pub unix_ms: u64,
    /// The lag in milliseconds at which the archive counts as behind.
    pub lag_max_ms: u64,
    /// The history that it writes; empty if it has chosen none yet.
    pub history: String,
    /// Whether a restore would take another cluster's history.
    pub is_ambiguous: bool,
    /// Whether another member should take over.
    pub is_failing: bool,
}

/// The progress and the database of a member.
#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct MemberStats {
    /// Index of the last applied entry.
    pub applied: LogIndex,
    /// Size of the database file.
    pub database_bytes: u64,
    /// Bytes in use within that file.
    pub used_bytes: u64,
    /// Bytes that count towards the quota.
    pub quota_used_bytes: u64,
    /// The quota; negative for none.
    pub quota_bytes: i64,
}

/// Why a member did not report its state.
#[derive(Debug)]
pub struct Silence {
    /// The error at its first URL.
    pub error: ClientError,
    /// Whether all its URLs refuse connections.
    pub is_refused: bool,
    /// When this member has last heard from it; `None` if it has not since its own start.
    pub since: Option<SystemTime>,
}

impl Handle {
    /// Asks a member for its state. If only another server responds at its URLs, returns that one's
    /// state: see [`Handle::is_status_of`].
    ///
    /// # Errors
    /// None of its URLs responds within a second.
    pub async fn status_of(&self, member: &Member) -> Result<PeerStatus, Silence> {
        if member.id == self.local() {
            return Ok(own(self).await);
        }

        let mut first_error = None;
        let mut stranger = None;
        let mut is_refused = !member.peer_urls.is_empty();
        for url in &member.peer_urls {
            match self.status_at(url).await {
                Ok(status) if self.is_status_of(member, &status) => {
                    self.transport().note_response(member.id);
                    return Ok(status);
                }
                // The member may still respond at one of its other URLs.
                Ok(status) => stranger = stranger.or(Some(status)),
                Err(error) => {
                    is_refused &= error.failure() == Fault::Refused;
                    first_error = first_error.or(Some(error));
                }
            }
        }
        if let Some(status) = stranger {
            return Ok(status);
        }

        let heard_at = self.transport().heard_at(member.id);
        let since = heard_at.and_then(|at| SystemTime::now().checked_sub(at.elapsed()));
        Err(Silence { error: first_error.unwrap_or(ClientError::NoUrl), is_refused, since })
    }

    /// Starts [`Handle::status_of`] on the executor. The connection is shared with other calls, so
    /// it must not depend on the caller's thread.
    pub fn spawn_status_of(
        &self,
        member: Member,
    ) -> impl Future<Output = Result<PeerStatus, Silence>> {
        let handle = self.clone();
        self.executor().spawn(Priority::Normal, async move { handle.status_of(&member).await })
    }

    /// Whether `status` can be from `member`, rather than from another server at its address.
    #[must_use]
    pub fn is_status_of(&self, member: &Member, status: &PeerStatus) -> bool {
        status.cluster_id.is_none_or(|id| id == self.cluster_id())
            && status.report.as_ref().is_none_or(|report| report.id == member.id.0)
    }

    /// Returns the state of whichever server responds at a peer URL.
    pub(super) async fn status_at(&self, url: &str) -> Result<PeerStatus, ClientError> {
        let calls = &self.inner().calls;
        let malformed = |error: serde_json::Error| ClientError::Malformed {
            url: url.to_owned(),
            reason: error.to_string(),
        };

        let response = calls.call(url, &Call::get(PATH), TIMEOUT).await?;
        if response.status == StatusCode::OK {
            let status = serde_json::from_slice(&response.body).map_err(malformed)?;
            return Ok(PeerStatus { cluster_id: response.cluster_id(), ..status });
        }

        // An etch member that waits before it starts responds with this status.
        if response.status == StatusCode::SERVICE_UNAVAILABLE {
            let text = "the member runs, but has not started; its /readyz says why".to_owned();
            return Err(ClientError::Refused {
                url: url.to_owned(),
                status: response.status,
                text,
            });
        }

        // Go's etcd does not serve the status path, so ask only for its version and cluster ID.
        let response = calls.call(url, &Call::get("/version"), TIMEOUT).await?;
        let versions: ServerVersions = serde_json::from_slice(&response.body).map_err(malformed)?;
        let cluster_id = calls.call(url, &Call::get("/members"), TIMEOUT).await?.cluster_id();
        Ok(PeerStatus { version: versions.etcdserver, cluster_id, ..PeerStatus::default() })
    }
}

/// Returns the state of this member.
pub(crate) async fn own(handle: &Handle) -> PeerStatus {
    let status = handle.status().await;
    let stats = MemberStats {
        applied: status.applied,
        database_bytes: status.db_size,
        used_bytes: status.db_size_in_use,
        quota_used_bytes: handle.quota_used_bytes(),
        quota_bytes: handle.options().quota_bytes,
    };
    let certificates = handle.certificates();

    PeerStatus {
        version: handle.client_version(),
        stats: Some(stats),
        certificates: certificates.own,
        client_certificates: certificates.of_clients,
        archive: archive_progress(handle),
        report: Some(report::own(handle, &status).await),
        unix_ms: SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_millis().try_into().ok(),
        cluster_id: Some(status.cluster_id),
    }
}

fn archive_progress(handle: &Handle) -> Option<ArchiveProgress> {
    let status = handle.archive_status().filter(|status| status.is_writer)?;
    Some(ArchiveProgress {
        url: handle.options().archive.as_ref()?.url.clone(),
        safe_unix_ms: status.safe.until_ms,
        safe_revision: status.safe.revision,
        error: status.error,
        unix_ms: status.unix_ms,
        lag_max_ms: status.lag_max.as_secs() * 1_000,
        history: status.history.map(|id| id.to_string()).unwrap_or_default(),
        is_ambiguous: status.is_ambiguous,
        is_failing: status.is_failing,
    })
}
