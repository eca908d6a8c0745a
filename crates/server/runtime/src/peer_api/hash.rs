//! `/members/hashkv` on the peer port, used by the corruption checks of other members.

use http::StatusCode;
use mvcc::HashReply;
use peers::{PeerReply, PeerRequest};
use serde::Deserialize;
use types::{EtcdError, Revision};

use crate::handle::Handle;
use crate::peer_api::replies::{cluster_reply, text};

pub(crate) const PATH: &str = "/members/hashkv";

#[derive(Deserialize)]
struct Body {
    #[serde(default)]
    revision: i64,
    /// Whether the caller hashes as etch does. The response then says the same about this member.
    #[serde(default)]
    etch: bool,
}

/// Responds to a request for `/members/hashkv`. Returns `None` if the request is for any other
/// path.
pub(crate) async fn respond(handle: &Handle, request: PeerRequest) -> Option<PeerReply> {
    if request.parts.uri.path() != PATH {
        return None;
    }

    // A request that names no cluster is accepted.
    let named = request.parts.headers.get("x-etcd-cluster-id").and_then(|id| id.to_str().ok());
    let own = handle.cluster_id().to_string();
    if named.is_some_and(|id| !id.is_empty() && id != own) {
        return Some(text(StatusCode::PRECONDITION_FAILED, "cluster ID mismatch"));
    }
    let Ok(body) = serde_json::from_slice::<Body>(&request.body) else {
        return Some(text(StatusCode::BAD_REQUEST, "error unmarshalling request"));
    };

    Some(match for_peers(handle, Revision(body.revision)).await {
        // Go's etcd may hash a compacted store without keys differently, and would report
        // corruption. Its checks skip a peer that responds with an error.
        Ok((hash, _)) if hash.may_be_ambiguous && !body.etch => {
            text(StatusCode::CONFLICT, "hashes of an empty, compacted store are not comparable")
        }
        // Go asks for revision 0 only after a compaction at 0. It then mistakes that compaction's
        // hash for its current one, and would blame this member for having compacted.
        Ok((hash, _)) if body.revision == 0 && hash.compact_revision >= Revision::ZERO => {
            text(StatusCode::CONFLICT, "hashes at revision 0 are not comparable")
        }
        Ok((hash, current)) => {
            let json = hash_json(&body, current, hash);
            cluster_reply(handle.cluster_id(), "application/json", json)
        }
        Err(EtcdError::Compacted) => {
            text(StatusCode::BAD_REQUEST, "mvcc: required revision has been compacted")
        }
        Err(EtcdError::FutureRev) => {
            text(StatusCode::BAD_REQUEST, "mvcc: required revision is a future revision")
        }
        Err(other) => text(StatusCode::INTERNAL_SERVER_ERROR, other.text()),
    })
}

/// Like [`Handle::hash_kv`], but prefers the hash of a compaction at this revision.
pub(crate) async fn for_peers(
    handle: &Handle,
    revision: Revision,
) -> Result<(HashReply, Revision), EtcdError> {
    let current = handle.with_machine(|machine| machine.store().current_revision()).await;
    let wanted = if revision == Revision::ZERO { current } else { revision };
    match handle.inner().shared.compaction_hashes.for_peers(wanted) {
        Some(hash) => Ok((hash, current)),
        None => handle.hash_kv(revision).await,
    }
}

/// Builds the JSON body of the reply. Fields with the value zero are omitted, as by Go's encoder.
fn hash_json(request: &Body, revision: Revision, reply: HashReply) -> String {
    let HashReply { hash, compact_revision, .. } = reply;
    let mut json = format!(r#"{{"header":{{"revision":{revision}}}"#);
    if hash != 0 {
        json.push_str(&format!(r#","hash":{hash}"#));
    }
    if compact_revision != Revision::ZERO {
        json.push_str(&format!(r#","compact_revision":{compact_revision}"#));
    }
    if request.etch {
        json.push_str(r#","etch":true"#);
    }
    json.push('}');
    json
}
