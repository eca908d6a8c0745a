//! The gRPC proxy and the Rust client behind servers that limit the streams of a connection.

use std::net::SocketAddr;

use e2e::v3::typed::{create, events};
use e2e::v3::{Stream, TIMEOUT};
use e2e::{Client, Cluster, Process, Program, Proxy, eventually, nginx};
use etch_client::{Session, WatchResponse};
use proto::etcdserverpb::WatchCreateRequest;
use proto::v3lockpb::{LockRequest, LockResponse, UnlockRequest, UnlockResponse};

/// More than any limit here.
const COUNT: i64 = 140;

/// Returns the address of a member with a low limit, or of nginx in front of an ordinary one.
fn limited(uses_nginx: bool) -> (SocketAddr, Option<Process>, Cluster) {
    let streams = if uses_nginx { "10000" } else { "8" };
    let options = [("max-concurrent-streams", streams), ("unsafe-no-fsync", "true")];
    let cluster = Cluster::with_options("stream-limits", &[Program::Ours], &options);
    let member = cluster.member(0).client();
    if !uses_nginx {
        return (member, None, cluster);
    }
    let address = SocketAddr::from((cluster.addresses().claim(), 2379));
    (address, Some(nginx::start(address, member, cluster.directory().path(), "")), cluster)
}

fn proxy_for(server: SocketAddr, cluster: &Cluster) -> Proxy {
    Proxy::start("grpc-proxy", cluster, &["--endpoints", &server.to_string()])
}

#[test]
fn watches_renewals_and_locks_beyond_the_limit_block_no_call_of_the_proxy() {
    for uses_nginx in [false, true] {
        let (server, _nginx, cluster) = limited(uses_nginx);
        let proxy = proxy_for(server, &cluster);
        let client = Client::new(proxy.address);
        let past = client.put("other", "");

        // A watch that starts in the past stays on a stream of its own.
        let watch = |(number, start)| client.watch(format!("k{number}"), "", start);
        let starts = (0..COUNT).flat_map(|number| [(number, 0), (number, past)]);
        let mut watches: Vec<_> = starts.map(watch).collect();

        let renew = |id| {
            client.grant_with_id(id, 600).expect("a lease");
            let mut renewals = client.keep_alive(&[]);
            renewals.send(id);
            assert_eq!(renewals.response().ttl, 600);
            renewals
        };
        let _renewals: Vec<_> = (1..=COUNT).map(renew).collect();

        let lock = |lease| {
            let mut call = client.stream("/v3lockpb.Lock/Lock", &[]);
            call.send(&LockRequest { name: "lock".into(), lease });
            call.half_close();
            call
        };
        let held: LockResponse = lock(1).next();
        let _waiters: Vec<Stream> = (2..=COUNT).map(lock).collect();
        eventually("all waiters", TIMEOUT, || (client.count("lock/") == Ok(COUNT)).then_some(()));
        let unlock = UnlockRequest { key: held.key };
        client.unary::<UnlockResponse>("/v3lockpb.Lock/Unlock", &unlock).expect("unlock");

        for (number, pair) in watches.chunks_mut(2).enumerate() {
            let revision = client.put(format!("k{number}"), "");
            pair.iter_mut().for_each(|watch| assert_eq!(events(watch)[0].mod_revision, revision));
        }
    }
}

#[test]
fn no_write_fails_when_nginx_replaces_the_connection_of_the_proxy() {
    let (server, _nginx, cluster) = limited(true);
    let proxy = proxy_for(server, &cluster);
    let client = Client::new(proxy.address);
    let before = client.revision();

    // It does so after 1,000 requests.
    std::thread::scope(|scope| {
        for _ in 0..32 {
            scope.spawn(|| (0..100).for_each(|_| _ = client.put("k", "")));
        }
    });
    assert_eq!(client.revision(), before + 3_200);
}

#[test]
fn watches_continue_when_nginx_ends_a_stream_for_its_size() {
    let (server, _nginx, cluster) = limited(true);
    let proxy = proxy_for(server, &cluster);
    let client = Client::new(proxy.address);
    let mut innocent = client.watch("k", "", 0);

    // That watch can now continue only if the proxy knows that it has missed nothing so far.
    client.put("other", "");
    client.compact(client.put("other", "")).expect("a compaction");

    // nginx allows 1 MiB for all requests of a stream.
    let long_key = |number| format!("{number:010000}");
    (0..250).for_each(|number| drop(client.watch(long_key(number), "", 0)));
    let mut many = client.watch("other", "", 0);
    for number in 0..250 {
        many.send(&create(long_key(number), "", 0));
        let created: WatchResponse = many.next();
        assert!(created.created && !created.canceled, "{created:?}");
    }

    let revisions = [client.put("k", ""), client.put(long_key(7), "")];
    assert_eq!([&mut innocent, &mut many].map(|it| events(it)[0].mod_revision), revisions);
}

#[test]
fn watches_and_sessions_beyond_the_limit_block_no_call_of_the_rust_client() {
    for uses_nginx in [false, true] {
        let (server, _nginx, _cluster) = limited(uses_nginx);
        let test = async {
            let client =
                etch_client::Client::new(etch_client::Config::new(vec![server.to_string()]))?;

            // They all open at once, before any connection has shown the limit.
            let watch = async |_| {
                let mut watcher =
                    client.watch(WatchCreateRequest { key: "k".into(), ..Default::default() });
                watcher.next().await.map(|_| watcher)
            };
            let watchers =
                etch_client::futures_util::future::try_join_all((0..COUNT).map(watch)).await?;

            let mut renewals = Vec::new();
            for _ in 0..COUNT {
                let session = Session::new(&client, 600).await?;
                let mut keep_alive = client.keep_alive(session.lease());
                keep_alive.renew().await?;
                renewals.push((session, keep_alive));
            }

            client.put_value("k", "v").await?;
            for mut watcher in watchers {
                assert_eq!(watcher.next().await?.events.len(), 1);
            }
            Ok::<_, etch_client::Error>(())
        };
        let runtime = tokio::runtime::Runtime::new().expect("a runtime");
        let outcome = runtime.block_on(async { tokio::time::timeout(2 * TIMEOUT, test).await });
        outcome.expect("in time").expect("no error");
    }
}
