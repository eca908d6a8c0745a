//! `/etch/status` on the peer port: what a member tells the console of another one.

use std::time::Duration;

use http::StatusCode;
use membership::Member;
use peers::PeerReply;
use peers::client::{Call, ServerVersions};
use serde::{Deserialize, Serialize};

use crate::handle::Handle;
use crate::peer_api::hash;

pub(crate) const PATH: &str = "/etch/status";
/// How long a peer may take to answer at each of its URLs.
const TIMEOUT: Duration = Duration::from_secs(1);

/// The state of a member.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct PeerStatus {
    /// The version of etcd that the member announces.
    pub version: String,
    /// `None` for a member that runs Go's etcd.
    #[serde(rename = "figures")]
    pub stats: Option<MemberStats>,
}

/// The progress and the database of a member.
#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct MemberStats {
    /// Index of the last applied entry.
    pub applied: u64,
    /// Size of the database file.
    pub database_bytes: u64,
    /// Bytes in use within that file.
    pub used_bytes: u64,
    /// The quota; negative for none.
    pub quota_bytes: i64,
}

impl Handle {
    /// Asks a member for its state. Returns `None` if none of its URLs answers within a second.
    pub async fn status_of(&self, member: &Member) -> Option<PeerStatus> {
        if member.id == self.local() {
            return Some(own(self));
        }
        let calls = &self.inner().calls;
        for url in &member.peer_urls {
            let Ok(answer) = calls.call(url, &Call::get(PATH), TIMEOUT).await else { continue };
            if answer.status == StatusCode::OK {
                return serde_json::from_slice(&answer.body).ok();
            }
            let answer = calls.call(url, &Call::get("/version"), TIMEOUT).await.ok()?;
            let versions: ServerVersions = serde_json::from_slice(&answer.body).ok()?;
            return Some(PeerStatus { version: versions.etcdserver, stats: None });
        }
        None
    }
}

pub(crate) fn answer(handle: &Handle) -> PeerReply {
    let json = serde_json::to_vec(&own(handle)).expect("numbers and text are JSON");
    hash::reply(StatusCode::OK, "application/json", json, "")
}

fn own(handle: &Handle) -> PeerStatus {
    let status = handle.status();
    let stats = MemberStats {
        applied: status.applied.0,
        database_bytes: status.db_size,
        used_bytes: status.db_size_in_use,
        quota_bytes: handle.options().quota_bytes,
    };
    PeerStatus { version: handle.announced_version(), stats: Some(stats) }
}
