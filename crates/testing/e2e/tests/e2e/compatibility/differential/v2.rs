//! Executes v2 requests on one server. Some operations are watches, with writes while the watch is
//! open.
//!
//! Invariants: a watch is registered before the writes that it must report; the headers of its
//!             response confirm this. A watch ends with an event that every server must report.
//!             Every wait has a time limit.

use std::fmt;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use e2e::http::{self, Response};

use super::reply::{Reply, readable};
use super::run::Side;
use super::v2_placeholders::{ServerValues, basic};
use super::v2_reply;

/// Maximum time to wait for a response or an event that must arrive.
const TIMEOUT: Duration = Duration::from_secs(6);
/// How long the test observes a stream that must not send anything more.
const OBSERVATION_TIME: Duration = Duration::from_millis(20);
/// The value of the last write to a watched key. Reading a stream ends at the event with this
/// value.
pub(super) const LAST_VALUE: &str = "the last";

/// An HTTP request in the form in which it is sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Request {
    pub(super) method: &'static str,
    /// The path and the query, with escaped characters.
    pub(super) target: String,
    pub(super) content_type: Option<&'static str>,
    pub(super) body: String,
    /// User name and password.
    pub(super) credentials: Option<(&'static str, &'static str)>,
}

impl Request {
    /// Creates a request with a form as its body, or without a body if `form` is empty.
    pub(super) fn new(method: &'static str, target: impl Into<String>, form: &str) -> Self {
        let content_type = (!form.is_empty()).then_some("application/x-www-form-urlencoded");
        Self {
            method,
            target: target.into(),
            content_type,
            body: form.to_owned(),
            credentials: None,
        }
    }
}

impl fmt::Display for Request {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { method, target, content_type, body, credentials } = self;
        write!(formatter, "{method} {target}")?;
        if !body.is_empty() {
            let body = readable(body.as_bytes());
            write!(formatter, " ({}) {body}", content_type.unwrap_or("no type"))?;
        }
        if let Some((name, password)) = credentials {
            write!(formatter, " as {name}:{password}")?;
        }
        Ok(())
    }
}

/// One step of a run, which every server executes.
#[derive(Clone, Debug)]
pub(super) enum Operation {
    Plain(Request),
    Watch(WatchCase),
}

/// A watch, with the writes before it is opened and the writes while it is open.
#[derive(Clone, Debug)]
pub(super) struct WatchCase {
    pub(super) before: Vec<Request>,
    pub(super) watch: Request,
    pub(super) after: Vec<Request>,
    /// If this is a number, reading the watch ends after so many expired keys. If it is `None`,
    /// reading ends at the event with the value [`LAST_VALUE`].
    pub(super) expirations: Option<usize>,
}

impl fmt::Display for Operation {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Plain(request) => request.fmt(formatter),
            Self::Watch(WatchCase { before, watch, after, .. }) => {
                write!(formatter, "watch {watch}")?;
                for request in before {
                    write!(formatter, "\n    before it {request}")?;
                }
                for request in after {
                    write!(formatter, "\n    after it {request}")?;
                }
                Ok(())
            }
        }
    }
}

/// A connection to one server.
pub(super) struct Server {
    address: SocketAddr,
    own: ServerValues,
}

impl Server {
    pub(super) fn new(address: SocketAddr) -> Self {
        Self { address, own: ServerValues::of(address) }
    }

    fn plain(&self, request: &Request) -> Reply {
        let content_type = request.content_type.map(|value| ("Content-Type", value));
        let basic = request.credentials.map(|(name, password)| basic(name, password));
        let basic = basic.as_deref().map(|value| ("Authorization", value));
        let headers: Vec<(&str, &str)> = content_type.into_iter().chain(basic).collect();
        let (target, body) = (self.own.fill_in(&request.target), self.own.fill_in(&request.body));
        match http::request(self.address, request.method, &target, &headers, &body) {
            Ok(response) if target.starts_with("/v2/keys") => {
                v2_reply::to_fields(request, &response)
            }
            Ok(response) => self.own.take_out(&v2_reply::to_fields(request, &response)),
            Err(error) => failure(error.kind()),
        }
    }

    fn watch(&self, case: &WatchCase) -> Reply {
        let mut reply = Reply::default();
        for (number, request) in case.before.iter().enumerate() {
            reply.merge(&format!("before[{number}]."), self.plain(request));
        }
        let mut watch = match Watch::open(self.address, &case.watch) {
            Ok(watch) => watch,
            Err(error) => {
                reply.merge("watch.", failure(error.kind()));
                return reply;
            }
        };
        reply.merge("watch.", v2_reply::to_fields(&case.watch, &watch.head));
        for (number, request) in case.after.iter().enumerate() {
            reply.merge(&format!("after[{number}]."), self.plain(request));
        }
        watch.read(case, &mut reply);
        reply
    }
}

impl Side for Server {
    type Operation = Operation;

    fn run(&mut self, operation: &Operation) -> Reply {
        match operation {
            Operation::Plain(request) => self.plain(request),
            Operation::Watch(case) => self.watch(case),
        }
    }
}

fn failure(kind: std::io::ErrorKind) -> Reply {
    let mut reply = Reply::default();
    reply.set("failure", format!("{kind:?}"));
    reply
}

/// The response to a watch, which is read event by event.
struct Watch {
    connection: BufReader<TcpStream>,
    head: Response,
    is_chunked: bool,
    index: i64,
}

impl Watch {
    /// Sends the request for a watch and reads the headers of the response. The server sends the
    /// headers when it has registered the watch.
    fn open(address: SocketAddr, request: &Request) -> std::io::Result<Self> {
        let mut stream = http::connect(address)?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        let Request { method, target, .. } = request;
        let head =
            format!("{method} {target} HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n");
        stream.write_all(head.as_bytes())?;
        let mut connection = BufReader::new(stream);
        let mut head = Vec::new();
        while !head.ends_with(b"\r\n\r\n") {
            if connection.read_until(b'\n', &mut head)? == 0 {
                return Err(std::io::ErrorKind::UnexpectedEof.into());
            }
        }
        // The server sends events in chunks, but it sends the body of an error as a whole.
        let is_chunked = String::from_utf8_lossy(&head)
            .to_ascii_lowercase()
            .contains("transfer-encoding: chunked");
        let head = if is_chunked {
            // The events arrive later, but the parser expects a complete response. So an empty body
            // is added to the headers.
            head.extend_from_slice(b"0\r\n\r\n");
            http::read_response(&mut head.as_slice())?
        } else {
            http::read_response(&mut head.as_slice().chain(&mut connection))?
        };
        let index = head.header("X-Etcd-Index").and_then(|value| value.parse().ok()).unwrap_or(0);
        Ok(Self { connection, head, is_chunked, index })
    }

    /// Reads all events of the watch and adds them to `reply`.
    fn read(&mut self, case: &WatchCase, reply: &mut Reply) {
        let is_stream = case.watch.target.contains("stream=true");
        let mut expirations = 0;
        for number in 0.. {
            let line = if self.is_chunked { self.event() } else { Err("end".to_owned()) };
            let line = match line {
                Ok(line) => line,
                Err(end) => return reply.set("end", end),
            };
            let event = v2_reply::event(&line);
            let is_last = event.get("body.node.value").is_some_and(|value| value == LAST_VALUE);
            expirations += usize::from(event.get("body.action") == Some("expire"));
            let is_from_history = event.number("body.node.modifiedIndex") <= self.index;
            reply.merge(&format!("event[{number}]."), event);
            if is_stream && is_from_history {
                return reply.set("end", self.listen());
            }
            if is_stream && (is_last || case.expirations == Some(expirations)) {
                return reply.set("end", "as expected");
            }
        }
    }

    /// Reads one chunk of the response. Each chunk contains one event.
    fn event(&mut self) -> Result<String, String> {
        let text = |error: std::io::Error| format!("{:?}", error.kind());
        let mut size = String::new();
        self.connection.read_line(&mut size).map_err(text)?;
        let size = usize::from_str_radix(size.trim(), 16).map_err(|_| format!("chunk {size:?}"))?;
        let mut chunk = vec![0; size + 2];
        self.connection.read_exact(&mut chunk).map_err(text)?;
        if size == 0 {
            return Err("end of the body".to_owned());
        }
        chunk.truncate(size);
        String::from_utf8(chunk).map_err(|_| "not UTF-8".to_owned())
    }

    /// Checks that a stream sends nothing more after an event from the history
    /// (internals/api-quirks.md).
    /// Returns the text to compare.
    fn listen(&mut self) -> String {
        let short = self.connection.get_ref().set_read_timeout(Some(OBSERVATION_TIME));
        let more = short.map_err(|error| error.to_string()).and_then(|()| self.event());
        more.unwrap_or_else(|_| "silence".to_owned())
    }
}
