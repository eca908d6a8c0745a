//! registrator's flags, variables and URIs.

use e2e::{Api, Cluster, Etcdctl, Exit, Process, Program, TIMEOUT, TempDir};
use nix::sys::signal::Signal;
use serde_json::json;

use super::mock::Mock;
use super::{command, expect, start, v2, v3};

const AT_8080: &str = "192.0.2.7:8080";
const RECORD: &str = r#"{"host":"192.0.2.7","port":8080}"#;

fn follow(cluster: &Cluster, mock: &Mock, arguments: &str) -> Process {
    let arguments = arguments.replace("HOST", &cluster.member(0).client().to_string());
    start(cluster.directory(), command(&mock.socket, &format!("-ip 192.0.2.7 {arguments}")))
}

#[test]
fn service_names_and_addresses_follow_the_rules_of_registrator() {
    names_and_addresses(&Cluster::start("containers", Program::Ours, 1), true);
}

#[cfg(feature = "real")]
#[test]
fn the_same_keys_are_written_to_a_go_server_with_and_without_v2() {
    let with_v2 = |_, spec: e2e::Spec| spec.set("enable-v2", "true");
    names_and_addresses(&Cluster::start_with("containers", &[Program::GoEtcd34], with_v2), true);
    let without_v2 = Cluster::start("containers", Program::GoEtcd351, 1);
    names_and_addresses(&without_v2, false);

    let directory = TempDir::new("containers");
    let mock = Mock::start(&directory);
    let mut legacy = follow(&without_v2, &mock, "etcd-legacy://HOST/services");
    assert_eq!(legacy.wait(TIMEOUT), Exit::Code(1));
    legacy.wait_log("the cluster does not serve the v2 API");
}

fn names_and_addresses(cluster: &Cluster, has_v2: bool) {
    let (etcd, mock) = (cluster.member(0), Mock::start(cluster.directory()));
    mock.run("web1", "8080:80");
    let _others = [
        follow(cluster, &mock, "-explicit etcd://HOST/explicit"),
        follow(cluster, &mock, "-internal etcd2://HOST/internal"),
        follow(cluster, &mock, "skydns2://HOST/shop.lan"),
    ];
    let mut process = follow(cluster, &mock, "etcd://HOST/services");
    let both = |prefix: &str, expected: &[(&str, &str)]| {
        expect(|| v3(etcd, prefix), expected);
        expect(|| v2(etcd, prefix), if has_v2 { expected } else { &[] });
    };
    /* 39 */
    both("/services/", &[("shop/node1:web1:80", AT_8080)]);
    /* 49 */
    expect(|| v3(etcd, "/internal/"), &[("shop/node1:web1:80", "172.17.0.2:80")]);
    /* 55 */
    both("/skydns/lan/shop/", &[("shop/node1:web1:80", RECORD)]);
    /* 51 */
    mock.exit("web1", 0);
    both("/services/", &[]);

    // Each container is named after its line in the checklist.
    mock.run("c45", "8080:80 SERVICE_IGNORE=false");
    mock.run("c50", "80");
    mock.run("c40", "8080:80 8443:443");
    mock.run("c41", "8080:80 8443:443 SERVICE_NAME=front");
    mock.run("c42", "8080:80 8443:443 SERVICE_80_NAME=http");
    mock.run("c43", "53:53/udp");
    mock.run("c44", "8080:80 SERVICE_ID=x");
    mock.run("c46", "8080:80 8443:443 SERVICE_443_IGNORE=1");
    mock.run("c47", "8080:80 label:SERVICE_NAME=l SERVICE_NAME=e");
    let named = [
        ("front-80/node1:c41:80", AT_8080),
        ("front-443/node1:c41:443", "192.0.2.7:8443"),
        ("http/node1:c42:80", AT_8080),
        ("l/node1:c47:80", AT_8080),
    ];
    let unnamed = [
        ("shop-80/node1:c40:80", AT_8080),
        ("shop-443/node1:c40:443", "192.0.2.7:8443"),
        ("shop-443/node1:c42:443", "192.0.2.7:8443"),
        ("shop/node1:c43:53:udp", "192.0.2.7:53"),
        ("shop/x", AT_8080),
        ("shop-80/node1:c46:80", AT_8080),
    ];
    both("/services/", &[&named[..], &unnamed].concat());
    /* 48 */
    both("/explicit/", &named);
    assert!(v2(etcd, "/internal/").is_empty());

    process.signal(Signal::SIGTERM);
    assert_eq!(process.wait(TIMEOUT), Exit::Code(0));
    assert!(v3(etcd, "/services/").is_empty() && v2(etcd, "/services/").is_empty());
}

#[test]
fn entries_expire_after_their_ttl() {
    let cluster = Cluster::start("containers", Program::Ours, 1);
    let (etcd, mock) = (cluster.member(0), Mock::start(cluster.directory()));
    for name in ["failed", "done", "lives"] {
        mock.run(name, &format!("8080:80 SERVICE_ID={name}"));
    }
    let process =
        follow(&cluster, &mock, "-deregister on-success -ttl 3 -ttl-refresh 1 etcd://HOST/a");
    let mut killed = follow(&cluster, &mock, "-ttl 3 -ttl-refresh 1 etcd://HOST/b");
    let all = [("shop/failed", AT_8080), ("shop/done", AT_8080), ("shop/lives", AT_8080)];
    for read in [v3, v2] {
        expect(|| read(etcd, "/a/"), &all);
        expect(|| read(etcd, "/b/"), &all);
    }
    killed.kill();
    let began = std::time::Instant::now();
    mock.exit("failed", 1);
    mock.exit("done", 0);
    expect(|| v3(etcd, "/a/"), &all[2..]);
    assert!(began.elapsed().as_secs() >= 3, "52: {}", process.log());
    expect(|| v2(etcd, "/a/"), &all[2..]);
    /* 53 */
    expect(|| v3(etcd, "/b/"), &[]);
    expect(|| v2(etcd, "/b/"), &[]);
}

#[test]
fn healthy_containers_are_registered_in_the_service_zone_by_default() {
    let cluster = Cluster::start("containers", Program::Ours, 1);
    let (etcd, mock) = (cluster.member(0), Mock::start(cluster.directory()));
    let zone = || v3(etcd, "/skydns/internal/service/");
    let _process = follow(&cluster, &mock, "--endpoints HOST -tags {{.Config.Image}},id-{{.ID}}");
    let record = r#"{"host":"192.0.2.7","port":8080,"ttl":2,"tags":["eu","shop:1","id-web1"]}"#;
    let registered = [("my-shop/node1-web1-80", record)];
    mock.run("web1", "8080:80 SERVICE_NAME=My/Shop SERVICE_TAGS=eu");
    expect(zone, &registered);
    assert_ne!(etcd.connect().list("/skydns/")[0].lease, 0);

    mock.set_health("web1", "unhealthy");
    expect(zone, &[]);
    mock.set_health("web1", "healthy");
    expect(zone, &registered);
    mock.change("web1", "pause", json!({}), |it| it["State"]["Paused"] = true.into());
    expect(zone, &[]);
    mock.change("web1", "unpause", json!({}), |it| it["State"]["Paused"] = false.into());
    expect(zone, &registered);

    mock.kill("web1", Signal::SIGHUP as i32);
    mock.change("web1", "rename", json!({}), |it| it["Name"] = "/web2".into());
    expect(zone, &[("my-shop/node1-web2-80", record)]);
    mock.kill("web1", Signal::SIGTERM as i32);
    expect(zone, &[]);
}

#[test]
fn cleanup_removes_stale_entries_of_this_host_at_each_resync() {
    let cluster = Cluster::start("containers", Program::Ours, 1);
    let (etcd, mock) = (cluster.member(0), Mock::start(cluster.directory()));
    let leave = |id: &str| {
        for (api, verb) in [(Api::V3, "put"), (Api::V2, "set")] {
            let etcdctl = Etcdctl::new(Program::OurEtcdctl, api, cluster.endpoints());
            etcdctl.ok(&[verb, &format!("/s/shop/{id}"), "old"]);
        }
    };
    ["node1:gone:80", "node1:web1:80", "node2:gone:80"].into_iter().for_each(leave);
    mock.run("web1", "8080:80 SERVICE_TAGS=a");
    mock.run("web2", "8080:80 SERVICE_TAGS=b SERVICE_ID=x");
    let process = follow(&cluster, &mock, "-cleanup -resync 1 etcd://HOST/s");
    let _legacy = follow(&cluster, &mock, "etcd-legacy://HOST/legacy");
    let expected =
        [("shop/node2:gone:80", "old"), ("shop/node1:web1:80", AT_8080), ("shop/x", AT_8080)];
    expect(|| v3(etcd, "/s/"), &expected);
    expect(|| v2(etcd, "/s/"), &expected);
    expect(|| v2(etcd, "/legacy/"), &expected[1..]);
    assert!(v3(etcd, "/legacy/").is_empty());

    leave("node1:later:80");
    expect(|| v3(etcd, "/s/"), &expected);
    expect(|| v2(etcd, "/s/"), &expected);
    process.wait_log("removed /s/shop/node1:later:80, which has no container");
    assert_eq!(process.log().matches("cannot hold tags").count(), 1);
}

#[test]
fn invalid_command_lines_are_rejected() {
    let directory = TempDir::new("containers");
    let nobody = e2e::Addresses::new();
    let endpoint = format!("--endpoints={}:2379", nobody.claim());
    for (arguments, code, text) in [
        ("-ttl 30", 1, "-ttl and -ttl-refresh must be specified together or not at all"),
        ("-ttl 10 -ttl-refresh 10", 1, "-ttl must be greater than -ttl-refresh"),
        ("-resync -5", 1, "-resync must be from 0 to"),
        ("-retry-interval 0", 1, "-retry-interval must be greater than 0"),
        ("-deregister never", 1, r#"-deregister must be "always" or "on-success""#),
        ("-ip 0.0.0.0", 1, "is not a usable IP address or host name"),
        ("-tags {{.Name", 1, "template: tags:1"),
        ("-internal true etcd:///a", 2, "-internal=true"),
        ("consul:///", 1, r#"the backend "consul" is not supported"#),
        ("etcd://h.invalid/a", 1, "both the URI and --endpoints name the cluster"),
        ("--zone a..b", 128, "it has an empty label"),
        ("--zone a etcd:///a", 1, "cannot be used with a URI"),
        ("--engine ssh://h.invalid", 1, "expected unix://PATH or tcp://HOST:PORT"),
        ("", 1, "absent.sock: No such file or directory"),
        ("-retry-attempts 2 -retry-interval 1", 1, "; trying again in 1ms"),
    ] {
        let command = command(&directory.join("absent.sock"), &format!("{endpoint} {arguments}"));
        let finished = e2e::etcdctl::run(command, "", TIMEOUT);
        assert!(finished.stderr.contains(text), "{arguments}: {}", finished.stderr);
        assert_eq!(finished.exit, Exit::Code(code), "{arguments}");
    }
}
