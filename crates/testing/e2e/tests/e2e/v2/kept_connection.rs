//! An HTTP/1.1 connection that is used for many requests, one after the other.

use std::io::{self, BufRead, BufReader, ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};

use e2e::http::{self, Response};

/// An open HTTP/1.1 connection to a member.
pub(super) struct KeptConnection {
    server: SocketAddr,
    reader: BufReader<TcpStream>,
}

impl KeptConnection {
    pub(super) fn with(server: SocketAddr) -> io::Result<Self> {
        let stream = http::connect(server)?;
        stream.set_nodelay(true)?;
        Ok(Self { server, reader: BufReader::new(stream) })
    }

    /// Sends a request for a key, without a body, and reads the complete response.
    pub(super) fn ask(&mut self, method: &str, target: &str) -> io::Result<Response> {
        let line = format!("{method} /v2/keys/{target} HTTP/1.1\r\nHost: {}\r\n", self.server);
        let length = if method == "GET" { "" } else { "Content-Length: 0\r\n" };
        self.reader.get_mut().write_all(format!("{line}{length}\r\n").as_bytes())?;
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            if self.reader.read_line(&mut head)? == 0 {
                return Err(ErrorKind::UnexpectedEof.into());
            }
        }
        let mut response = http::parse_head(head.as_bytes()).ok_or(ErrorKind::InvalidData)?;
        response.body = match response.header("Content-Length") {
            Some(size) => self.exactly(size.parse().map_err(|_| ErrorKind::InvalidData)?)?,
            None => self.chunks()?,
        };
        Ok(response)
    }

    fn chunks(&mut self) -> io::Result<String> {
        let mut body = String::new();
        loop {
            let mut size = String::new();
            self.reader.read_line(&mut size)?;
            let size = usize::from_str_radix(size.trim_end(), 16)
                .map_err(|_| io::Error::from(ErrorKind::UnexpectedEof))?;
            let chunk = self.exactly(size + 2)?;
            if size == 0 {
                return Ok(body);
            }
            body.push_str(&chunk[..size]);
        }
    }

    fn exactly(&mut self, size: usize) -> io::Result<String> {
        let mut bytes = vec![0; size];
        self.reader.read_exact(&mut bytes)?;
        String::from_utf8(bytes).map_err(|_| ErrorKind::InvalidData.into())
    }
}

/// Writes all these numbers as fast as possible, over several connections.
pub(crate) fn write_many(
    server: SocketAddr,
    writes: std::ops::Range<u64>,
    target: impl Fn(u64) -> String + Sync,
) {
    const WRITERS: u64 = 32;
    std::thread::scope(|scope| {
        for writer in 0..WRITERS {
            let (mine, target) = (writes.clone().filter(move |n| n % WRITERS == writer), &target);
            scope.spawn(move || {
                let mut kept_connection = KeptConnection::with(server).expect("a connection");
                for number in mine {
                    let reply = kept_connection.ask("PUT", &target(number)).expect("a reply");
                    assert!(matches!(reply.status, 200 | 201), "{reply:?}");
                }
            });
        }
    });
}
