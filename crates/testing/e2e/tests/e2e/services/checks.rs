//! The checks, with `service register`. Members stand in for servers of HTTP and gRPC.

use std::net::TcpListener;

use e2e::{Authority, Cluster, Exit, Process, Program, TIMEOUT};
use nix::sys::signal::Signal;

use super::{Site, wait_for, wait_gone};

const QUICK: &str = "--check-interval 20ms --check-timeout 30s --rise 1 --fall 2 --drain 0s";

fn register(site: &Site, name: &str, flags: &str) -> Process {
    site.shell.start(&format!("etcdctl service register {name} {QUICK} {flags}"))
}

#[test]
fn an_instance_is_registered_while_its_check_passes() {
    let site = Site::start("service-health", Program::Ours);
    let host = site.cluster.addresses().claim();
    let mut tcp = register(&site, "tcp", &format!("--address {host} --port 8080"));
    let command = "cmd:test -e up-$SERVICE_PORT || { echo no file; exit 3; }";
    let mut cmd = register(&site, "cmd", &format!("--port 80 --check '{command}'"));
    for round in 1..=2 {
        let listener = TcpListener::bind((host, 8080)).unwrap();
        site.shell.ok("touch up-80");
        wait_for(&tcp, ": registered", round);
        wait_for(&cmd, ": registered", round);
        let both = format!("cmd 127.0.0.1:80\ntcp {host}:8080\n");
        assert_eq!(site.shell.ok("etcdctl service list"), both);
        drop(listener);
        site.shell.ok("rm up-80");
        wait_for(&tcp, "the check fails: dial tcp", round);
        wait_for(&cmd, "the check fails: exit status: 3: no file", round);
        let is_empty = || site.shell.ok("etcdctl service list").is_empty().then_some(());
        e2e::eventually("no instance", TIMEOUT, is_empty);
    }
    for process in [&mut tcp, &mut cmd] {
        process.signal(Signal::SIGTERM);
        assert_eq!(process.wait(TIMEOUT), Exit::Code(0));
    }
}

#[test]
fn a_hanging_check_is_killed_with_its_child_processes() {
    let site = Site::start("service-hang", Program::Ours);
    let command = "cmd:test -e hang || exit 0; sleep 120 & echo $! >> sleepers; wait";
    let flags = format!("--port 80 --check-timeout 300ms --check '{command}'");
    let mut register = register(&site, "web", &flags);
    wait_for(&register, ": registered", 1);
    site.shell.ok("touch hang");
    wait_for(&register, "the check fails: no result within 300ms", 1);
    e2e::eventually("a sleeper", TIMEOUT, || {
        site.shell.home().join("sleepers").exists().then_some(())
    });
    register.signal(Signal::SIGTERM);
    assert_eq!(register.wait(TIMEOUT), Exit::Code(0));
    site.shell.ok("cat sleepers").lines().for_each(wait_gone);
}

#[test]
fn http_and_grpc_checks_work_with_and_without_tls() {
    let mut cluster = Cluster::describe("service-checks", &[Program::Ours], |_, spec| spec);
    let host = cluster.hosts()[0];
    let authority = Authority::new(cluster.directory().path(), "ca");
    let identity = authority.server("server", &[&host.to_string()]);
    let spec = cluster.specs()[0]
        .clone()
        .set("listen-client-urls", format!("http://{host}:2379,https://{host}:2443"))
        .set("cert-file", identity.cert.to_string_lossy())
        .set("key-file", identity.key.to_string_lossy());
    cluster.join(&spec).wait_ready(TIMEOUT);
    let site = Site::of(cluster);
    let ca = format!("--check-cacert {}", authority.ca.display());
    let passes = ": registered";
    let rows = [
        ("--port 2379 --check /health".to_owned(), passes),
        (format!("--port 1 --check http://{host}:2379/version"), passes),
        (format!("--port 2443 --check https:///health {ca}"), passes),
        ("--port 1 --check https://:2443/health --check-skip-tls-verify".to_owned(), passes),
        ("--port 2379 --check grpc".to_owned(), passes),
        (format!("--port 2443 --check grpcs {ca}"), passes),
        ("--port 2379 --check /nothing".to_owned(), "GET /nothing: 404 Not Found"),
        ("--port 2443 --check https:///health".to_owned(), "certificate"),
        ("--port 2379 --check grpc:///no.Such".to_owned(), "gRPC NotFound"),
    ];
    let start = |number: usize, flags: &str| {
        let flags = format!("--address {host} --check-interval 100ms {flags}");
        register(&site, &format!("row{number}"), &flags)
    };
    let started: Vec<Process> = rows.iter().enumerate().map(|(n, row)| start(n, &row.0)).collect();
    for (process, (_, expected)) in started.iter().zip(&rows) {
        wait_for(process, expected, 1);
    }
    assert_eq!(site.shell.ok("etcdctl service list").lines().count(), 6);
}
