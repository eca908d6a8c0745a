//! An HTTP/1.1 connection on which a test sends several requests as raw bytes, one after the other.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};

use e2e::http;

pub(super) struct Connection(TcpStream);

impl Connection {
    pub(super) fn open(server: SocketAddr) -> Self {
        Self(http::connect(server).expect("connect"))
    }

    /// Sends a request without a body. `line` is its method and target. Reads the response, which
    /// must have a `Content-Length`.
    pub(super) fn ask(&mut self, line: &[u8]) -> (u16, String) {
        self.send(&[line, b" HTTP/1.1\r\nHost: m\r\n\r\n"].concat());
        self.answer()
    }

    pub(super) fn send(&mut self, bytes: &[u8]) {
        self.0.write_all(bytes).expect("write");
    }

    pub(super) fn answer(&mut self) -> (u16, String) {
        let mut bytes = Vec::new();
        let mut byte = [0];
        while !bytes.ends_with(b"\r\n\r\n") {
            self.0.read_exact(&mut byte).unwrap_or_else(|error| {
                panic!("{error} behind {:?}", String::from_utf8_lossy(&bytes))
            });
            bytes.push(byte[0]);
        }
        let head = http::parse_head(&bytes).expect("a head");
        let length =
            head.header("Content-Length").map_or(0, |length| length.parse().expect("a number"));
        let mut body = vec![0; length];
        self.0.read_exact(&mut body).expect("the body");
        (head.status, String::from_utf8_lossy(&body).into_owned())
    }

    /// Closes the sending side of the connection, and reads until the server closes the connection.
    pub(super) fn give_up(mut self) -> String {
        self.0.shutdown(std::net::Shutdown::Write).expect("shut down");
        let mut rest = Vec::new();
        self.0.read_to_end(&mut rest).expect("an end");
        String::from_utf8_lossy(&rest).into_owned()
    }
}
