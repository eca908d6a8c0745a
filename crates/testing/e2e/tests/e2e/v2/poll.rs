//! Reads the response to a v2 watch line by line.

use std::io::{self, BufRead, BufReader, ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};

use e2e::http;

/// An open v2 watch. The headers of its response have arrived.
pub(crate) struct Poll {
    reader: BufReader<TcpStream>,
    /// The status line and the headers of the response.
    pub(super) head: String,
}

impl Poll {
    /// Opens a v2 watch and waits for the headers of the response.
    pub(crate) fn open(server: SocketAddr, target: &str) -> io::Result<Self> {
        let asked = Self::ask(server, target)?;
        Self::read_head(asked)
    }

    /// Sends the request for a v2 watch without waiting for a response, so that many watches can be
    /// opened quickly.
    pub(super) fn ask(server: SocketAddr, target: &str) -> io::Result<TcpStream> {
        let mut stream = http::connect(server)?;
        let head = format!("GET /v2/keys{target} HTTP/1.1\r\nHost: {server}\r\n\r\n");
        stream.write_all(head.as_bytes())?;
        Ok(stream)
    }

    pub(super) fn read_head(stream: TcpStream) -> io::Result<Self> {
        let mut reader = BufReader::with_capacity(1024, stream);
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            if reader.read_line(&mut head)? == 0 {
                return Err(ErrorKind::UnexpectedEof.into());
            }
        }
        Ok(Self { reader, head })
    }

    /// Returns the next event, or `None` at the end of the response body. An incomplete body is an
    /// error.
    pub(crate) fn next(&mut self) -> io::Result<Option<String>> {
        let mut size = String::new();
        if self.reader.read_line(&mut size)? == 0 {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        let size = usize::from_str_radix(size.trim_end(), 16)
            .map_err(|_| io::Error::from(ErrorKind::InvalidData))?;
        let mut chunk = vec![0; size + 2];
        self.reader.read_exact(&mut chunk)?;
        chunk.truncate(size);
        Ok((size > 0).then(|| String::from_utf8_lossy(&chunk).into_owned()))
    }

    /// Waits for the next event and returns its index.
    #[track_caller]
    pub(super) fn index(&mut self) -> u64 {
        let event = self.next().expect("an event").expect("an event before the end");
        modified_index(&event)
    }
}

/// Returns the `modifiedIndex` in an event.
#[track_caller]
pub(crate) fn modified_index(event: &str) -> u64 {
    let (_, rest) = event.split_once("\"modifiedIndex\":").expect("an index");
    let digits = rest.split(|c: char| !c.is_ascii_digit()).next().expect("digits");
    digits.parse().expect("a number")
}
