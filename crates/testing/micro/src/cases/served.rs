//! Measures the thread of a connection: HTTP/2 and gRPC or HTTP/1.1, and the handler, over an
//! in-memory pipe.
//!
//! Owns:       a cluster of one member. The member's own threads are not counted, because callgrind
//!             collects only in the thread that runs the case.
//! Uses:       `frontend` and `runtime` as `startup` does; tonic's client, which is counted too.
//! Never:      uses sockets or a disk.
//! Invariants: there is one request at a time, so that the number of wake-ups is always the same.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use frontend::grpc::{Grpc, GrpcOptions};
use frontend::http::HttpContext;
use frontend::{Limits, Router, serve_connection};
use httpserver::ConnectionSlot;
use hyper_util::rt::TokioIo;
use proto::etcdserverpb::PutRequest;
use rpc::etcdserverpb::kv_client::KvClient;
use runtime::boot::{self, BootstrapData};
use runtime::{CompactionBudget, Handle, Node, Options, Paths, Start, Timing};
use simdisk::SimDisk;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::watch;
use tonic::transport::{Channel, Endpoint};
use types::limits;

use crate::case::Run;
use crate::input::{self, Cycle};

/// Number of requests that are prepared before the measurement.
const REQUESTS: u64 = 256;
/// Buffer size of the connection.
const PIPE_BYTES: usize = 64 * 1024;
/// Interval of raft's ticks. It is long, so that ticks and background tasks do not disturb the
/// measurement.
const TICK: Duration = Duration::from_secs(1);
const PEER_URL: &str = "http://127.0.0.9:2380";
const CLIENT_URL: &str = "http://127.0.0.9:2379";
const CLIENT: ([u8; 4], u16) = ([127, 0, 0, 7], 40_000);

/// A member, a client connected to it, and the runtime that runs both ends of the connection on one
/// thread.
struct Served {
    runtime: Runtime,
    client: KvClient<Channel>,
    _node: Node,
    /// Closes the connection when dropped.
    _stop: watch::Sender<bool>,
}

impl Served {
    fn new() -> Self {
        let runtime = Builder::new_current_thread().enable_all().build().expect("make a runtime");
        let stop = watch::Sender::new(false);
        let (node, client) = runtime.block_on(async {
            let node = start();
            node.handle().advance_ticks(10);
            node.handle().published().await;
            let client = connect(node.handle(), &stop).await;
            (node, client)
        });
        let mut served = Self { runtime, client, _node: node, _stop: stop };
        served.put(0);
        served
    }

    fn put(&mut self, turn: u64) {
        let put =
            PutRequest { key: input::key(0), value: input::value(turn), ..PutRequest::default() };
        let reply = self.runtime.block_on(self.client.put(put)).expect("a put succeeds");
        assert!(reply.into_inner().header.is_some_and(|header| header.revision > 1));
    }

    fn get(&mut self, serializable: bool) {
        let mut request = input::get(0);
        request.serializable = serializable;
        let reply = self.runtime.block_on(self.client.range(request)).expect("a get succeeds");
        assert_eq!(reply.into_inner().count, 1);
    }
}

pub(super) fn put() -> Run {
    let mut served = Served::new();
    let mut turn = 0;
    Box::new(move || {
        turn += 1;
        served.put(turn);
    })
}

pub(super) fn get_linearizable() -> Run {
    let mut served = Served::new();
    Box::new(move || served.get(false))
}

pub(super) fn get_serializable() -> Run {
    let mut served = Served::new();
    Box::new(move || served.get(true))
}

/// A member and an HTTP/1.1 connection to it.
struct Plain {
    runtime: Runtime,
    stream: DuplexStream,
    reply: Vec<u8>,
    _node: Node,
    /// Closes the connection when dropped.
    _stop: watch::Sender<bool>,
}

impl Plain {
    fn new() -> Self {
        let runtime = Builder::new_current_thread().enable_all().build().expect("make a runtime");
        let stop = watch::Sender::new(false);
        let (node, stream) = runtime.block_on(async {
            let node = start();
            node.handle().advance_ticks(10);
            node.handle().published().await;
            let stream = open(node.handle(), &stop);
            (node, stream)
        });
        let mut plain = Self { runtime, stream, reply: Vec::new(), _node: node, _stop: stop };
        plain.ask(&set_request(0), b"HTTP/1.1 201 ");
        plain
    }

    /// Sends a request and reads the complete response, which is a line of JSON.
    fn ask(&mut self, request: &[u8], status: &[u8]) {
        let Self { runtime, stream, reply, .. } = self;
        reply.clear();
        runtime.block_on(async {
            stream.write_all(request).await.expect("the pipe is open");
            while !reply.ends_with(b"}\n") {
                let read = stream.read_buf(reply).await.expect("the pipe is open");
                assert!(read > 0, "the connection was closed");
            }
        });
        assert!(reply.starts_with(status), "{}", String::from_utf8_lossy(reply));
    }
}

fn set_request(turn: u64) -> Vec<u8> {
    let value = format!("{turn:0>256}");
    let length = "value=".len() + value.len();
    format!(
        "PUT /v2/keys/services/a/instance HTTP/1.1\r\nHost: 127.0.0.9:2379\r\n\
         Content-Type: application/x-www-form-urlencoded\r\nContent-Length: {length}\r\n\r\n\
         value={value}"
    )
    .into_bytes()
}

pub(super) fn v2_set() -> Run {
    let mut plain = Plain::new();
    let mut requests = Cycle::of((1..=REQUESTS).map(set_request));
    Box::new(move || plain.ask(requests.next(), b"HTTP/1.1 200 "))
}

pub(super) fn v2_get() -> Run {
    let mut plain = Plain::new();
    let get = b"GET /v2/keys/services/a/instance HTTP/1.1\r\nHost: 127.0.0.9:2379\r\n\r\n";
    Box::new(move || plain.ask(get, b"HTTP/1.1 200 "))
}

fn start() -> Node {
    let disk = SimDisk::new(1);
    let options = Options {
        disk: disk.disk(),
        paths: Paths::new(Path::new("/data"), None),
        timing: Timing { tick: TICK, election_ticks: 10 },
        pre_vote: true,
        tick_advance: true,
        snapshot_count: 100_000,
        catchup_entries: 5_000,
        max_wals: 5,
        max_snapshots: 5,
        quota_bytes: 2 << 30,
        v2_history: crate::member::settings().v2_history,
        store: mvcc::Limits::NONE,
        max_request_bytes: limits::REQUEST_SIZE_MAX_BYTES,
        warning_apply_duration: Duration::from_secs(60),
        compaction: CompactionBudget::default(),
        max_learners: 1,
        no_sync: false,
        strict_reconfig_check: true,
        force_new_cluster: false,
        server_version: "3.5.33".to_owned(),
        client_version: None,
        seed: 1,
        segment_bytes: 4 << 20,
        policies: runtime::Policies::default(),
        archive: None,
        start_threads: 1,
    };
    let named = BTreeMap::from([("a".to_owned(), vec![PEER_URL.to_owned()])]);
    let (members, cluster_id) =
        membership::bootstrap::initial_members(&named, "micro").expect("one member is a cluster");
    let local = members.first().map(|member| member.id).expect("one member is there");
    let bootstrap_data = BootstrapData { local, cluster_id, members: members.clone() };
    let booted =
        boot::open(&options, Some(&bootstrap_data)).expect("an empty disk can be booted from");
    let start = Start {
        options,
        booted,
        peers: members,
        peer_urls: vec![PEER_URL.to_owned()],
        name: "a".to_owned(),
        client_urls: vec![CLIENT_URL.to_owned()],
        v2_enabled: true,
        network: Default::default(),
        tuning: Default::default(),
        v2_expires: true,
        runtime: tokio::runtime::Handle::current(),
    };
    Node::start(start).expect("a member starts")
}

async fn connect(handle: &Handle, stop: &watch::Sender<bool>) -> KvClient<Channel> {
    let mut stream = Some(TokioIo::new(open(handle, stop)));
    let connector = tower::service_fn(move |_| {
        let stream = stream.take();
        async move { stream.ok_or_else(|| std::io::Error::other("one connection only")) }
    });
    let channel = Endpoint::from_static("http://member").connect_with_connector(connector).await;
    KvClient::new(channel.expect("a pipe can be connected"))
}

/// Opens a connection and returns the client's end.
fn open(handle: &Handle, stop: &watch::Sender<bool>) -> DuplexStream {
    let options = GrpcOptions {
        extensive_metrics: false,
        warning_unary_request_duration: Duration::from_secs(60),
    };
    let grpc = Grpc::new(api::Api::new(handle.clone(), api::Options::default()), &options);
    let context = HttpContext::new(handle, true);
    let router = Router::new(handle.clone(), grpc, context);
    let router = router.for_client(Some(SocketAddr::from(CLIENT)));
    let (ours, theirs) = tokio::io::duplex(PIPE_BYTES);
    tokio::spawn(serve_connection(
        theirs,
        router,
        Limits::default(),
        ConnectionSlot::unlimited(),
        stop.subscribe(),
    ));
    ours
}
