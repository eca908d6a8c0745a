//! Streams that the application does not read must not delay anything else.

use etch_client::futures_util::{FutureExt as _, StreamExt as _};

use super::*;

/// Reads the key "small" and a whole snapshot, while each other request gets `messages`.
async fn beside<T>(count: usize, messages: Vec<Vec<u8>>, open: impl AsyncFn(&Client) -> T) {
    let member = Member::start(move |call| match call.method.as_str() {
        "Range" if call.read::<RangeRequest>().key == "small" => works(call),
        _ => Reply::Send(messages.clone()),
    })
    .await;
    let client = client(&[&member.url]);
    let test = async {
        let mut unread = Vec::new();
        for _ in 0..count {
            unread.push(open(&client).await);
            client.get("small").await.expect("a response");
        }
        let mut snapshot = client.snapshot().await.expect("a snapshot");
        while snapshot.next().await.expect("a chunk").is_some() {}
    };
    tokio::time::timeout(3 * TIMEOUT, test).await.expect("in time");
}

async fn watch(client: &Client) -> Watcher {
    let mut watcher = client.watch(WatchCreateRequest::default());
    watcher.next().await.expect("a response");
    watcher
}

fn large() -> Vec<Vec<u8>> {
    vec![padding(100_000); 13]
}

#[tokio::test]
async fn unread_watches_on_several_connections_block_no_get_or_snapshot() {
    beside(70, large(), watch).await;
}

/// The HTTP/2 library closes a connection that holds too many small frames.
#[tokio::test]
async fn unread_watches_with_many_small_responses_block_no_get_or_snapshot() {
    beside(3, vec![padding(20); 15_000], watch).await;
}

#[tokio::test]
async fn unread_snapshots_and_searches_block_no_get_or_other_snapshot() {
    beside(12, large(), async |client| client.snapshot().await.unwrap()).await;
    beside(12, large(), async |client| client.search(SearchRequest::default()).await.unwrap())
        .await;
}

#[tokio::test]
async fn unread_range_pages_block_no_get_or_snapshot() {
    let open = async |client: &Client| {
        let mut pages = client.pages(RangeRequest::default());
        assert!(pages.next().now_or_never().is_none());
        pages
    };
    beside(12, vec![padding(1_500_000)], open).await;
}
