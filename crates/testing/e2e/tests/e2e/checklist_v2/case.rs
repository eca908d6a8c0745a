//! Everything that the test of a checklist item needs: a server, its own key names, and texts in
//! which store indexes are relative to the start of the test.
//!
//! Invariants: in texts, `~` stands for the name of the item, `@3` for the store index three writes
//!             after the start, and `#3` for the same index with 20 digits.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use e2e::http::{self, Response};
use e2e::http_stream::{HttpStream, Next};
use e2e::{Addresses, Etcd, Program, Shared, Spec, TempDir, eventually};
use parking_lot::Mutex;
use serde_json::Value;

/// Maximum time for an event or a response on a busy machine.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(15);
/// The status, the code and the message of each error that the tests expect.
const ERRORS: &[(u16, u16, &str)] = &[
    (404, 100, "Key not found"),
    (412, 101, "Compare failed"),
    (403, 102, "Not a file"),
    (400, 104, "Not a directory"),
    (412, 105, "Key already exists"),
    (400, 107, "Root is read only"),
    (403, 108, "Directory not empty"),
    (401, 110, "The request requires user authentication"),
    (400, 201, "PrevValue is Required in POST form"),
    (400, 202, "The given TTL in POST form is not a number"),
    (400, 203, "The given index in POST form is not a number"),
    (400, 209, "Invalid field"),
    (400, 210, "Invalid POST form"),
    (400, 211, "Value provided on refresh"),
    (400, 212, "A TTL must be provided on refresh"),
    (500, 300, "Raft Internal Error"),
    (400, 401, "The event in requested index is outdated and cleared"),
];

static OURS: Shared<Server> = Shared::new();
static GO: Shared<Server> = Shared::new();

/// A server with its directory and addresses.
struct Server {
    // Fields are dropped in order. `etcd` is the first one, so that the process ends before its
    // directory is removed.
    etcd: Etcd,
    turn: Mutex<()>,
    _addresses: Addresses,
    _directory: TempDir,
}

impl Server {
    #[track_caller]
    fn start(program: Program) -> Self {
        let (addresses, directory) = (Addresses::new(), TempDir::new("checklist-v2"));
        let spec = Etcd::builder(program).member("c", addresses.claim(), directory.path());
        let etcd = with_v2(program, spec).start();
        wait_cluster_version(etcd.client());
        Self { etcd, turn: Mutex::new(()), _addresses: addresses, _directory: directory }
    }
}

/// Changes settings of a server: enables the v2 API, and makes our server keep as many past events
/// as Go's.
pub(crate) fn with_v2(program: Program, spec: Spec) -> Spec {
    match program.is_go_34() {
        true => spec.set("enable-v2", "true"),
        false => spec.set("v2-history-events", "1000"),
    }
}

/// Waits until the cluster version is decided. After that, the store index changes only with the
/// writes of clients.
#[track_caller]
pub(crate) fn wait_cluster_version(server: SocketAddr) {
    eventually("the cluster version", TIMEOUT, || {
        let version = http::get(server, "/version").ok()?.body;
        version.contains(r#""etcdcluster":"3.4.0""#).then_some(())
    });
}

/// A running test of a checklist item.
pub(crate) struct Case {
    server: Arc<Server>,
    name: String,
    base: u64,
}

impl Case {
    /// Runs the test of an item on the server that several items share. Only one test at a time
    /// uses this server.
    #[track_caller]
    pub(crate) fn shared(program: Program, item: &str, run: impl FnOnce(&mut Self)) {
        let slot = if program == Program::Ours { &OURS } else { &GO };
        let server = slot.get(|| Server::start(program));
        let turns = Arc::clone(&server);
        let _turn = turns.turn.lock();
        run(&mut Self::new(server, item));
    }

    /// Runs the test of an item on a new server.
    #[track_caller]
    pub(crate) fn alone(program: Program, item: &str, run: impl FnOnce(&mut Self)) {
        run(&mut Self::new(Arc::new(Server::start(program)), item));
    }

    fn new(server: Arc<Server>, item: &str) -> Self {
        let name = item.splitn(3, '_').take(2).collect();
        let mut case = Self { server, name, base: 0 };
        case.base = case.index();
        case
    }

    pub(crate) fn address(&self) -> SocketAddr {
        self.server.etcd.client()
    }

    /// Whether the test runs against Debian's server.
    pub(crate) fn is_go(&self) -> bool {
        self.server.etcd.spec().runs(Program::GoEtcd34)
    }

    /// The server that this test uses.
    pub(crate) fn etcd(&self) -> &Etcd {
        &self.server.etcd
    }

    /// Stops the server, calls `meanwhile` and starts the server again. Only tests with their own
    /// server may call this.
    #[track_caller]
    pub(crate) fn restart(&mut self, meanwhile: impl FnOnce()) {
        let server = Arc::get_mut(&mut self.server).expect("the item is alone on its server");
        let _ = server.etcd.terminate();
        meanwhile();
        server.etcd.restart();
    }

    /// The current index of the v2 store.
    #[track_caller]
    pub(crate) fn index(&self) -> u64 {
        let reply = http::get(self.address(), "/v2/keys").expect("GET /v2/keys");
        reply.header("X-Etcd-Index").and_then(|text| text.parse().ok()).expect("X-Etcd-Index")
    }

    /// The store index after `steps` writes of this test.
    pub(crate) fn at(&self, steps: u64) -> u64 {
        self.base + steps
    }

    /// Replaces the placeholders `~`, `@n` and `#n` in a text, as described at the top of this
    /// file.
    pub(crate) fn fill(&self, text: &str) -> String {
        let mut filled = String::new();
        let mut rest = text;
        while let Some(place) = rest.find(['~', '@', '#']) {
            filled.push_str(&rest[..place]);
            let mark = rest.as_bytes()[place];
            rest = &rest[place + 1..];
            if mark == b'~' {
                filled.push_str(&self.name);
                continue;
            }
            let digits = rest.find(|c: char| !c.is_ascii_digit()).unwrap_or(rest.len());
            let index = self.at(rest[..digits].parse().expect("steps behind the mark"));
            rest = &rest[digits..];
            let shown = if mark == b'@' { format!("{index}") } else { format!("{index:020}") };
            filled.push_str(&shown);
        }
        filled + rest
    }

    /// Sends any request; `path` begins with `/v2`.
    #[track_caller]
    pub(crate) fn request(
        &self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: &str,
    ) -> Reply<'_> {
        let (path, body) = (self.fill(path), self.fill(body));
        let response = http::request(self.address(), method, &path, headers, &body)
            .unwrap_or_else(|error| panic!("{method} {path}: {error}"));
        Reply { case: self, what: format!("{method} {path} {body:.200}"), response }
    }

    #[track_caller]
    fn form(&self, method: &str, key: &str, body: &str) -> Reply<'_> {
        let headers = [("Content-Type", "application/x-www-form-urlencoded")];
        self.request(method, &format!("/v2/keys{key}"), &headers, body)
    }

    #[track_caller]
    pub(crate) fn get(&self, key: &str) -> Reply<'_> {
        self.request("GET", &format!("/v2/keys{key}"), &[], "")
    }

    #[track_caller]
    pub(crate) fn put(&self, key: &str, form: &str) -> Reply<'_> {
        self.form("PUT", key, form)
    }

    #[track_caller]
    pub(crate) fn post(&self, key: &str, form: &str) -> Reply<'_> {
        self.form("POST", key, form)
    }

    #[track_caller]
    pub(crate) fn delete(&self, key: &str) -> Reply<'_> {
        self.request("DELETE", &format!("/v2/keys{key}"), &[], "")
    }

    /// Opens a watch; `query` is appended to `wait=true` and begins with `&`.
    #[track_caller]
    pub(crate) fn watch(&self, key: &str, query: &str) -> Watch<'_> {
        let path = self.fill(&format!("/v2/keys{key}?wait=true{query}"));
        let stream = HttpStream::open(self.address(), &path)
            .unwrap_or_else(|error| panic!("watch {path}: {error}"));
        Watch { case: self, path, stream }
    }
}

/// The reply to a request.
pub(crate) struct Reply<'a> {
    case: &'a Case,
    what: String,
    pub(crate) response: Response,
}

impl Reply<'_> {
    /// Asserts that the response has this status and this body. Expiration times are not compared.
    #[track_caller]
    pub(crate) fn is(&self, status: u16, body: &str) {
        let expected = (status, self.case.fill(body) + "\n");
        let found = (self.response.status, without_times(&self.response.body));
        assert_eq!(found, expected, "{}", self.what);
        for name in ["X-Etcd-Index", "X-Raft-Index", "X-Raft-Term", "X-Etcd-Cluster-Id"] {
            assert!(self.response.header(name).is_some(), "{}: no {name}", self.what);
        }
    }

    /// Asserts that the response has this status. The body may be anything.
    #[track_caller]
    pub(crate) fn has_status(&self, status: u16) -> &Self {
        let body = &self.response.body;
        assert_eq!(self.response.status, status, "{}: {body}", self.what);
        self
    }

    /// Asserts that the response is the error `code`, with the store index after `steps` writes.
    #[track_caller]
    pub(crate) fn fails(&self, code: u16, cause: &str, steps: u64) {
        self.is_error(code, cause, self.case.at(steps));
    }

    /// Asserts that the response is the error `code` with index 0. The index is 0 if the server
    /// refuses a request before it reads the store.
    #[track_caller]
    pub(crate) fn refused(&self, code: u16, cause: &str) {
        self.is_error(code, cause, 0);
    }

    #[track_caller]
    fn is_error(&self, code: u16, cause: &str, index: u64) {
        let (status, body) = error_body(code, &self.case.fill(cause), index);
        assert_eq!(
            (self.response.status, self.response.body.as_str()),
            (status, body.as_str()),
            "{}",
            self.what
        );
        let index = index.to_string();
        assert_eq!(self.header("X-Etcd-Index"), index, "{}", self.what);
        assert_eq!(self.header("Content-Type"), "application/json", "{}", self.what);
        assert!(!self.header("X-Etcd-Cluster-Id").is_empty(), "{}", self.what);
        for absent in ["X-Raft-Index", "X-Raft-Term"] {
            assert_eq!(self.response.header(absent), None, "{}: {absent}", self.what);
        }
    }

    /// The value of a header, or an empty string if it is missing.
    pub(crate) fn header(&self, name: &str) -> &str {
        self.response.header(name).unwrap_or_default()
    }

    /// The body as JSON.
    #[track_caller]
    pub(crate) fn json(&self) -> Value {
        serde_json::from_str(&self.response.body)
            .unwrap_or_else(|error| panic!("{}: {error}: {}", self.what, self.response.body))
    }
}

/// The status and the body of an error.
pub(crate) fn error_body(code: u16, cause: &str, index: u64) -> (u16, String) {
    let row = ERRORS.iter().find(|row| row.1 == code).expect("a code of the table");
    let cause = match cause {
        "" => String::new(),
        text => format!(r#","cause":{}"#, Value::from(text)),
    };
    let body = format!(r#"{{"errorCode":{code},"message":"{}"{cause},"index":{index}}}"#, row.2);
    (row.0, body + "\n")
}

/// An open watch of the v2 API.
pub(crate) struct Watch<'a> {
    case: &'a Case,
    path: String,
    stream: HttpStream,
}

impl Watch<'_> {
    pub(crate) fn head(&self) -> &Response {
        self.stream.head()
    }

    /// Waits for the next event and returns it as text.
    #[track_caller]
    pub(crate) fn event(&mut self) -> String {
        match self.stream.next(TIMEOUT) {
            Next::Line(line) => without_times(&line),
            other => panic!("watch {}: {other:?} instead of an event", self.path),
        }
    }

    /// Asserts that the next event of the watch is `event`.
    #[track_caller]
    pub(crate) fn sees(&mut self, event: &str) {
        assert_eq!(self.event(), self.case.fill(event), "watch {}", self.path);
    }

    /// Asserts that the server has ended the response to the watch.
    #[track_caller]
    pub(crate) fn ends(&mut self) {
        assert_eq!(self.stream.next(TIMEOUT), Next::End, "watch {}", self.path);
    }

    /// Asserts that the watch has received nothing since the last event that was read.
    #[track_caller]
    pub(crate) fn is_silent(&mut self) {
        assert_eq!(self.stream.next(Duration::ZERO), Next::Timeout, "watch {}", self.path);
    }
}

/// Replaces expiration times in a body by `T`.
fn without_times(body: &str) -> String {
    const MARK: &str = r#""expiration":""#;
    let mut shown = String::new();
    let mut rest = body;
    while let Some(place) = rest.find(MARK) {
        let time = place + MARK.len();
        let end = time + rest[time..].find('"').expect("end of the time");
        shown.push_str(&rest[..time]);
        shown.push('T');
        rest = &rest[end..];
    }
    shown + rest
}

/// The JSON of a key. `modified` and `created` are store indexes, as numbers of writes since the
/// start of the test.
pub(crate) fn file(key: &str, value: &str, modified: u64, created: u64) -> String {
    let indexes = format!(r#""modifiedIndex":@{modified},"createdIndex":@{created}"#);
    format!(r#"{{"key":"{key}","value":"{value}",{indexes}}}"#)
}

/// The JSON of a deleted key, which has no value.
pub(crate) fn no_file(key: &str, modified: u64, created: u64) -> String {
    format!(r#"{{"key":"{key}","modifiedIndex":@{modified},"createdIndex":@{created}}}"#)
}

/// The JSON of a directory without children.
pub(crate) fn dir(key: &str, modified: u64, created: u64) -> String {
    dir_of(key, &[], modified, created)
}

/// The JSON of a directory with children.
pub(crate) fn dir_of(key: &str, children: &[String], modified: u64, created: u64) -> String {
    let nodes = match children {
        [] => String::new(),
        _ => format!(r#""nodes":[{}],"#, children.join(",")),
    };
    let indexes = format!(r#""modifiedIndex":@{modified},"createdIndex":@{created}"#);
    format!(r#"{{"key":"{key}","dir":true,{nodes}{indexes}}}"#)
}

/// The body of a response to an operation that created a node.
pub(crate) fn done(action: &str, node: &str) -> String {
    format!(r#"{{"action":"{action}","node":{node}}}"#)
}

/// The body of a response to an operation that changed or removed a node. `former` is the previous
/// state of the node.
pub(crate) fn redone(action: &str, node: &str, former: &str) -> String {
    format!(r#"{{"action":"{action}","node":{node},"prevNode":{former}}}"#)
}
