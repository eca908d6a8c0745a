//! The rules for pings apply only on the kinds of ports where Go's etcd has them.

use std::io::Write as _;
use std::net::{SocketAddr, TcpStream};

use e2e::{TIMEOUT, h2};
use tls::Alpn;

use super::TlsSandbox;

fn responds_to_ping(stream: &mut TcpStream) -> bool {
    let is_sent = stream.write_all(&h2::frame(h2::PING, 0, 0, &[0; 8])).is_ok();
    let mut frames = std::iter::from_fn(|| h2::read_frame(stream).ok());
    is_sent && frames.any(|(kind, flags, ..)| (kind, flags) == (h2::PING, h2::ACK))
}

/// Whether the server responds to ten pings in a row.
fn tolerates_pings(server: SocketAddr) -> bool {
    let mut stream = h2::open(server).expect("connect");
    (0..10).all(|_| responds_to_ping(&mut stream))
}

#[test]
fn pings_are_limited_without_tls_and_on_a_port_for_grpc_alone() {
    for has_http_port in [false, true] {
        let sandbox = TlsSandbox::new("tls-pings");
        let mut spec = sandbox.server(&sandbox.identity());
        if has_http_port {
            spec = spec.set("listen-client-http-urls", format!("http://{}:2377", sandbox.host));
        }
        let server = spec.spawn();
        server.wait_log("serving client traffic securely", TIMEOUT);

        let tunnel = sandbox.tunnel(sandbox.secure(), None, Alpn::Http2);
        assert_eq!(tolerates_pings(tunnel.entry), !has_http_port);
        assert!(!tolerates_pings(server.client()));
        server.wait_log("closed a client connection: too_many_pings", TIMEOUT);
    }
}

#[test]
fn a_client_that_ignores_pings_is_disconnected_only_without_tls() {
    let sandbox = TlsSandbox::new("tls-silent");
    let options = [("grpc-keepalive-interval", "1s"), ("grpc-keepalive-timeout", "100ms")];
    let server = sandbox.server(&sandbox.identity()).set_all(&options).start();
    let tunnel = sandbox.tunnel(sandbox.secure(), None, Alpn::Http2);
    let mut secure = h2::open(tunnel.entry).expect("connect");
    h2::read_frame(&mut secure).expect("the settings");

    // Each of these lasts as long as the timeout, so that of the first client is long over.
    for _ in 0..2 {
        let mut plain = h2::open(server.client()).expect("connect");
        while h2::read_frame(&mut plain).is_ok() {}
    }
    server.wait_log("closed a client connection: no response to a ping", TIMEOUT);
    assert!(responds_to_ping(&mut secure));
}
