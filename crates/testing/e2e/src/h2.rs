//! A minimal HTTP/2 and gRPC client for tests that send single frames, which may be malformed.

#![expect(missing_docs, reason = "frame types and flags have the names of RFC 9113")]
#![expect(clippy::missing_errors_doc, reason = "all errors are those of the connection")]

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};

use crate::http;

pub const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

pub const DATA: u8 = 0;
pub const HEADERS: u8 = 1;
pub const PRIORITY: u8 = 2;
pub const RST_STREAM: u8 = 3;
pub const SETTINGS: u8 = 4;
pub const PUSH_PROMISE: u8 = 5;
pub const PING: u8 = 6;
pub const GOAWAY: u8 = 7;
pub const WINDOW_UPDATE: u8 = 8;
pub const CONTINUATION: u8 = 9;

pub const END_STREAM: u8 = 1;
pub const ACK: u8 = 1;
pub const END_HEADERS: u8 = 4;

/// Maximum size of a frame's payload with the default settings of HTTP/2.
const FRAME_MAX_BYTES: usize = 16_384;

/// Encodes an HTTP/2 frame.
pub fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let length = u32::try_from(payload.len()).expect("small").to_be_bytes();
    let mut bytes = length[1..].to_vec();
    bytes.extend([kind, flags]);
    bytes.extend(stream.to_be_bytes());
    bytes.extend(payload);
    bytes
}

/// Encodes HTTP/2 headers without compression.
pub fn header_block(fields: &[(&str, &str)]) -> Vec<u8> {
    let mut block = Vec::new();
    for (name, value) in fields {
        block.push(0);
        for text in [name, value] {
            block.push(u8::try_from(text.len()).expect("shorter than 127"));
            block.extend(text.as_bytes());
        }
    }
    block
}

/// Encodes the headers of a gRPC call.
pub fn call_headers(path: &str) -> Vec<u8> {
    header_block(&[
        (":method", "POST"),
        (":scheme", "http"),
        (":path", path),
        (":authority", "test"),
        ("content-type", "application/grpc"),
        ("te", "trailers"),
    ])
}

/// Encodes a gRPC message with its prefix of five bytes.
pub fn message(body: &[u8]) -> Vec<u8> {
    let mut bytes = vec![0];
    bytes.extend(u32::try_from(body.len()).expect("small").to_be_bytes());
    bytes.extend(body);
    bytes
}

/// Opens an HTTP/2 connection. Sends the preface of the client, and settings that permit large
/// responses.
pub fn open(server: SocketAddr) -> io::Result<TcpStream> {
    let mut stream = http::connect(server)?;
    stream.write_all(PREFACE)?;
    stream.write_all(&frame(SETTINGS, 0, 0, &[0, 4, 0x3f, 0xff, 0xff, 0xff]))?;
    stream.write_all(&frame(WINDOW_UPDATE, 0, 0, &[0x3f, 0xff, 0xff, 0xff]))?;
    Ok(stream)
}

/// Makes a unary gRPC call. Returns the response message, or `None` if the call failed.
pub fn unary(server: SocketAddr, path: &str, body: &[u8]) -> io::Result<Option<Vec<u8>>> {
    let mut call = Call {
        stream: open(server)?,
        connection_window: INITIAL_WINDOW_BYTES,
        stream_window: INITIAL_WINDOW_BYTES,
        window_setting: INITIAL_WINDOW_BYTES,
        reply: Vec::new(),
        is_over: false,
    };
    call.stream.write_all(&frame(HEADERS, END_HEADERS, 1, &call_headers(path)))?;
    let bytes = message(body);
    let mut rest = bytes.as_slice();
    while !rest.is_empty() && !call.is_over {
        let size = call.room().min(rest.len());
        if size == 0 {
            call.read()?;
            continue;
        }
        let (part, after) = rest.split_at(size);
        call.stream.write_all(&frame(DATA, 0, 1, part))?;
        call.connection_window -= i64::try_from(size).expect("small");
        call.stream_window -= i64::try_from(size).expect("small");
        rest = after;
    }
    if !call.is_over {
        call.stream.write_all(&frame(DATA, END_STREAM, 1, &[]))?;
    }
    while !call.is_over {
        call.read()?;
    }
    Ok((call.reply.len() > 5).then(|| call.reply.split_off(5)))
}

/// The size of the flow-control windows in HTTP/2 before any setting or update changes it.
const INITIAL_WINDOW_BYTES: i64 = 65_535;

/// A gRPC call on a connection of its own. It uses stream 1.
struct Call {
    stream: TcpStream,
    connection_window: i64,
    stream_window: i64,
    window_setting: i64,
    reply: Vec<u8>,
    is_over: bool,
}

impl Call {
    fn room(&self) -> usize {
        let window = self.connection_window.min(self.stream_window).max(0);
        usize::try_from(window).unwrap_or(usize::MAX).min(FRAME_MAX_BYTES)
    }

    fn read(&mut self) -> io::Result<()> {
        let (kind, flags, stream, payload) = read_frame(&mut self.stream)?;
        let number = |at: usize| {
            payload.get(at..at + 4).map_or(0, |four| {
                i64::from(u32::from_be_bytes([four[0], four[1], four[2], four[3]]))
            })
        };
        match kind {
            DATA => self.reply.extend(payload),
            HEADERS => self.is_over |= flags & END_STREAM != 0,
            RST_STREAM | GOAWAY => self.is_over = true,
            WINDOW_UPDATE if stream == 0 => self.connection_window += number(0),
            WINDOW_UPDATE => self.stream_window += number(0),
            SETTINGS if flags & ACK == 0 => {
                // HTTP/2 requires that the client acknowledges the server's settings.
                self.stream.write_all(&frame(SETTINGS, ACK, 0, &[]))?;
                let mut entries = (0..payload.len()).step_by(6);
                if let Some(at) = entries.find(|at| payload[*at..].starts_with(&[0, 4])) {
                    self.stream_window += number(at + 2) - self.window_setting;
                    self.window_setting = number(at + 2);
                }
            }
            _ => {}
        }
        Ok(())
    }
}

/// Reads the next HTTP/2 frame. Returns its type, flags, stream ID and payload.
pub fn read_frame(stream: &mut impl Read) -> io::Result<(u8, u8, u32, Vec<u8>)> {
    let mut head = [0; 9];
    stream.read_exact(&mut head)?;
    let length = u32::from_be_bytes([0, head[0], head[1], head[2]]);
    let mut payload = vec![0; usize::try_from(length).expect("24 bits")];
    stream.read_exact(&mut payload)?;
    let number = u32::from_be_bytes([head[5], head[6], head[7], head[8]]);
    Ok((head[3], head[4], number, payload))
}

/// Encodes a protobuf field that contains bytes.
fn bytes_field(number: u8, bytes: &[u8]) -> Vec<u8> {
    let mut field = vec![number << 3 | 2];
    let mut rest = bytes.len();
    while rest > 127 {
        field.push(u8::try_from(rest & 127).expect("7 bits") | 128);
        rest >>= 7;
    }
    field.push(u8::try_from(rest).expect("7 bits"));
    field.extend(bytes);
    field
}

/// Encodes a `PutRequest`.
pub fn put_request(key: &[u8], value: &[u8]) -> Vec<u8> {
    [bytes_field(1, key), bytes_field(2, value)].concat()
}

/// Puts a key. Returns whether the server has acknowledged the put.
pub fn put(server: SocketAddr, key: &str, value: &[u8]) -> io::Result<bool> {
    let request = put_request(key.as_bytes(), value);
    Ok(unary(server, "/etcdserverpb.KV/Put", &request)?.is_some())
}

/// Makes a linearizable read of `key`. Returns the response message, or `None` if the read failed.
pub fn range(server: SocketAddr, key: &str) -> io::Result<Option<Vec<u8>>> {
    unary(server, "/etcdserverpb.KV/Range", &bytes_field(1, key.as_bytes()))
}

/// Whether a linearizable read of `key` returns `value`.
pub fn range_has(server: SocketAddr, key: &str, value: &[u8]) -> io::Result<bool> {
    let wanted = bytes_field(5, value);
    let reply = range(server, key)?;
    Ok(reply.is_some_and(|reply| reply.windows(wanted.len()).any(|part| part == wanted)))
}

/// Sends `count` puts on one connection without waiting for responses, then reads the responses.
/// Returns how many puts the server has responded to. Fails if a response takes longer than the
/// read timeout of the connection.
pub fn flood(server: SocketAddr, label: &str, count: u32) -> io::Result<u32> {
    let mut stream = open(server)?;
    let mut ended = 0;
    let headers = call_headers("/etcdserverpb.KV/Put");
    for number in 0..count {
        let id = number * 2 + 1;
        let request = put_request(format!("{label}-{number}").as_bytes(), b"flood");
        stream.write_all(&frame(HEADERS, END_HEADERS, id, &headers))?;
        stream.write_all(&frame(DATA, END_STREAM, id, &message(&request)))?;
    }
    while ended < count {
        let (kind, flags, _, payload) = read_frame(&mut stream)?;
        match kind {
            HEADERS if flags & END_STREAM != 0 => ended += 1,
            RST_STREAM => ended += 1,
            SETTINGS if flags & ACK == 0 => stream.write_all(&frame(SETTINGS, ACK, 0, &[]))?,
            PING if flags & ACK == 0 => stream.write_all(&frame(PING, ACK, 0, &payload))?,
            GOAWAY => break,
            _ => {}
        }
    }
    Ok(ended)
}
