//! Tests the v3 client with members that fail in different ways.

mod auth_disabled;
mod cancellation;
mod continuity;
mod link;
mod member;
mod slow_links;
mod unread;

use std::time::{Duration, Instant};

use etch_client::etcdserverpb::{
    AuthenticateRequest, AuthenticateResponse, LeaseKeepAliveRequest, LeaseKeepAliveResponse,
    PutRequest, RangeRequest, RequestOp, ResponseHeader, TxnRequest, WatchCreateRequest,
    WatchRequest, request_op::Request, watch_request::RequestUnion,
};
use etch_client::mvccpb::KeyValue;
use etch_client::{
    Client, Config, Error, Event, PutResponse, RangeResponse, SearchRequest, TxnResponse, User,
    WatchResponse, Watcher,
};
use member::{Call, Member, Reply};
use prost::Message as _;
use tonic::Code;

/// Request timeout.
const TIMEOUT: Duration = Duration::from_secs(20);
/// An address at which connections are refused.
const NOBODY: &str = "http://127.94.1.1:1";

fn client(endpoints: &[&str]) -> Client {
    let endpoints = endpoints.iter().map(|url| (*url).to_owned()).collect();
    Client::new(Config::new(endpoints)).expect("a client").with_time_limit(Some(TIMEOUT))
}

/// Answers range requests and puts.
fn works(call: &Call) -> Reply {
    match call.method.as_str() {
        "Range" => Reply::message(&RangeResponse { count: 1, ..RangeResponse::default() }),
        "Put" => Reply::message(&PutResponse::default()),
        "Txn" => Reply::message(&TxnResponse::default()),
        other => panic!("no answer to {other}"),
    }
}

/// Tests that the client requests one new token when the user's first token has expired.
#[tokio::test]
async fn concurrent_requests_share_one_login_and_a_fixed_token_is_not_renewed() {
    let member = Member::start(|call| match (call.method.as_str(), call.token.as_str()) {
        ("Authenticate", _) => {
            let AuthenticateRequest { name, password } = call.read();
            assert_eq!((name.as_str(), password.as_str()), ("u", "p:w"));
            let token = if call.token.is_empty() { "new" } else { "other" }.to_owned();
            Reply::message(&AuthenticateResponse { token, ..Default::default() })
        }
        (_, "old") => Reply::Refuse(Code::Unauthenticated, "etcdserver: invalid auth token"),
        _ => works(call),
    })
    .await;
    let mut config = Config::new(vec![member.url.clone()]);
    config.user = Some(User::Password { name: "u".to_owned(), password: "p:w".to_owned() });
    let client = Client::new(config.clone()).unwrap();
    // Many concurrent requests must request only one token.
    let reads = (0..8).map(|_| {
        let client = client.clone();
        tokio::spawn(async move { client.range(RangeRequest::default()).await.unwrap() })
    });
    for read in reads.collect::<Vec<_>>() {
        read.await.unwrap();
    }
    let is_authentication = |method: &&String| *method == "Authenticate";
    assert_eq!(member.methods().iter().filter(is_authentication).count(), 1);
    assert!(
        member.calls().iter().filter(|call| call.method == "Range").all(|it| it.token == "new")
    );
    // A token that was not requested with a password cannot be renewed.
    config.user = Some(User::Token("old".to_owned()));
    let refused = Client::new(config).unwrap().put(PutRequest::default()).await.unwrap_err();
    assert_eq!(refused.to_string(), "etcdserver: invalid auth token");
}

#[tokio::test]
async fn an_invalid_token_error_causes_a_new_login_and_a_retry() {
    let tokens = std::sync::atomic::AtomicU32::new(0);
    let member = Member::start(move |call| match (call.method.as_str(), call.token.as_str()) {
        ("Authenticate", _) => {
            let number = tokens.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
            let token = format!("token{number}");
            Reply::message(&AuthenticateResponse { token, ..Default::default() })
        }
        (_, "token0") => Reply::Refuse(Code::Unauthenticated, "etcdserver: invalid auth token"),
        _ => works(call),
    })
    .await;
    let mut config = Config::new(vec![member.url.clone()]);
    config.user = Some(User::Password { name: "u".to_owned(), password: "p".to_owned() });
    let client = Client::new(config).unwrap();
    // A member that refuses a request has not carried it out, so even a put may be repeated.
    client.put(PutRequest::default()).await.unwrap();
    client.put(PutRequest::default()).await.unwrap();
    assert_eq!(member.methods(), ["Authenticate", "Put", "Authenticate", "Put", "Put"]);
}

#[tokio::test]
async fn a_put_that_may_have_been_applied_is_not_retried() {
    let broken = Member::start(|_| Reply::HangUp).await;
    let other = Member::start(works).await;
    let client = client(&[&broken.url, &other.url]);
    let error = client.put(PutRequest::default()).await.unwrap_err();
    assert_eq!((error.code(), error.is_unsent()), (Some(Code::Unavailable), false), "{error}");
    assert_eq!((broken.methods(), other.methods()), (vec!["Put".to_owned()], vec![]));
    // Reads may be repeated, even if a member may have carried them out.
    let client = self::client(&[&broken.url, &other.url]);
    client.range(RangeRequest::default()).await.unwrap();
    assert_eq!(
        (&broken.methods()[1..], other.methods()),
        (&["Range".to_owned()][..], vec!["Range".to_owned()])
    );
    // Transactions may be repeated only if they do nothing but read.
    let put = RequestOp { request: Some(Request::RequestPut(PutRequest::default())) };
    let writing = TxnRequest { success: vec![put], ..TxnRequest::default() };
    for (request, is_repeated) in [(writing, false), (TxnRequest::default(), true)] {
        let client = self::client(&[&broken.url, &other.url]);
        assert_eq!(client.txn(request).await.is_ok(), is_repeated);
    }
}

#[tokio::test]
async fn a_put_fails_over_when_the_first_endpoint_is_unreachable() {
    let member = Member::start(works).await;
    let client = client(&[NOBODY, &member.url]);
    client.put(PutRequest::default()).await.unwrap();
    assert_eq!(member.methods(), ["Put"]);
}

const LEARNER: &str = "etcdserver: rpc not supported for learner";

#[tokio::test]
async fn a_put_avoids_members_that_cannot_write() {
    let states: [fn(&Call) -> Reply; 5] = [
        |_| Reply::Silence,
        |_| Reply::HangUp,
        |_| Reply::Refuse(Code::Unavailable, LEARNER),
        |_| Reply::Refuse(Code::FailedPrecondition, LEARNER),
        |_| Reply::Refuse(Code::Unavailable, "etcdserver: no leader"),
    ];
    for (first, second) in states.into_iter().flat_map(|first| states.map(|it| (first, it))) {
        let members = [
            Member::with_checks(first).await,
            Member::with_checks(second).await,
            Member::start(works).await,
        ];
        client(&members.each_ref().map(|it| &*it.url)).put(PutRequest::default()).await.unwrap();
        assert_eq!(members.map(|it| it.calls().len()), [0, 0, 1]);
    }
}

#[tokio::test]
async fn a_read_with_only_learner_endpoints_returns_the_learner_error() {
    let learner = Member::with_checks(|_| Reply::Refuse(Code::Unavailable, LEARNER)).await;
    let error = client(&[&learner.url]).range(RangeRequest::default()).await.unwrap_err();
    assert_eq!(error.to_string(), LEARNER);
}

#[tokio::test]
async fn when_a_member_hangs_reads_fail_over_but_writes_are_not_resent() {
    let run = async |is_write: bool| {
        let is_paused = std::sync::atomic::AtomicBool::new(false);
        let pause = move || is_paused.swap(true, std::sync::atomic::Ordering::Relaxed);
        let first = Member::with_checks(
            move |_| if pause() { Reply::Silence } else { Reply::message(&()) },
        )
        .await;
        let second = Member::start(works).await;
        let client = client(&[&first.url, &second.url]);
        if is_write {
            drop(client.with_time_limit(Some(Duration::from_secs(4))).put_value("k", "v").await);
            assert_eq!(first.calls().len() + second.calls().len(), 1);
        } else {
            client.get("k").await.unwrap();
        }
    };
    tokio::join!(run(false), run(true));
}

/// Trying a dead member can take the full time limit for connections, so it has to be tried last.
#[tokio::test]
async fn later_requests_avoid_a_member_that_was_unavailable() {
    let (dead, member) = (
        Member::start(|_| Reply::Refuse(Code::Unavailable, "no")).await,
        Member::start(works).await,
    );
    let client = client(&[&dead.url, &member.url]);
    for _ in 0..20 {
        client.range(RangeRequest::default()).await.unwrap();
    }
    assert_eq!((dead.calls().len(), member.calls().len()), (1, 20));
}

#[tokio::test]
async fn silent_or_unreachable_endpoints_exceed_the_deadline() {
    let silent = Member::start(|_| Reply::Silence).await;
    let limit = Some(Duration::from_millis(300));
    let began = Instant::now();
    for (url, reason) in [(silent.url.as_str(), None), (NOBODY, Some("connection refused"))] {
        let client = client(&[url]).with_time_limit(limit);
        let error = client.range(RangeRequest::default()).await.unwrap_err();
        assert_eq!(error.to_string(), "context deadline exceeded");
        let failure = error.connection_failure();
        assert_eq!(failure.is_some(), reason.is_some(), "{failure:?}");
        assert!(failure.unwrap_or_default().contains(reason.unwrap_or_default()));
    }
    assert!(began.elapsed() < Duration::from_secs(5));
}

#[tokio::test]
async fn a_request_that_is_too_large_is_not_sent() {
    let member = Member::start(works).await;
    let mut config = Config::new(vec![member.url.clone()]);
    config.request_max_bytes = 10;
    let request = PutRequest { value: vec![b'x'; 100].into(), ..PutRequest::default() };
    let error = Client::new(config).unwrap().put(request).await.unwrap_err();
    let expected = "rpc error: code = ResourceExhausted desc = trying to send message larger than max \
                    (102 vs. 10)";
    assert_eq!((error.to_string().as_str(), member.calls().len()), (expected, 0));
}

/// Encodes a response with one event for each revision.
fn changes(revisions: &[i64]) -> Vec<u8> {
    let event = |revision: &i64| Event {
        kv: Some(KeyValue { mod_revision: *revision, ..KeyValue::default() }),
        ..Event::default()
    };
    let header = ResponseHeader { revision: 9, ..ResponseHeader::default() };
    let events = revisions.iter().map(event).collect();
    WatchResponse { header: Some(header), events, ..WatchResponse::default() }.encode_to_vec()
}

/// Encodes a message of any type that has only an unknown field of this size.
fn padding(bytes: usize) -> Vec<u8> {
    let mut message = Vec::new();
    prost::encoding::bytes::encode(1000, &bytes::Bytes::from(vec![0; bytes]), &mut message);
    message
}

fn created() -> Vec<u8> {
    let header = ResponseHeader { revision: 4, ..ResponseHeader::default() };
    WatchResponse { header: Some(header), created: true, ..WatchResponse::default() }
        .encode_to_vec()
}

/// Starts a member that gives this reply to each watch.
async fn watched(reply: fn() -> Reply) -> Member {
    Member::start(move |call| if call.method == "Watch" { reply() } else { works(call) }).await
}

async fn next_revisions(watcher: &mut Watcher) -> Vec<i64> {
    loop {
        let response = watcher.next().await.expect("a response");
        if !response.created {
            let pairs = response.events.iter().filter_map(|event| event.kv.as_ref());
            return pairs.map(|pair| pair.mod_revision).collect();
        }
    }
}

fn start_revision(call: &Call) -> i64 {
    match call.read::<WatchRequest>().request_union {
        Some(RequestUnion::CreateRequest(request)) => request.start_revision,
        other => panic!("no watch: {other:?}"),
    }
}

#[tokio::test]
async fn a_watch_resumes_after_its_last_event_on_another_member() {
    let first = watched(|| Reply::SendAndHold(vec![created(), changes(&[5, 6])])).await;
    let second = watched(|| Reply::SendAndHold(vec![created(), changes(&[7])])).await;
    let client = client(&[&first.url, &second.url]);
    let mut watcher = client.watch(WatchCreateRequest::default());
    assert_eq!(next_revisions(&mut watcher).await, [5, 6]);
    let begun = first.calls();
    drop(first);
    assert_eq!(next_revisions(&mut watcher).await, [7]);
    let starts =
        begun.iter().chain(&second.calls_of("Watch")).map(start_revision).collect::<Vec<_>>();
    assert_eq!(starts, [0, 7]);
}

/// Events that happen during a failover must not be lost, even if the watch has not received any
/// event yet.
#[tokio::test]
async fn a_watch_without_events_resumes_after_its_creation_revision() {
    let first = watched(|| Reply::SendAndHold(vec![created()])).await;
    let second = watched(|| Reply::SendAndHold(vec![created(), changes(&[5])])).await;
    let client = client(&[&first.url, &second.url]);
    let mut watcher = client.watch(WatchCreateRequest::default());
    assert!(watcher.next().await.unwrap().created);
    drop(first);
    assert_eq!(next_revisions(&mut watcher).await, [5]);
    assert_eq!(second.calls_of("Watch").iter().map(start_revision).collect::<Vec<_>>(), [5]);
}

/// If that member is hung, each attempt to use it blocks until a ping times out.
#[tokio::test]
async fn new_watches_avoid_the_member_that_closed_a_watch_stream() {
    let first = watched(|| Reply::Send(vec![created()])).await;
    let second = watched(|| Reply::SendAndHold(vec![created(), changes(&[5])])).await;
    let client = client(&[&first.url, &second.url]);
    for _ in 0..3 {
        assert_eq!(next_revisions(&mut client.watch(WatchCreateRequest::default())).await, [5]);
    }
    assert_eq!(first.calls().len(), 1);
}

#[tokio::test]
async fn a_watch_returns_a_permission_denied_error_to_the_caller() {
    let member = Member::start(|_| Reply::Refuse(Code::PermissionDenied, "no")).await;
    let mut watcher = client(&[&member.url]).watch(WatchCreateRequest::default());
    let error = watcher.next().await.unwrap_err();
    assert!(matches!(&error, Error::Refused(status) if status.code() == Code::PermissionDenied));
}

#[tokio::test]
async fn lease_renewal_fails_over_when_a_member_stops() {
    let response = |call: &Call| {
        let LeaseKeepAliveRequest { id } = call.read();
        let renewed = LeaseKeepAliveResponse { id, ttl: 60, ..LeaseKeepAliveResponse::default() };
        Reply::SendAndHold(vec![renewed.encode_to_vec()])
    };
    let (first, second) = (Member::start(response).await, Member::start(response).await);
    let mut keep_alive = client(&[&first.url, &second.url]).keep_alive(7);
    assert_eq!(keep_alive.renew().await.unwrap().id, 7);
    drop(first);
    assert_eq!(keep_alive.renew().await.unwrap().ttl, 60);
    assert_eq!(second.methods(), ["LeaseKeepAlive"]);
}

/// A member that hangs does not close its connection, so the client has to notice the missing
/// answer.
#[tokio::test]
async fn lease_renewal_fails_over_when_a_member_hangs() {
    let silent = Member::start(|_| Reply::Silence).await;
    let renewed = LeaseKeepAliveResponse { id: 7, ttl: 60, ..LeaseKeepAliveResponse::default() };
    let member = Member::start(move |_| Reply::message(&renewed)).await;
    let mut keep_alive = client(&[&silent.url, &member.url]).keep_alive(7);
    assert_eq!(keep_alive.renew().await.unwrap().ttl, 60);
    assert_eq!(silent.calls().len(), 1);
}

/// Starts a member that refuses the first token. It answers requests with other tokens by `response`.
async fn forgetful(refusal: fn() -> Reply, response: fn() -> Vec<u8>) -> (Member, Client) {
    let tokens = std::sync::atomic::AtomicU32::new(0);
    let member = Member::start(move |call| match (call.method.as_str(), call.token.as_str()) {
        ("Authenticate", _) => {
            let token =
                format!("token{}", tokens.fetch_add(1, std::sync::atomic::Ordering::Relaxed));
            Reply::message(&AuthenticateResponse { token, ..Default::default() })
        }
        (_, "token0") => refusal(),
        _ => Reply::Send(vec![response()]),
    })
    .await;
    let mut config = Config::new(vec![member.url.clone()]);
    config.user = Some(User::Password { name: "u".to_owned(), password: "p".to_owned() });
    (member, Client::new(config).expect("a client"))
}

fn canceled(reason: &str) -> Reply {
    let cancel_reason = format!("rpc error: code = Unknown desc = etcdserver: {reason}");
    Reply::message(&WatchResponse {
        created: true,
        canceled: true,
        cancel_reason,
        ..Default::default()
    })
}

#[tokio::test]
async fn each_stream_type_logs_in_again_when_its_token_is_rejected() {
    let refusal = || Reply::Refuse(Code::Unauthenticated, "etcdserver: invalid auth token");
    let (_member, client) = forgetful(refusal, Vec::new).await;
    assert!(client.snapshot().await.unwrap().next().await.unwrap().is_some());
    let (_member, client) = forgetful(refusal, Vec::new).await;
    let mut search = client.search(SearchRequest::default()).await.unwrap().unwrap();
    assert!(search.next().await.unwrap().is_some());
    let (_member, client) = forgetful(refusal, Vec::new).await;
    client.range_stream(RangeRequest::default()).await.unwrap();
    let (_member, client) = forgetful(refusal, Vec::new).await;
    client.keep_alive(7).renew().await.unwrap();
    for refusal in [refusal, || canceled("invalid auth token"), || canceled("permission denied")] {
        let (_member, client) = forgetful(refusal, created).await;
        let response = client.watch(WatchCreateRequest::default()).next().await.unwrap();
        assert!(response.created && !response.canceled, "{response:?}");
    }
}

#[tokio::test]
async fn a_watch_without_permission_ends_after_a_few_logins() {
    let member = Member::start(|call| match call.method.as_str() {
        "Authenticate" => Reply::message(&AuthenticateResponse::default()),
        _ => canceled("permission denied"),
    })
    .await;
    let mut config = Config::new(vec![member.url.clone()]);
    config.user = Some(User::Password { name: "u".to_owned(), password: "p".to_owned() });
    let mut watcher = Client::new(config).unwrap().watch(WatchCreateRequest::default());
    assert!(watcher.next().await.unwrap().canceled);
    assert_eq!(member.methods(), ["Authenticate", "Watch"].repeat(3));
}

/// A watch that catches up may get gigabytes in one response.
#[tokio::test]
async fn watch_fragments_are_reassembled_into_whole_revisions() {
    let member = Member::start(|_| {
        let fragment = |(mod_revision, fragment)| {
            let kv =
                KeyValue { mod_revision, value: vec![0; 3 << 20].into(), ..KeyValue::default() };
            let events = vec![Event { kv: Some(kv), ..Event::default() }];
            WatchResponse { events, fragment, ..WatchResponse::default() }.encode_to_vec()
        };
        let fragments = [(5, true), (6, true), (6, true), (6, true), (7, false)].map(fragment);
        Reply::SendAndHold([&[created()], &fragments[..]].concat())
    })
    .await;
    let mut watcher = client(&[&member.url]).watch(WatchCreateRequest::default());
    assert_eq!(next_revisions(&mut watcher).await, [5]);
    assert_eq!(next_revisions(&mut watcher).await, [6, 6, 6, 7]);
}

/// The system accepts connections to the listener, but nothing answers the TLS handshake.
#[tokio::test]
async fn unresponsive_endpoints_do_not_make_a_put_miss_its_deadline() {
    let silent = std::net::TcpListener::bind("127.94.1.2:0").unwrap();
    let silent = format!("https://{}", silent.local_addr().unwrap());
    let member = Member::start(works).await;
    let mut config = Config::new(vec![silent.clone(), silent.clone(), silent, member.url.clone()]);
    config.dial_timeout = TIMEOUT;
    let client = Client::new(config).unwrap().with_time_limit(Some(TIMEOUT));
    for _ in 0..4 {
        client.put(PutRequest::default()).await.unwrap();
    }
    assert_eq!(member.calls().len(), 4);
}

/// The kind of the earlier failure would tell the caller that the write had no effect.
#[tokio::test]
async fn a_write_sent_just_before_its_deadline_reports_a_timeout() {
    let is_first = std::sync::atomic::AtomicBool::new(true);
    let member = Member::start(move |call| match call.method.as_str() {
        "Authenticate" if is_first.swap(false, std::sync::atomic::Ordering::Relaxed) => {
            Reply::HangUp
        }
        "Authenticate" => Reply::message(&AuthenticateResponse::default()),
        _ => Reply::Silence,
    })
    .await;
    let user = Some(User::Password { name: "u".into(), password: "p".into() });
    let client = Client::new(Config { user, ..Config::new(vec![member.url.clone()]) }).unwrap();
    let client = client.with_time_limit(Some(Duration::from_millis(240)));
    let kind = client.put_value("k", "v").await.unwrap_err().kind();
    assert!(
        kind == etch_client::ErrorKind::Timeout || member.calls_of("Put").is_empty(),
        "{kind:?}"
    );
}
