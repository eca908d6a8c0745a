//! Tests which aborted handshakes cause a warning.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpStream};

use e2e::etcd::START_TIMEOUT;
use e2e::http;
use tls::{Alpn, ClientSettings};
use tokio::io::AsyncReadExt;

use super::TlsSandbox;

/// Returns the first message of a client.
fn client_hello() -> Vec<u8> {
    let settings = ClientSettings { skip_verify: true, ..ClientSettings::default() };
    let client = tls::client(&settings, Alpn::Http2).expect("client");
    let (near, mut far) = tokio::io::duplex(64 * 1024);
    let listening = async move {
        let mut hello = Vec::with_capacity(64 * 1024);
        far.read_buf(&mut hello).await.expect("read");
        hello
    };
    let runtime = tokio::runtime::Builder::new_current_thread().build().expect("runtime");
    runtime.block_on(async { tokio::join!(listening, client.connect("a", near)).0 })
}

/// Sends `bytes` and nothing more, and waits until the server has closed the connection.
fn say(mut stream: TcpStream, bytes: &[u8]) {
    stream.write_all(bytes).expect("write");
    drop(stream.shutdown(Shutdown::Write));
    drop(stream.read_to_end(&mut Vec::new()));
}

#[test]
fn disconnects_are_not_logged_and_failure_warnings_are_rate_limited() {
    const FAILURES: usize = 50;
    let sandbox = TlsSandbox::new("tls-quiet");
    let server = sandbox.server(&sandbox.identity()).set("log-level", "debug").start();
    let (connect, hello) = (|| http::connect(sandbox.secure()).expect("connect"), client_hello());
    for sent in [&[][..], &hello[..20], &hello] {
        say(connect(), sent);
    }
    // Closing a socket with unread data resets the connection.
    let mut reset = connect();
    reset.write_all(&hello).expect("write");
    reset.peek(&mut [0]).expect("the server's answer");
    drop(reset);
    let count = |texts: &[&str]| {
        server.log().lines().filter(|line| texts.iter().all(|text| line.contains(text))).count()
    };
    let ends = || count(&["rejected connection"]) + count(&["before the end of the handshake"]);
    e2e::eventually("four ends", START_TIMEOUT, || (ends() == 4).then_some(()));
    assert_eq!(count(&["rejected connection"]), 0, "{}", server.log());
    for _ in 0..FAILURES {
        say(connect(), b"GET / HTTP/1.1\r\n\r\n");
    }
    e2e::eventually("all ends", START_TIMEOUT, || (ends() == 4 + FAILURES).then_some(()));
    let warnings = count(&["\"warn\"", "rejected connection", "does not look like a TLS"]);
    assert!((1..FAILURES / 5).contains(&warnings), "{warnings} warnings");
}
