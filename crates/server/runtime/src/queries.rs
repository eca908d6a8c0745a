//! Runs the steps' queries: calls to peers, and hashes on a read thread.
//!
//! Never:      retries a query, or acts on a response.
//! Source:     docs/decisions/0046-one-member-two-drivers.md.

use bytes::Bytes;
use http::{HeaderValue, StatusCode};
use joining::Presence;
use member::message::{Peer, PeerArchive, Query};
use membership::Member;
use membership::json::members_from_json;
use mvcc::HashReply;
use peers::client::Call;
use serde::Deserialize;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use types::Revision;

use crate::handle::Handle;
use crate::peer_api::{hash, hello, status};

/// Runs queries concurrently until the member stops. The steps limit their number.
pub(crate) async fn respond_to_all(handle: Handle, mut queries: mpsc::UnboundedReceiver<Query>) {
    let mut running = JoinSet::new();
    loop {
        tokio::select! {
            Some(query) = queries.recv() => drop(running.spawn(respond(handle.clone(), query))),
            Some(_) = running.join_next() => {}
            _ = handle.stopped() => return,
        }
    }
}

async fn respond(handle: Handle, query: Query) {
    match query {
        Query::Version(peer, to) => {
            let versions = handle.transport().client().get_version(&peer.urls, peer.timeout).await;
            give(to, versions.ok().map(|versions| versions.etcdserver));
        }
        Query::Members(peer, to) => give(to, members_of(&handle, &peer).await),
        Query::Hash(peer, revision, to) => give(to, hash_of(&handle, &peer, revision).await),
        Query::OwnHash(to) => {
            give(to, Some(hash::for_peers(&handle, Revision::ZERO).await.map(|(own, _)| own)));
        }
        Query::Archive(peer, to) => give(to, archive_of(&handle, &peer).await),
        Query::Presence(peer, to) => give(to, presence_at(&handle, &peer).await),
        Query::IsConnected(id, to) => {
            give(to, Some(handle.transport().active_since(id).is_some()));
        }
    }
}

/// Sends a response to the step. If `response` is `None`, the sender `to` is dropped, which tells
/// the step that its query failed.
fn give<T>(to: oneshot::Sender<T>, response: Option<T>) {
    if let Some(response) = response {
        drop(to.send(response));
    }
}

async fn members_of(handle: &Handle, peer: &Peer) -> Option<Vec<Member>> {
    members_from_json(&call_peer(handle, peer, &Call::get("/members")).await?).ok()
}

/// Returns the presence from the first of the peer's URLs that responds.
pub(crate) async fn presence_at(handle: &Handle, peer: &Peer) -> Option<Presence> {
    if peer.id == handle.local() {
        return Some(hello::presence(handle));
    }

    for url in &peer.urls {
        match handle.inner().calls.call(url, &Call::get(hello::PRESENCE_PATH), peer.timeout).await {
            // Go's etcd does not have this path, but its response shows that it runs.
            Ok(response) if response.status == StatusCode::NOT_FOUND => {
                return Some(Presence::default());
            }
            Ok(response) => return serde_json::from_slice(&response.body).ok(),
            Err(_) => {}
        }
    }
    None
}

async fn archive_of(handle: &Handle, peer: &Peer) -> Option<PeerArchive> {
    let body = call_peer(handle, peer, &Call::get(status::PATH)).await?;
    let status = serde_json::from_slice::<status::PeerStatus>(&body).ok()?;
    let progress = status.archive.unwrap_or_default();

    // A member that was restarted as another cluster responds too, but has no raft connection.
    handle.transport().active_since(peer.id)?;

    Some(PeerArchive {
        is_failing: progress.is_failing,
        history: archive::HistoryId::parse(&progress.history),
        unix_ms: status.unix_ms?.try_into().ok()?,
    })
}

async fn hash_of(handle: &Handle, peer: &Peer, revision: Revision) -> Option<HashReply> {
    #[derive(Default, Deserialize)]
    #[serde(default)]
    struct Body {
        hash: u32,
        compact_revision: i64,
        etch: bool,
    }

    let body = format!(r#"{{"revision":{revision},"etch":true}}"#).into();
    let mut call = Call { body, ..Call::get(hash::PATH) };
    let cluster_id = HeaderValue::try_from(handle.cluster_id().to_string()).ok()?;
    call.headers.insert("x-etcd-cluster-id", cluster_id);

    let response = call_peer(handle, peer, &call).await?;
    let Body { hash, compact_revision, etch } = serde_json::from_slice(&response).ok()?;
    Some(HashReply {
        hash,
        compact_revision: Revision(compact_revision),
        hash_revision: revision,
        may_be_ambiguous: !etch,
    })
}

/// Returns the body from the first URL at which the call succeeds.
async fn call_peer(handle: &Handle, peer: &Peer, call: &Call) -> Option<Bytes> {
    for url in &peer.urls {
        let response = handle.inner().calls.call(url, call, peer.timeout).await;
        if let Ok(response) = response
            && response.status == StatusCode::OK
        {
            return Some(response.body);
        }
    }
    None
}
