//! Checks, status keys, networks and API versions.

use e2e::{Cluster, Program};
use serde_json::json;

use super::mock::{Mock, Mode, container};
use super::{command, expect, start, v3};

#[test]
fn health_checks_control_registration_and_failures_are_reported() {
    let cluster = Cluster::start("containers", Program::Ours, 1);
    let (etcd, mock) = (cluster.member(0), Mock::start(cluster.directory()));
    // The member stands in for the containers' HTTP servers.
    let quick = "2379:80 SERVICE_CHECK_INTERVAL=100ms SERVICE_CHECK_TIMEOUT=30s";
    mock.run(
        "good",
        &format!(
            "{quick} SERVICE_CHECK_HTTP=/none SERVICE_80_CHECK_HTTP=/version SERVICE_META_RACK=7"
        ),
    );
    mock.run("bad", &format!("{quick} SERVICE_CHECK_HTTP=/none SERVICE_CHECK_SCRIPT=true"));
    mock.run("sick", "1:80");
    mock.change("sick", "health_status: unhealthy", json!({}), |it| {
        it["State"]["Health"] =
            json!({"Status": "unhealthy", "Log": [{"ExitCode": 1, "Output": "no db\n"}]});
    });
    let flags = format!("-ip {} --endpoints {}", etcd.client().ip(), etcd.client());
    let process = start(cluster.directory(), command(&mock.socket, &flags));
    let fields = |prefix: &str, pointer: &str| {
        let all = v3(etcd, &format!("{prefix}/skydns/internal/service/shop/node1-")).into_iter();
        let field = |value: &str| {
            Some(
                serde_json::from_str::<serde_json::Value>(value)
                    .ok()?
                    .pointer(pointer)?
                    .as_str()?
                    .to_owned(),
            )
        };
        all.map(|(key, value)| (key, field(&value).unwrap_or_default())).collect()
    };
    expect(|| fields("", "/meta/rack"), &[("good-80", "7")]);
    let reasons = [
        ("bad-80", "GET /none: 404 Not Found"),
        ("sick-80", "it is not healthy: exit status 1: no db"),
    ];
    expect(|| fields("/etch/services/status", "/reason"), &reasons);
    process.wait_log("bad: ignoring SERVICE_CHECK_SCRIPT");
}

#[test]
fn registration_uses_neither_ipv4_for_ipv6_ports_nor_the_swarm_ingress_network() {
    let cluster = Cluster::start("containers", Program::Ours, 1);
    let (etcd, mock) = (cluster.member(0), Mock::start(cluster.directory()));
    let mut task = container("a", "");
    task["NetworkSettings"] = json!({
        "Ports": {"80/tcp": [{"HostIp": "::", "HostPort": "1"}]},
        "Networks": {"ingress": {"IPAddress": "10.0.0.5"}, "shop": {"IPAddress": "10.0.1.5"}},
    });
    mock.change_silently("a", task);
    let follow = |flags: &str, prefix: &str| {
        start(
            cluster.directory(),
            command(&mock.socket, &format!("{flags} etcd2://{}/{prefix}", etcd.client())),
        )
    };
    // Whether it is registered depends on the addresses of this machine.
    let published = follow("-ip 192.0.2.7", "p");
    published.wait_log("\na: ");
    let _internal = follow("-internal -ip 192.0.2.7", "i");
    expect(|| v3(etcd, "/i/"), &[("shop/node1:a:80", "10.0.1.5:80")]);
    assert!(!published.log().contains("192.0.2.7"), "{}", published.log());
}

#[test]
fn registration_continues_when_the_docker_api_version_changes() {
    let cluster = Cluster::start("containers", Program::Ours, 1);
    let (etcd, mock) = (cluster.member(0), Mock::start(cluster.directory()));
    mock.require_version(24..=41);
    let flags = format!("-ip 192.0.2.7 etcd2://{}/s", etcd.client());
    let process = start(cluster.directory(), command(&mock.socket, &flags));
    process.wait_log("following");
    for (port, versions) in [(1, 44..=52), (2, 60..=70), (3, 12..=30)] {
        mock.set_mode(Mode::Down);
        mock.require_version(versions);
        mock.change_silently("a", container("a", &format!("{port}:80")));
        mock.set_mode(Mode::Up);
        expect(|| v3(etcd, "/s/"), &[("shop/node1:a:80", &format!("192.0.2.7:{port}"))]);
    }
}
