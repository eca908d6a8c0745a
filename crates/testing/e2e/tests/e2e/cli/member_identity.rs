//! Commands that ask each member, if the URLs do not tell the members apart. `setups::tutorial` has
//! the cases that need a machine for each member.

use e2e::{Cluster, Operator, Program, Proxy};

/// Starts three members that all advertise the first member's URL, as if that was a load balancer.
/// They listen on `port` of their own addresses, and on the usual port.
fn advertising_the_first_member(label: &str, port: u16) -> Operator {
    let first_url = std::cell::OnceCell::new();
    let cluster = Cluster::start_with(label, &[Program::Ours; 3], |number, spec| {
        let own_url = spec.setting("listen-client-urls").expect("a URL").to_owned();
        let with_port = own_url.replace(":2379", &format!(":{port}"));
        let advertised = first_url.get_or_init(|| with_port.clone());

        let archive = spec.data_dir().with_file_name("archive");
        let spec = spec.set("archive-url", format!("file://{}", archive.display()));
        let spec = spec.set("advertise-client-urls", advertised);
        if number == 0 && with_port != own_url {
            return spec.set("listen-client-urls", format!("{own_url},{with_port}"));
        }
        spec
    });

    let mut site = Operator::of(cluster);
    site.ok("until test $(etcdctl member list | grep -c ', started') = 3; do sleep 0.05; done");
    site
}

#[test]
fn members_that_advertise_one_url_are_found_at_the_hosts_of_their_peer_urls() {
    let mut site = advertising_the_first_member("identity-shared", 2379);
    let urls = site.cluster.endpoints();
    site.ok("export ETCDCTL_ENDPOINTS=$M0");

    for line in [
        "v2 cluster-health",
        "etcdctl endpoint health --cluster 2>&1",
        "etcdctl endpoint status --cluster",
        "etcdctl endpoint hashkv --cluster",
        "etcdctl defrag --cluster",
    ] {
        let output = site.ok(line);
        assert!(urls.iter().all(|url| output.contains(url)), "$ {line}\n{output}");
    }
    site.ok("etcdutl check upgrade $M0");

    site.cluster.member_mut(2).kill9();
    site.ok("retry etcdctl put k v");
    let elsewhere = format!("{} leads to another member", urls[0]);
    for line in [
        "v2 cluster-health",
        "etcdctl endpoint health --cluster",
        "etcdctl endpoint status --cluster",
        "etcdctl endpoint hashkv --cluster",
        "etcdctl defrag --cluster",
        "etcdutl check upgrade $M0",
    ] {
        site.fails(line, &[&elsewhere, "connection refused"]);
    }
}

#[test]
fn a_member_that_no_advertised_url_leads_to_is_unknown_until_an_endpoint_does() {
    let mut site = advertising_the_first_member("identity-hidden", 2479);
    let second = site.ok("via $M1 endpoint status | cut -d, -f2");
    site.ok(&format!("retry etcdctl move-leader {second}"));
    site.wait_for("etcdctl archive status", "writer       m1");

    let status = site.run("via $M0 archive status");
    assert!(status.stdout.contains("writer       unknown"), "{status}");
    site.fails("etcdutl check upgrade $M0", &["add an endpoint that leads to it", "obstacles: 2"]);
    let top = site.ok("via $M0 top --interval 100ms");
    assert!(top.starts_with("m0: ") && top.contains("not counted: m1: "), "{top}");

    // The advice works.
    site.ok("etcdutl check upgrade $M0,$M1,$M2");
    assert!(site.ok("etcdctl top --interval 100ms").starts_with("m0, m1, m2: "));
}

#[test]
fn a_proxy_is_not_taken_for_a_member() {
    let mut site = Operator::start("identity-proxy", 3, &[]);
    let proxy = Proxy::start("grpc-proxy", &site.cluster, &[]);
    site.ok("retry v2 cluster-health");
    site.ok(&format!("export ETCDCTL_ENDPOINTS={}", proxy.address));
    let top = site.ok("etcdctl top --interval 100ms");
    assert!(top.starts_with("m0, m1, m2: "), "{top}");

    site.cluster.member_mut(2).kill9();
    site.ok("retry etcdctl put k v");
    site.fails("etcdctl endpoint health --cluster", &["unhealthy cluster"]);
    site.fails("etcdutl check upgrade $ETCDCTL_ENDPOINTS", &["\"m2\"", "obstacles: 1"]);
    let retired = site.ok("etcdctl member retire m2");
    assert!(retired.contains("(\"m2\") removed"), "{retired}");
}

#[test]
fn cluster_health_logs_in_to_tell_members_apart() {
    let mut site = advertising_the_first_member("identity-auth", 2379);
    site.ok("etcdctl user add root:pw && etcdctl auth enable");
    site.ok("retry v2 --username root:pw --timeout 30s --total-timeout 30s cluster-health");
}

#[test]
fn a_member_that_has_founded_a_cluster_of_its_own_does_not_count() {
    check_wiped_member("true");
}

#[test]
fn a_member_that_has_founded_a_cluster_without_v2_does_not_count() {
    check_wiped_member("false");
}

fn check_wiped_member(enable_v2: &str) {
    let mut site = Operator::start("identity-seceded", 3, &[]);
    site.ok("retry v2 cluster-health; export ETCDCTL_ENDPOINTS=$M0");
    site.cluster.member_mut(2).terminate();
    let spec = site.cluster.specs()[2].clone();
    std::fs::remove_dir_all(spec.data_dir()).expect("wipe the member");
    let itself = format!("m2={}", spec.setting("initial-advertise-peer-urls").expect("a URL"));
    let _alone = spec.set("initial-cluster", itself).set("enable-v2", enable_v2).start();

    site.ok("retry etcdctl put k v");
    for line in
        ["v2 cluster-health", "etcdctl endpoint health --cluster", "etcdutl check upgrade $M0"]
    {
        site.fails(line, &["leads to another cluster"]);
    }
}

#[test]
fn a_url_that_only_one_member_advertises_can_still_lead_to_another() {
    let first_url = std::cell::OnceCell::new();
    let cluster = Cluster::start_with("identity-alias", &[Program::Ours; 3], |number, spec| {
        let own_url = spec.setting("listen-client-urls").expect("a URL").to_owned();
        let alias = first_url.get_or_init(|| own_url.replace(":2379", ":2479"));
        match number {
            0 => spec.set("listen-client-urls", format!("{own_url},{alias}")),
            2 => spec.set("advertise-client-urls", alias),
            _ => spec,
        }
    });
    let mut site = Operator::of(cluster);
    site.ok("until test $(etcdctl member list | grep -c ', started') = 3; do sleep 0.05; done");

    site.cluster.member_mut(2).kill9();
    site.ok("retry etcdctl put k v");
    site.fails("etcdctl endpoint health --cluster", &["leads to another member"]);
}
