//! Futures that are dropped and created again, or left unpolled.

use etch_client::futures_util::{FutureExt as _, StreamExt as _};

use super::link::Link;
use super::*;

/// Polls a new future once every few milliseconds, which is the least that a `select!` loop does.
async fn impatiently<T>(mut future: impl AsyncFnMut() -> T) -> T {
    let began = Instant::now();
    let mut polls = tokio::time::interval(Duration::from_millis(2));
    loop {
        if let Some(output) = future().now_or_never() {
            return output;
        }
        assert!(began.elapsed() < TIMEOUT, "no progress");
        polls.tick().await;
    }
}

fn user_of(url: &str) -> Client {
    let user = Some(User::Password { name: "u".to_owned(), password: "p".to_owned() });
    Client::new(Config { user, ..Config::new(vec![url.to_owned()]) }).expect("a client")
}

/// Ends each watch after one event.
fn flapping(call: &Call) -> Reply {
    match call.method.as_str() {
        "Authenticate" => Reply::message(&AuthenticateResponse::default()),
        "Watch" => Reply::Send(vec![created(), changes(&[start_revision(call).max(5)])]),
        "Snapshot" => Reply::Send(vec![padding(20_000); 3]),
        _ => works(call),
    }
}

#[tokio::test]
async fn a_watcher_logs_in_and_reconnects_although_next_is_repeatedly_cancelled() {
    let link = Link::to(Member::start(flapping).await);
    let mut watcher = user_of(&link.url).watch(WatchCreateRequest::default());
    for revision in 5..8 {
        assert_eq!(impatiently(async || next_revisions(&mut watcher).await).await, [revision]);
    }
    assert_eq!(link.member.calls_of("Watch").len(), 3);
}

#[tokio::test]
async fn cancelling_next_loses_no_events_or_snapshot_chunks() {
    let link = Link::to(Member::start(flapping).await);
    let client = user_of(&link.url);
    let mut events = client.events(WatchCreateRequest::default());
    for revision in 5..8 {
        let event = impatiently(async || events.next().await).await.unwrap().unwrap();
        assert_eq!(event.kv.unwrap().mod_revision, revision);
    }
    let mut snapshot = client.snapshot().await.unwrap();
    for has_more in [true, true, true, false] {
        assert_eq!(impatiently(async || snapshot.next().await).await.unwrap().is_some(), has_more);
    }
}

#[tokio::test]
async fn a_repeatedly_cancelled_login_is_sent_only_once() {
    let cases = [
        (flapping as fn(&Call) -> Reply, true),
        (|_| Reply::Refuse(Code::Unimplemented, "no users"), true),
        (|_| Reply::Refuse(Code::InvalidArgument, "wrong password"), false),
    ];
    for (reply, is_ok) in cases {
        let link = Link::to(Member::start(reply).await);
        let client = user_of(&link.url);
        assert_eq!(impatiently(async || client.authenticate().await).await.is_ok(), is_ok);
        assert_eq!(link.member.methods(), ["Authenticate"]);
    }
}

#[tokio::test]
async fn a_stream_left_unpolled_during_login_does_not_block_a_get() {
    let member = Member::start(flapping).await;
    let client = user_of(&member.url).with_time_limit(Some(TIMEOUT));
    let mut pages = client.pages(RangeRequest::default());
    assert!(pages.next().now_or_never().is_none());
    client.get("k").await.unwrap();
}

#[tokio::test]
async fn a_mirror_reloads_after_compaction_although_waiting_is_repeatedly_cancelled() {
    let revision = std::sync::atomic::AtomicI64::new(1);
    let member = Member::start(move |call| {
        if call.method == "Watch" {
            return Reply::message(&WatchResponse {
                canceled: true,
                compact_revision: 9,
                ..Default::default()
            });
        }
        let revision = revision.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
        let header = Some(ResponseHeader { revision, ..Default::default() });
        Reply::message(&RangeResponse { header, ..Default::default() })
    });
    let link = Link::to(member.await);
    let mirror = client(&[&link.url]).mirror("").await.unwrap();
    impatiently(async || mirror.wait_for(|state| state.revision > 1).await).await.unwrap();
}
