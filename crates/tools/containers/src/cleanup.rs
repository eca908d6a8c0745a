//! `-cleanup`: finds and removes the entries that an earlier run has left behind.

use std::time::Duration;

use discovery::Store;
use etch_client::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use etch_client::etcdserverpb::request_op::Request;
use etch_client::etcdserverpb::{Compare, DeleteRangeRequest, RangeRequest, RequestOp, TxnRequest};
use etch_client::v2::{Delete, Error, Get};
use etch_client::{Client, op};
use futures_util::TryStreamExt as _;

use crate::backend::Backend;

/// Maximum number of entries that one scan returns.
const FOUND_MAX: usize = 200_000;
/// Timeout for a v2 request.
const V2_TIME: Duration = Duration::from_secs(10);

/// An entry of a container on this host. It is removed only if it has not changed since it was read.
#[derive(Debug)]
pub(crate) struct Found {
    pub(crate) key: String,
    version: Version,
}

#[derive(Debug)]
enum Version {
    V2 { index: u64 },
    V3 { revision: i64 },
}

/// Finds the entries of the host with this name and address.
pub(crate) async fn find(
    client: &Client,
    backend: &Backend,
    (name, address): (&str, &str),
) -> Result<Vec<Found>, String> {
    let mut found = Vec::new();
    let mut consider = |key: String, value: &[u8], version| {
        if found.len() < FOUND_MAX && backend.is_of_host(&key, value, name, address) {
            found.push(Found { key, version });
        }
    };
    let prefix = format!("{}/", backend.root);
    if backend.store != Store::V2 {
        let range = RangeRequest { keys_only: backend.has_plain_ids(), ..op::get_prefix(&prefix) };
        let mut pages = client.pages(range);
        while let Some(page) = pages.try_next().await.map_err(|error| error.to_string())? {
            for pair in page.kvs {
                let Ok(key) = String::from_utf8(pair.key.to_vec()) else { continue };
                consider(key, &pair.value, Version::V3 { revision: pair.mod_revision });
            }
        }
    }
    let mut nodes = Vec::new();
    if backend.store != Store::V3 {
        let all = Get { recursive: true, quorum: true, ..Get::default() };
        let read = async { client.v2_as_user()?.keys().get(&prefix, all).await };
        match etch_client::v2::within(V2_TIME, read).await {
            Ok(response) => nodes.push(response.node),
            Err(error @ (Error::Unavailable(_) | Error::Failed(_) | Error::DeadlineExceeded)) => {
                return Err(error.to_string());
            }
            // The directory does not exist, or v2 is not served to this user.
            Err(_) => {}
        }
    }
    while let Some(node) = nodes.pop() {
        if !node.dir {
            consider(node.key, node.value.as_bytes(), Version::V2 { index: node.modified_index });
        }
        nodes.extend(node.nodes.unwrap_or_default());
    }
    Ok(found)
}

/// Removes an entry. Returns `false` if it has changed or is gone.
pub(crate) async fn remove(
    client: &Client,
    Found { key, version }: &Found,
) -> Result<bool, String> {
    match *version {
        Version::V2 { index } => {
            let how = Delete { prev_index: index, ..Delete::default() };
            let delete = async { client.v2_as_user()?.keys().delete(key, how).await };
            match etch_client::v2::within(V2_TIME, delete).await {
                Ok(_) => Ok(true),
                Err(Error::Key(error)) if matches!(error.code, 100 | 101) => Ok(false),
                Err(error) => Err(error.to_string()),
            }
        }
        Version::V3 { revision } => {
            let is_unchanged = Compare {
                key: key.clone().into(),
                result: CompareResult::Equal.into(),
                target: CompareTarget::Mod.into(),
                target_union: Some(TargetUnion::ModRevision(revision)),
                ..Compare::default()
            };
            let delete = DeleteRangeRequest { key: key.clone().into(), ..Default::default() };
            let success = vec![RequestOp { request: Some(Request::RequestDeleteRange(delete)) }];
            let request = TxnRequest { compare: vec![is_unchanged], success, failure: Vec::new() };
            client.txn(request).await.map(|it| it.succeeded).map_err(|error| error.to_string())
        }
    }
}
