//! Adds a prefix to the keys in requests, and strips it from the keys in responses.

use bytes::{Buf as _, Bytes};
use etch_client::response_op::Response;
use etch_client::{
    DeleteRangeResponse, PutResponse, RangeResponse, SearchRequest, SearchResponse, TxnResponse,
    prefix_end,
};
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{
    DeleteRangeRequest, LeaseTimeToLiveResponse, PutRequest, RangeRequest, TxnRequest,
};
use proto::mvccpb::KeyValue;
use proto::v3electionpb::{
    CampaignRequest, CampaignResponse, LeaderKey, LeaderRequest, ProclaimRequest, ResignRequest,
};
use proto::v3lockpb::{LockRequest, LockResponse, UnlockRequest};
use rpc::raw::edit;
use tonic::Status;

use crate::kv::{DELETE, PUT, RANGE, TXN, each_operation};

const RANGE_STREAM: &str = "/etcdserverpb.KV/RangeStream";
const TIME_TO_LIVE: &str = "/etcdserverpb.Lease/LeaseTimeToLive";
const SEARCH: &str = "/etch.Search/Search";
/// The services that only etch has. Apart from the search, they know nothing of a namespace.
const OWN_SERVICES: &str = "/etch.";
const LOCK: &str = "/v3lockpb.Lock/Lock";
const UNLOCK: &str = "/v3lockpb.Lock/Unlock";
const CAMPAIGN: &str = "/v3electionpb.Election/Campaign";
const PROCLAIM: &str = "/v3electionpb.Election/Proclaim";
const RESIGN: &str = "/v3electionpb.Election/Resign";
const LEADER: &str = "/v3electionpb.Election/Leader";
const OBSERVE: &str = "/v3electionpb.Election/Observe";

/// The prefix. An empty one changes nothing.
#[derive(Clone)]
pub(crate) struct Namespace(Bytes);

impl Namespace {
    pub(crate) fn new(prefix: Vec<u8>) -> Self {
        Self(prefix.into())
    }

    pub(crate) fn request(&self, path: &str, bytes: Bytes) -> Result<Bytes, Status> {
        match path {
            _ if self.0.is_empty() => Ok(bytes),
            RANGE | RANGE_STREAM => edit(&bytes, |it: &mut RangeRequest| {
                self.add_to_range(&mut it.key, &mut it.range_end)
            }),
            PUT => edit(&bytes, |it: &mut PutRequest| self.add_to_key(&mut it.key)),
            DELETE => edit(&bytes, |it: &mut DeleteRangeRequest| {
                self.add_to_range(&mut it.key, &mut it.range_end)
            }),
            TXN => edit(&bytes, |it| self.add_to_txn(it)),
            SEARCH => {
                edit(&bytes, |it: &mut SearchRequest| self.confine(&mut it.key, &mut it.range_end))
            }
            LOCK => edit(&bytes, |it: &mut LockRequest| self.add(&mut it.name)),
            UNLOCK => edit(&bytes, |it: &mut UnlockRequest| self.add_to_key(&mut it.key)),
            CAMPAIGN => edit(&bytes, |it: &mut CampaignRequest| self.add(&mut it.name)),
            PROCLAIM => edit(&bytes, |it: &mut ProclaimRequest| self.add_to_leader(&mut it.leader)),
            RESIGN => edit(&bytes, |it: &mut ResignRequest| self.add_to_leader(&mut it.leader)),
            LEADER | OBSERVE => edit(&bytes, |it: &mut LeaderRequest| self.add(&mut it.name)),
            _ if path.starts_with(OWN_SERVICES) => {
                let service = path.split('/').nth(1).unwrap_or_default();
                let text = format!("etch: a proxy with a namespace does not serve {service}");
                Err(Status::unimplemented(text))
            }
            _ => Ok(bytes),
        }
    }

    pub(crate) fn respond(&self, path: &str, bytes: Bytes) -> Result<Bytes, Status> {
        match path {
            _ if self.0.is_empty() => Ok(bytes),
            RANGE => edit(&bytes, |it: &mut RangeResponse| self.strip_pairs(&mut it.kvs)),
            RANGE_STREAM => edit(&bytes, |it: &mut RangeChunk| {
                self.strip_pairs(it.range.iter_mut().flat_map(|it| &mut it.kvs))
            }),
            // All three consist of a header and one pair.
            PUT | LEADER | OBSERVE => {
                edit(&bytes, |it: &mut PutResponse| self.strip_pairs(&mut it.prev_kv))
            }
            DELETE => {
                edit(&bytes, |it: &mut DeleteRangeResponse| self.strip_pairs(&mut it.prev_kvs))
            }
            TXN => edit(&bytes, |it| self.strip_txn(it)),
            SEARCH => edit(&bytes, |it: &mut SearchResponse| self.strip_pairs(&mut it.kvs)),
            LOCK => edit(&bytes, |it: &mut LockResponse| self.strip(&mut it.key)),
            CAMPAIGN => edit(&bytes, |it: &mut CampaignResponse| {
                if let Some(leader) = &mut it.leader {
                    self.strip(&mut leader.name);
                    self.strip(&mut leader.key);
                }
            }),
            TIME_TO_LIVE => edit(&bytes, |it: &mut LeaseTimeToLiveResponse| {
                it.keys.retain(|key| key.starts_with(&self.0));
                it.keys.iter_mut().for_each(|key| self.strip(key));
            }),
            _ => Ok(bytes),
        }
    }

    /// Moves a range into the namespace. An open-ended range stops at the end of the namespace.
    pub(crate) fn confine(&self, key: &mut Bytes, end: &mut Bytes) {
        self.add(key);
        if **end == [0] {
            *end = prefix_end(&self.0).into();
        } else {
            self.add_to_key(end);
        }
    }

    pub(crate) fn strip_pairs<'a>(&self, pairs: impl IntoIterator<Item = &'a mut KeyValue>) {
        pairs.into_iter().for_each(|pair| self.strip(&mut pair.key));
    }

    fn add(&self, name: &mut Bytes) {
        *name = [&self.0[..], name].concat().into();
    }

    /// An empty key stays empty, so that the member refuses it.
    fn add_to_key(&self, key: &mut Bytes) {
        if !key.is_empty() {
            self.add(key);
        }
    }

    fn add_to_range(&self, key: &mut Bytes, end: &mut Bytes) {
        if !key.is_empty() || !end.is_empty() {
            self.confine(key, end);
        }
    }

    fn add_to_leader(&self, leader: &mut Option<LeaderKey>) {
        if let Some(leader) = leader {
            self.add(&mut leader.name);
            self.add_to_key(&mut leader.key);
        }
    }

    fn add_to_txn(&self, txn: &mut TxnRequest) {
        let add_to_compares = |txn: &mut TxnRequest| {
            txn.compare.iter_mut().for_each(|it| self.add_to_range(&mut it.key, &mut it.range_end));
        };
        add_to_compares(txn);
        each_operation(txn, &mut |operation| match operation {
            Request::RequestRange(it) => self.add_to_range(&mut it.key, &mut it.range_end),
            Request::RequestPut(it) => self.add_to_key(&mut it.key),
            Request::RequestDeleteRange(it) => self.add_to_range(&mut it.key, &mut it.range_end),
            Request::RequestTxn(it) => add_to_compares(it),
        });
    }

    fn strip(&self, key: &mut Bytes) {
        if key.starts_with(&self.0) {
            key.advance(self.0.len());
        }
    }

    fn strip_txn(&self, txn: &mut TxnResponse) {
        for response in txn.responses.iter_mut().flat_map(|it| &mut it.response) {
            match response {
                Response::Range(it) => self.strip_pairs(&mut it.kvs),
                Response::Put(it) => self.strip_pairs(&mut it.prev_kv),
                Response::DeleteRange(it) => self.strip_pairs(&mut it.prev_kvs),
                Response::Txn(it) => self.strip_txn(it),
            }
        }
    }
}

/// A response of `RangeStream`, with decoded pairs.
#[derive(prost::Message)]
struct RangeChunk {
    #[prost(message, optional, tag = "1")]
    range: Option<RangeResponse>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn browse_requests_are_refused_when_a_namespace_is_set() {
        let passes = |prefix: &str| {
            Namespace::new(prefix.into()).request("/etch.Browse/Find", Bytes::new()).is_ok()
        };
        assert!(passes("") && !passes("app/"));
    }
}
