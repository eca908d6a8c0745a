//! Tests streams that clients open but never read. The server must limit the memory for such
//! streams, and they must not affect other clients.
//!
//! Invariants: the server's memory use has a limit that does not depend on the amount of written
//!             data; other clients get responses.
//! Source:     types::limits (watch queues), etcd's v3 API, etcd 3.4's v2 API.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use e2e::logs::assert_no_panic;
use e2e::v3::Stream;
use e2e::v3::typed::{self, KEEP_ALIVE, WATCH};
use e2e::{Client, Sandbox, eventually, h2, http, metrics};
use prost::Message as _;
use proto::etcdserverpb::{LeaseKeepAliveRequest, LeaseKeepAliveResponse};

/// Number of watch streams that are not read. Half of them have the largest HTTP/2 flow-control
/// windows.
const STREAMS: usize = 100;
/// Number of writes under the watched prefix, and the size of each value in bytes. All values
/// together are much larger than the server's queues for watch streams.
const WRITES: usize = 400;
const VALUE_BYTES: usize = 100_000;
/// Before the first watch starts, the test makes all its writes this many times.
const WARM_UP: usize = 8;
/// Number of keys. The writes overwrite these keys again and again, so that the stored data stays
/// small.
const KEYS: usize = 8;
/// Maximum memory growth of the server. It consists of the queues of all watch streams, 2 MiB per
/// stream in HTTP/2 buffers, and memory that the allocator does not release.
const GROWTH_MAX_BYTES: u64 = (256 + 200 + 64) << 20;
/// Maximum memory growth when the test makes the same writes again. At that time, the queues of all
/// watch streams are already full.
const PLATEAU_BYTES: u64 = 64 << 20;
/// Writes may take this many times as long as they do without the unread streams. Until the queue
/// of a stream is full, the server encodes each event for that stream.
const SLOWER_MAX: u32 = 5;
const SLOWER_GRACE: Duration = Duration::from_secs(5);

/// Number of lease renewals per keep-alive stream, and number of keep-alive streams.
const RENEWALS: usize = 20_000;
const RENEWAL_STREAMS: usize = 5;
/// Number of lease renewals that a client requests on a stream before it reads the responses. This
/// is more than the number of leases that a client usually has.
const AT_ONCE: usize = 10_000;
const RENEWAL_GROWTH_BYTES: u64 = 32 << 20;

/// Number of v2 watch streams that are not read, and number of writes. The server must close these
/// streams before the last write, because it queues at most 1,000 events for each, in addition to
/// the socket buffers.
const V2_STREAMS: usize = 5;
const V2_WRITES: usize = 2000;
const V2_VALUE_BYTES: usize = 15_000;
/// Maximum memory growth of the server because of the v2 watch streams. It consists of the history,
/// which has 1,000 events with old and new values, and the queues of the streams.
const V2_GROWTH_BYTES: u64 = 256 << 20;
const TIMEOUT: Duration = Duration::from_secs(30);

/// Writes all keys. Returns the time that this took.
fn write(client: &Client) -> Duration {
    let (begun, value) = (Instant::now(), bytes::Bytes::from(vec![b'v'; VALUE_BYTES]));
    for number in 0..WRITES {
        let key = format!("busy/{}", number % KEYS);
        client.put(key, value.clone());
    }
    begun.elapsed()
}

/// Opens a watch on its own connection. The test never reads its events.
fn watch_unread(server: SocketAddr, window_is_large: bool) -> TcpStream {
    let mut stream = if window_is_large {
        h2::open(server).expect("connect")
    } else {
        let mut stream = http::connect(server).expect("connect");
        let settings = h2::frame(h2::SETTINGS, 0, 0, &[]);
        stream.write_all(&[h2::PREFACE, &settings].concat()).expect("send");
        stream
    };
    let headers = h2::frame(h2::HEADERS, h2::END_HEADERS, 1, &h2::call_headers(WATCH));
    let create = h2::message(&typed::create("busy/", "busy0", 0).encode_to_vec());
    let create = h2::frame(h2::DATA, 0, 1, &create);
    stream.write_all(&[headers, create].concat()).expect("send");
    // The test reads the response to the request that creates the watcher, and nothing after that
    // response.
    while h2::read_frame(&mut stream).expect("a frame").0 != h2::DATA {}
    stream
}

#[test]
fn unread_watch_streams_use_bounded_memory() {
    let sandbox = Sandbox::new("unread");
    let etcd = sandbox.single("u").set("unsafe-no-fsync", "true").start();
    let (client, reader) = (etcd.connect(), etcd.connect());
    // These writes fill everything that grows only at first: recent log entries in memory, rows
    // that wait to be committed to the database, and the allocator's reserve. After that, the
    // memory growth is measured.
    for _ in 0..WARM_UP {
        write(&client);
    }
    let alone = write(&client);
    let before = etcd.resident_bytes();
    let held: Vec<TcpStream> =
        (0..STREAMS).map(|number| watch_unread(etcd.client(), number % 2 == 0)).collect();
    let mut good = reader.watch("busy/", "busy0", 0);
    let reading = std::thread::spawn(move || read(&mut good));
    let beside = write(&client);
    let received = reading.join().expect("the reader was told everything");
    let grown = etcd.resident_bytes().saturating_sub(before);
    println!("alone {alone:?}, beside {STREAMS} unread streams {beside:?}, {grown} bytes more");
    assert_eq!(received.len(), WRITES, "a reader beside them");
    assert!(received.is_sorted_by(|a, b| a + 1 == *b), "{received:?}");
    assert!(grown < GROWTH_MAX_BYTES, "{grown} bytes more");
    assert!(beside < alone * SLOWER_MAX + SLOWER_GRACE, "{beside:?} instead of {alone:?}");
    let full = etcd.resident_bytes();
    write(&client);
    let more = etcd.resident_bytes().saturating_sub(full);
    assert!(more < PLATEAU_BYTES, "{more} bytes more for the same writes once more");
    drop(held);
    write(&client);
    assert_no_panic(&etcd.log());
}

/// Reads as many events as there are writes. Returns the revisions of these events.
fn read(stream: &mut Stream) -> Vec<i64> {
    let mut received = Vec::new();
    while received.len() < WRITES {
        received.extend(typed::events(stream).iter().map(|kv| kv.mod_revision));
    }
    received
}

#[test]
fn unread_renewal_responses_use_bounded_memory() {
    let sandbox = Sandbox::new("unread-renewals");
    let etcd = sandbox.single("u").start();
    let client = etcd.connect();
    let id = client.grant(600).expect("a lease");
    let request: bytes::Bytes = LeaseKeepAliveRequest { id }.encode_to_vec().into();
    let before = etcd.resident_bytes();
    let unread: Vec<Stream> = (0..RENEWAL_STREAMS)
        .map(|_| {
            let stream = etcd.connect().stream(KEEP_ALIVE, &[]);
            (0..RENEWALS).for_each(|_| stream.send_bytes(request.clone()));
            stream
        })
        .collect();
    let mut renewals = client.stream(KEEP_ALIVE, &[]);
    for _ in 0..AT_ONCE {
        renewals.send_bytes(request.clone());
    }
    for _ in 0..AT_ONCE {
        assert_eq!(renewals.next::<LeaseKeepAliveResponse>().ttl, 600);
    }
    for number in 0..20 {
        client.put("beside", number.to_string());
    }
    let grown = etcd.resident_bytes().saturating_sub(before);
    println!("{RENEWAL_STREAMS} streams of {RENEWALS} renewals: {grown} bytes more");
    assert!(grown < RENEWAL_GROWTH_BYTES, "{grown} bytes more");
    drop(unread);
    assert_no_panic(&etcd.log());
}

#[test]
fn unread_v2_streams_are_closed() {
    let sandbox = Sandbox::new("unread-v2");
    let etcd = sandbox.single("u").set("unsafe-no-fsync", "true").start();
    let server = etcd.client();
    let target = "/v2/keys/busy?wait=true&recursive=true&stream=true";
    let head = format!("GET {target} HTTP/1.1\r\nHost: {server}\r\n\r\n");
    let held: Vec<TcpStream> = (0..V2_STREAMS)
        .map(|_| {
            let mut stream = http::connect(server).expect("connect");
            stream.write_all(head.as_bytes()).expect("send");
            stream
        })
        .collect();
    let watchers = || {
        let text = metrics::page(server);
        let line =
            text.lines().find_map(|line| line.strip_prefix("etcd_debugging_store_watchers "));
        line.and_then(|number| number.parse::<usize>().ok()).expect("a gauge of watchers")
    };
    eventually("the watchers", TIMEOUT, || (watchers() == V2_STREAMS).then_some(()));
    let before = etcd.resident_bytes();
    let body = format!("value={}", "v".repeat(V2_VALUE_BYTES));
    for number in 0..V2_WRITES {
        let path = format!("/v2/keys/busy/{}", number % KEYS);
        let reply = http::form(server, "PUT", &path, &body).expect("a reply");
        assert!(matches!(reply.status, 200 | 201), "{reply:?}");
    }
    let grown = etcd.resident_bytes().saturating_sub(before);
    println!("{V2_STREAMS} unread v2 streams, {V2_WRITES} events: {grown} bytes more");
    assert!(grown < V2_GROWTH_BYTES, "{grown} bytes more");
    for mut stream in held {
        let mut bytes = Vec::new();
        // The server may close the connection normally or reset it. A reset makes this read fail,
        // which is ignored.
        let _ = stream.read_to_end(&mut bytes);
        let text = String::from_utf8_lossy(&bytes);
        let events = text.lines().filter(|line| line.starts_with("{\"action\""));
        let received: Vec<u64> = events
            .filter_map(|line| line.split("\"modifiedIndex\":").nth(1)?.split(',').next())
            .filter_map(|index| index.parse().ok())
            .collect();
        let count = received.len();
        assert!((1000..V2_WRITES).contains(&count), "{count} events before the cut");
        assert!(received.is_sorted_by(|a, b| a + 1 == *b), "{received:?}");
        assert!(!text.ends_with("\r\n0\r\n\r\n"), "ended as if it were complete");
    }
    eventually("no watchers", TIMEOUT, || (watchers() == 0).then_some(()));
    assert_no_panic(&etcd.log());
}
