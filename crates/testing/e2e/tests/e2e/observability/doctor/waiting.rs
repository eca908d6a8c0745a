//! A member that has started without a majority says whom it waits for, and looks no readier for it.

use std::io::{ErrorKind, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::os::unix::net::UnixDatagram;
use std::process::Command;
use std::time::Duration;

use e2e::{
    Authority, Cluster, Etcd, Etcdctl, Exit, Process, Program, Spec, StartStyle, TIMEOUT, TempDir,
    eventually, http,
};
use serde_json::{Value, json};

use super::causes::with_client_tls;
use super::expect;

const MISSING: &str = "waiting for a majority: 1 of 3 members; missing: m1=http://";

/// Returns a cluster of three that has lost power.
fn after_power_cut(options: &[(&str, &str)], prepare: impl FnOnce(&Cluster)) -> Cluster {
    let mut cluster = Cluster::with_options("waiting", &[Program::Ours; 3], options);
    prepare(&cluster);
    cluster.members_mut().iter_mut().for_each(Etcd::kill9);
    cluster
}

#[track_caller]
fn assert_waits_for_the_others(endpoints: &[String], flags: &[&str]) -> Value {
    let flags = [flags, &["--dial-timeout=1s", "--command-timeout=1s"]].concat();
    let verdict = expect(endpoints, &flags, 2, &["waiting", "down"]);
    let findings = verdict["findings"].as_array().expect("findings");
    assert!(findings[0]["cause"].as_str().expect("a cause").contains(MISSING), "{verdict}");
    assert_eq!(
        [&findings[1]["members"], &findings[2]["members"]],
        [&json!(["m1"]), &json!(["m2"])]
    );
    assert_eq!(verdict["quorum"], json!({"voters": 3, "active": 0, "needed": 2, "may_fail": 0}));
    verdict
}

fn send(server: SocketAddr, bytes: &[u8]) -> TcpStream {
    let mut stream = http::connect(server).expect("connect");
    stream.write_all(bytes).expect("send");
    stream
}

#[track_caller]
fn assert_silent(mut stream: &TcpStream) {
    stream.set_nonblocking(true).expect("socket");
    assert_eq!(stream.read(&mut [0]).map_err(|error| error.kind()), Err(ErrorKind::WouldBlock));
    stream.set_nonblocking(false).expect("socket");
}

#[test]
fn after_a_power_cut_requests_wait_while_doctor_and_the_console_say_for_whom() {
    let cluster = after_power_cut(&[], |_| {});
    let socket = cluster.directory().join("notify");
    let supervisor = UnixDatagram::bind(&socket).expect("socket");
    let first = cluster.specs()[0].clone().env("NOTIFY_SOCKET", socket.to_string_lossy()).spawn();
    first.wait_log("waiting for a majority", TIMEOUT);

    let request = |line: &str| {
        let text = format!("{line} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n");
        send(first.client(), text.as_bytes())
    };
    let lines =
        ["GET /health", "GET /readyz", "GET /livez", "GET /version", "PUT /v2/keys/k?value=v"];
    let mut held = lines.map(request);
    // Some clients close their side after the request.
    held[0].shutdown(std::net::Shutdown::Write).expect("half-close");
    let mut grpc = send(first.client(), b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0");
    // A connection that the console has used gets no further than a new one.
    let mut reused = e2e::HttpConnection::open(first.client()).expect("connect");
    assert_waits_for_the_others(&cluster.endpoints(), &[]);
    assert_eq!(reused.request("GET /console/").expect("the page").status, 503);
    reused.send(b"GET /v2/keys/ HTTP/1.1\r\nHost: localhost\r\n\r\n").expect("send");

    let get =
        Etcdctl::ours(cluster.endpoints()[..1].to_vec()).run(&["get", "k", "--command-timeout=1s"]);
    assert!(get.stderr.contains(MISSING) && !get.stderr.contains("firewall"), "{get:?}");

    let session = http::request(first.client(), "POST", "/console/api/v3/etch/session", &[], "{}");
    let session = session.expect("a response");
    assert!(session.status == 503 && session.body.contains(MISSING), "{session:?}");
    held.iter().chain([&grpc]).for_each(assert_silent);
    supervisor.set_nonblocking(true).expect("socket");
    assert!(supervisor.recv(&mut [0; 7]).is_err());

    let _second = cluster.specs()[1].spawn();
    for stream in &mut held {
        let response = http::read_response(stream).expect("a response");
        assert!(matches!(response.status, 200 | 201), "{response:?}");
    }
    assert_eq!(reused.response().expect("a response").status, 200);
    grpc.read_exact(&mut [0; 9]).expect("the server's settings");
    eventually("readiness", TIMEOUT, || supervisor.recv(&mut [0; 7]).ok());
    assert_eq!(http::get(first.client(), "/etch/waiting").expect("a response").status, 404);
}

#[test]
fn a_waiting_member_explains_itself_although_no_login_is_possible() {
    let cluster = after_power_cut(&[], |cluster| drop(cluster.connect(0).enable_auth()));
    let mut first = cluster.specs()[0].spawn();
    assert_waits_for_the_others(&cluster.endpoints()[..1], &["--user=root:root-password"]);

    // Held connections do not delay a stop.
    let _held = send(first.client(), b"GET /health HTTP/1.1\r\nHost: localhost\r\n\r\n");
    first.terminate();
    assert!(!first.log().contains("shutdown time limit"), "{}", first.log());
}

#[test]
fn with_tls_only_doctor_and_browsers_get_a_handshake_before_the_first_election() {
    let directory = TempDir::new("waiting-tls");
    let authority = Authority::new(directory.path(), "ca");
    let secure = |_, spec: Spec| with_client_tls(spec, &authority);
    let cluster = Cluster::describe("waiting", &[Program::Ours; 3], secure);
    let first = cluster.specs()[0].spawn();

    let endpoints = [format!("https://{}", first.client())];
    let identity = authority.client("operator");
    let files = [("cacert", &authority.ca), ("cert", &identity.cert), ("key", &identity.key)];
    let flags = files.map(|(flag, path)| format!("--{flag}={}", path.display()));
    assert_waits_for_the_others(&endpoints, &flags.each_ref().map(String::as_str));

    // Without the CA, a client would reject any certificate that it got.
    let get = Etcdctl::ours(endpoints.to_vec()).run(&[
        "get",
        "k",
        "--dial-timeout=300ms",
        "--command-timeout=300ms",
    ]);
    assert!(get.exit != Exit::Code(0) && !get.stderr.contains("x509"), "{get:?}");
}

#[test]
fn with_automatic_membership_doctor_repeats_the_reason_of_the_log() {
    let directory = TempDir::new("waiting-secret");
    let secret = directory.path().join("secret");
    std::fs::write(&secret, "a-secret-that-is-long-enough-for-joining").expect("write");
    let options =
        [("initial-cluster-state", "auto"), ("join-secret-file", &*secret.to_string_lossy())];
    let cluster = after_power_cut(&options, |_| {});
    let first = cluster.specs()[0].spawn();

    let verdict = eventually("the missing members", TIMEOUT, || {
        let verdict = expect(&cluster.endpoints()[..1], &["--dial-timeout=1s"], 2, &["waiting"]);
        verdict["findings"][0]["cause"].as_str()?.contains("m1").then_some(verdict)
    });
    assert_eq!(http::get(first.client(), "/readyz").expect("a response").status, 503, "{verdict}");
}

#[test]
fn a_connection_that_its_client_closes_is_not_held() {
    let cluster = Cluster::describe("waiting", &[Program::Ours; 3], |_, spec| spec);
    let first = cluster.specs()[0].spawn();
    let ask = || http::get_within(first.client(), "/etch/waiting", Duration::from_secs(1));
    eventually("the listener", TIMEOUT, || ask().ok());

    let mut stream = send(first.client(), b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
    stream.shutdown(std::net::Shutdown::Write).expect("hang up");
    let end = stream.read(&mut [0]).map_err(|error| error.kind());
    assert!(matches!(end, Ok(0) | Err(ErrorKind::ConnectionReset)), "{end:?}");
}

/// Starts the first member with too few descriptors for 200 clients, and returns its address too.
fn wait_with_few_descriptors(cluster: &Cluster) -> (Process, SocketAddr) {
    let (spec, mut command) = (cluster.specs()[0].clone(), Command::new("sh"));
    let client = spec.setting("listen-client-urls").expect("a URL")["http://".len()..].parse();
    let member = spec.style(StartStyle::Flags).command();
    command.args(["-c", "ulimit -n 200 && exec \"$@\"", "sh"]);
    command.arg(member.get_program()).args(member.get_args());

    let first = Process::spawn("etcd", command, &cluster.directory().join("first.log"));
    first.wait_log("waiting for a majority");
    (first, client.expect("an address"))
}

#[test]
fn health_checks_that_have_given_up_do_not_silence_a_waiting_member() {
    let cluster = Cluster::describe("waiting", &[Program::Ours; 3], |_, spec| spec);
    let (_first, client) = wait_with_few_descriptors(&cluster);

    for _ in 0..300 {
        drop(send(client, b"GET /health HTTP/1.1\r\nHost: localhost\r\n\r\n"));
    }
    assert_waits_for_the_others(&cluster.endpoints()[..1], &[]);
}

#[test]
fn waiting_clients_over_the_connection_limit_are_served_too() {
    let cluster = Cluster::describe("waiting", &[Program::Ours; 3], |_, spec| spec);
    let (_first, client) = wait_with_few_descriptors(&cluster);
    let request = b"GET /version HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";
    let waiting = Vec::from_iter((0..220).map(|_| send(client, request)));

    let _second = cluster.specs()[1].spawn();
    for mut stream in waiting {
        assert_eq!(http::read_response(&mut stream).expect("a response").status, 200);
    }
}
