//! Reads the response to a v2 watch line by line.

use std::io;
use std::net::SocketAddr;

use e2e::HttpConnection;
use e2e::http::Response;

/// An open v2 watch. The headers of its response have arrived.
pub(crate) struct Poll {
    connection: HttpConnection,
    /// The status line and the headers of the response.
    pub(super) head: Response,
}

impl Poll {
    /// Opens a v2 watch and waits for the headers of the response.
    pub(crate) fn open(server: SocketAddr, target: &str) -> io::Result<Self> {
        Self::read_head(Self::ask(server, target)?)
    }

    /// Sends the request for a v2 watch without waiting for a response, so that many watches can be
    /// opened quickly.
    pub(super) fn ask(server: SocketAddr, target: &str) -> io::Result<HttpConnection> {
        let mut connection = HttpConnection::open(server)?;
        connection.send_request(format!("GET /v2/keys{target}"))?;
        Ok(connection)
    }

    pub(super) fn read_head(mut connection: HttpConnection) -> io::Result<Self> {
        Ok(Self { head: connection.head()?, connection })
    }

    /// Returns the next event, or `None` at the end of the response body. An incomplete body is an
    /// error.
    pub(crate) fn next(&mut self) -> io::Result<Option<String>> {
        self.connection.chunk()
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
