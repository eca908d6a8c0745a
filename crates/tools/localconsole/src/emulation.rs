//! Implements `etch.Browse` with etcd's API, for members that run Go's etcd.
//!
//! Never:      invents what etcd does not record: times and authors stay empty.
//! Source:     docs/reference/console-api.md.

mod events;
mod history;
mod keys;
mod leases;
mod rights;
mod scan;

use std::sync::Arc;

use bytes::Bytes;
use etch_client::etcdserverpb::{MemberListRequest, MoveLeaderRequest, RangeRequest};
use etch_client::{Client, Reason, Status};
use proto::etch as pb;
use rpc::raw::{decode, encode};

use crate::Result;
use crate::upstream::Member;
use events::Feeds;
pub(crate) use rights::is_unauthorized;
use rights::{Rights, RightsCache};

/// etcd's defaults. Its API does not report the configured values.
const TXN_OPS_MAX: i64 = 128;
const REQUEST_MAX_BYTES: i64 = 3 << 19;
/// How many requests one call has in flight.
const CONCURRENCY: usize = 8;

pub(crate) struct Emulation {
    cluster: Client,
    pub(crate) rights: RightsCache,
    feeds: Feeds,
}

/// A member's keys, as far as the user may read them.
struct Store {
    client: Client,
    /// The revision when the call began, or 0 if the user may read nothing.
    revision: i64,
    rights: Arc<Rights>,
}

impl Store {
    /// Waits for all acknowledged writes, so that the call's other reads can be serializable.
    /// Without a leader, the page shows what the member has.
    async fn open(member: &Member, rights: Arc<Rights>) -> Result<Self> {
        let mut store = Self { client: member.client.clone(), revision: 0, rights };
        if let Some(span) = store.rights.readable.first() {
            let request = RangeRequest {
                key: scan::range_of(span).key,
                count_only: true,
                serializable: !member.has_leader,
                ..RangeRequest::default()
            };
            store.revision = store.client.range(request).await?.header.unwrap_or_default().revision;
        }
        Ok(store)
    }
}

/// The field with which any request selects the v2 store.
#[derive(serde::Deserialize)]
struct StoreChoice {
    v2: bool,
}

impl Emulation {
    pub(crate) fn new(cluster: Client, user: String) -> Self {
        Self { cluster, rights: RightsCache::new(user), feeds: Feeds::default() }
    }

    pub(crate) async fn session(&self, client: &Client) -> Result<pb::SessionResponse> {
        // `Status` would name the leader, but some releases allow it only to root.
        let path = "/etcdserverpb.Cluster/MemberList";
        let (list, has_leader) = match client.requiring_leader().relay(path, Bytes::new()).await {
            Err(error) if error.is(Reason::NoLeader) => {
                (client.member_list(MemberListRequest::default()).await?, false)
            }
            list => (decode(&list?)?, true),
        };
        let id = list.header.unwrap_or_default().member_id;
        let name =
            list.members.into_iter().find(|it| it.id == id).map(|it| it.name).unwrap_or_default();
        let member = Member { client: client.clone(), name, is_go: true, has_leader };
        Ok(pb::SessionResponse {
            v3: Some(self.rights.current(&member).await?.message()),
            v2: None,
            member_name: member.name,
            has_leader,
            max_txn_ops: TXN_OPS_MAX,
            max_request_bytes: REQUEST_MAX_BYTES,
            dns: None,
        })
    }

    /// Handles the method with this gateway path. `json` is the request as the page has sent it.
    pub(crate) async fn call(
        &self,
        member: &Member,
        name: &str,
        request: &Bytes,
        json: &[u8],
    ) -> Result<Bytes> {
        if serde_json::from_slice(json).is_ok_and(|choice: StoreChoice| choice.v2) {
            return Err(Status::unimplemented("etch: etcdctl console shows only v3").into());
        }
        let outcome = Box::pin(self.dispatch(member, name, request, json)).await;
        if outcome.as_ref().is_err_and(is_unauthorized) {
            self.rights.expire().await;
        }
        outcome
    }

    async fn dispatch(
        &self,
        member: &Member,
        name: &str,
        request: &Bytes,
        json: &[u8],
    ) -> Result<Bytes> {
        let store = &Store::open(member, self.rights.current(member).await?).await?;
        Ok(match name {
            "etch/children" => encode(&keys::children(store, decode(request)?).await?),
            "etch/find" => encode(&keys::find(store, decode(request)?).await?),
            "etch/summary" => encode(&keys::summary(store, decode(request)?).await?),
            "etch/history" => encode(&history::history(store, decode(request)?).await?),
            "etch/decode" => encode(&history::decode(store, decode(request)?).await?),
            "etch/leases" => encode(&leases::list(store, decode(request)?).await?),
            "etch/permitted" => encode(&rights::permitted(&store.client, decode(request)?).await?),
            "etch/events" => {
                let poll = serde_json::from_slice(json)
                    .map_err(|error| Status::invalid_argument(error.to_string()))?;
                encode(&self.feeds.poll(&self.cluster, store, poll, decode(request)?).await?)
            }
            "etch/make-leader" => encode(&make_leader(&store.client, decode(request)?).await?),
            "etch/archive" => encode(&pb::ArchiveStatusResponse::default()),
            _ => return Err(Status::unimplemented("etch: Go's etcd lacks this method").into()),
        })
    }
}

/// Only the leader accepts `MoveLeader`.
async fn make_leader(
    client: &Client,
    request: pb::MakeLeaderRequest,
) -> Result<pb::MakeLeaderResponse> {
    let status = client.status(Default::default()).await?;
    let leader = if status.header.is_some_and(|it| it.member_id == status.leader) {
        client.clone()
    } else {
        let members = client.member_list(MemberListRequest::default()).await?.members;
        let leader = members.iter().find(|it| it.id == status.leader);
        let leader = leader.ok_or_else(|| Status::unavailable("etcdserver: no leader"))?;
        client.reach_member(leader, &members).await?
    };
    leader.move_leader(MoveLeaderRequest { target_id: request.id }).await?;
    Ok(pb::MakeLeaderResponse {})
}

/// Converts a count or size for a message.
fn number(value: usize) -> i64 {
    i64::try_from(value).unwrap_or(i64::MAX)
}
