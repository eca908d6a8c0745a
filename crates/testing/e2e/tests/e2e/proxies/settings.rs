//! Settings, TLS, registration and health.

use std::io::{Read as _, Write as _};
use std::net::Shutdown;
use std::process::Command;

use e2e::v3::TIMEOUT;
use e2e::{Addresses, Authority, Cluster, Exit, Program, Proxy, TempDir, http};
use nix::sys::signal::Signal;

use super::etcdctl;

#[test]
fn both_proxies_skip_a_dead_endpoint_and_reconnect_after_a_restart() {
    let mut cluster = Cluster::start("proxies", Program::Ours, 1);
    let endpoints = format!("{}:2379,{}", cluster.addresses().claim(), cluster.endpoints()[0]);
    let gateway = Proxy::start("gateway", &cluster, &["--endpoints", &endpoints]);
    let proxy = Proxy::start(
        "grpc-proxy",
        &cluster,
        &["--endpoints", &endpoints, "--metrics-addr=http://HOST:2380"],
    );
    gateway.wait_log("ready to proxy client requests");
    proxy.wait_log("started gRPC proxy");
    for address in [gateway.address, proxy.address] {
        assert_eq!(etcdctl(address, "put k v"), "OK\n");
        assert!(http::get(address, "/metrics").unwrap().body.contains("etcd_server_has_leader 1"));
    }
    let health = |path| http::get((proxy.address.ip(), 2380).into(), path).unwrap().status;
    e2e::eventually("health", TIMEOUT, || (health("/proxy/health") == 200).then_some(()));
    cluster.member_mut(0).kill9();
    assert_eq!(health("/health"), 503);
    assert!(http::get(gateway.address, "/health").is_err());
    cluster.member_mut(0).restart();
    for address in [gateway.address, proxy.address] {
        assert_eq!(etcdctl(address, "get k"), "k\nv\n");
    }
}

#[test]
fn the_member_list_shows_registered_proxies() {
    let cluster = Cluster::start("proxies", Program::Ours, 1);
    let flags = ["--resolver-prefix=p", "--resolver-ttl=600", "--advertise-client-url=HOST:2379"];
    let [first, mut second] = [(); 2].map(|()| Proxy::start("grpc-proxy", &cluster, &flags));
    first.wait_log("registered session with lease");
    second.wait_log("registered session with lease");
    let addresses = [first.address, second.address];
    let listed =
        || addresses.map(|it| etcdctl(first.address, "member list").contains(&it.to_string()));
    assert_eq!(listed(), [true, true]);
    second.process.signal(Signal::SIGTERM);
    assert_eq!(second.process.wait(TIMEOUT), Exit::Code(0));
    e2e::eventually("the removal", TIMEOUT, || (listed() == [true, false]).then_some(()));
}

#[test]
fn the_proxy_uses_tls_to_clients_and_members() {
    let cluster = Cluster::start("proxies", Program::Ours, 1);
    let (authority, host) =
        (Authority::new(cluster.directory().path(), "a"), cluster.addresses().claim());
    let _ = authority.server("s", &[&host.to_string()]);
    let _ = authority.issue("c", &[], |it| it.distinguished_name = Default::default());
    let address = format!("{host}:2379");
    let inner = Proxy::start(
        "grpc-proxy",
        &cluster,
        &[
            "--listen-addr",
            &address,
            "--cert-file=s.pem",
            "--key-file=s.key",
            "--trusted-ca-file=a.ca.pem",
        ],
    );
    let flags = ["--endpoints", &address, "--cacert=a.ca.pem", "--cert=c.pem", "--key=c.key"];
    assert_eq!(etcdctl(Proxy::start("grpc-proxy", &cluster, &flags).address, "put k v"), "OK\n");
    let anonymous = Proxy::start("grpc-proxy", &cluster, &flags[..3]);
    assert_eq!(http::get(anonymous.address, "/health").unwrap().status, 503);
    inner.wait_log("rejected connection");
}

#[test]
fn auto_tls_serves_with_a_generated_certificate() {
    let cluster = Cluster::start("proxies", Program::Ours, 1);
    let proxy = Proxy::start("grpc-proxy", &cluster, &["--auto-tls"]);
    // A client that hangs up is no cause for a warning.
    for sent in [&b""[..], b"\x16\x03\x01"] {
        let mut probe = http::connect(proxy.address).unwrap();
        probe.write_all(sent).and_then(|()| probe.shutdown(Shutdown::Write)).unwrap();
        probe.read_to_end(&mut Vec::new()).unwrap();
    }
    assert!(http::get(proxy.address, "/health").is_err());
    proxy.wait_log("rejected connection");
    assert_eq!(
        etcdctl(format!("https://{}", proxy.address), "put k v --insecure-skip-tls-verify"),
        "OK\n"
    );
    assert_eq!(proxy.process.log().matches("rejected connection").count(), 1);
}

#[test]
fn invalid_settings_are_reported() {
    let (addresses, directory) = (Addresses::new(), TempDir::new("proxies"));
    let own = format!("{}:2379", addresses.claim());
    let endpoint = format!("{}:2379", addresses.claim());
    let _ = Authority::new(directory.path(), "a").client("root");
    for (kind, flag, text) in [
        ("gateway", "--endpoints=no-port", "error parsing endpoint"),
        ("gateway", &format!("--endpoints={own}"), "own address"),
        ("gateway", "--listen-addr=x", "listen tcp x"),
        ("grpc-proxy", "--resolver-prefix=p", "invalid resolver-ttl 0"),
        ("grpc-proxy", "--resolver-ttl=1", "invalid resolver-prefix"),
        ("grpc-proxy", "--max-send-bytes=-1", "invalid max-send-bytes"),
        ("grpc-proxy", "--tls-min-version=1", "tls-min-version is invalid"),
        ("grpc-proxy", "--trusted-ca-file=a.ca.pem", "needs both"),
        ("grpc-proxy", "--cert=root.pem", "non empty Common Name"),
        ("grpc-proxy", "--metrics-addr=ftp://x", "invalid metrics-addr"),
        ("grpc-proxy", "--experimental-leasing-prefix=p", "not supported"),
    ] {
        let mut command = Command::new(Program::Ours.path());
        command
            .args([kind, "start", "--listen-addr", &own, "--endpoints", &endpoint, flag])
            .current_dir(directory.path());
        let end = e2e::etcdctl::run(command, "", TIMEOUT);
        assert!(end.exit == Exit::Code(1) && end.stderr.contains(text), "{flag}: {end:?}");
    }
}
