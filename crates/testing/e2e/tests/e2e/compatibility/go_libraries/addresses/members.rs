//! Members, proxies and tools in networks with IPv6, search lists, and names that do not answer.

use std::net::{Ipv4Addr, SocketAddr};

use e2e::{Authority, Etcd, Etcdctl, Exit, Process, Program, Spec, TIMEOUT, eventually, http};

use super::network::{Network, Reply, run, with_network};

/// With these settings, an unanswered lookup outlasts every test timeout.
const SLOW_RESOLVER: &str = "options timeout:30 attempts:5";

/// Describes the member `mN` at 127.0.0.N, which others reach at `peer_host`.
fn member(network: &Network, number: u8, peer_host: &str) -> Spec {
    Spec::new(Program::Ours)
        .member(&format!("m{number}"), Ipv4Addr::new(127, 0, 0, number), network.directory.path())
        .set("initial-advertise-peer-urls", format!("http://{peer_host}:2380"))
}

/// Repeats a command until it succeeds.
#[track_caller]
fn etcdctl(endpoints: &str, line: &str) -> String {
    let tool = Etcdctl::ours(vec![endpoints.to_owned()]);
    let arguments: Vec<&str> = line.split(' ').collect();
    eventually(line, TIMEOUT, || Some(tool.run(&arguments)).filter(|it| it.exit == Exit::Code(0)))
        .stdout
}

fn start_all(specs: &[Spec]) -> Vec<Etcd> {
    let mut members: Vec<Etcd> = specs.iter().map(Spec::spawn).collect();
    members.iter_mut().for_each(|member| member.wait_ready(TIMEOUT));
    members
}

#[track_caller]
fn assert_responds(host: &str, port: u16, path: &str) {
    let address: SocketAddr = format!("{host}:{port}").parse().expect("an address");
    let is_served = || http::get(address, path).ok().filter(|reply| reply.status == 200);
    eventually(&format!("a response from {address}"), TIMEOUT, is_served);
}

#[test]
fn a_wildcard_address_listens_on_ipv4_and_ipv6() {
    for (setting, value, any, hosts) in [
        ("bindv6only", "0", "0.0.0.0", &["127.0.0.1", "[::1]"][..]),
        ("bindv6only", "1", "[::]", &["127.0.0.1", "[::1]"]),
        ("conf/all/disable_ipv6", "1", "[::]", &["127.0.0.1"]),
    ] {
        with_network(
            "",
            "",
            |_| Reply::Unknown,
            |network| {
                std::fs::write(format!("/proc/sys/net/ipv6/{setting}"), value).expect("a setting");
                let _member = member(network, 1, "127.0.0.1")
                    .set("listen-client-urls", format!("http://{any}:2379"))
                    .set("listen-peer-urls", format!("http://{any}:2380"))
                    .set("listen-metrics-urls", format!("http://{any}:2381"))
                    .start();
                let _v2_proxy = member(network, 2, "127.0.0.2")
                    .set("proxy", "on")
                    .set("initial-cluster", "m1=http://127.0.0.1:2380")
                    .set("listen-client-urls", format!("http://{any}:2382"))
                    .spawn();
                let _proxies = [("gateway", 2383), ("grpc-proxy", 2384)].map(|(name, port)| {
                    let mut command =
                        Spec::new(Program::Ours).current_dir(network.directory.path()).command();
                    command.args([name, "start", "--endpoints=127.0.0.1:2379"]);
                    command.arg(format!("--listen-addr={any}:{port}"));
                    Process::spawn(name, command, &network.directory.join(name))
                });
                for host in hosts {
                    assert_responds(host, 2380, "/version");
                    for port in [2379, 2381, 2382, 2383, 2384] {
                        assert_responds(host, port, "/health");
                    }
                }
            },
        );
    }
}

#[test]
fn ipv4_and_ipv6_wildcard_urls_can_share_a_port() {
    with_network(
        "",
        "",
        |_| Reply::Unknown,
        |network| {
            let _member = member(network, 1, "127.0.0.1")
                .set("listen-client-urls", "http://0.0.0.0:2379,http://[::1]:2379")
                .set("listen-peer-urls", "http://0.0.0.0:2380,http://[::]:2380")
                .start();
            for host in ["127.0.0.1", "[::1]"] {
                for port in [2379, 2380] {
                    assert_responds(host, port, "/version");
                }
            }
        },
    );
}

#[test]
fn a_cluster_forms_with_ipv6_host_names_and_link_local_addresses() {
    let zone = |name: &str| if name == "six.test" { Reply::at(&["::1"]) } else { Reply::Unknown };
    with_network("", "", zone, |network| {
        run("ip address add fe80::1/64 dev lo nodad");
        let urls = ["http://six.test:2380", "http://[fe80::1%25lo]:2381"];
        let specs = [1, 2].map(|number| {
            member(network, number, "")
                .set("initial-advertise-peer-urls", urls[usize::from(number - 1)])
                .set("listen-peer-urls", format!("http://0.0.0.0:238{}", number - 1))
                .set("initial-cluster", format!("m1={},m2={}", urls[0], urls[1]))
        });
        let [first, second] = specs;
        let second = second.set("listen-client-urls", "http://127.0.0.2:2379,http://[::]:2379");
        let _members = start_all(&[first, second]);
        assert_eq!(etcdctl("http://[fe80::1%25lo]:2379", "put k v"), "OK\n");
    });
}

#[test]
fn srv_discovery_uses_the_search_list_and_does_not_wait_for_peer_names() {
    let zone = |name: &str| match name {
        "_etcd-server._tcp.etcd.ns.svc.cluster.test" => {
            Reply::Services(["m2.test", "m1.test", "slow.test"].map(str::to_owned).into())
        }
        "m1.test" => Reply::at(&["127.0.0.1"]),
        "m2.test" => Reply::at(&["127.0.0.2"]),
        "slow.test" => Reply::Silence,
        _ => Reply::Unknown,
    };
    let resolver = format!("search ns.svc.cluster.test cluster.test\n{SLOW_RESOLVER} ndots:5");
    with_network("", &resolver, zone, |network| {
        let specs = [(1, "m1.test"), (2, "127.0.0.2")].map(|(number, host)| {
            member(network, number, host)
                .unset("initial-cluster")
                .set("discovery-srv", "etcd.ns.svc")
        });
        let _members = start_all(&specs);
        assert_eq!(etcdctl("slow.test:2379,m2.test:2379", "member list").lines().count(), 3);
    });
}

#[test]
fn a_hanging_dns_lookup_does_not_block_joining() {
    let zone = |name: &str| if name == "slow.test" { Reply::Silence } else { Reply::Unknown };
    with_network("", SLOW_RESOLVER, zone, |network| {
        let list = "z=http://slow.test:2380,m1=http://127.0.0.1:2380,m2=http://127.0.0.2:2380";
        let spec = |number: u8| {
            member(network, number, &format!("127.0.0.{number}"))
                .set("strict-reconfig-check", "false")
        };
        let _members = start_all(&[1, 2].map(|it| spec(it).set("initial-cluster", list)));
        etcdctl("127.0.0.1:2379", "member add m3 --learner --peer-urls=http://127.0.0.3:2380");
        let joiner = spec(3)
            .set("initial-cluster", format!("{list},m3=http://127.0.0.3:2380"))
            .set("initial-cluster-state", "existing")
            .spawn();
        joiner.wait_log("ready to serve client requests", TIMEOUT);
    });
}

#[test]
fn the_next_address_is_tried_when_one_does_not_respond() {
    let hosts = "::1 m1.test m2.test\n127.0.0.1 m1.test\n127.0.0.2 m2.test\n";
    with_network(
        hosts,
        "",
        |_| Reply::Unknown,
        |network| {
            run("nft add table ip6 t");
            run("nft add chain ip6 t c { type filter hook input priority 0 ; policy drop ; }");
            let specs = [1, 2].map(|number| {
                member(network, number, &format!("m{number}.test"))
                    .set("initial-cluster", "m1=http://m1.test:2380,m2=http://m2.test:2380")
            });
            let _members = start_all(&specs);
            assert_eq!(etcdctl("m2.test:2379", "--dial-timeout=1h put k v"), "OK\n");
        },
    );
}

#[test]
fn a_hanging_dns_lookup_does_not_block_accepting_a_peer() {
    let zone = |name: &str| if name == "slow.test" { Reply::Silence } else { Reply::Unknown };
    // Connections on the loopback interface come from this address.
    with_network("127.0.0.1 source.test\n", SLOW_RESOLVER, zone, |network| {
        let authority = Authority::new(network.directory.path(), "ca");
        let hosts = ["slow.test", "source.test", "127.0.0.2", "127.0.0.3"];
        let identity = authority.issue("peer", &hosts, |_| {});
        let specs = [2, 3].map(|number| {
            let url = format!("https://127.0.0.{number}:2380");
            member(network, number, "")
                .set("initial-advertise-peer-urls", &url)
                .set("listen-peer-urls", url)
                .set("initial-cluster", "m2=https://127.0.0.2:2380,m3=https://127.0.0.3:2380")
                .set("peer-cert-file", identity.cert.to_string_lossy())
                .set("peer-key-file", identity.key.to_string_lossy())
                .set("peer-trusted-ca-file", authority.ca.to_string_lossy())
        });
        let _members = start_all(&specs);
        assert_eq!(etcdctl("127.0.0.2:2379", "put k v"), "OK\n");
    });
}

#[test]
fn client_srv_discovery_returns_endpoints_in_priority_order() {
    let zone = |name: &str| match name {
        "_etcd-client-ssl-blue._tcp.etcd.test" => Reply::Services(vec!["b".into(), "a".into()]),
        "_etcd-client-blue._tcp.etcd.test" => Reply::Services(vec!["c".into()]),
        _ => Reply::Unknown,
    };
    with_network("", "search test", zone, |_| {
        let runtime = tokio::runtime::Runtime::new().expect("a runtime");
        let found = runtime.block_on(etch_client::discover("etcd", "blue")).expect("records");
        assert_eq!(found, ["https://a.:2380", "https://b.:2380", "http://c.:2380"]);
        assert_eq!(
            runtime
                .block_on(etch_client::discover("etcd", ""))
                .expect_err("no records")
                .to_string(),
            "dns lookup errors: lookup _etcd-client-ssl._tcp.etcd: no such host and lookup \
             _etcd-client._tcp.etcd: no such host"
        );
    });
}
