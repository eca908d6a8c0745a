//! `doctor` reads Go's members at their client ports, where an address may lead to another member.

use std::cell::OnceCell;

use e2e::{Cluster, Etcdctl, Exit, Program, Proxy};
use serde_json::json;

use super::expect;

/// Checks the cluster through `endpoints`, healthy and without its last member.
fn check(cluster: &mut Cluster, endpoints: &[String]) {
    assert_eq!(expect(endpoints, &[], 0, &[])["quorum"]["may_fail"], 1);

    cluster.member_mut(2).kill9();
    let verdict = expect(endpoints, &[], 1, &["down"]);
    assert_eq!(verdict["findings"][0]["members"], json!(["m2"]), "{verdict}");
    assert_eq!(verdict["quorum"]["active"], 2, "{verdict}");
}

/// On the first member's machine, `127.0.0.1` leads to that member.
#[test]
fn members_that_also_advertise_the_local_member_are_told_apart() {
    let local = OnceCell::new();
    let mut cluster = Cluster::start_with("shared-urls", &[Program::GoEtcd34; 3], |_, spec| {
        let own = spec.setting("advertise-client-urls").expect("a URL").to_owned();
        let local = local.get_or_init(|| own.clone());
        let urls = if *local == own { own } else { format!("{local},{own}") };
        spec.set("advertise-client-urls", urls)
    });
    let endpoints = cluster.endpoints();
    check(&mut cluster, &endpoints[..1]);
}

#[test]
fn members_behind_a_balancer_are_told_apart() {
    let mut cluster = Cluster::start("shared-urls", Program::GoEtcd34, 3);
    let balancer = Proxy::start("gateway", &cluster, &[]);
    check(&mut cluster, &[balancer.address.to_string()]);
}

#[test]
fn a_grpc_proxy_is_not_taken_for_a_member_or_another_cluster() {
    for program in [Program::GoEtcd34, Program::Ours] {
        let cluster = Cluster::start("shared-urls", program, 3);
        let proxy = Proxy::start("grpc-proxy", &cluster, &["--advertise-client-url=HOST:2379"]);
        let endpoints = [proxy.address.to_string(), cluster.member(0).client_url()];
        assert_eq!(expect(&endpoints, &[], 0, &[])["quorum"]["active"], 3);

        // An etch member examines the cluster itself, also through a proxy.
        let alone = Etcdctl::ours(endpoints[..1].to_vec()).run(&["doctor"]);
        if program == Program::Ours {
            assert!(alone.stdout.starts_with("healthy: 3 of 3"), "{alone:?}");
        } else {
            assert!(
                alone.exit == Exit::Code(3) && alone.stderr.contains("gRPC proxy"),
                "{alone:?}"
            );
        }
    }
}
