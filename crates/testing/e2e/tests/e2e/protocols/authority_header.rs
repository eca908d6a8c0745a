//! Tests what clients send as `:authority`, and the report of requests that are still refused.
//!
//! `ETCH_DIFFERENTIAL_SEED` gives the comparison with Go other authorities.

use std::io::{self, Read, Write};
use std::net::SocketAddr;

use e2e::etcd::START_TIMEOUT;
use e2e::h2::{self, DATA, END_HEADERS, END_STREAM, GOAWAY, HEADERS, RST_STREAM, SETTINGS};
use e2e::v3::TIMEOUT;
use e2e::{Cluster, Etcd, Program, Proxy, eventually, http, metrics};
use tls::{Alpn, ClientSettings};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::runtime::Runtime;
use tokio::time::timeout;

const TLS_PORT: u16 = 2378;
const STATUS: &str = "/etcdserverpb.Maintenance/Status";
/// What real clients send, and values that begin like a loopback address.
const SENT: [&str; 11] = [
    "#initially=[http://localhost:2379;http://b:2379]",
    "localhost:2379,b:2379",
    "[::1]:2379,[::2]:2379",
    "localhost:2379,b",
    "localhost:2379/",
    "http://localhost:2379",
    "/run/etcd.sock",
    "run%2Fetcd.sock",
    "user@localhost",
    "[localhost]",
    "",
];

trait Io: AsyncRead + AsyncWrite + Unpin {}
impl<S: AsyncRead + AsyncWrite + Unpin> Io for S {}

/// An HTTP/2 connection with or without TLS.
struct Connection {
    socket: Box<dyn Io>,
    runtime: Runtime,
    next_stream: u32,
}

impl Read for Connection {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        self.runtime.block_on(async { timeout(TIMEOUT, self.socket.read(bytes)).await? })
    }
}

impl Connection {
    fn open(server: SocketAddr) -> Self {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.expect("a runtime");
        let socket: Box<dyn Io> = runtime.block_on(async {
            let socket = tokio::net::TcpStream::connect(server).await.expect("connect");
            socket.set_nodelay(true).expect("a socket");
            if server.port() != TLS_PORT {
                return Box::new(socket) as Box<dyn Io>;
            }
            let settings = ClientSettings { skip_verify: true, ..ClientSettings::default() };
            let connector = tls::client(&settings, Alpn::Http2).expect("settings");
            Box::new(connector.connect("localhost", socket).await.expect("a handshake"))
        });
        let mut connection = Self { socket, runtime, next_stream: 1 };
        let window = h2::frame(h2::WINDOW_UPDATE, 0, 0, &[0x3f, 0, 0, 0]);
        connection.send(&[h2::PREFACE, &h2::frame(SETTINGS, 0, 0, &[]), &window].concat());
        connection
    }

    fn send(&mut self, bytes: &[u8]) {
        let sent = async { self.socket.write_all(bytes).await.and(self.socket.flush().await) };
        self.runtime.block_on(sent).expect("send");
    }

    /// Asks twice, as clients do: the authority enters HPACK's table, and then comes from there.
    /// Returns the second body, or `None` if a request is refused.
    fn ask(&mut self, authority: &[u8], path: &str) -> Option<String> {
        let length = u8::try_from(authority.len()).ok().filter(|length| *length < 127);
        self.request(&[&[0x41, length.expect("short")], authority].concat(), path)?;
        self.request(&[0xbe], path)
    }

    fn request(&mut self, authority: &[u8], path: &str) -> Option<String> {
        let (stream, is_grpc) = (self.next_stream, path == STATUS);
        self.next_stream += 2;
        let method = if is_grpc { "POST" } else { "GET" };
        let block = h2::header_block(&[(":method", method), (":scheme", "https"), (":path", path)]);
        let mut block = [&block, authority].concat();
        if is_grpc {
            block.extend(h2::header_block(&[("content-type", "application/grpc")]));
            let body = h2::frame(DATA, END_STREAM, stream, &h2::message(&[]));
            self.send(&[h2::frame(HEADERS, END_HEADERS, stream, &block), body].concat());
        } else {
            self.send(&h2::frame(HEADERS, END_HEADERS | END_STREAM, stream, &block));
        }
        let mut body = Vec::new();
        loop {
            let (kind, flags, of, payload) = h2::read_frame(self).ok()?;
            match kind {
                SETTINGS if flags & h2::ACK == 0 => self.send(&h2::frame(kind, h2::ACK, 0, &[])),
                GOAWAY => return None,
                _ if of != stream => continue,
                RST_STREAM => return None,
                DATA => body.extend(payload),
                _ => {}
            }
            if matches!(kind, DATA | HEADERS) && flags & END_STREAM != 0 {
                return Some(String::from_utf8_lossy(&body).into_owned());
            }
        }
    }
}

fn secure(server: SocketAddr) -> SocketAddr {
    SocketAddr::new(server.ip(), TLS_PORT)
}

/// Starts a member that also has a port with TLS.
fn start(label: &str, program: Program, whitelist: &str) -> Cluster {
    Cluster::start_with(label, &[program], |_, spec| {
        let plain = spec.setting("listen-client-urls").expect("a setting").to_owned();
        let other = plain.replace("http", "https").replace(":2379", &format!(":{TLS_PORT}"));
        let own = plain.trim_start_matches("http://").trim_end_matches(":2379");
        spec.set("listen-client-urls", format!("{plain},{other}"))
            .set("host-whitelist", format!("{own},{whitelist}"))
            .set("auto-tls", "true")
    })
}

/// Starts a v2 proxy, which speaks HTTP/2 on its port with TLS.
fn v2_proxy(cluster: &Cluster) -> (Etcd, SocketAddr) {
    let host = cluster.addresses().claim();
    let members = cluster.member(0).spec().setting("initial-cluster").expect("a setting");
    let proxy = Etcd::builder(Program::Ours)
        .member("p", host, cluster.directory().path())
        .set("listen-client-urls", format!("http://{host}:2379,https://{host}:{TLS_PORT}"))
        .set("initial-cluster", members)
        .set("proxy", "on")
        .set("auto-tls", "true")
        .spawn();
    proxy.wait_log("proxy started listening on client requests", START_TIMEOUT);
    (proxy, SocketAddr::from((host, TLS_PORT)))
}

/// Whether the body is that of `/version` or of the method `Status`, which both have a version.
fn is_served(body: Option<String>) -> bool {
    body.is_some_and(|body| body.contains("3.7.") || body.contains("3.5."))
}

#[test]
fn members_and_proxies_accept_the_authority_headers_of_real_clients() {
    let cluster = start("authorities", Program::Ours, "*");
    let member = cluster.member(0).client();
    let (grpc, v2) = (Proxy::start("grpc-proxy", &cluster, &[]), v2_proxy(&cluster));
    for (server, path) in [
        (member, STATUS),
        (member, "/version"),
        (secure(member), STATUS),
        (secure(member), "/version"),
        (grpc.address, STATUS),
        (v2.1, "/version"),
    ] {
        let mut connection = Connection::open(server);
        for authority in SENT {
            let body = connection.ask(authority.as_bytes(), path);
            assert!(is_served(body.clone()), "{authority:?} at {server}{path}: {body:?}");
        }
    }
}

#[test]
fn an_authority_header_without_a_host_is_not_treated_as_loopback() {
    let cluster = start("authorities-guard", Program::Ours, "localhost,::1");
    let member = cluster.member(0).client();
    // The whitelist applies only without TLS, so with TLS only the console's guard decides.
    for (server, path, allowed, denied) in [
        (member, "/version", "etcdserver", "Host header was unrecognized"),
        (secure(member), "/console/api/access", r#""writes_v3":true"#, r#""writes_v3":false"#),
    ] {
        let mut connection = Connection::open(server);
        let hosts = ["localhost:2379", "[::1]:2379"].map(|host| (host, allowed));
        for (authority, part) in hosts.into_iter().chain(SENT.map(|sent| (sent, denied))) {
            let body = connection.ask(authority.as_bytes(), path).expect(authority);
            assert!(body.contains(part), "{authority:?} at {path}: {body}");
        }
    }
}

#[test]
fn refused_requests_are_counted_and_logged_once() {
    let cluster = start("authorities-refused", Program::Ours, "*");
    let (member, proxy) = (cluster.member(0), Proxy::start("grpc-proxy", &cluster, &[]));
    for (server, page) in [(member.client(), "/metrics"), (proxy.address, "/proxy/metrics")] {
        let mut connection = Connection::open(server);
        for _ in 0..20 {
            assert_eq!(connection.ask(b"a\x01", STATUS), None);
        }
        assert!(is_served(connection.ask(b"a", STATUS)));
        let mut old = http::connect(server).expect("connect");
        old.write_all(b"GET / HTTP/1.1\r\nno colon\r\n\r\n").expect("send");
        assert_eq!(http::read_response(&mut old).expect("a reply").status, 400);
        eventually("21 refusals", TIMEOUT, || {
            let metrics = http::get(server, page).ok()?.body;
            metrics.contains("_requests_refused_total 21\n").then_some(())
        });
    }
    const WARNING: &str = "refused an HTTP request";
    member.wait_log(WARNING, TIMEOUT);
    proxy.wait_log(WARNING);
    for log in [member.log(), proxy.process.log()] {
        let lines: Vec<_> = log.lines().filter(|line| line.contains(WARNING)).collect();
        assert!(lines.len() == 1 && lines[0].contains("PROTOCOL_ERROR"), "{lines:?}");
    }
}

#[test]
fn the_v2_proxy_counts_refused_requests() {
    let cluster = start("authorities-v2", Program::Ours, "*");
    let (proxy, secure) = v2_proxy(&cluster);
    let plain = SocketAddr::new(secure.ip(), 2379);
    assert_eq!(Connection::open(secure).ask(b"a\x01", "/version"), None);
    let mut old = http::connect(plain).expect("connect");
    old.write_all(b"GET / HTTP/1.1\r\nno colon\r\n\r\n").expect("send");
    assert_eq!(http::read_response(&mut old).expect("a reply").status, 400);
    metrics::wait_for(plain, "etcd_proxy_requests_refused_total 2\n");
    proxy.wait_log("refused an HTTP request", TIMEOUT);
}

#[cfg(feature = "real")]
#[test]
fn generated_authority_headers_are_validated_as_in_go() {
    use rand::seq::IndexedRandom as _;
    use rand::{RngExt as _, SeedableRng as _};

    const COUNT: usize = 400;
    let parts = "a|localhost|127.0.0.1|::1|:2379|:|[|]|,|;|/|//|http://|unix:|#|?|@|%|%2F|%25|=|.|_\
                 | |\t|\"|<|\\|{|^|`|~|*|\u{e9}";
    let parts: Vec<&str> = parts.split('|').collect();
    let seed = std::env::var("ETCH_DIFFERENTIAL_SEED").map_or(1, |seed| seed.parse().unwrap());
    let mut random = rand::rngs::StdRng::seed_from_u64(seed);
    let mut generate = |_| {
        let part = |_| parts.choose(&mut random).unwrap().bytes();
        let mut authority: Vec<u8> = (0..7).flat_map(part).collect();
        authority.truncate(random.random_range(0..40));
        if random.random_ratio(1, 4) {
            authority.insert(random.random_range(0..=authority.len()), random.random());
        }
        authority
    };
    let authorities: Vec<Vec<u8>> = (0..COUNT).map(&mut generate).collect();
    let clusters = [Program::GoEtcd351, Program::Ours].map(|it| start("authorities-go", it, "*"));
    let mut differences = Vec::new();
    // Go has plain HTTP/2 only with TLS.
    for (port, path) in [(2379, STATUS), (TLS_PORT, STATUS), (TLS_PORT, "/version")] {
        let [go, ours] = clusters.each_ref().map(|cluster| {
            let server = SocketAddr::new(cluster.member(0).client().ip(), port);
            let mut connection = Connection::open(server);
            let check = |authority: &Vec<u8>| {
                let is_served = is_served(connection.ask(authority, path));
                if !is_served {
                    connection = Connection::open(server);
                }
                is_served
            };
            authorities.iter().map(check).collect::<Vec<bool>>()
        });
        let served = go.iter().filter(|is_served| **is_served).count();
        assert!((COUNT / 2..COUNT).contains(&served), "Go serves {served} at {port}{path}");
        differences.extend((0..COUNT).filter(|at| go[*at] != ours[*at]).map(|at| {
            format!("{port}{path} {}: served by Go: {}", authorities[at].escape_ascii(), go[at])
        }));
    }
    let count = differences.len();
    assert!(
        count == 0,
        "seed {seed}: {count} differ, such as {:#?}",
        &differences[..count.min(20)]
    );
}
