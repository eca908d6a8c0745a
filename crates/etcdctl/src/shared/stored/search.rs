//! `get --search`: lets the server search, if it is etch. Otherwise, etcdctl reads all keys and searches them itself.

use cli::{Flag, Kind, Stop, note};
use etch_client::browse::{FindRequest, PageEntry};
use etch_client::etcdserverpb::RangeRequest;
use etch_client::mvccpb::KeyValue;
use etch_client::{Client, RangeResponse, SearchRequest, prefix_end};
use futures_util::TryStreamExt as _;

use crate::shared::session::{BAD_ARGUMENTS, failed};
use crate::shared::v2_keys;

pub(crate) const SEARCH: Flag = Flag::new(
    &["search"],
    Kind::Text,
    "find keys with the prefix <key> whose name or value contains this text",
);

/// Finds key-value pairs in a range. If the request has no end, its key is taken as a prefix. Pairs
/// are passed to `found` as they arrive; the returned response contains only the header, the count,
/// and whether there are more pairs.
pub(crate) async fn search(
    client: &Client,
    text: &[u8],
    mut request: RangeRequest,
    found: &mut dyn FnMut(Vec<KeyValue>) -> Result<(), Stop>,
) -> Result<RangeResponse, Stop> {
    check(&request)?;
    if request.range_end.is_empty() {
        request.range_end = prefix_end(&request.key).into();
        // Keys cannot be empty, so the lowest possible key is a single zero byte.
        if request.key.is_empty() {
            request.key = vec![0].into();
        }
    }
    let asked = SearchRequest {
        key: request.key.clone(),
        range_end: request.range_end.clone(),
        text: text.to_vec().into(),
        limit: request.limit,
        revision: request.revision,
        serializable: request.serializable,
        keys_only: request.keys_only,
    };
    let Some(mut search) = client.search(asked).await.map_err(failed)? else {
        note(
            "this server cannot search: etcdctl reads all keys of the range and searches them itself",
        );
        return search_here(client, text, request, found).await;
    };
    let mut response = RangeResponse::default();
    while let Some(part) = search.next().await.map_err(failed)? {
        (response.header, response.more) = (part.header, part.more);
        response.count += count(&part.kvs);
        found(part.kvs)?;
    }
    Ok(response)
}

/// Like [`search`], for the v2 keys under the request's key. Indexes stand in for revisions.
pub(crate) async fn search_v2(
    client: &Client,
    text: &[u8],
    request: RangeRequest,
    found: &mut dyn FnMut(Vec<KeyValue>) -> Result<(), Stop>,
) -> Result<RangeResponse, Stop> {
    check(&request)?;
    let pattern = String::from_utf8(text.to_vec())
        .map_err(|_| Stop::error(BAD_ARGUMENTS, "--search must be UTF-8 for v2 keys"))?;
    let wanted = FindRequest {
        pattern,
        searches_values: true,
        with_values: !request.keys_only,
        ..FindRequest::default()
    };

    // An empty prefix has become the lowest possible key.
    let prefix = request.key.strip_prefix(&[0]).unwrap_or(&request.key);
    let mut pages = v2_keys::Pages::open(client, prefix, wanted).await?;
    let mut response = RangeResponse::default();
    while let Some(mut entries) = pages.next().await? {
        if request.limit > 0 {
            let room = usize::try_from(request.limit - response.count).unwrap_or(0);
            response.more = entries.len() > room;
            entries.truncate(room);
        }
        let pair = |PageEntry { key, value, mod_revision, .. }| KeyValue {
            key,
            value,
            mod_revision,
            ..KeyValue::default()
        };
        let kvs: Vec<KeyValue> = entries.into_iter().map(pair).collect();
        response.count += count(&kvs);
        found(kvs)?;
        if response.more {
            break;
        }
    }
    Ok(response)
}

/// Refuses the options that a search does not support.
fn check(request: &RangeRequest) -> Result<(), Stop> {
    let bounds = [
        request.min_mod_revision,
        request.max_mod_revision,
        request.min_create_revision,
        request.max_create_revision,
    ];
    if request.sort_order != 0 || request.count_only || bounds != [0; 4] {
        let text = "`--search` cannot be combined with `--order`, `--sort-by`, `--count-only` or \
                    the revision filters";
        return Err(Stop::error(BAD_ARGUMENTS, text));
    }
    Ok(())
}

async fn search_here(
    client: &Client,
    text: &[u8],
    request: RangeRequest,
    found: &mut dyn FnMut(Vec<KeyValue>) -> Result<(), Stop>,
) -> Result<RangeResponse, Stop> {
    let (is_keys_only, limit) = (request.keys_only, request.limit);
    let mut pages = client.pages(RangeRequest { keys_only: false, limit: 0, ..request });
    let mut response = RangeResponse::default();
    while let Some(page) = pages.try_next().await.map_err(failed)? {
        response.header = response.header.or(page.header);
        let contains = |bytes: &[u8]| bytes.windows(text.len()).any(|part| part == text);
        let mut kvs = page.kvs;
        kvs.retain(|pair| contains(&pair.key) || contains(&pair.value));
        if limit > 0 {
            kvs.truncate(usize::try_from(limit - response.count).unwrap_or(0));
        }
        if is_keys_only {
            kvs.iter_mut().for_each(|pair| pair.value.clear());
        }
        response.count += count(&kvs);
        found(kvs)?;
        if limit > 0 && response.count >= limit {
            response.more = true;
            break;
        }
    }
    Ok(response)
}

fn count(kvs: &[KeyValue]) -> i64 {
    i64::try_from(kvs.len()).unwrap_or(i64::MAX)
}
