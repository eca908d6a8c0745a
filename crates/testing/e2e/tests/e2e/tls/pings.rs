//! The limit for a client's pings applies only on the kinds of ports where Go's etcd has it.

use std::io::Write as _;
use std::net::SocketAddr;

use e2e::{TIMEOUT, h2};
use tls::Alpn;

use super::TlsSandbox;

/// Whether the server responds to ten pings in a row.
fn tolerates_pings(server: SocketAddr) -> bool {
    let mut stream = h2::open(server).expect("connect");
    (0..10).all(|_| {
        let is_sent = stream.write_all(&h2::frame(h2::PING, 0, 0, &[0; 8])).is_ok();
        let mut frames = std::iter::from_fn(|| h2::read_frame(&mut stream).ok());
        is_sent && frames.any(|(kind, ..)| kind == h2::PING)
    })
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
