//! Tests a v2 proxy with a thousand clients. The members behind the proxy stop one after the other.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use e2e::logs::assert_no_panic;
use e2e::{Acknowledged, Cluster, Program, http, until};
use nix::sys::signal::Signal;

/// Number of clients that wait for the same event.
const WATCHES: usize = 1000;
const TIMEOUT: Duration = Duration::from_secs(30);

fn watch(proxy: SocketAddr) -> TcpStream {
    let mut stream = http::connect(proxy).expect("a connection");
    let request = format!(
        "GET /v2/keys/news?wait=true HTTP/1.1\r\nHost: {proxy}\r\nConnection: close\r\n\r\n"
    );
    stream.write_all(request.as_bytes()).expect("send a request");
    stream
}

#[test]
fn the_proxy_serves_a_thousand_watches_and_survives_member_failures() {
    let mut cluster = Cluster::start("proxied", Program::Ours, 3);
    let settings = [("proxy-failure-wait", "60000"), ("proxy-refresh-interval", "60000")];
    let proxy = cluster.describe_v2_proxy().set_all(&settings).start();
    let mut watches: Vec<TcpStream> = (0..WATCHES).map(|_| watch(proxy.client())).collect();
    for stream in &mut watches {
        // When the headers of the response arrive, the member behind the proxy has registered the
        // watch.
        let mut begin = [0; 15];
        stream.read_exact(&mut begin).expect("the head of a response");
        assert_eq!(&begin, b"HTTP/1.1 200 OK");
    }
    let received =
        http::form(proxy.client(), "PUT", "/v2/keys/news", "value=here").expect("a response");
    assert_eq!(received.status, 201);
    for stream in &mut watches {
        let mut rest = String::new();
        stream.read_to_string(&mut rest).expect("the rest of the answer");
        assert!(rest.contains(r#""value":"here""#), "{rest}");
    }
    let mut written = Acknowledged::default();
    for number in 0..2 {
        cluster.member_mut(number).kill9();
        // After the second kill, only one member is left, and there is no quorum. So writes can
        // succeed only after the first kill.
        if number == 0 {
            let write = |round: usize| written.write(proxy.client(), &format!("k{round}"), "v");
            assert!((0..50).any(write), "the others take over");
            written.assert_all_on(proxy.client());
        }
        let read = http::get(proxy.client(), "/v2/keys/news").expect("a response");
        assert_eq!(read.status, 200, "{}", read.body);
    }
    cluster.member_mut(2).kill9();
    let unable = http::get(proxy.client(), "/v2/keys/news").expect("a response");
    assert_eq!(unable.status, 502, "{}", unable.body);
    let none = http::get(proxy.client(), "/v2/keys/news").expect("a response");
    assert_eq!(none.status, 503, "{}", none.body);
    assert_no_panic(&proxy.log());
}

#[test]
fn a_frozen_member_is_skipped_if_reads_have_a_timeout() {
    let mut cluster = Cluster::start("frozen", Program::Ours, 3);
    let settings = [("proxy-read-timeout", "200"), ("proxy-failure-wait", "60000")];
    let proxy = cluster.describe_v2_proxy().set_all(&settings).start();
    let follower = (cluster.wait_leader(TIMEOUT) + 1) % 3;
    cluster.member_mut(follower).signal(Signal::SIGSTOP);
    let is_left_out = until(TIMEOUT, || {
        let read = http::get(proxy.client(), "/v2/keys").expect("a response");
        assert_eq!(read.status, 200, "{}", read.body);
        let listed = http::get(proxy.client(), "/v2/config/local/proxy").expect("a response").body;
        // The response lists the members in the order in which the proxy tries them. If the
        // suspended member is not the first one, the proxy may never send a request to it.
        let is_first = listed.contains(&format!("[\"{}", cluster.endpoints()[follower]));
        (!is_first).then_some(())
    });
    cluster.member_mut(follower).signal(Signal::SIGCONT);
    assert!(is_left_out.is_some(), "the frozen member is still the first");
}
