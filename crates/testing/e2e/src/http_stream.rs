//! Reads a chunked response while it is being sent, such as that of a v2 watch.
//!
//! Owns:       one connection.
//! Invariants: `open` returns when the headers have arrived, even if no data follows.

use std::io::{self, BufReader, ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use crate::http::{self, Response};

/// Maximum time of a single read. Longer waits consist of several reads, with a check of the
/// caller's timeout after each.
const READ_STEP: Duration = Duration::from_millis(20);

/// A response whose body is read line by line.
#[derive(Debug)]
pub struct HttpStream {
    head: Response,
    reader: BufReader<TcpStream>,
    body: Body,
    /// Received bytes of the body that do not form a complete line yet.
    pending: Vec<u8>,
    /// Received bytes of the current chunk of a chunked body: the line with its size, the data, and
    /// the line end after the data.
    raw: Vec<u8>,
}

/// How the end of the HTTP body is recognised, or how the body has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Body {
    Chunks,
    Sized(usize),
    Complete,
    CutOff,
}

/// The result of waiting for a line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Next {
    /// The next line of the body, without its line end.
    Line(String),
    /// There is no further line, because the body is complete.
    End,
    /// The connection was closed before the end of the body.
    CutOff,
    /// No complete line arrived in time.
    Timeout,
}

impl HttpStream {
    /// Sends `GET path` and waits for the headers of the response.
    ///
    /// # Errors
    /// If the connection fails or there are no headers in time.
    pub fn open(server: SocketAddr, path: &str) -> io::Result<Self> {
        let mut stream = http::connect(server)?;
        let request = format!("GET {path} HTTP/1.1\r\nHost: {server}\r\n\r\n");
        stream.write_all(request.as_bytes())?;
        Self::read(stream)
    }

    /// Reads the head of the response to a request that was sent on `stream`.
    ///
    /// # Errors
    /// If the connection fails or the head is malformed.
    pub fn read(stream: TcpStream) -> io::Result<Self> {
        let mut reader = BufReader::new(stream);
        let head = http::read_head(&mut reader)?;
        reader.get_ref().set_read_timeout(Some(READ_STEP))?;
        let body = match head.header("Content-Length").map(str::parse) {
            Some(Ok(size)) => Body::Sized(size),
            _ => Body::Chunks,
        };
        Ok(Self { head, reader, body, pending: Vec::new(), raw: Vec::new() })
    }

    /// The status and the headers of the response. The field `body` is empty.
    #[must_use]
    pub fn head(&self) -> &Response {
        &self.head
    }

    /// Waits up to `timeout` for the next line of the body. If `timeout` is zero, returns a line
    /// only if it has already arrived.
    ///
    /// # Panics
    /// If the response is not valid HTTP/1.1.
    #[track_caller]
    pub fn next(&mut self, timeout: Duration) -> Next {
        let deadline = Instant::now() + timeout;
        loop {
            if let Some(end) = self.pending.iter().position(|byte| *byte == b'\n') {
                let line: Vec<u8> = self.pending.drain(..=end).collect();
                return Next::Line(String::from_utf8_lossy(&line[..end]).into_owned());
            }
            match self.body {
                Body::Complete => return Next::End,
                Body::CutOff => return Next::CutOff,
                Body::Chunks | Body::Sized(_) => {}
            }
            if !self.read_some() && Instant::now() >= deadline {
                return Next::Timeout;
            }
        }
    }

    /// Reads data that has already arrived, or waits up to [`READ_STEP`] for data. Returns false if
    /// nothing arrived in this time.
    #[track_caller]
    fn read_some(&mut self) -> bool {
        let mut buffer = [0; 4096];
        match self.reader.read(&mut buffer) {
            Ok(0) => {
                self.body = Body::CutOff;
                true
            }
            Ok(size) => {
                self.raw.extend_from_slice(&buffer[..size]);
                self.take_apart();
                true
            }
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => {
                false
            }
            Err(_) => {
                self.body = Body::CutOff;
                true
            }
        }
    }

    #[track_caller]
    fn take_apart(&mut self) {
        if let Body::Sized(size) = self.body {
            self.pending.append(&mut self.raw);
            if self.pending.len() >= size {
                self.body = Body::Complete;
            }
            return;
        }
        while let Some(line) = self.raw.windows(2).position(|two| two == b"\r\n") {
            let text = std::str::from_utf8(&self.raw[..line]).expect("size of a chunk");
            let size = usize::from_str_radix(text, 16).expect("size of a chunk");
            let end = line + 2 + size + 2;
            if self.raw.len() < end {
                return;
            }
            self.pending.extend_from_slice(&self.raw[line + 2..end - 2]);
            self.raw.drain(..end);
            if size == 0 {
                self.body = Body::Complete;
                return;
            }
        }
    }
}
