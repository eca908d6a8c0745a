//! The streams and waiting calls that are open during an event.

use std::time::{Duration, Instant};

use e2e::v3::json::number;
use e2e::{TIMEOUT, until};

use super::rules::{Event, Outcome};
use super::transport::{Call, Client, Transport};
use super::{Cells, END_TIMEOUT, method};

/// Two watches, because the gRPC proxy merges them.
const METHODS: [&str; 6] = ["Watch", "Watch", "LeaseKeepAlive", "Observe", "Lock", "Campaign"];
/// Leads the election `e`, and is attached to the lease that the streams renew.
const LEADER: &str = r#"{"key":`e/0`,"lease":2}"#;
const RENEWAL: &str = r#"{"ID":2}"#;
const WATCH: &str = r#"{"create_request":{"key":`e/0`}}"#;

pub(super) struct Streams<'a> {
    root: &'a e2e::Client,
    calls: Vec<(Transport, &'static str, Result<Call, Outcome>)>,
    /// The lease of the keys for which locks and campaigns wait.
    blocker: u64,
}

impl<'a> Streams<'a> {
    pub(super) fn new(root: &'a e2e::Client) -> Self {
        // The lease may exist from an earlier event.
        root.call("lease/grant", r#"{"ID":2,"TTL":600}"#);
        root.ok("kv/put", LEADER);
        let blocker = number(&root.ok("lease/grant", r#"{"TTL":600}"#)["ID"]);
        Self { root, calls: Vec::new(), blocker }
    }

    pub(super) fn open(&mut self, client: &Client) {
        for name in METHODS.into_iter().filter(|it| client.transport.offers(method(it))) {
            let start = |request| {
                let mut call = client.open(method(name), request)?;
                let first = call.next(TIMEOUT)?;
                assert_eq!(Outcome::of(&first), Outcome::Served, "{:?} {name}", client.transport);
                Ok(call)
            };
            let call = match name {
                "LeaseKeepAlive" if client.transport == Transport::HttpProxy => continue,
                "LeaseKeepAlive" => start(RENEWAL),
                "Watch" => start(WATCH),
                "Observe" => start(r#"{"name":`e`}"#),
                _ => self.enqueue(client, name),
            };
            self.calls.push((client.transport, name, call));
        }
    }

    fn enqueue(&self, client: &Client, name: &str) -> Result<Call, Outcome> {
        if client.call(method("AuthStatus"), "{}") != Outcome::Served {
            return Err(Outcome::Disconnected);
        }
        let lock = format!("w{}-{}", self.blocker, self.calls.len());
        self.root.ok("kv/put", format!(r#"{{"key":`{lock}/0`,"lease":"{}"}}"#, self.blocker));
        let call = client.open(method(name), &format!(r#"{{"name":`{lock}`,"lease":2}}"#))?;
        let own = format!(r#"{{"key":`{lock}/2`}}"#);
        until(END_TIMEOUT, || self.root.ok("kv/range", &own).get("kvs").cloned())
            .map(|_| call)
            .ok_or(Outcome::Timeout)
    }

    /// A stream that has lost its user or connection must end while idle. The others are used.
    pub(super) fn check(self, event: Event, expected: Outcome, cells: &mut Cells) {
        let is_used = matches!(expected, Outcome::Served | Outcome::Denied);
        if is_used {
            self.root.ok("kv/put", LEADER);
            self.root.ok("lease/revoke", format!(r#"{{"ID":"{}"}}"#, self.blocker));
        }
        let deadline = Instant::now() + END_TIMEOUT;
        let left = || (deadline - Instant::now()).max(Duration::from_millis(10));
        for (transport, name, call) in self.calls {
            let cell = format!("{transport:?} open {name}");
            let Ok(mut call) = call else {
                cells.check(&cell, "not opened", "opened");
                continue;
            };
            if is_used && name == "LeaseKeepAlive" {
                call.send(RENEWAL);
            }
            let response = call.next(left());
            let found = response.as_ref().map_or_else(|it| *it, |it| Outcome::of(it));
            cells.check(&cell, found, expected);
            let (Ok(response), true) = (response, found == expected) else { continue };
            let code = response.split_once(r#"code":"#).and_then(|it| it.1.split(',').next());
            // `etcdctl console` does the login itself, so its page needs no code to react to.
            if expected != Outcome::Denied && (is_used || transport != Transport::EtcdctlConsole) {
                cells.check(&format!("{cell}: code"), code, (!is_used).then_some("14"));
                cells.check(&format!("{cell}: wrapped"), response.contains("rpc error"), false);
            }
            let can_send = transport != Transport::HttpProxy;
            if event == Event::UnrelatedChange && name == "Watch" && can_send {
                call.send(WATCH);
                let found = call.next(left()).map(|it| Outcome::of(&it));
                cells.check(&format!("{cell}: further watcher"), found, Ok(expected));
            }
        }
    }
}
