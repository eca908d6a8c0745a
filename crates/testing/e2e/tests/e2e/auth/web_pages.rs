//! Requests with a browser's headers on each kind of loopback listener. The console's tests in
//! `other-sites.spec.ts` use a real browser.

use std::io::Write as _;
use std::net::SocketAddr;

use e2e::{Client, Cluster, Program, Proxy, TIMEOUT, eventually, http};

const FOREIGN: &str = "Origin: http://other.test";
const SOCKET: &str = "Connection: Upgrade|Upgrade: websocket|Sec-WebSocket-Version: 13|\
                      Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==";

/// Sends a request without a body. `headers` are separated by `|`, and may include `Host`.
fn status(server: SocketAddr, request: &str, headers: &str) -> u16 {
    let host = if headers.contains("Host:") { String::new() } else { format!("Host: {server}|") };
    let head = format!("{request} HTTP/1.1|{host}Content-Length: 0|{headers}||");
    let mut socket = http::connect(server).expect("connect");
    socket.write_all(head.replace('|', "\r\n").as_bytes()).expect("send");

    let mut line = [0; "HTTP/1.1 200".len()];
    std::io::Read::read_exact(&mut socket, &mut line).expect("a response");
    String::from_utf8_lossy(&line["HTTP/1.1 ".len()..]).parse().expect("a status")
}

#[test]
fn without_auth_no_listener_serves_a_foreign_page() {
    let cluster = Cluster::start_with("pages", &[Program::Ours], |_, spec| {
        let url = spec.setting("listen-client-urls").expect("a URL").replace(":2379", ":2381");
        spec.set("listen-metrics-urls", url)
    });
    let (server, peer) = (cluster.member(0).client(), cluster.member(0).peer());
    let metrics = SocketAddr::new(server.ip(), 2381);
    let v2_proxy = cluster.describe_v2_proxy().spawn();
    eventually("the proxy", TIMEOUT, || {
        http::get(v2_proxy.client(), "/version").ok().filter(|it| it.status == 200)
    });

    for (address, request) in [
        (server, "PUT /v2/keys/k"),
        (server, "GET /v2/keys/"),
        (server, "POST /v3/maintenance/snapshot"),
        (server, "OPTIONS /v3/kv/put"),
        (server, "GET /debug/vars"),
        (metrics, "GET /metrics"),
        (peer, "GET /members"),
        (v2_proxy.client(), "GET /v2/config/local/proxy"),
    ] {
        for page in [
            FOREIGN,
            "Origin: null",
            "Referer: http://localhost:8080/page",
            "Host: rebound.test|Origin: http://rebound.test",
            "Host: rebound.test|Accept-Language: en",
        ] {
            assert_eq!(status(address, request, page), 403, "{address} {request} {page}");
        }
        for other in ["Host: any.test|X-Forwarded-For: a", &format!("Origin: http://{address}")] {
            assert!(status(address, request, other) < 300, "{address} {request} {other}");
        }
    }

    // Python's websocket-client sends an origin, but no `User-Agent`.
    let socket = |more| status(server, "GET /v3/watch", &format!("{SOCKET}|{FOREIGN}{more}"));
    assert_eq!(["|User-Agent: Mozilla/5.0", ""].map(socket), [403, 101]);
    assert_eq!(status(server, "GET /console/", "Referer: http://other.test/"), 200, "a link");
}

#[test]
fn the_grpc_proxy_takes_no_calls_over_http1() {
    let cluster = Cluster::start("pages-grpc", Program::Ours, 1);
    let proxy = Proxy::start("grpc-proxy", &cluster, &[]);
    let page = "Host: rebound.test|Origin: http://rebound.test|Content-Type: application/grpc";
    assert_eq!(status(proxy.address, "POST /etcdserverpb.KV/Put", page), 404);
}

#[test]
fn flags_admit_a_page() {
    for (option, admits_all) in [
        (("cors", "*"), true),
        (("cors", "http://other.test"), false),
        (("console-hosts", "Other.test"), false),
    ] {
        let cluster = Cluster::with_options("pages-flags", &[Program::Ours], &[option]);
        let put = |page| status(cluster.member(0).client(), "PUT /v2/keys/k", page) < 300;
        assert!(put(FOREIGN), "{option:?}");
        assert_eq!(put("Host: rebound.test|Origin: http://rebound.test"), admits_all, "{option:?}");
    }
}

#[test]
fn with_auth_a_page_reaches_only_what_needs_a_login() {
    let options = [("enable-v2", "true"), ("bcrypt-cost", "4")];
    let cluster = Cluster::with_options("pages-auth", &[Program::Ours], &options);
    let server = cluster.member(0).client();
    let token = Client::new(server).enable_auth().token.expect("a token");
    let as_root = format!("{FOREIGN}|Authorization: {token}");
    assert_eq!(status(server, "POST /v3/maintenance/status", &as_root), 200);
    assert_eq!(status(server, "GET /v2/keys/", FOREIGN), 403, "v2 is open");

    let user = r#"{"user":"root","password":"pw"}"#;
    for (path, body) in [("/v2/auth/users/root", user), ("/v2/auth/enable", "")] {
        let reply = http::request(server, "PUT", path, &[("Authorization", &token)], body);
        assert!(reply.expect("a response").status < 300, "{path}");
    }
    let as_root = format!("{FOREIGN}|Authorization: Basic cm9vdDpwdw==");
    assert_eq!(status(server, "OPTIONS /v2/keys/", FOREIGN), 200);
    assert_eq!(status(server, "GET /v2/keys/", &as_root), 200);
    assert_eq!(status(server, "GET /v2/keys/", FOREIGN), 403, "a guest");
}
