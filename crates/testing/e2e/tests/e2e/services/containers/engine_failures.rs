//! Engines that restart, hang or say too much, and containers that flap or have hostile labels.

use e2e::etcd::START_TIMEOUT;
use e2e::{Authority, Cluster, Process, Program, TIMEOUT};
use serde_json::json;

use super::mock::{Mock, Mode, container};
use super::{command, expect, start, v2, v3};

const A: (&str, &str) = ("shop/node1:a:80", "192.0.2.7:1");
const B: (&str, &str) = ("shop/node1:b:80", "192.0.2.7:2");

fn arguments(cluster: &Cluster, flags: &str) -> String {
    format!("-ip 192.0.2.7 {flags} etcd2://{}/s", cluster.member(0).client())
}

fn follow(cluster: &Cluster, mock: &Mock, flags: &str) -> Process {
    start(cluster.directory(), command(&mock.socket, &arguments(cluster, flags)))
}

#[test]
fn registrations_survive_an_engine_that_restarts_or_hangs() {
    let cluster = Cluster::start("containers", Program::Ours, 1);
    let (etcd, mock) = (cluster.member(0), Mock::start(cluster.directory()));
    let entries = || v3(etcd, "/s/");
    mock.set_mode(Mode::SlowToSubscribe);
    mock.run("a", "1:80");
    mock.run("b", "2:80");
    let process = follow(&cluster, &mock, "");
    expect(entries, &[A, B]);
    // No list shows this change, which falls between the request for the stream and its beginning.
    mock.set_health("b", "unhealthy");
    mock.set_mode(Mode::Up);
    expect(entries, &[A]);

    let revision = etcd.connect().list("/s/")[0].mod_revision;
    mock.set_mode(Mode::Down);
    process.wait_log("the entries stay for 60s");
    mock.change_silently("b", container("b", "2:80"));
    mock.set_mode(Mode::Up);
    expect(entries, &[A, B]);
    assert_eq!(etcd.connect().list("/s/")[0].mod_revision, revision);
    mock.exit("a", 0);
    expect(entries, &[B]);
    drop(process);

    mock.run("a", "1:80");
    let process = follow(&cluster, &mock, "--engine-timeout 500ms -retry-attempts -1");
    expect(entries, &[A, B]);
    mock.set_mode(Mode::Hanging);
    process.wait_log("no response within 500ms");
    expect(entries, &[]);
    mock.set_mode(Mode::Up);
    expect(entries, &[A, B]);
}

#[test]
fn registration_is_retried_until_the_cluster_starts() {
    let mut cluster = Cluster::start("containers", Program::Ours, 1);
    let mock = Mock::start(cluster.directory());
    mock.run("a", "1:80");
    cluster.member_mut(0).kill9();
    let flags = "-retry-attempts -1 -retry-interval 50 --command-timeout 300ms";
    let process = follow(&cluster, &mock, flags);
    process.wait_log("trying again in 50ms");
    cluster.member_mut(0).restart();
    cluster.member_mut(0).wait_ready(START_TIMEOUT);
    expect(|| v3(cluster.member(0), "/s/"), &[A]);
}

#[test]
fn container_registration_logs_in_with_the_user_flag() {
    let cluster =
        Cluster::start_with("containers", &[Program::Ours], |_, spec| spec.set("bcrypt-cost", "4"));
    let mock = Mock::start(cluster.directory());
    let etcdctl = cluster.etcdctl();
    let run = |arguments: &str| etcdctl.ok(&arguments.split(' ').collect::<Vec<_>>());
    for arguments in ["user add root:pw", "user grant-role root root", "auth enable"] {
        run(arguments);
    }
    mock.run("a", "1:80");
    let refused = e2e::etcdctl::run(command(&mock.socket, &arguments(&cluster, "")), "", TIMEOUT);
    assert!(refused.stderr.contains("log in with --user"), "{refused:?}");

    let mut command = command(&mock.socket, &arguments(&cluster, "--user root:pw"));
    command.env("ETCDCTL_ENDPOINTS", format!("{}:2379", cluster.addresses().claim()));
    let _process = start(cluster.directory(), command);
    let is_registered =
        || run("--user root:pw get --prefix /s/") == format!("/s/{}\n{}\n", A.0, A.1);
    e2e::eventually("the entry", TIMEOUT, || is_registered().then_some(()));
}

#[test]
fn malicious_labels_do_not_affect_other_containers() {
    let cluster = Cluster::start("containers", Program::Ours, 1);
    let (etcd, mock) = (cluster.member(0), Mock::start(cluster.directory()));
    let arguments = format!("-ip 192.0.2.7 etcd://{}/s", etcd.client());
    let process = start(cluster.directory(), command(&mock.socket, &arguments));
    process.wait_log("following the containers");
    mock.run("up", "1:80 SERVICE_NAME=../outside");
    mock.run("escape", "1:80 SERVICE_ID=\x1b[2J\nforged");
    mock.run("large", &format!("1:80 label:a={}", "a".repeat(5 << 20)));
    mock.change("odd", "start", json!({}), |it| *it = json!({"State": {"Running": true}}));
    mock.run("query", "1:80 SERVICE_ID=%2e%2e%2f?dir=true#");
    mock.run("a", "1:80");
    for text in [
        "up: not registered: its name and ID cannot be part of a key",
        r"\u{1b}[2J\nforged",
        "large: cannot inspect it: its response exceeds 4194304 bytes",
        "odd: cannot inspect it: its response is not from Docker or Podman",
    ] {
        process.wait_log(text);
    }
    for read in [v3, v2] {
        expect(
            || read(etcd, "/"),
            &[(&format!("s/{}", A.0), A.1), ("s/shop/%2e%2e%2f?dir=true#", A.1)],
        );
    }
}

#[test]
fn two_thousand_flapping_containers_are_tracked() {
    const COUNT: usize = 2000;
    let cluster = Cluster::start("containers", Program::Ours, 1);
    let (etcd, mock) = (cluster.member(0), Mock::start(cluster.directory()));
    let _process = follow(&cluster, &mock, "");
    mock.run("a", "1:80");
    expect(|| v3(etcd, "/s/"), &[A]);
    let names: Vec<String> = (0..COUNT).map(|number| format!("c{number}")).collect();
    for round in 1..=2 {
        let description = container("", &format!("{round}:80"));
        for name in &names {
            mock.exit(name, 1);
            mock.change(name, "start", json!({}), |it| {
                *it = description.clone();
                it["Name"] = name.as_str().into();
            });
        }
    }
    names.iter().skip(COUNT / 2).for_each(|name| mock.exit(name, 0));
    let keys: Vec<String> = names.iter().map(|name| format!("shop/node1:{name}:80")).collect();
    let expected = keys.iter().take(COUNT / 2).map(|key| (key.as_str(), "192.0.2.7:2"));
    expect(|| v3(etcd, "/s/"), &expected.chain([A]).collect::<Vec<_>>());
}

#[test]
fn docker_host_may_be_a_tcp_port_with_tls() {
    let cluster = Cluster::start("containers", Program::Ours, 1);
    let (directory, host) = (cluster.directory(), cluster.addresses().claim());
    let mock = Mock::start(directory);
    mock.run("a", "1:80");
    let authority = Authority::new(directory.path(), "engine");
    let (server, client) = (authority.server("s", &[&host.to_string()]), authority.client("c"));
    for (from, to) in [(&authority.ca, "ca"), (&client.cert, "cert"), (&client.key, "key")] {
        std::fs::copy(from, directory.join(format!("{to}.pem"))).unwrap();
    }
    let mut settings = tls::ServerSettings::new(server.cert, server.key);
    settings.trusted_ca = Some(authority.ca.clone());
    let (acceptor, socket) = (tls::server(&settings).unwrap(), mock.socket.clone());

    let runtime =
        tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build();
    let runtime = runtime.unwrap();
    let listener = runtime.block_on(tokio::net::TcpListener::bind((host, 0))).unwrap();
    let flags = format!("--engine tcp://{}", listener.local_addr().unwrap());
    runtime.spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let mut outer = acceptor.accept(stream).await.unwrap().stream;
            let mut inner = tokio::net::UnixStream::connect(&socket).await.unwrap();
            tokio::spawn(
                async move { tokio::io::copy_bidirectional(&mut outer, &mut inner).await },
            );
        }
    });
    let mut command = command(&directory.join("absent.sock"), &arguments(&cluster, &flags));
    command.env("DOCKER_TLS_VERIFY", "1").env("DOCKER_CERT_PATH", directory.path());
    let mut process = start(directory, command);
    expect(|| v3(cluster.member(0), "/s/"), &[A]);
    process.signal(nix::sys::signal::Signal::SIGINT);
    assert_eq!(process.wait(TIMEOUT), e2e::Exit::Code(0));
}
