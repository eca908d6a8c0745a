//! Tests that the server accepts any well-formed sequence of HTTP/2 frames.

use std::collections::BTreeMap;

use proto::etcdserverpb::{LeaseKeepAliveRequest, RangeRequest};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, ReadHalf, WriteHalf};

use crate::member::{Member, Setup};
use crate::raw;

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const GOAWAY: u8 = 7;
const WINDOW_UPDATE: u8 = 8;
const CONTINUATION: u8 = 9;

const END_STREAM: u8 = 1;
const ACK: u8 = 1;
const END_HEADERS: u8 = 4;

/// The HTTP/2 error code in a reset that reports no error.
const NO_ERROR: [u8; 4] = [0; 4];

const KEEP_ALIVE: &str = "/etcdserverpb.Lease/LeaseKeepAlive";
const WATCH: &str = "/etcdserverpb.Watch/Watch";
const RANGE: &str = "/etcdserverpb.KV/Range";

struct Frame {
    kind: u8,
    flags: u8,
    stream: u32,
    payload: Vec<u8>,
}

/// A test client that sends and reads single HTTP/2 frames. Frames to send are queued, so that the
/// server never waits for the test.
struct Client {
    reader: ReadHalf<DuplexStream>,
    writer: tokio::sync::mpsc::UnboundedSender<Vec<u8>>,
    /// Number of bytes that the client may send on a new HTTP/2 stream.
    window: usize,
}

fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let mut bytes = u32::try_from(payload.len()).unwrap().to_be_bytes()[1..].to_vec();
    bytes.extend([kind, flags]);
    bytes.extend(stream.to_be_bytes());
    bytes.extend(payload);
    bytes
}

fn call_headers(path: &str) -> Vec<u8> {
    let mut block = Vec::new();
    for (name, value) in [
        (":method", "POST"),
        (":scheme", "http"),
        (":path", path),
        (":authority", "test"),
        ("content-type", "application/grpc"),
        ("te", "trailers"),
    ] {
        block.push(0);
        for text in [name, value] {
            block.push(u8::try_from(text.len()).unwrap());
            block.extend(text.as_bytes());
        }
    }
    block
}

async fn write_all(
    mut writer: WriteHalf<DuplexStream>,
    mut queue: tokio::sync::mpsc::UnboundedReceiver<Vec<u8>>,
) {
    while let Some(bytes) = queue.recv().await {
        if writer.write_all(&bytes).await.is_err() {
            return;
        }
    }
}

impl Client {
    async fn open(member: &Member) -> Self {
        let (reader, writer) = tokio::io::split(member.connect());
        let (queue, queued) = tokio::sync::mpsc::unbounded_channel();
        tokio::spawn(write_all(writer, queued));
        let mut client = Self { reader, writer: queue, window: 0 };
        client.send(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec());
        // The client announces a window that is large enough for all responses, so that it need not
        // grant more flow-control credit.
        client.send(frame(SETTINGS, 0, 0, &[0, 4, 0x3f, 0xff, 0xff, 0xff]));
        client.send(frame(WINDOW_UPDATE, 0, 0, &[0x3f, 0xff, 0xff, 0xff]));
        let mut has_room = false;
        while client.window == 0 || !has_room {
            let frame = client.next().await;
            has_room |= frame.kind == WINDOW_UPDATE && frame.stream == 0;
            if let Some(window) = frame.payload.chunks(6).find(|entry| entry.starts_with(&[0, 4])) {
                client.window = u32::from_be_bytes(window[2..].try_into().unwrap()) as usize;
            }
        }
        client.send(frame(SETTINGS, ACK, 0, &[]));
        client
    }

    fn send(&self, bytes: Vec<u8>) {
        self.writer.send(bytes).unwrap();
    }

    fn call(&self, stream: u32, path: &str) {
        self.send(frame(HEADERS, END_HEADERS, stream, &call_headers(path)));
    }

    /// Reads the next HTTP/2 frame, or returns `None` when the connection has closed.
    async fn read(&mut self) -> Option<Frame> {
        let mut head = [0; 9];
        self.reader.read_exact(&mut head).await.ok()?;
        let mut payload = vec![0; u32::from_be_bytes([0, head[0], head[1], head[2]]) as usize];
        self.reader.read_exact(&mut payload).await.ok()?;
        let stream = u32::from_be_bytes(head[5..].try_into().unwrap());
        Some(Frame { kind: head[3], flags: head[4], stream, payload })
    }

    /// Reads the next HTTP/2 frame. If the connection has closed, the test fails.
    async fn next(&mut self) -> Frame {
        let frame = self.read().await.expect("the connection is open");
        assert_ne!(frame.kind, GOAWAY, "{}", String::from_utf8_lossy(&frame.payload));
        frame
    }

    /// Sends a Range request message on this HTTP/2 stream.
    fn ask(&self, stream: u32) {
        let range = RangeRequest { key: "k".into(), serializable: true, ..RangeRequest::default() };
        self.send(frame(DATA, END_STREAM, stream, &raw::frame(&range)));
    }

    /// Makes a call that can succeed at any time, and waits until it ends. Returns the frames that
    /// have arrived on other HTTP/2 streams in the meantime.
    async fn responded(&mut self, stream: u32) -> Vec<Frame> {
        self.call(stream, RANGE);
        self.ask(stream);
        let mut others = Vec::new();
        loop {
            let frame = self.next().await;
            match frame.stream == stream {
                true if frame.flags & END_STREAM != 0 => return others,
                true => assert_ne!(frame.kind, RST_STREAM),
                false => others.push(frame),
            }
        }
    }
}

/// Sends copies of a message, each in its own HTTP/2 frame, until the window of the stream is full.
/// Returns how many copies were sent.
fn fill(client: &Client, stream: u32, message: &[u8]) -> usize {
    let count = client.window / message.len();
    client.send(frame(DATA, 0, stream, message).repeat(count));
    count
}

/// Returns the flow-control credit that the server has granted for each HTTP/2 stream.
fn credit(frames: &[Frame]) -> BTreeMap<u32, usize> {
    let mut credit = BTreeMap::new();
    for frame in frames.iter().filter(|frame| frame.kind == WINDOW_UPDATE) {
        let bytes = u32::from_be_bytes(frame.payload.clone().try_into().unwrap()) as usize;
        *credit.entry(frame.stream).or_default() += bytes;
    }
    credit
}

#[tokio::test]
async fn unread_messages_block_only_their_own_stream() {
    // Without a quorum there is no leader, so lease renewals wait and their requests stay unread.
    let member = Setup::new().start_without_quorum();
    let mut client = Client::open(&member).await;
    let renewal = raw::frame(&LeaseKeepAliveRequest { id: 7 });
    let streams = [1, 3, 5, 7];
    let mut waiting = 0;
    for stream in streams {
        client.call(stream, KEEP_ALIVE);
        waiting += fill(&client, stream, &renewal);
    }
    assert!(waiting > 70_000, "{waiting}");
    let others = client.responded(101).await;
    assert!(others.iter().all(|frame| frame.kind != RST_STREAM));
    let credit = credit(&others);
    assert!(streams.iter().all(|stream| !credit.contains_key(stream)), "{credit:?}");
    member.node.stop().await;
}

/// A request that arrives with its headers takes a shorter path than one that follows them.
#[tokio::test]
async fn a_request_gets_the_same_response_for_any_split_into_frames() {
    let member = Setup::new().start().await;
    let mut client = Client::open(&member).await;
    let message = raw::frame(&RangeRequest { key: "k".into(), ..RangeRequest::default() });
    let (mut streams, mut responses) = ((1..).step_by(2), Vec::new());
    for cut in 0..=message.len() {
        for frames_at_once in 1..=3 {
            let stream = streams.next().unwrap();
            let frames = [
                frame(HEADERS, END_HEADERS, stream, &call_headers(RANGE)),
                frame(DATA, 0, stream, &message[..cut]),
                frame(DATA, END_STREAM, stream, &message[cut..]),
            ];
            client.send(frames[..frames_at_once].concat());
            // The response to a later call shows that the server has read these frames.
            let mut received = client.responded(streams.next().unwrap()).await;
            client.send(frames[frames_at_once..].concat());
            while !received.iter().any(|it| it.stream == stream && it.flags & END_STREAM != 0) {
                received.push(client.next().await);
            }
            let response = received.into_iter().find(|it| it.stream == stream && it.kind == DATA);
            responses.push(response.expect("a response").payload);
        }
    }
    assert!(responses.iter().all(|response| *response == responses[0]), "{responses:?}");
}

#[tokio::test]
async fn empty_frames_do_not_end_a_connection() {
    let member = Setup::new().start().await;
    let mut client = Client::open(&member).await;
    client.call(1, WATCH);
    client.send(frame(DATA, 0, 1, &[]).repeat(1000));
    client.responded(3).await;
    member.node.stop().await;
}

#[tokio::test]
async fn data_after_the_end_of_a_call_is_ignored() {
    const CALLS: u32 = 3000;
    let member = Setup::new().start().await;
    let mut client = Client::open(&member).await;
    let calls: Vec<u32> = (0..CALLS).map(|number| 2 * number + 1).collect();
    for stream in &calls {
        client.call(*stream, "/etcdserverpb.KV/Unknown");
    }
    // The server handles each call early, and then resets its stream because the rest of the
    // request is not needed.
    let (mut ended, mut reset) = (0, 0);
    while ended < CALLS || reset < CALLS {
        let frame = client.next().await;
        ended += u32::from(frame.kind == HEADERS && frame.flags & END_STREAM != 0);
        reset += u32::from(frame.kind == RST_STREAM && frame.payload == NO_ERROR);
    }
    for stream in &calls {
        client.send(frame(DATA, 0, *stream, b"late"));
    }
    client.responded(2 * CALLS + 1).await;
    member.node.stop().await;
}

#[tokio::test]
async fn a_connection_survives_20000_calls_cancelled_at_once() {
    const CALLS: u32 = 20_000;
    let member = Setup::new().start().await;
    let mut client = Client::open(&member).await;
    let calls = (0..CALLS).map(|number| 2 * number + 1);
    let cancelled = calls.flat_map(|stream| {
        let mut frames = frame(HEADERS, END_HEADERS, stream, &call_headers(RANGE));
        frames.extend(frame(RST_STREAM, 0, stream, &8_u32.to_be_bytes()));
        frames
    });
    client.send(cancelled.collect());
    client.responded(2 * CALLS + 1).await;
    member.node.stop().await;
}

#[tokio::test]
async fn too_long_headers_are_refused_without_closing_the_connection() {
    let member = Setup::new().start().await;
    let mut client = Client::open(&member).await;
    let field = [&[0, 1, b'x', 100][..], &[b'y'; 100]].concat();
    client.send(frame(HEADERS, 0, 1, &[call_headers(RANGE), field.repeat(100)].concat()));
    client.send(frame(CONTINUATION, END_HEADERS, 1, &field.repeat(100)));
    let others = client.responded(3).await;
    let refused = others.iter().find(|frame| frame.stream == 1).expect("a response");
    assert_eq!((refused.kind, refused.flags & END_STREAM), (HEADERS, END_STREAM));
    member.node.stop().await;
}

#[tokio::test]
async fn a_call_in_progress_at_shutdown_gets_its_response() {
    let member = Setup::new().start().await;
    let mut client = Client::open(&member).await;
    client.call(1, RANGE);
    client.responded(3).await;
    member.end_connections();
    let (mut is_told, mut has_response) = (false, false);
    while let Some(Frame { kind, flags, stream, payload }) = client.read().await {
        match kind {
            GOAWAY if !is_told => {
                is_told = true;
                client.ask(1);
            }
            PING if flags & ACK == 0 => client.send(frame(PING, ACK, 0, &payload)),
            HEADERS if flags & END_STREAM != 0 => has_response |= stream == 1,
            _ => {}
        }
    }
    assert!(is_told && has_response);
    member.node.stop().await;
}
