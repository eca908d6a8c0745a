//! Tests the proxy's namespace, its cache, and the isolation between users.

use std::time::{Duration, Instant};

use e2e::v3::TIMEOUT;
use e2e::{Client, Cluster, Etcdctl, Program, Proxy, eventually};
use etch_client::WatchResponse;
use prost::Message as _;
use proto::etcdserverpb::{AuthenticateRequest, AuthenticateResponse, RangeRequest};
use proto::v3electionpb::{CampaignRequest, CampaignResponse};
use proto::v3lockpb::{LockRequest, LockResponse};
use tonic::Code;

use super::etcdctl;
use super::watches::watch;
use crate::locks::link::{NEVER, with_site};

#[test]
fn a_namespace_hides_all_other_keys() {
    let cluster = Cluster::start("proxies", Program::Ours, 1);
    let proxy = Proxy::start("grpc-proxy", &cluster, &["--namespace=n/", "--max-send-bytes=999"]);
    let (member, client) = (cluster.member(0).client(), Client::new(proxy.address));
    let through = |line: &str| etcdctl(proxy.address, line);
    let (mut stream, _) = watch(&client, &[], 0);
    let id = through("lease grant 600").split(' ').nth(1).unwrap().to_owned();
    etcdctl(member, &format!("put z outside --lease={id}"));
    through(&format!("put k 1 --lease={id}"));
    assert_eq!(stream.next::<WatchResponse>().events[0].kv.as_ref().unwrap().key, "k");
    assert!(through(&format!("lease timetolive {id} --keys")).contains("keys([k])"));
    assert_eq!(through("get a --from-key"), "k\n1\n");
    let tool = Etcdctl::ours(vec![proxy.address.to_string()]);
    let txn = tool.run_with_input(&["txn"], "value(\"k\") = \"1\"\n\nput k 2\nget k\n\n\n");
    assert_eq!(txn.success(), "SUCCESS\n\nOK\n\nk\n2\n");
    let lease = i64::from_str_radix(&id, 16).unwrap();
    let lock: LockResponse =
        client.unary("/v3lockpb.Lock/Lock", &LockRequest { name: "l".into(), lease }).unwrap();
    assert_eq!(lock.key, format!("l/{lease:x}"));
    let request = CampaignRequest { name: "e".into(), lease, value: "v".into() };
    let won: CampaignResponse = client.unary("/v3electionpb.Election/Campaign", &request).unwrap();
    assert_eq!(won.leader.unwrap().name, "e");
    assert_eq!(through("del a --from-key"), "3\n");
    assert_eq!(etcdctl(member, "get a --from-key"), "z\noutside\n");
    // These would show keys, or the prefixes of keys, outside the namespace.
    for method in
        ["Browse/Events", "History/Changes", "History/Moment", "Load/Top", "Archive/Status"]
    {
        let response = client.unary_bytes(&format!("/etch.{method}"), &[], Vec::new().into());
        assert_eq!(response.map_err(|it| it.code).err(), Some(Code::Unimplemented), "{method}");
    }
    for (method, size, code) in [
        ("Put", 0, Code::InvalidArgument),
        ("Put", 9, Code::Internal),
        ("Put", 1000, Code::ResourceExhausted),
        ("%50ut", 0, Code::Unimplemented),
    ] {
        let response =
            client.unary_bytes(&format!("/etcdserverpb.KV/{method}"), &[], vec![255; size].into());
        assert_eq!(response.unwrap_err().code, code);
    }
}

#[test]
fn writes_invalidate_the_cache() {
    let cluster = Cluster::start("proxies", Program::Ours, 1);
    for flags in [&[][..], &["--experimental-serializable-ordering"]] {
        let proxy = Proxy::start("grpc-proxy", &cluster, flags);
        let read = || etcdctl(proxy.address, "get k --consistency=s");
        for value in ["1", "2"] {
            Client::new(proxy.address).put("k", value);
            let hits = proxy.metric("cache_hits");
            eventually("a hit", TIMEOUT, || {
                assert_eq!(read(), format!("k\n{value}\n"));
                (proxy.metric("cache_hits") > hits).then_some(())
            });
        }
        cluster.connect(0).put("k", "3");
        assert_eq!(etcdctl(proxy.address, "get k"), "k\n3\n");
        assert!(flags.is_empty() || read() == "k\n3\n");
    }
}

#[test]
fn users_share_neither_cached_responses_nor_watches() {
    let cluster =
        Cluster::start_with("proxies", &[Program::Ours], |_, it| it.set("bcrypt-cost", "4"));
    let proxy = Proxy::start("grpc-proxy", &cluster, &[]);
    for line in ["user add root:p", "user add guest:p", "auth enable"] {
        etcdctl(proxy.address, line);
    }
    let client = Client::new(proxy.address);
    let [root, again, guest] = ["root", "root", "guest"].map(|name| {
        let request = AuthenticateRequest { name: name.into(), password: "p".into() };
        client
            .unary::<AuthenticateResponse>("/etcdserverpb.Auth/Authenticate", &request)
            .unwrap()
            .token
    });
    let range = RangeRequest { key: "k".into(), serializable: true, ..Default::default() };
    let mut streams = Vec::new();
    for (header, is_allowed) in [
        (("token", &*root), true),
        (("token", &root), true),
        (("token", &again), true),
        (("authorization", &root), true),
        (("token", &guest), false),
        (("authorization", &guest), false),
        (("other", "x"), false),
    ] {
        let response =
            client.unary_bytes("/etcdserverpb.KV/Range", &[header], range.encode_to_vec().into());
        let (stream, created) = watch(&client, &[header], 0);
        assert_eq!((response.is_ok(), !created.canceled), (is_allowed, is_allowed), "{header:?}");
        streams.push(stream);
    }
    assert_eq!(proxy.metric("watchers_coalescing"), 1);
    let is_healthy = || e2e::http::get(proxy.address, "/proxy/health").unwrap().status == 200;
    eventually("health", TIMEOUT, || is_healthy().then_some(()));
}

#[test]
fn renewals_are_pipelined_over_a_slow_link() {
    const TIME_LIMIT: Duration = Duration::from_secs(20);
    with_site(async |site| {
        let link = site.link().await;
        let proxy = Proxy::start("grpc-proxy", &site.cluster, &["--endpoints", &link.url]);
        tokio::task::block_in_place(|| {
            let holder = Client::new(proxy.address);
            holder.grant_with_id(1, 600).unwrap();
            link.delay_responses(Duration::from_millis(100));
            let mut stream = holder.keep_alive(&[]);
            let began = Instant::now();
            (0..3_000).for_each(|number| stream.send(number % 2));
            let mut renewed = 0;
            for _ in 0..3_000 {
                let response = stream.response();
                assert_eq!(response.ttl, response.id * 600);
                renewed += response.id;
                assert!(began.elapsed() < TIME_LIMIT, "only {renewed} leases were renewed in time");
            }
            assert_eq!(renewed, 1_500);
        });
        Ok(())
    });
}

#[test]
fn renewing_an_expired_lease_does_not_block_other_renewals() {
    let cluster = Cluster::start("proxies", Program::Ours, 1);
    let proxy = Proxy::start("grpc-proxy", &cluster, &[]);
    let [direct, proxied] = [cluster.member(0).client(), proxy.address].map(Client::new);
    direct.grant_with_id(1, 600).unwrap();
    direct.grant_with_id(2, 4).unwrap();
    // This alarm makes revocations fail.
    let alarm = r#"{"action":"ACTIVATE","memberID":1,"alarm":"CORRUPT"}"#;
    cluster.connect(0).ok("maintenance/alarm", alarm);
    eventually("the expiry", TIMEOUT, || (direct.time_to_live(2).ok()?.ttl < 0).then_some(()));
    for holder in [direct, proxied] {
        let mut stream = holder.keep_alive(&[]);
        for repetitions in [1, 5_000] {
            (0..repetitions).for_each(|_| stream.send(2));
            stream.send(1);
            let response = stream.response();
            assert_eq!((response.id, response.ttl), (1, 600));
        }
    }
}

#[test]
fn renewals_keep_their_order_when_a_member_stops_responding() {
    with_site(async |site| {
        let links = [site.link().await, site.link().await];
        let endpoints = format!("{},{}", links[0].url, links[1].url);
        links[1].delay_requests(NEVER);
        let proxy = Proxy::start("grpc-proxy", &site.cluster, &["--endpoints", &endpoints]);
        tokio::task::block_in_place(|| {
            let holder = Client::new(proxy.address);
            let mut stream = holder.keep_alive(&[]);
            stream.send(1);
            stream.response();
            links[0].delay_requests(NEVER);
            links[1].delay_requests(Duration::ZERO);
            (1..=3).for_each(|id| stream.send(id));
            assert_eq!([(); 3].map(|()| stream.response().id), [1, 2, 3]);
        });
        Ok(())
    });
}
