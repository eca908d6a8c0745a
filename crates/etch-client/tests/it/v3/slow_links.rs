//! A member whose bytes are moving is alive, and one whose bytes have stopped is not.

use etch_client::{Txn, compare};

use super::link::Link;
use super::*;

/// Takes longer than a health check may.
const LARGE_BYTES: usize = 700_000;
/// Takes longer than the keepalive time and timeout together.
const HUGE_BYTES: usize = 1_700_000;

/// Three members that respond with messages of these sizes.
async fn cluster(sizes: &'static [usize]) -> (Vec<Link>, Client) {
    let mut links = Vec::new();
    for _ in 0..3 {
        let member = Member::start(|call| {
            let messages = sizes.iter().copied().map(padding).collect();
            if call.method == "Watch" {
                Reply::SendAndHold(messages)
            } else {
                Reply::Send(messages)
            }
        });
        links.push(Link::to(member.await));
    }
    let mut config = Config::new(links.iter().map(|link| link.url.clone()).collect());
    config.keep_alive_timeout = Duration::from_secs(2);
    (links, Client::new(config).expect("a client"))
}

/// The link that has carried the only call so far, once it has carried this many bytes.
async fn used(links: &[Link], bytes: usize) -> &Link {
    let waits = links.iter().map(|link| Box::pin(link.carried(bytes)));
    &links[futures_util::future::select_all(waits).await.1]
}

/// Returns the name of the case, unless it succeeds with this number of requests.
async fn case<T>(
    name: &str,
    sizes: &'static [usize],
    requests: usize,
    run: impl AsyncFnOnce(&[Link], Client) -> Result<T, Error>,
) -> Option<String> {
    let (links, client) = cluster(sizes).await;
    let result = tokio::time::timeout(2 * TIMEOUT, run(&links, client)).await;
    let result = result.map(|result| result.map(drop));
    let sent: usize = links.iter().map(|link| link.member.calls().len()).sum();
    let has_passed = matches!(result, Ok(Ok(()))) && sent == requests;
    (!has_passed).then(|| format!("{name}: {result:?} after {sent} requests"))
}

/// The cases mostly wait, so they run side by side.
#[tokio::test]
async fn slow_transfers_complete_and_only_silent_connections_are_abandoned() {
    let watch = |client: Client| client.watch(WatchCreateRequest::default());
    let failures: [_; 9] = tokio::join!(
        case("get", &[LARGE_BYTES], 1, async |_, client| client.get("k").await),
        case("snapshot", &[LARGE_BYTES], 1, async |_, client| client.snapshot().await),
        case("watch", &[LARGE_BYTES], 1, async |_, client| watch(client).next().await),
        case("large comparison", &[0], 1, async |_, client| {
            Txn::new().when(compare::absent(vec![1; LARGE_BYTES])).commit(&client).await
        }),
        case("put", &[0], 1, async |_, client| client.put_value("k", vec![1; HUGE_BYTES]).await),
        case("unread snapshots", &[0, HUGE_BYTES / 2], 2, async |links, client| {
            let client = client.only(&links[0].url);
            let snapshots = tokio::try_join!(client.snapshot(), client.snapshot())?;
            links[0].carried(HUGE_BYTES).await;
            for mut snapshot in <[_; 2]>::from(snapshots) {
                while snapshot.next().await?.is_some() {}
            }
            Ok(())
        }),
        case("cut get", &[100_000], 2, async |links, client| {
            let client = client.with_time_limit(Some(Duration::from_secs(10)));
            tokio::join!(client.get("k"), async { used(links, 30_000).await.cut() }).0
        }),
        case("cut watch", &[1000], 2, async |links, client| {
            let mut watcher = watch(client);
            watcher.next().await?;
            used(links, 1000).await.cut();
            watcher.next().await
        }),
        case("cut put", &[0], 0, async |links, client| {
            let put = client.put_value("k", vec![1; HUGE_BYTES]);
            let result = tokio::join!(put, async { used(links, 30_000).await.cut() }).0;
            assert!(result.is_err_and(|error| error.is_passing() && !error.is_unsent()));
            Ok(())
        }),
    )
    .into();
    assert_eq!(Vec::from_iter(failures.into_iter().flatten()), [""; 0]);
}
