//! The commands of v2 scripts.
//!
//! ```text
//! [USER:PASSWORD] METHOD TARGET [FORM]  a request; an input line is a header, or `no NAME`
//! open NAME TARGET                      starts a watch, and returns its headers
//! next NAME                             reads an event, or `end`, for each expected line
//! silent NAME                           checks that nothing more has arrived
//! anything else                         a shell command, with the v2 `etcdctl` of the server's kind
//! ```
//!
//! A response is `STATUS | HEADER | HEADER | BODY`, with the headers in alphabetical order, and
//! `no NAME` for an absent one. `...` matches any text, `\d` a digit and `\d+` a number. `\n` is a
//! final newline, and `TIME` an expiration. A request without an expected response must succeed.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::LazyLock;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use regex::Regex;

use super::placeholders::regex;
use super::{Session, first_word, wait_cluster_version};
use crate::http::{self, Response};
use crate::http_stream::Next;
use crate::transcripts::{Output, Terminal};
use crate::v3::json::parse;
use crate::{Cluster, Etcd, HttpStream, Program, Shell, TIMEOUT, mask};

const CORS: [(&str, &str); 3] = [
    ("Access-Control-Allow-Methods", "POST, GET, OPTIONS, PUT, DELETE"),
    ("Access-Control-Allow-Origin", "*"),
    ("Access-Control-Allow-Headers", "accept, content-type, authorization"),
];
/// Headers whose values differ between servers. They are shown by name only.
const VARYING: [&str; 3] = ["X-Etcd-Cluster-Id", "X-Raft-Index", "X-Raft-Term"];

static EXPIRATION: LazyLock<Regex> = LazyLock::new(|| regex(r#""expiration":"[^"]+""#));

pub(super) struct Http {
    server: SocketAddr,
    shows_all_headers: bool,
    watches: BTreeMap<String, HttpStream>,
    terminal: Terminal,
}

impl Session for Http {
    fn connect(&mut self, member: &Etcd) {
        self.server = member.client();
    }

    fn reset(&mut self) {
        self.watches.clear();
        let root = parse(&self.send("GET /v2/keys", "").body);
        for node in root["node"]["nodes"].as_array().into_iter().flatten() {
            let key = node["key"].as_str().expect("a key");
            self.send(&format!("DELETE /v2/keys{key}?recursive=true"), "");
        }
    }

    fn position(&self) -> u64 {
        crate::v2::index_of(self.server)
    }

    fn execute(&mut self, command: &str, input: &str, expected: &str) -> Output {
        let shown = match first_word(command) {
            ("open", rest) => {
                let (name, target) = first_word(rest);
                let watch = HttpStream::open(self.server, target).expect("open a watch");
                let shown = self.show(watch.head(), expected);
                self.watches.insert(name.to_owned(), watch);
                shown
            }
            ("next", name) => {
                expected.trim_end().split('\n').map(|_| self.next(name, TIMEOUT)).collect()
            }
            ("silent", name) => self.next(name, Duration::ZERO),
            (first, _) if first.bytes().all(|it| it.is_ascii_uppercase()) => {
                self.show(&self.send(command, input), expected)
            }
            (credentials, request) if credentials.contains(':') && !credentials.contains('=') => {
                let input =
                    format!("Authorization: Basic {}\n{input}", STANDARD.encode(credentials));
                self.show(&self.send(request, &input), expected)
            }
            _ => {
                let output = self.terminal.type_in(command, input);
                return Output { stderr: mask::without_hints(&output.stderr), ..output };
            }
        };
        Output::of(EXPIRATION.replace_all(&shown, r#""expiration":"TIME""#).into_owned())
    }

    fn matches(found: &str, expected: &str) -> bool {
        let pattern = regex::escape(expected).replace(r"\.\.\.", ".*");
        let pattern = pattern.replace(r"\\d\+", "[0-9]+").replace(r"\\d", "[0-9]");
        found == expected || regex(&format!("(?s)^{pattern}$")).is_match(found)
    }
}

impl Http {
    pub(super) fn new(cluster: &Cluster, program: Program, shows_all_headers: bool) -> Self {
        let member = cluster.member(0);
        wait_cluster_version(member);
        let etcdctl = if program.is_go_34() { Program::GoEtcdctl34 } else { Program::OurEtcdctl };
        let mut shell = Shell::new(cluster.directory().join("home"), etcdctl, &member.client_url());
        shell.export("ETCDCTL_API", "2");
        let terminal = Terminal::open(&shell);
        Self { server: member.client(), shows_all_headers, watches: BTreeMap::new(), terminal }
    }

    fn send(&self, request: &str, header_lines: &str) -> Response {
        let (method, rest) = first_word(request);
        let (target, body) = first_word(rest);
        let mut headers = BTreeMap::from([("Content-Type", "application/x-www-form-urlencoded")]);
        for line in header_lines.lines() {
            match line.strip_prefix("no ") {
                Some(name) => drop(headers.remove(name)),
                None => headers.extend(line.split_once(':').map(|(name, it)| (name, it.trim()))),
            }
        }
        let headers = Vec::from_iter(headers);
        http::request(self.server, method, target, &headers, body).expect("a response")
    }

    fn next(&mut self, name: &str, timeout: Duration) -> String {
        match self.watches.get_mut(name).expect("an open watch").next(timeout) {
            Next::Line(event) => event + "\n",
            Next::End => "end\n".to_owned(),
            Next::Timeout if timeout.is_zero() => String::new(),
            other => panic!("{other:?} instead of an event"),
        }
    }

    /// Formats the status, the body, and the headers that are to be compared.
    fn show(&self, response: &Response, expected: &str) -> String {
        check_common_headers(response);
        if expected.is_empty() && matches!(response.status, 200 | 201) {
            return String::new();
        }
        let parts: Vec<&str> = expected.trim_end().split(" | ").collect();
        let mut headers = BTreeMap::<&str, Vec<String>>::new();
        for (name, value) in &response.headers {
            let is_named = parts.iter().any(|part| part.split(':').next() == Some(name));
            let is_common = name == "Date" || name == "Connection" || name.starts_with("Access-");
            if is_named || (self.shows_all_headers && !is_common) {
                let varies = VARYING.contains(&name.as_str());
                let shown = if varies { name.clone() } else { format!("{name}: {value}") };
                headers.entry(name).or_default().push(shown);
            }
        }
        for name in parts.iter().filter_map(|part| part.strip_prefix("no ")) {
            let shown = response.header(name).map_or(format!("no {name}"), |_| name.to_owned());
            headers.insert(name, vec![shown]);
        }
        let body = response.body.trim_end_matches('\n');
        let body = body.to_owned() + &r"\n".repeat(response.body.len() - body.len());
        let mut shown = vec![response.status.to_string()];
        shown.extend(headers.into_values().flatten());
        shown.extend(Some(body).filter(|body| !body.is_empty()));
        shown.join(" | ") + "\n"
    }
}

/// Checks the headers that all responses of a kind have, so that scripts need not repeat them.
fn check_common_headers(response: &Response) {
    let headers = &response.headers;
    let has = |name| response.header(name).is_some_and(|value| !value.is_empty());
    assert!(CORS.iter().all(|it| response.header(it.0) == Some(it.1)), "wrong CORS: {headers:?}");
    assert_eq!(headers.iter().filter(|it| it.0.starts_with("Access-")).count(), CORS.len());
    if response.body.starts_with(r#"{"action""#) {
        assert!(has("X-Etcd-Index") && VARYING.into_iter().all(has), "{headers:?}");
    } else if response.body.starts_with(r#"{"errorCode""#) {
        let index = parse(&response.body)["index"].to_string();
        assert_eq!(response.header("X-Etcd-Index"), Some(index.as_str()));
        assert_eq!(response.header("Content-Type"), Some("application/json"));
        assert_eq!(VARYING.map(has), [true, false, false], "{headers:?}");
    }
}
