//! Finds out which programs the other members run, for the few log entries and tokens that releases
//! of etcd treat differently.
//!
//! Owns:       the last answer of each peer.
//! Invariants: a peer is asked again after it has reconnected, because only then can its program
//!             have changed. A peer that is not connected is not asked.
//! Source:     mixed-versions.md.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use bytes::Bytes;
use http::{HeaderMap, Method, StatusCode};
use membership::Member;
use tokio::sync::Mutex;
use transport::client::Call;
use transport::{CallPool, Transport};
use types::NodeId;

/// A path on the peer port that only etch serves.
pub(crate) const ETCH_PATH: &str = "/etch";
/// Time limit for each request to a peer.
const TIMEOUT: Duration = Duration::from_secs(1);
/// How long a peer that did not answer is left alone, so that it does not delay every caller.
const RETRY_PAUSE: Duration = Duration::from_secs(5);

/// The program that a member runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Release {
    /// This program.
    Etch,
    /// Go etcd with these major, minor and patch numbers. etch 0.1 looks like Go etcd too.
    Go([u16; 3]),
    /// The member has not answered.
    Unknown,
}

/// The release of each peer, and when the peer was asked for it.
#[derive(Default)]
pub(crate) struct Releases(Mutex<BTreeMap<NodeId, (Release, Instant)>>);

impl Releases {
    /// Returns the releases of `peers`. One that is down counts with its last answer.
    pub(crate) async fn of(
        &self,
        peers: BTreeMap<NodeId, Member>,
        transport: &Transport,
        calls: &CallPool,
    ) -> Vec<Release> {
        let mut known = self.0.lock().await;
        known.retain(|id, _| peers.contains_key(id));
        for (id, peer) in &peers {
            let Some(connected) = transport.active_since(*id) else { continue };
            let is_outdated = known.get(id).is_none_or(|(release, asked)| {
                *asked < connected
                    || (*release == Release::Unknown && asked.elapsed() > RETRY_PAUSE)
            });
            if is_outdated {
                let asked = Instant::now();
                let release = Self::ask(transport, calls, &peer.peer_urls).await;
                known.insert(*id, (release.unwrap_or(Release::Unknown), asked));
            }
        }
        peers.keys().map(|id| known.get(id).map_or(Release::Unknown, |known| known.0)).collect()
    }

    async fn ask(transport: &Transport, calls: &CallPool, urls: &[String]) -> Option<Release> {
        let path = ETCH_PATH.to_owned();
        let call =
            Call { method: Method::GET, path, headers: HeaderMap::new(), body: Bytes::new() };
        for url in urls {
            let Ok(answer) = calls.call(url, &call, TIMEOUT).await else { continue };
            if answer.status == StatusCode::OK {
                return Some(Release::Etch);
            }
            let version = transport
                .client()
                .get_version(std::slice::from_ref(url), TIMEOUT)
                .await
                .ok()?
                .etcdserver;
            let mut numbers = version.split(['.', '-', '+']).map_while(|part| part.parse().ok());
            return Some(Release::Go([numbers.next()?, numbers.next()?, numbers.next()?]));
        }
        None
    }
}
