//! TLS to clients and between members: who is accepted, and the renewal of certificates.
//!
//! Uses:       our server; the clients of the harness through a TLS tunnel. With feature `real`,
//!             also Debian's `etcdctl`.
//! Source:     Go's etcd.

pub(crate) mod cert_command;
mod client_expiry;
mod handshake_warnings;
#[cfg(feature = "real")]
mod key_labels;
mod mirror;
#[cfg(feature = "slow")]
pub(crate) mod peers;
mod pings;
mod proxy;
mod requests;
mod rotation;
pub(crate) mod tunnel;
mod v2_users;
mod v3_users;

use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::time::Duration;

use e2e::etcd::START_TIMEOUT;
use e2e::v3::typed::with_key;
use e2e::{Addresses, Api, Authority, Etcd, Etcdctl, Identity, Program, Spec, TempDir, http};
use tls::{Alpn, ClientSettings};

use tunnel::Tunnel;

/// A port of the server that accepts only TLS.
const SECURE_PORT: u16 = 2378;
/// The time that the server gives a client for the TLS handshake, with a margin.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(20);

pub(crate) struct TlsSandbox {
    pub(crate) addresses: Addresses,
    pub(crate) directory: TempDir,
    pub(crate) host: Ipv4Addr,
    pub(crate) authority: Authority,
}

impl TlsSandbox {
    pub(crate) fn new(label: &str) -> Self {
        let (addresses, directory) = (Addresses::new(), TempDir::new(label));
        let host = addresses.claim();
        let authority = Authority::new(directory.path(), "ca");
        Self { addresses, directory, host, authority }
    }

    /// Returns a server that accepts HTTP and HTTPS on its usual port, and only HTTPS on another
    /// port.
    pub(crate) fn server(&self, identity: &Identity) -> Spec {
        let host = self.host;
        let listen = format!("http://{host}:2379,https://{host}:2379,https://{host}:{SECURE_PORT}");
        Etcd::builder(Program::Ours)
            .member("a", host, self.directory.path())
            .set("listen-client-urls", listen)
            .set("advertise-client-urls", format!("https://{host}:2379"))
            .set("cert-file", identity.cert.to_string_lossy())
            .set("key-file", identity.key.to_string_lossy())
    }

    pub(crate) fn identity(&self) -> Identity {
        self.authority.server("server", &[&self.host.to_string()])
    }

    pub(crate) fn secure(&self) -> SocketAddr {
        SocketAddr::from((self.host, SECURE_PORT))
    }

    /// Starts a server that requires client certificates. Also returns command-line arguments that
    /// pass a client certificate; `flags` are the names of the three options for its files.
    pub(crate) fn guarded(&self, flags: [&str; 3]) -> (Etcd, [String; 3]) {
        let ca = self.authority.ca.to_string_lossy().into_owned();
        let server = self.server(&self.identity()).set("trusted-ca-file", ca).start();
        let alice = self.authority.client("alice");
        let [ca, cert, key] = flags;
        let flag = |name: &str, file: &Path| format!("--{name}={}", file.display());
        let files = [flag(ca, &self.authority.ca), flag(cert, &alice.cert), flag(key, &alice.key)];
        (server, files)
    }

    pub(crate) fn tunnel(&self, to: SocketAddr, client: Option<&Identity>, alpn: Alpn) -> Tunnel {
        let settings = ClientSettings {
            ca: Some(self.authority.ca.clone()),
            cert: client.map(|client| client.cert.clone()),
            key: client.map(|client| client.key.clone()),
            ..ClientSettings::default()
        };
        Tunnel::new(self.addresses.claim(), to, &settings, alpn)
    }
}

#[test]
fn all_apis_are_served_over_tls() {
    let sandbox = TlsSandbox::new("tls-both");
    let own = sandbox.host.to_string();
    let server = sandbox.server(&sandbox.identity()).set("host-whitelist", own).start();
    for to in [server.client(), sandbox.secure()] {
        let plain = sandbox.tunnel(to, None, Alpn::Http1);
        let written = http::form(plain.entry, "PUT", "/v2/keys/a?prevExist=false", "value=1");
        assert!(matches!(written.expect("a response").status, 201 | 412));
        for (path, part) in [
            ("/v2/keys/a", "\"value\":\"1\""),
            ("/version", "etcdserver"),
            ("/health", "true"),
            ("/metrics", "etcd_server_has_leader 1"),
            ("/v2/members", "\"clientURLs\":[\"https://"),
        ] {
            let reply = http::get(plain.entry, path).expect("a response");
            assert_eq!(reply.status, 200, "{path}: {}", reply.body);
            assert!(reply.body.contains(part), "{path}: {}", reply.body);
        }
        assert_eq!(plain.failures(), Vec::<String>::new());
        let grpc = sandbox.tunnel(to, None, Alpn::Http2);
        let client = e2e::Client::new(grpc.entry);
        let value = "x".repeat(300_000);
        client.put("k", &value);
        let found = client.range(&with_key("k")).expect("range");
        assert_eq!(found.count, 1);
    }
    // The requests through the TLS tunnels had other host names, and were accepted. The server
    // checks the host name only in unencrypted requests. That check is against web pages that
    // attack the server through a browser, and over TLS such a page has no valid certificate.
    let mut plain = http::connect(server.client()).expect("connect");
    plain.write_all(b"GET / HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n").expect("write");
    assert_eq!(http::read_response(&mut plain).expect("a response").status, 421);
    // On the port that accepts only TLS, unencrypted requests get no response, as in etcd.
    assert!(http::get(sandbox.secure(), "/version").is_err());
    let text = "tls: first record does not look like a TLS handshake";
    server.wait_log(text, START_TIMEOUT);
    server.wait_log("serving client traffic securely", START_TIMEOUT);
}

#[test]
fn clients_without_a_valid_certificate_are_refused() {
    let sandbox = TlsSandbox::new("tls-clients");
    let ca = sandbox.authority.ca.to_string_lossy().into_owned();
    let server = sandbox.server(&sandbox.identity()).set("trusted-ca-file", ca).start();
    let stranger = Authority::new(sandbox.directory.path(), "stranger").client("mallory");
    let alice = sandbox.authority.client("alice");
    for (client, expected) in [
        (None, Some("remote error: tls: certificate required")),
        (Some(&stranger), Some("remote error: tls: unknown certificate authority")),
        (Some(&alice), None),
    ] {
        let tunnel = sandbox.tunnel(sandbox.secure(), client, Alpn::Http1);
        let reply = http::get(tunnel.entry, "/v2/keys/");
        let failures = tunnel.failures();
        assert_eq!(failures.first().map(String::as_str), expected);
        assert_eq!(reply.is_ok_and(|reply| reply.status == 200), expected.is_none());
    }
    server.wait_log("tls: client didn't provide a certificate", START_TIMEOUT);
}

#[test]
fn an_incomplete_handshake_does_not_delay_other_clients_and_is_closed() {
    let sandbox = TlsSandbox::new("tls-half");
    let server = sandbox.server(&sandbox.identity()).start();
    let open = |bytes: &[u8]| {
        let mut stream = http::connect(sandbox.secure()).expect("connect");
        stream.set_read_timeout(Some(HANDSHAKE_TIMEOUT)).expect("set time-out");
        stream.write_all(bytes).expect("write");
        stream
    };
    let mut halves: Vec<_> = (0..40).map(|_| open(b"\x16\x03\x01\x01")).collect();
    let mut silent = open(b"");
    let tunnel = sandbox.tunnel(sandbox.secure(), None, Alpn::Http1);
    assert_eq!(http::get(tunnel.entry, "/health").expect("a response").status, 200);
    for stream in &mut halves {
        assert_eq!(stream.read(&mut [0; 64]).expect("an end, no time-out"), 0);
    }
    // If a client has connected but sent nothing, the server leaves the connection open.
    silent.set_nonblocking(true).expect("set mode");
    let waits = silent.read(&mut [0; 64]).map_err(|error| error.kind());
    assert_eq!(waits, Err(std::io::ErrorKind::WouldBlock));
    server.wait_log("tls: handshake timed out", START_TIMEOUT);
}

#[test]
fn etcdctl_speaks_https() {
    v2_commands_over_https("tls-etcdctl", Program::OurEtcdctl);
}

#[cfg(feature = "real")]
#[test]
fn debians_etcdctl_speaks_https() {
    v2_commands_over_https("tls-etcdctl-go", Program::GoEtcdctl34);
}

#[cfg(feature = "real")]
#[test]
fn debians_etcdctl_speaks_https_with_grpc() {
    let sandbox = TlsSandbox::new("tls-etcdctl-v3");
    let (_server, files) = sandbox.guarded(["cacert", "cert", "key"]);
    let endpoint = format!("https://{}", sandbox.secure());
    let v3 = Etcdctl::new(Program::GoEtcdctl34, Api::V3, vec![endpoint]);
    let files: Vec<&str> = files.iter().map(String::as_str).collect();
    assert_eq!(v3.run(&[&files[..], &["put", "a", "1"]].concat()).success(), "OK\n");
    assert_eq!(v3.run(&[&files[..], &["get", "a"]].concat()).success(), "a\n1\n");
}

fn v2_commands_over_https(label: &str, program: Program) {
    let sandbox = TlsSandbox::new(label);
    let (_server, files) = sandbox.guarded(["ca-file", "cert-file", "key-file"]);
    let endpoint = format!("https://{}", sandbox.secure());
    let v2 = Etcdctl::new(program, Api::V2, vec![endpoint]);
    let files: Vec<&str> = files.iter().map(String::as_str).collect();
    assert_eq!(v2.run(&[&files[..], &["set", "/a", "1"]].concat()).success(), "1\n");
    assert_eq!(v2.run(&[&files[..], &["get", "/a"]].concat()).success(), "1\n");
    let health = v2.run(&[&files[..], &["cluster-health"]].concat()).success();
    assert!(health.contains("cluster is healthy"), "{health}");
    let refused = v2.run(&[files[0], "get", "/a"]);
    assert!(refused.stderr.contains("remote error: tls: "), "{}", refused.stderr);
    let stranger = v2.run(&["get", "/a"]);
    let unknown = "x509: certificate signed by unknown authority";
    assert!(stranger.stderr.contains(unknown), "{}", stranger.stderr);
}
