//! How streams use their sockets.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::thread::ThreadId;
use std::time::Duration;

use parking_lot::Mutex;
use peers::{BoxFuture, BoxedIo, Handshake, Network, message_codec};
use proto::raftpb::{Entry, Message, MessageType};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio::net::TcpStream;
use types::NodeId;

use crate::exchange::append;
use crate::support::{CLUSTER, Member, listen, raft_headers, until};

const B: NodeId = NodeId(0xb);

/// Records how a member uses the connections that it has accepted.
#[derive(Clone, Default)]
struct Recorder(Arc<Mutex<Record>>);

#[derive(Default)]
struct Record {
    connections: usize,
    /// The thread and the offered bytes of each write.
    writes: Vec<(ThreadId, usize)>,
}

struct Recorded(BoxedIo, Recorder);

impl Handshake for Recorder {
    fn accept(&self, io: BoxedIo, _: Option<SocketAddr>) -> BoxFuture<'_, Option<BoxedIo>> {
        self.0.lock().connections += 1;
        Box::pin(std::future::ready(Some(Box::new(Recorded(io, self.clone())) as _)))
    }
}

impl Recorder {
    /// Returns the sizes of the writes that this thread has made since the last call.
    fn own_writes(&self) -> Vec<usize> {
        let writes = std::mem::take(&mut self.0.lock().writes).into_iter();
        writes.filter(|it| it.0 == std::thread::current().id()).map(|it| it.1).collect()
    }
}

impl AsyncRead for Recorded {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(cx, buffer)
    }
}

impl AsyncWrite for Recorded {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.1.0.lock().writes.push((std::thread::current().id(), bytes.len()));
        Pin::new(&mut self.0).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(cx)
    }
}

/// Starts two members, of which the first is recorded. Both of its streams have carried a message.
async fn recorded_pair() -> (Member, Member, Recorder) {
    let recorder = Recorder::default();
    let handshake = Some(Arc::new(recorder.clone()) as _);
    let a = Member::start_with(0xa, CLUSTER, Network::default(), handshake).await;
    let b = Member::start(B.0).await;
    a.knows(&b);
    b.knows(&a);
    until(|| a.transport.has_streams(B)).await;
    a.transport.send(vec![append(&a, &b, 0, 1), a.message(&b, MessageType::Vote, 1)]);
    b.received(2).await;
    b.node.seen.lock().messages.clear();
    recorder.own_writes();
    (a, b, recorder)
}

/// Returns `count` proposals of 512 KiB from `a` to `b`.
fn backlog(count: u64) -> Vec<Message> {
    let entries = vec![Entry { data: vec![7; 512 << 10].into(), ..Entry::default() }];
    let message =
        Message { message_type: MessageType::Prop, to: B.0, entries, ..Message::default() };
    (0..count).map(|term| Message { term, from: 0xa, ..message.clone() }).collect()
}

/// Requests the `message` stream for `b` with an HTTP version, and returns it positioned after the
/// headers.
async fn open(member: &Member, version: &str) -> (TcpStream, String) {
    open_kind(member, "message", version).await
}

async fn open_kind(member: &Member, kind: &str, version: &str) -> (TcpStream, String) {
    member.transport.add_peer(B, &[]);
    let mut stream = TcpStream::connect(&member.address).await.unwrap();
    let headers = raft_headers("b");
    let get =
        format!("GET /raft/stream/{kind}/b {version}\r\nHost: x\r\nX-Raft-To: a\r\n{headers}\r\n");
    stream.write_all(get.as_bytes()).await.unwrap();
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        head.push(stream.read_u8().await.unwrap().into());
    }
    (stream, head)
}

#[tokio::test]
async fn a_batch_of_messages_takes_one_write_per_stream() {
    let (a, b, recorder) = recorded_pair().await;
    let heartbeat = a.message(&b, MessageType::Heartbeat, 3);
    a.transport.send(vec![
        heartbeat.clone(),
        append(&a, &b, 1, 2),
        heartbeat,
        append(&a, &b, 3, 1),
    ]);
    assert_eq!(recorder.own_writes().len(), 2);
    b.received(4).await;
}

fn read_index() -> Message {
    Message { message_type: MessageType::ReadIndexResp, from: 0xa, to: B.0, ..Message::default() }
}

#[tokio::test]
async fn a_read_index_response_and_a_small_append_are_sent_in_one_write() {
    let (a, b, recorder) = recorded_pair().await;
    let small = append(&a, &b, 1, 1);
    a.transport.send(vec![read_index(), small.clone()]);
    assert_eq!(recorder.own_writes().len(), 1);
    assert_eq!(b.received(2).await, [small, read_index()]);
    let mut large = append(&a, &b, 2, 1);
    large.entries[0].data = vec![7; 65 << 10].into();
    a.transport.send(vec![read_index(), large]);
    assert!(recorder.own_writes().last().is_some_and(|bytes| *bytes < 100));
    b.received(4).await;
    assert_eq!(a.transport.stats()[0].1.follower.sent.value(), 3);
}

#[tokio::test]
async fn read_index_responses_use_the_message_stream_unless_the_peer_opts_in() {
    let a = Member::start(0xa).await;
    let _appends = open_kind(&a, "msgapp", "HTTP/1.0").await;
    let (mut messages, _) = open(&a, "HTTP/1.0").await;
    until(|| a.transport.has_streams(B)).await;
    let append = Message { message_type: MessageType::App, ..read_index() };
    a.transport.send(vec![read_index(), append]);
    let mut record = vec![0; usize::try_from(messages.read_u64().await.unwrap()).unwrap()];
    messages.read_exact(&mut record).await.unwrap();
    assert_eq!(Message::decode(record.into()).unwrap(), read_index());
}

#[tokio::test]
async fn an_append_on_the_message_stream_is_counted() {
    let a = Member::start(0xa).await;
    let (mut messages, _) = open(&a, "HTTP/1.0").await;
    let append = Message { message_type: MessageType::App, ..read_index() };

    // The member may not use the new stream yet, and has no other way to reach this peer. So the
    // append is repeated until one has been sent.
    until(|| {
        a.transport.send(vec![append.clone()]);
        a.transport.appends_sent().count() > 0
    })
    .await;
    let mut record = vec![0; usize::try_from(messages.read_u64().await.unwrap()).unwrap()];
    messages.read_exact(&mut record).await.unwrap();
    assert_eq!(Message::decode(record.into()).unwrap(), append);
}

#[tokio::test]
async fn a_large_backlog_arrives_in_order_and_inline_writes_stay_small() {
    let (a, b, recorder) = recorded_pair().await;
    let sent = backlog(40);
    a.transport.send(sent.clone());
    assert!(recorder.own_writes().iter().all(|bytes| *bytes < 2 << 20));
    assert!(b.received(sent.len()).await == sent);
    assert_eq!(a.node.with(|seen| seen.unreachable.clone()), []);
}

#[tokio::test]
async fn an_idle_peer_stays_connected_without_redialing() {
    let (a, b, recorder) = recorded_pair().await;
    let stats = &b.transport.stats()[0].1;
    // An attempt to open a stream may have come before `a` knew `b`.
    until(|| stats.round_trips.count.value() == 1).await;
    let (connections, bytes) = (recorder.0.lock().connections, stats.received_bytes.value());
    until(|| stats.round_trips.count.value() == 2).await;
    assert_eq!(recorder.0.lock().connections, connections);
    // A round has 28 bytes on one stream and 1 on the other.
    assert!([29, 30, 57, 58].contains(&(stats.received_bytes.value() - bytes)));
    assert!(a.transport.has_streams(B));
}

#[tokio::test]
async fn a_peer_that_stops_reading_is_reported_unreachable() {
    let network = Network { write_timeout: Duration::from_millis(50), ..Network::default() };
    let a = Member::start_with(0xa, CLUSTER, network, None).await;
    let _stream = open(&a, "HTTP/1.1").await;
    a.transport.send(backlog(200));
    until(|| a.node.with(|seen| seen.unreachable == [B])).await;
    assert!(a.transport.stats()[0].1.send_failures.value() > 100);
}

#[tokio::test]
async fn a_peer_that_closes_an_idle_stream_is_reported_unreachable() {
    let a = Member::start(0xa).await;
    drop(open(&a, "HTTP/1.1").await);
    until(|| a.node.with(|seen| seen.unreachable == [B])).await;
    assert_eq!(a.transport.stats()[0].1.sent_bytes.value(), 0);
}

#[tokio::test]
async fn streams_are_chunked_in_http_1_1_but_not_in_http_1_0() {
    let message = Message { to: B.0, from: 0xa, ..Message::default() };
    let mut data = Vec::new();
    message_codec::encode(&message, &mut data);
    for (version, before, after) in [("HTTP/1.1", "1c\r\n", "\r\n0\r\n\r\n"), ("HTTP/1.0", "", "")]
    {
        let a = Member::start(0xa).await;
        let (mut stream, head) = open(&a, version).await;
        assert!(head.starts_with(&format!("{version} 200 OK\r\n")), "{head}");
        assert!(head.contains(&format!("\r\nX-Etcd-Cluster-Id: {CLUSTER}\r\n")), "{head}");
        assert_eq!(head.contains("\r\nTransfer-Encoding: chunked\r\n"), !before.is_empty());
        a.transport.send(vec![message.clone()]);
        a.stop().await;
        let mut body = Vec::new();
        stream.read_to_end(&mut body).await.unwrap();
        assert_eq!(body, [before.as_bytes(), &data, after.as_bytes()].concat());
    }
}

#[tokio::test]
async fn an_unchunked_stream_response_from_a_proxy_is_accepted() {
    let (a, (listener, address)) = (Member::start(0xa).await, listen().await);
    let message = Message { to: 0xa, from: B.0, ..Message::default() };
    let mut response =
        b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.0 200 OK\r\nx-server-version: 3.5.1\r\n\r\n".to_vec();
    message_codec::encode(&message, &mut response);
    a.transport.add_peer(B, &[format!("http://{address}")]);
    loop {
        let (mut stream, mut request) = (listener.accept().await.unwrap().0, Vec::new());
        while !request.ends_with(b"\r\n\r\n") {
            request.push(stream.read_u8().await.unwrap());
        }
        if request.starts_with(b"GET /raft/stream/message/a HTTP/1.1\r\n") {
            stream.write_all(&response).await.unwrap();
            break;
        }
    }
    assert_eq!(a.received(1).await, [message]);
}
