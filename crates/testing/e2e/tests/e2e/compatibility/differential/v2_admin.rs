//! Random requests to all v2 endpoints except keys: members, statistics, machines, users and roles.
//! In some phases of a run, authentication is enabled.
//!
//! The requests never add or remove a member: with a second member that never starts, the cluster
//! would lose its quorum. Most requests have no credentials, because servers check passwords
//! slowly, by design.

use rand::RngExt;

use super::v2::{Operation, Request};
use super::v2_requests::Requests;

const JSON: &str = "application/json";
const METHODS: [&str; 7] = ["GET", "PUT", "POST", "DELETE", "HEAD", "PATCH", "OPTIONS"];
/// Paths under `/v2/members`. `{id}` and `{peer}` are replaced by the ID and the peer URL of the
/// server's only member.
const MEMBERS: [&str; 9] =
    ["", "/", "/leader", "/leader/", "/{id}", "/00{id}", "/ff", "/x", "/{id}/x"];
/// Bodies for requests to `/v2/members`. None of them adds a member to the cluster.
const MEMBER_BODIES: [&str; 14] = [
    r#"{"peerURLs":["{peer}"]}"#,
    r#"{"peerURLs":["{peer}","{peer}"]}"#,
    r#"{"peerURLs":["{peer}"],"name":"x","nothing":[1]}"#,
    r#"{"peerURLs":[]}"#,
    r#"{"peerURLs":["http://a"]}"#,
    r#"{"peerURLs":["ftp://a:1"]}"#,
    r#"{"peerURLs":["http://a:1/x"]}"#,
    r#"{"peerURLs":"x"}"#,
    r#"{"peerURLs":[1]}"#,
    "{}",
    "null",
    "oops",
    "[]",
    "",
];
const OTHERS: [&str; 9] = [
    "/v2/stats/self",
    "/v2/stats/leader",
    "/v2/stats/store",
    "/v2/stats/store/",
    "/v2/stats",
    "/v2/machines",
    "/v2/machines/",
    "/v2/leader",
    "/v2/auth",
];
const USERS: [&str; 4] = ["u1", "u2", "u3", "root"];
const ROLES: [&str; 5] = ["r1", "r2", "r9", "guest", "root"];
/// Key patterns for the permissions of roles. The empty pattern is missing, because Go's server
/// panics on it and does not respond.
const PATTERNS: [&str; 9] = ["/*", "*", "/a/*", "/a*", "/f", "/d/*", "/a/x", "/q", "/f*"];
/// The password of all users. Some requests deliberately use a wrong password.
const PASSWORD: &str = "p";
const ROOT: (&str, &str) = ("root", PASSWORD);

fn json(method: &'static str, target: impl Into<String>, body: impl Into<String>) -> Request {
    let mut request = Request::new(method, target, "");
    (request.body, request.content_type) = (body.into(), Some(JSON));
    request
}

impl Requests {
    /// A random request about members, statistics or machines, which needs no permissions.
    pub(super) fn cluster(&mut self) -> Request {
        if self.one_in(2) {
            let method = if self.one_in(4) { self.choose(&METHODS) } else { "GET" };
            return Request::new(method, self.choose(&OTHERS), "");
        }
        let method = if self.one_in(3) { "GET" } else { self.choose(&METHODS) };
        let mut suffix = self.choose(&MEMBERS);
        if method == "DELETE" && suffix.contains("{id}") {
            suffix = "/ff";
        }
        let mut request = json(method, format!("/v2/members{suffix}"), "");
        if ["PUT", "POST", "PATCH"].contains(&method) {
            request.body = self.choose(&MEMBER_BODIES).to_owned();
            if self.one_in(8) {
                request.content_type = self.choose(&[
                    None,
                    Some("text/plain"),
                    Some("application/json; charset=utf-8"),
                ]);
            }
        }
        request
    }

    /// A random request that reads or changes users or roles. It never enables or disables
    /// authentication.
    pub(super) fn auth(&mut self) -> Request {
        match self.rng.random_range(0..20) {
            0 => Request::new(self.choose(&["GET", "POST", "HEAD"]), "/v2/auth/enable", ""),
            1 => Request::new(self.choose(&METHODS), "/v2/auth/users/u1/x", ""),
            2 => Request::new(
                self.choose(&["GET", "POST", "PUT"]),
                self.choose(&[
                    "/v2/auth/users",
                    "/v2/auth/roles",
                    "/v2/auth/users/",
                    "/v2/auth/roles/",
                ]),
                "",
            ),
            3..12 => self.user(),
            _ => self.role(),
        }
    }

    fn user(&mut self) -> Request {
        let name = self.choose(&USERS);
        let target = format!("/v2/auth/users/{name}");
        let roles = format!(r#"["{}","{}"]"#, self.choose(&ROLES), self.choose(&["r1", "r2"]));
        let one = format!(r#"["{}"]"#, self.choose(&ROLES));
        let fields = match self.rng.random_range(0..14) {
            0..3 => return Request::new("GET", target, ""),
            // User `root` is never deleted, because only this user can disable authentication
            // again.
            3 if name != "root" => return Request::new("DELETE", target, ""),
            4 => return json("PUT", target, self.choose(&["", "{", "[]", "null", "{\"user\":1}"])),
            5 => r#","password":"""#.to_owned(),
            6 => String::new(),
            7 => format!(r#","roles":{roles},"password":"{PASSWORD}""#),
            8 => format!(r#","roles":{one},"grant":{one}"#),
            9 => format!(r#","revoke":{one}"#),
            10 => format!(r#","grant":{roles},"revoke":{one}"#),
            11 => format!(r#","grant":{one}"#),
            _ => format!(r#","password":"{PASSWORD}""#),
        };
        let named = if self.one_in(20) { "u9" } else { name };
        json("PUT", target, format!(r#"{{"user":"{named}"{fields}}}"#))
    }

    fn role(&mut self) -> Request {
        let name = self.choose(&ROLES);
        let target = format!("/v2/auth/roles/{name}");
        let (rights, others) = (self.rights(), self.rights());
        let fields = match self.rng.random_range(0..14) {
            0..3 => return Request::new("GET", target, ""),
            3 => return Request::new("DELETE", target, ""),
            4 => return json("PUT", target, self.choose(&["", "{", "[]", "null", "{\"role\":1}"])),
            5 => String::new(),
            6 => format!(r#","permissions":{rights},"grant":{others}"#),
            7 => format!(r#","permissions":{rights}"#),
            8 | 9 => format!(r#","revoke":{rights}"#),
            10 => format!(r#","grant":{rights},"revoke":{others}"#),
            _ => format!(r#","grant":{rights}"#),
        };
        let named = if self.one_in(20) { "r8" } else { name };
        json("PUT", target, format!(r#"{{"role":"{named}"{fields}}}"#))
    }

    fn rights(&mut self) -> String {
        let mut list = || {
            let patterns: Vec<String> = (0..self.rng.random_range(0..3))
                .map(|_| format!("\"{}\"", self.choose(&PATTERNS)))
                .collect();
            format!("[{}]", patterns.join(","))
        };
        let (read, write) = (list(), list());
        match self.rng.random_range(0..6) {
            0 => format!(r#"{{"kv":{{"read":{read}}}}}"#),
            1 => format!(r#"{{"kv":{{"write":{write}}}}}"#),
            _ => format!(r#"{{"kv":{{"read":{read},"write":{write}}}}}"#),
        }
    }

    /// Plans a phase with authentication: enables it, sends some requests, and disables it again.
    pub(super) fn plan_auth_phase(&mut self) {
        let root = format!(r#"{{"user":"root","password":"{PASSWORD}"}}"#);
        let mut requests = vec![
            json("PUT", "/v2/auth/users/root", root),
            Request::new("PUT", "/v2/auth/enable", ""),
        ];
        for _ in 0..self.rng.random_range(8..30) {
            let mut request = match self.rng.random_range(0..10) {
                0 => self.cluster(),
                1..4 => self.auth(),
                _ => self.request(""),
            };
            let is_keys = request.target.starts_with("/v2/keys");
            request.credentials =
                if !is_keys && !self.one_in(4) { Some(ROOT) } else { self.anybody() };
            requests.push(request);
        }
        let mut off = Request::new("DELETE", "/v2/auth/enable", "");
        off.credentials = Some(ROOT);
        requests.push(off);
        self.planned.extend(requests.into_iter().map(Operation::Plain));
    }

    fn anybody(&mut self) -> Option<(&'static str, &'static str)> {
        let name = self.choose(&USERS);
        match self.rng.random_range(0..20) {
            0..13 => None,
            13 => Some((name, "wrong")),
            14 => Some(("nobody", PASSWORD)),
            _ => Some((name, PASSWORD)),
        }
    }
}
