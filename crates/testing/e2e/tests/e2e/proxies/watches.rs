//! Shared watches, with members that die and clients that do not read.

use e2e::v3::typed::{create, events};
use e2e::v3::{Stream, TIMEOUT};
use e2e::{Client, Cluster, Program, Proxy, eventually, metrics};
use etch_client::WatchResponse;
use nix::sys::signal::Signal;
use proto::etcdserverpb::watch_request::RequestUnion;
use proto::etcdserverpb::{
    LeaseKeepAliveRequest, LeaseKeepAliveResponse, WatchCancelRequest, WatchCreateRequest,
    WatchRequest,
};

use super::etcdctl;

/// Watches the key `k`, and returns the first response.
pub(super) fn watch(
    client: &Client,
    headers: &[(&str, &str)],
    start_revision: i64,
) -> (Stream, WatchResponse) {
    let mut stream = client.stream("/etcdserverpb.Watch/Watch", headers);
    let request = WatchCreateRequest {
        key: "k".into(),
        start_revision,
        fragment: true,
        ..Default::default()
    };
    let created = ask(&mut stream, RequestUnion::CreateRequest(request));
    (stream, created)
}

fn ask(stream: &mut Stream, request: RequestUnion) -> WatchResponse {
    stream.send(&WatchRequest { request_union: Some(request) });
    stream.next()
}

#[track_caller]
fn expect(stream: &mut Stream, revisions: &[i64]) {
    let mut seen = Vec::new();
    while seen.len() < revisions.len() {
        let events = stream.next::<WatchResponse>().events;
        seen.extend(events.into_iter().filter_map(|it| Some(it.kv?.mod_revision)));
    }
    assert_eq!(seen, revisions);
}

fn wait_shared(proxy: &Proxy, count: u64) {
    eventually("shared watches", TIMEOUT, || {
        (proxy.metric("watchers_coalescing") == count).then_some(())
    });
}

#[test]
fn watches_and_leases_survive_the_loss_of_a_member() {
    let mut cluster = Cluster::start("proxies", Program::Ours, 3);
    let leader = cluster.wait_leader(TIMEOUT);
    let victim = (leader + 1) % 3;
    let url = cluster.member(victim).client_url();
    let synced = Proxy::start(
        "grpc-proxy",
        &cluster,
        &["--endpoints", &url, "--endpoints-auto-sync-interval=100ms"],
    );
    synced.wait_log(&cluster.member(leader).client_url());
    // The first call of a proxy goes to its first endpoint.
    let endpoints = format!("{url},{}", cluster.member(leader).client_url());
    let [proxy, of_leases] =
        [(); 2].map(|()| Proxy::start("grpc-proxy", &cluster, &["--endpoints", &endpoints]));
    let (client, direct) = (Client::new(proxy.address), cluster.connect(leader));
    let mut streams = [(); 3].map(|()| watch(&client, &[], 0).0);
    wait_shared(&proxy, 2);
    let granted = etcdctl(synced.address, "lease grant 600");
    let id = i64::from_str_radix(granted.split(' ').nth(1).unwrap(), 16).unwrap();
    let mut lease =
        Client::new(of_leases.address).stream("/etcdserverpb.Lease/LeaseKeepAlive", &[]);
    let mut renew = || {
        lease.send(&LeaseKeepAliveRequest { id });
        assert_eq!(lease.next::<LeaseKeepAliveResponse>().ttl, 600);
    };
    let first = direct.put("k", "1");
    renew();
    cluster.member_mut(victim).kill9();
    let revisions = [first, direct.put("k", "2"), direct.put("k", "3")];
    renew();
    streams.iter_mut().for_each(|stream| expect(stream, &revisions));
    assert_eq!(etcdctl(synced.address, "get k"), "k\n3\n");
}

#[test]
fn the_proxy_refuses_watches_beyond_the_byte_limit_of_a_stream() {
    let cluster = Cluster::start("proxies", Program::Ours, 1);
    let proxy = Proxy::start("grpc-proxy", &cluster, &[]);
    let client = Client::new(proxy.address);
    let (mut stream, _) = watch(&client, &[], 0);
    let large = WatchCreateRequest { key: vec![b'k'; 1 << 20].into(), ..Default::default() };
    let create = |stream: &mut Stream| ask(stream, RequestUnion::CreateRequest(large.clone()));
    assert_eq!((0..20).position(|_| create(&mut stream).canceled), Some(15));
    let cancel = WatchCancelRequest { watch_id: 1 };
    assert!(ask(&mut stream, RequestUnion::CancelRequest(cancel)).canceled);
    assert!(!create(&mut stream).canceled);
}

#[test]
fn a_slow_watcher_does_not_delay_other_clients_and_misses_nothing() {
    let cluster = Cluster::start("proxies", Program::Ours, 1);
    let proxy = Proxy::start("grpc-proxy", &cluster, &[]);
    let [client, other] = [(); 2].map(|()| Client::new(proxy.address));
    let [mut quick, mut slow] = [&client, &other].map(|it| watch(it, &[], 0).0);
    wait_shared(&proxy, 1);
    let (value, mut revisions) = ("v".repeat(1 << 20), Vec::new());
    while proxy.metric("watchers_coalescing") == 1 {
        assert!(revisions.len() < 64, "the backlog has no limit");
        let revision = client.put("k", &value);
        expect(&mut quick, &[revision]);
        revisions.push(revision);
    }
    expect(&mut slow, &revisions);
    wait_shared(&proxy, 1);
    let last = client.put("k", "last");
    expect(&mut slow, &[last]);
    expect(&mut quick, &[last]);
    let progress = ask(&mut slow, RequestUnion::ProgressRequest(Default::default()));
    assert_eq!((progress.is_progress(), progress.header.unwrap().revision), (true, last));
    assert!(ask(&mut quick, RequestUnion::CancelRequest(Default::default())).canceled);
    etcdctl(proxy.address, &format!("compaction {last}"));
    assert_eq!(watch(&client, &[], 1).0.next::<WatchResponse>().compact_revision, last);
    drop(slow);
    metrics::wait_for(proxy.address, "etcd_debugging_mvcc_watcher_total 0");
}

fn member_gauge(cluster: &Cluster, name: &str) -> u64 {
    metrics::value(cluster.member(0).client(), &format!("etcd_debugging_mvcc_{name}_total"))
}

#[test]
fn the_watches_of_many_clients_take_one_stream_at_the_member() {
    let cluster = Cluster::start("proxies", Program::Ours, 1);
    let proxy = Proxy::start("grpc-proxy", &cluster, &[]);
    let client = Client::new(proxy.address);
    let first = client.put("all", "");

    // They start now, at the next revision, at a later one, and in the past.
    let starts = [0, first + 1, first + 2, first];
    let watch = |number: usize| client.watch("all", format!("k{}", number / 8), starts[number % 4]);
    let mut streams: Vec<_> = (0..200).map(watch).collect();
    let [second, third] = [(); 2].map(|()| client.put("all", ""));
    for (number, stream) in streams.iter_mut().enumerate() {
        expect(stream, &[first, second, third][[1, 1, 2, 0][number % 4]..]);
    }

    // A watch moves with its first response that is current.
    eventually("one stream", TIMEOUT, || {
        let revision = client.put("all", "");
        streams.iter_mut().for_each(|stream| expect(stream, &[revision]));
        let counts = ["watch_stream", "watcher"].map(|name| member_gauge(&cluster, name));
        (counts == [1, 25]).then_some(())
    });
    drop(streams);
    eventually("no stream", TIMEOUT, || {
        (member_gauge(&cluster, "watch_stream") == 0).then_some(())
    });
}

#[test]
fn watches_leave_a_frozen_member() {
    let mut cluster = Cluster::start("proxies", Program::Ours, 3);
    let leader = cluster.wait_leader(TIMEOUT);
    let victim = (leader + 1) % 3;
    let past = cluster.connect(leader).put("other", "");
    cluster.wait_applied();

    // The first call of a proxy goes to its first endpoint, and the others take turns.
    let endpoints = [victim, leader].map(|it| cluster.member(it).client_url()).join(",");
    let proxy = Proxy::start("grpc-proxy", &cluster, &["--endpoints", &endpoints]);
    let client = Client::new(proxy.address);
    let mut streams = Vec::from([0, past, past].map(|start| watch(&client, &[], start).0));

    cluster.member_mut(victim).signal(Signal::SIGSTOP);
    streams.extend([0, past, past].map(|start| watch(&client, &[], start).0));
    let revision = cluster.connect(leader).put("k", "");
    streams.iter_mut().for_each(|stream| expect(stream, &[revision]));
}

#[test]
fn a_request_that_the_member_rejects_ends_only_the_stream_of_its_client() {
    let cluster =
        Cluster::with_options("proxies", &[Program::Ours], &[("max-request-bytes", "1000")]);
    let proxy = Proxy::start("grpc-proxy", &cluster, &["--max-recv-bytes=600"]);
    let client = Client::new(proxy.address);
    let [mut innocent, mut long_key, mut long_value] =
        ["k", "a", "v"].map(|key| client.watch(key, "", 0));

    long_key.send(&create(vec![b'k'; 1 << 20], "", 0));
    client.put("v", [0; 700]);
    for guilty in [&mut long_key, &mut long_value] {
        let end = guilty.receive(TIMEOUT);
        assert!(matches!(end, e2e::v3::Received::End(Err(_))), "{end:?}");
    }
    let revision = client.put("k", "");
    assert_eq!(events(&mut innocent)[0].mod_revision, revision);
}

#[test]
fn a_watch_that_starts_later_or_in_the_past_does_not_keep_progress_from_others() {
    let cluster = Cluster::start("proxies", Program::Ours, 1);
    let proxy = Proxy::start("grpc-proxy", &cluster, &[]);
    let client = Client::new(proxy.address);
    let past = client.put("other", "");
    let _future = watch(&client, &[], past + 1_000);

    for start in [0, past, past + 1] {
        let (mut stream, _) = watch(&client, &[], start);
        let revision = client.put("other", "");
        expect_progress(&mut stream, revision);
    }
}

fn expect_progress(stream: &mut Stream, revision: i64) {
    // A member ignores the request while a watch is behind.
    eventually("progress", TIMEOUT, || {
        let request_union = Some(RequestUnion::ProgressRequest(Default::default()));
        stream.send(&WatchRequest { request_union });
        let response = e2e::v3::typed::response_within(stream, TIMEOUT / 20)?;
        assert_eq!((response.events.len(), response.header?.revision), (0, revision));
        Some(())
    });
}

#[cfg(feature = "real")]
#[test]
fn progress_continues_without_a_write_after_a_go_member_has_restarted() {
    let mut cluster = Cluster::start("proxies", Program::GoEtcd37, 1);
    let proxy = Proxy::start("grpc-proxy", &cluster, &[]);
    let client = Client::new(proxy.address);
    let (mut old, _) = watch(&client, &[], 0);
    let revision = client.put("k", "1");
    expect(&mut old, &[revision]);

    cluster.member_mut(0).kill_and_restart();
    let (mut new, _) = watch(&client, &[], 0);
    expect_progress(&mut new, revision);

    // The member has sent the last event again, but no client gets it twice.
    let revision = client.put("k", "2");
    expect(&mut old, &[revision]);
    expect(&mut new, &[revision]);
}

#[test]
fn quiet_watches_that_start_in_the_past_are_shared_without_any_event() {
    let cluster = Cluster::start("proxies", Program::Ours, 1);
    let proxy = Proxy::start("grpc-proxy", &cluster, &[]);
    let client = Client::new(proxy.address);
    let past = client.put("other", "");

    let mut streams = [(); 5].map(|()| watch(&client, &[], past).0);
    wait_shared(&proxy, 4);
    let revision = client.put("k", "");
    streams.iter_mut().for_each(|stream| expect(stream, &[revision]));
}

#[test]
fn a_quiet_watch_survives_a_compaction_when_its_client_falls_behind() {
    let cluster = Cluster::start("proxies", Program::Ours, 1);
    let proxy = Proxy::start("grpc-proxy", &cluster, &[]);
    let (direct, client) = (cluster.connect(0), Client::new(proxy.address));
    let mut stream = client.watch("quiet", "", 0);
    stream.send(&create("busy", "", 0));
    assert!(stream.next::<WatchResponse>().created);

    direct.put("other", "");
    direct.compact(direct.put("other", "")).expect("a compaction");
    let value = "v".repeat(1 << 20);
    (0..24).for_each(|_| _ = direct.put("busy", &value));
    direct.put("quiet", "");

    let received = std::iter::repeat_with(|| events(&mut stream)).flatten();
    assert_eq!(received.take(25).filter(|pair| pair.key == "quiet").count(), 1);
}
