//! Tests that revoked certificates lose their connections, and that renewed ones take effect.

use std::io::{BufRead as _, BufReader, Read, Write};
use std::net::TcpStream;

use e2e::etcd::START_TIMEOUT;
use e2e::{Authority, Identity, Process, Program, Spec, eventually, http};
use tls::{Alpn, ClientSettings};
use tokio_tungstenite::tungstenite;

use super::tunnel::Tunnel;
use super::{HANDSHAKE_TIMEOUT, SECURE_PORT, TlsSandbox};

const LEAKED: u8 = 7;
const VALID: u8 = 8;

impl TlsSandbox {
    fn numbered(&self, name: &str, serial: u8) -> Identity {
        self.authority.issue(name, &[], |it| {
            it.serial_number = Some(vec![serial].into());
            // The gRPC proxy refuses a certificate with a common name.
            it.distinguished_name.remove(rcgen::DnType::CommonName);
        })
    }

    fn revoke(&self, serial: u8) {
        self.authority.write_crl(&self.directory.join("crl"), serial.into());
    }

    fn server_with_crl(&self) -> Spec {
        self.revoke(1);
        self.server(&self.identity())
            .current_dir(self.directory.path())
            .set("trusted-ca-file", "ca.ca.pem")
            .set("client-crl-file", "crl")
    }

    /// Starts a binary in the directory of the certificates.
    fn spawn(&self, name: &str, program: Program, arguments: &str) -> Process {
        let mut command = std::process::Command::new(program.path());
        command.current_dir(self.directory.path()).env_clear().args(arguments.split(' '));
        Process::spawn(name, command, &self.directory.join(name))
    }
}

fn responds(connection: &mut TcpStream) -> bool {
    connection.write_all(b"HEAD /version HTTP/1.1\r\nHost: localhost\r\n\r\n").is_ok()
        && BufReader::new(connection).lines().map_while(Result::ok).any(|line| line.is_empty())
}

#[test]
fn revoking_a_certificate_closes_only_its_connections_on_every_port() {
    let sandbox = TlsSandbox::new("tls-revoked");
    let host = sandbox.host;
    let _server = sandbox
        .server_with_crl()
        .set("listen-peer-urls", format!("http://{host}:2380,https://{host}:2381"))
        .set("listen-metrics-urls", format!("https://{host}:2382"))
        .set("listen-console-urls", format!("https://{host}:2383"))
        .set("peer-cert-file", "server.pem")
        .set("peer-key-file", "server.key")
        .set("peer-trusted-ca-file", "ca.ca.pem")
        .set("peer-crl-file", "crl")
        .start();
    let files = "--cert-file=server.pem --key-file=server.key --trusted-ca-file=ca.ca.pem --client-crl-file=crl";
    let v3 = format!("grpc-proxy start --endpoints={host}:2379 --listen-addr={host}:2384");
    let v2 = format!(
        "--proxy=on --initial-cluster=a=http://{host}:2380 --listen-client-urls=https://{host}:2385"
    );
    let _proxies = [("v3", v3), ("v2", v2)]
        .map(|(name, it)| sandbox.spawn(name, Program::Ours, &format!("{it} {files}")));
    let clients = [sandbox.numbered("leaked", LEAKED), sandbox.numbered("valid", VALID)];
    let [leaked, valid] = clients.map(|client| {
        [SECURE_PORT, 2381, 2382, 2383, 2384, 2385].map(|port| {
            let tunnel = sandbox.tunnel((host, port).into(), Some(&client), Alpn::Http1);
            eventually(&format!("port {port}"), START_TIMEOUT, || {
                http::get(tunnel.entry, "/version").ok()
            });
            tunnel
        })
    });
    let connect = |tunnel: &Tunnel| http::connect(tunnel.entry).expect("connect");
    let (mut idle, _) =
        tungstenite::client("ws://localhost/v3/watch", connect(&leaked[0])).expect("a WebSocket");
    let [mut closed, mut kept] = [&leaked, &valid].map(|it| it.each_ref().map(connect));
    assert_eq!(closed.each_mut().map(responds), [true; 6]);
    sandbox.revoke(LEAKED);
    eventually("the revoked connections to close", HANDSHAKE_TIMEOUT, || {
        let open = closed.each_mut().map(responds);
        assert_eq!(kept.each_mut().map(responds), [true; 6]);
        (open == [false; 6]).then_some(())
    });
    idle.get_mut().read_to_end(&mut Vec::new()).expect("the WebSocket is closed");
    assert!(!leaked.iter().any(|it| responds(&mut connect(it))));
}

#[test]
fn a_renewed_certificate_needs_no_restart() {
    let sandbox = TlsSandbox::new("tls-renewed");
    let identity = sandbox.identity();
    let mut server = sandbox.server(&identity).start();
    let grpc = sandbox.tunnel(sandbox.secure(), None, Alpn::Http2);
    let client = e2e::Client::new(grpc.entry);
    client.put("k", "1");
    let other = Authority::new(sandbox.directory.path(), "next");
    identity.replace_with(&other.server("renewed", &[&sandbox.host.to_string()]));
    client.put("k", "2");
    let old = sandbox.tunnel(sandbox.secure(), None, Alpn::Http1);
    assert!(http::get(old.entry, "/health").is_err());
    assert_eq!(old.failures(), ["x509: certificate signed by unknown authority"]);
    let settings = ClientSettings { ca: Some(other.ca), ..ClientSettings::default() };
    let new = Tunnel::new(sandbox.addresses.claim(), sandbox.secure(), &settings, Alpn::Http1);
    assert_eq!(http::get(new.entry, "/health").expect("a response").status, 200);
    let _ = server.terminate();
}

#[test]
fn long_running_clients_reconnect_with_their_renewed_certificate() {
    let sandbox = TlsSandbox::new("tls-renewed-clients");
    let host = sandbox.host;
    let server = sandbox.server_with_crl().start();
    let identity = sandbox.numbered("app", LEAKED);
    let member = format!("--endpoints=https://{}", sandbox.secure());
    let v3 = format!("{member} --cacert=ca.ca.pem --cert=app.pem --key=app.key");
    let proxy = format!("grpc-proxy start {v3} --listen-addr={host}:2384");
    let proxy = sandbox.spawn("proxy", Program::Ours, &proxy);
    let watches =
        [("v3", format!("{v3} watch k")), ("proxied", format!("--endpoints={host}:2384 watch k"))]
            .map(|(name, arguments)| (name, sandbox.spawn(name, Program::OurEtcdctl, &arguments)));
    let client = server.connect();
    let assert_seen = |value: &str| {
        for (name, watch) in &watches {
            eventually(&format!("{value} in {name}"), HANDSHAKE_TIMEOUT, || {
                client.ok("kv/put", format!(r#"{{"key":`k`,"value":`{value}`}}"#));
                watch.log().contains(value).then_some(())
            });
        }
    };
    assert_seen("value-1");
    identity.replace_with(&sandbox.numbered("renewed", VALID));
    sandbox.revoke(LEAKED);
    server.wait_log("closing connection with a revoked certificate", HANDSHAKE_TIMEOUT);
    assert_seen("value-2");

    // With a common name, all clients of the proxy would act as that user.
    identity.replace_with(&sandbox.authority.client("root"));
    sandbox.revoke(VALID);
    proxy.wait_log("non empty Common Name (root)");
}

#[test]
fn a_client_keeps_its_old_certificate_until_the_new_files_are_valid() {
    let sandbox = TlsSandbox::new("tls-connector");
    let _server = sandbox.server_with_crl().start();
    let identity = sandbox.numbered("app", LEAKED);
    let tunnel = sandbox.tunnel(sandbox.secure(), Some(&identity), Alpn::Http1);
    let works = || http::get(tunnel.entry, "/version").is_ok();
    let renewed = sandbox.numbered("renewed", VALID);
    let pem = std::fs::read(&renewed.cert).expect("read");
    // Even the complete certificate does not match the old key.
    for length in [0, pem.len() / 2, pem.len()] {
        std::fs::write(&identity.cert, &pem[..length]).expect("write");
        assert!(works(), "{length}");
    }
    sandbox.revoke(LEAKED);
    assert!(!works());
    identity.replace_with(&renewed);
    assert!(works());
}
