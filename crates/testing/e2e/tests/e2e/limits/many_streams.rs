//! Tests many streams and small messages on few connections, with and without a leader.
//!
//! Owns:       nothing that outlives a single test.
//! Uses:       our server. Each gRPC message is sent in an HTTP/2 frame of its own, as grpc-go
//!             does.
//! Invariants: the server slows down a client only by flow control, and does so for each stream
//!             separately.
//! Source:     etcd's v3 API.

use std::collections::BTreeMap;
use std::io::Write;
use std::net::{SocketAddr, TcpStream};
use std::ops::AddAssign;
use std::time::{Duration, Instant};

use e2e::h2::{
    self, ACK, DATA, END_HEADERS, END_STREAM, GOAWAY, HEADERS, RST_STREAM, SETTINGS, WINDOW_UPDATE,
};
use e2e::{Cluster, Program, Proxy, Sandbox};
use nix::sys::signal::Signal;
use prost::Message;
use proto::etcdserverpb::watch_request::RequestUnion;
use proto::etcdserverpb::{
    LeaseGrantRequest, LeaseKeepAliveRequest, LeaseKeepAliveResponse, PutRequest, RangeRequest,
    WatchCancelRequest, WatchCreateRequest, WatchProgressRequest, WatchRequest, WatchResponse,
};

const GRANT: &str = "/etcdserverpb.Lease/LeaseGrant";
const KEEP_ALIVE: &str = "/etcdserverpb.Lease/LeaseKeepAlive";
const PUT: &str = "/etcdserverpb.KV/Put";
const RANGE: &str = "/etcdserverpb.KV/Range";
const WATCH: &str = "/etcdserverpb.Watch/Watch";
const TIMEOUT: Duration = Duration::from_secs(30);
/// A connection counts as stalled if no data arrives for this time. It is long, because a busy
/// machine needs a while for 200,000 responses.
const STALL_TIMEOUT: Duration = Duration::from_secs(300);

/// Number of keep-alive streams on one connection, number of leases per stream, and number of times
/// that each lease is renewed.
const RENEWAL_STREAMS: usize = 10;
const LEASES: usize = 100;
const ROUNDS: usize = 50;
/// Maximum memory in the server for renewals that wait for a leader: 500 bytes for each. They
/// usually need 230 to 350 bytes, depending on what else the server does at the time.
const RENEWALS_GROWTH_BYTES: u64 = 500 * (RENEWAL_STREAMS * LEASES * ROUNDS) as u64;

const CONNECTIONS: u32 = 8;
/// Number of watch streams on all connections together.
const WATCH_STREAMS: u32 = 100;
/// Number of watchers per stream.
const WATCHERS: usize = 2000;
/// Maximum memory of an idle watcher, including its share of the stream and the connection.
const WATCHER_BYTES: u64 = 750;

/// An HTTP/2 connection, and the incomplete messages on its streams.
struct Connection {
    socket: TcpStream,
    /// For each stream, the first bytes of a message whose remaining bytes have not arrived yet.
    begun: BTreeMap<u32, Vec<u8>>,
    next_stream: u32,
}

/// What the client has received on a stream.
enum Received {
    Message(Vec<u8>),
    End,
}

impl Connection {
    /// Opens an HTTP/2 connection, and exchanges the settings with the server.
    fn open(server: SocketAddr) -> Self {
        let socket = h2::open(server).expect("connect");
        socket.set_read_timeout(Some(STALL_TIMEOUT)).expect("set time-out");
        socket.set_write_timeout(Some(STALL_TIMEOUT)).expect("set time-out");
        let mut connection = Self { socket, begun: BTreeMap::new(), next_stream: 1 };
        let (mut has_settings, mut has_window) = (false, false);
        while !(has_settings && has_window) {
            let (kind, _, stream, _) = connection.next_frame();
            has_settings |= kind == SETTINGS;
            has_window |= kind == WINDOW_UPDATE && stream == 0;
        }
        connection.send(&h2::frame(SETTINGS, ACK, 0, &[]));
        connection
    }

    fn send(&mut self, frames: &[u8]) {
        self.socket.write_all(frames).expect("send");
    }

    /// Returns the number of the next stream, and the frame with the headers of a call on that
    /// stream. The caller must send these headers before anything else on the stream.
    fn call(&mut self, path: &str) -> (u32, Vec<u8>) {
        let stream = self.next_stream;
        self.next_stream += 2;
        (stream, h2::frame(HEADERS, END_HEADERS, stream, &h2::call_headers(path)))
    }

    /// Returns the number of the next stream, and all frames of a unary call on it.
    fn unary(&mut self, path: &str, request: &impl Message) -> (u32, Vec<u8>) {
        let (stream, mut frames) = self.call(path);
        let message = h2::message(&request.encode_to_vec());
        frames.extend(h2::frame(DATA, END_STREAM, stream, &message));
        (stream, frames)
    }

    /// Reads the next HTTP/2 frame. A closed connection or a reset stream fails the test.
    #[track_caller]
    fn next_frame(&mut self) -> (u8, u8, u32, Vec<u8>) {
        let frame = h2::read_frame(&mut self.socket).expect("the connection is open");
        let text = String::from_utf8_lossy(&frame.3);
        assert!(![GOAWAY, RST_STREAM].contains(&frame.0), "stream {}: {text}", frame.2);
        frame
    }

    /// Waits until data arrives on any stream. Returns the messages that this data completes, or
    /// the end of the stream.
    #[track_caller]
    fn receive(&mut self) -> (u32, Vec<Received>) {
        loop {
            let (kind, flags, stream, payload) = self.next_frame();
            if kind == HEADERS && flags & END_STREAM != 0 {
                self.begun.remove(&stream);
                return (stream, vec![Received::End]);
            }
            if kind != DATA {
                continue;
            }
            let bytes = self.begun.entry(stream).or_default();
            bytes.extend(payload);
            let (mut messages, mut at) = (Vec::new(), 0);
            while let Some([_, a, b, c, d]) = bytes.get(at..at + 5)
                && let end = at + 5 + u32::from_be_bytes([*a, *b, *c, *d]) as usize
                && let Some(message) = bytes.get(at + 5..end)
            {
                messages.push(Received::Message(message.to_vec()));
                at = end;
            }
            bytes.drain(..at);
            return (stream, messages);
        }
    }

    /// Makes a call that needs no leader, and waits for the end of the call. This shows that the
    /// connection still works.
    #[track_caller]
    fn read(&mut self) {
        let range = RangeRequest { key: "k".into(), serializable: true, ..Default::default() };
        let (stream, frames) = self.unary(RANGE, &range);
        self.send(&frames);
        loop {
            let (of, received) = self.receive();
            if of == stream && matches!(received[..], [Received::End]) {
                return;
            }
        }
    }
}

/// Grants leases with these IDs. All requests are sent before the first response is read.
fn grant(server: SocketAddr, ids: &[i64]) {
    let mut connection = Connection::open(server);
    let grant = |id: &i64| connection.unary(GRANT, &LeaseGrantRequest { id: *id, ttl: 600 }).1;
    let frames: Vec<u8> = ids.iter().flat_map(grant).collect();
    connection.send(&frames);
    let (mut granted, mut ended) = (0, 0);
    while ended < ids.len() {
        for what in connection.receive().1 {
            match what {
                Received::Message(_) => granted += 1,
                Received::End => ended += 1,
            }
        }
    }
    assert_eq!(granted, ids.len(), "some were refused");
}

/// Opens a new stream and requests renewals of these leases on it. Each request has its own HTTP/2
/// frame.
fn renew(connection: &mut Connection, ids: &[i64]) -> u32 {
    let (stream, mut frames) = connection.call(KEEP_ALIVE);
    for id in ids {
        let renewal = h2::message(&LeaseKeepAliveRequest { id: *id }.encode_to_vec());
        frames.extend(h2::frame(DATA, 0, stream, &renewal));
    }
    connection.send(&frames);
    stream
}

#[test]
fn fifty_thousand_pending_renewals_complete_when_a_leader_returns() {
    let mut cluster = Cluster::start("many-renewals", Program::Ours, 3);
    let leader = cluster.wait_leader(TIMEOUT);
    let ids: Vec<i64> = (1..).take(RENEWAL_STREAMS * LEASES).collect();
    grant(cluster.member(leader).client(), &ids);
    let follower = (leader + 1) % 3;
    let away: Vec<usize> = (0..3).filter(|number| *number != follower).collect();
    for number in &away {
        cluster.member_mut(*number).signal(Signal::SIGSTOP);
    }
    let before = cluster.member(follower).resident_bytes();
    let mut connection = Connection::open(cluster.member(follower).client());
    let of_stream = |ids: &[i64]| (renew(&mut connection, &ids.repeat(ROUNDS)), ids.to_vec());
    let mut waiting: BTreeMap<u32, Vec<i64>> = ids.chunks(LEASES).map(of_stream).collect();
    connection.read();
    let grown = cluster.member(follower).resident_bytes().saturating_sub(before);
    println!("{} renewals that wait: {grown} bytes", ids.len() * ROUNDS);
    assert!(grown < RENEWALS_GROWTH_BYTES, "{grown} bytes for what waits");
    for number in &away {
        cluster.member_mut(*number).signal(Signal::SIGCONT);
    }
    // Every lease is renewed, in the order of the requests.
    while !waiting.is_empty() {
        let (stream, messages) = connection.receive();
        let Some(mut ids) = waiting.remove(&stream) else { continue };
        for message in messages {
            let Received::Message(message) = message else {
                // Renewals that have waited too long for a leader get an error. The test then
                // requests them again.
                waiting.insert(renew(&mut connection, &ids), std::mem::take(&mut ids));
                break;
            };
            let renewed = LeaseKeepAliveResponse::decode(&message[..]).expect("a renewal");
            let Some(id) = (!ids.is_empty()).then(|| ids.remove(0)) else { break };
            assert_eq!((renewed.id, renewed.ttl), (id, 600));
        }
        if !ids.is_empty() {
            waiting.insert(stream, ids);
        }
    }
    connection.read();
}

/// Number of responses on a watch stream, by kind.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct ResponseCounts {
    created: usize,
    events: usize,
    progress: usize,
    canceled: usize,
}

impl AddAssign<WatchResponse> for ResponseCounts {
    fn add_assign(&mut self, response: WatchResponse) {
        let kind = match response {
            WatchResponse { canceled: true, .. } => &mut self.canceled,
            WatchResponse { created: true, .. } => &mut self.created,
            WatchResponse { events, .. } if events.is_empty() => &mut self.progress,
            _ => &mut self.events,
        };
        *kind += 1;
    }
}

/// The watch streams of one connection.
struct Watches {
    connection: Connection,
    streams: Vec<u32>,
}

impl Watches {
    /// Opens watch streams and creates all their watchers. All watchers watch the same key.
    fn create(server: SocketAddr, streams: u32) -> Self {
        let mut connection = Connection::open(server);
        let streams = (0..streams).map(|_| {
            let (stream, head) = connection.call(WATCH);
            connection.send(&head);
            stream
        });
        let mut watches = Self { streams: streams.collect(), connection };
        let create = WatchCreateRequest { key: "k".into(), ..WatchCreateRequest::default() };
        watches.ask(|_| vec![RequestUnion::CreateRequest(create.clone())]);
        watches.wait(ResponseCounts { created: WATCHERS, ..ResponseCounts::default() });
        watches
    }

    /// Sends, on each stream, the requests that `requests` returns for each watcher.
    fn ask(&mut self, requests: impl Fn(i64) -> Vec<RequestUnion>) {
        for stream in &self.streams {
            let frame = |request| {
                let request = WatchRequest { request_union: Some(request) };
                h2::frame(DATA, 0, *stream, &h2::message(&request.encode_to_vec()))
            };
            let requests = (0..WATCHERS as i64).flat_map(&requests);
            let frames: Vec<u8> = requests.flat_map(frame).collect();
            self.connection.send(&frames);
        }
    }

    /// Reads until every watch stream has received exactly the expected responses.
    #[track_caller]
    fn wait(&mut self, wanted: ResponseCounts) {
        let mut responses: BTreeMap<u32, ResponseCounts> = BTreeMap::new();
        let mut done = 0;
        while done < self.streams.len() {
            let (stream, messages) = self.connection.receive();
            let responses = responses.entry(stream).or_default();
            for message in messages {
                let Received::Message(message) = message else { panic!("stream {stream} ended") };
                *responses += WatchResponse::decode(&message[..]).expect("a watch response");
                done += usize::from(*responses == wanted);
            }
        }
    }
}

#[test]
fn eight_connections_carry_two_hundred_thousand_watches() {
    let sandbox = Sandbox::new("many-watches");
    let etcd = sandbox.single("b").start();
    let server = etcd.client();
    let before = etcd.resident_bytes();
    let begun = Instant::now();
    let all: Vec<Watches> = std::thread::scope(|scope| {
        let share = |number| (WATCH_STREAMS + number) / CONNECTIONS;
        let create = |number| scope.spawn(move || Watches::create(server, share(number)));
        let creating: Vec<_> = (0..CONNECTIONS).map(create).collect();
        creating.into_iter().map(|one| one.join().expect("all are created")).collect()
    });
    let count = all.iter().map(|watches| watches.streams.len() * WATCHERS).sum::<usize>();
    let grown = etcd.resident_bytes().saturating_sub(before) / count as u64;
    println!("{count} watches in {:?}, {grown} bytes each", begun.elapsed());
    assert_eq!(count, WATCH_STREAMS as usize * WATCHERS);
    assert!(grown < WATCHER_BYTES, "{grown} bytes each");

    let mut writer = Connection::open(server);
    let (_, put) = writer.unary(PUT, &PutRequest { key: "k".into(), ..PutRequest::default() });
    writer.send(&put);
    std::thread::scope(|scope| {
        for mut watches in all {
            scope.spawn(move || {
                watches.wait(ResponseCounts { events: WATCHERS, ..ResponseCounts::default() });
                // On a single stream, the test requests the progress of each watcher and then
                // cancels that watcher.
                watches.streams.truncate(1);
                watches.ask(|watch_id| {
                    let cancel = RequestUnion::CancelRequest(WatchCancelRequest { watch_id });
                    vec![RequestUnion::ProgressRequest(WatchProgressRequest {}), cancel]
                });
                let (progress, canceled) = (WATCHERS, WATCHERS);
                watches.wait(ResponseCounts { progress, canceled, ..ResponseCounts::default() });
                watches.connection.read();
            });
        }
    });
    println!("told and ended after {:?}", begun.elapsed());
}

#[test]
fn the_grpc_proxy_accepts_4000_renewals_on_one_stream() {
    let cluster = Cluster::start("many-proxied-renewals", Program::Ours, 1);
    let proxy = Proxy::start("grpc-proxy", &cluster, &[]);
    let ids: Vec<i64> = (1..=40).collect();
    grant(proxy.address, &ids);
    let (mut connection, ids) = (Connection::open(proxy.address), ids.repeat(100));
    renew(&mut connection, &ids);
    let mut renewed = Vec::new();
    while renewed.len() < ids.len() {
        for message in connection.receive().1 {
            let Received::Message(message) = message else { panic!("the stream ended") };
            let response = LeaseKeepAliveResponse::decode(&message[..]).expect("a renewal");
            assert_eq!(response.ttl, 600);
            renewed.push(response.id);
        }
    }
    assert!(renewed == ids);
}

#[test]
fn the_grpc_proxy_serves_3000_watches_on_one_stream_in_bounded_memory() {
    const COUNT: usize = 3000;
    const VALUE_BYTES: usize = 32 << 10;
    let cluster = Cluster::start("many-proxied-watches", Program::Ours, 1);
    let proxy = Proxy::start("grpc-proxy", &cluster, &[]);
    let peak_bytes = || usize::try_from(proxy.process.status("VmHWM:") << 10).expect("a size");
    let mut connection = Connection::open(proxy.address);
    let (stream, head) = connection.call(WATCH);
    let create = WatchCreateRequest { key: "k".into(), ..WatchCreateRequest::default() };
    let create = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
    let create = h2::frame(DATA, 0, stream, &h2::message(&create.encode_to_vec()));
    connection.send(&[head, create.repeat(COUNT)].concat());
    let mut watches = Watches { connection, streams: vec![stream] };
    watches.wait(ResponseCounts { created: COUNT, ..ResponseCounts::default() });
    let before = peak_bytes();
    assert!(h2::put(cluster.member(0).client(), "k", &[0; VALUE_BYTES]).expect("a put"));
    watches.wait(ResponseCounts { events: COUNT, ..ResponseCounts::default() });
    let grown = peak_bytes().saturating_sub(before);
    println!("an event for {COUNT} watches: {grown} bytes");
    assert!(grown < COUNT * VALUE_BYTES / 4, "{grown} bytes");
}
