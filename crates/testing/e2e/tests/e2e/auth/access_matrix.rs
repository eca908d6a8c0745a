//! Generates credential × event × use × transport, and compares each cell with `rules`.
//!
//! Invariants: a method or an HTTP route without a row fails the test.
//! Source:     docs/guides/auth.md.

mod routes;
mod rules;
pub(crate) mod site;
mod streams;
mod transport;
mod v2;

use std::fmt::Debug;
use std::time::Duration;

use e2e::v3::json::credentials;
use e2e::{TIMEOUT, poll_every};
use methods::{METHODS, Method};
use serde_json::json;

use rules::{Event, Outcome};
use site::{Credential, KEYS, Proxies, Site};
use streams::Streams;
use transport::{Client, Transport};

/// How long streams may take to end on a busy machine.
const END_TIMEOUT: Duration = Duration::from_secs(10);
/// Lifetime of a credential that is meant to expire. One client's streams must open within it.
const SHORT_TTL: Duration = Duration::from_secs(5);
/// All methods are called over gRPC after each event, and at all transports after one event. The
/// other cells use these, which cover each need.
const REPRESENTATIVES: [&str; 7] =
    ["AuthStatus", "LeaseGrant", "Children", "Range", "Put", "Watch", "Snapshot"];
const CHANGES: [Event; 7] = [
    Event::AuthEnabled,
    Event::Renewed,
    Event::UnrelatedChange,
    Event::PasswordChanged,
    Event::UserDeleted,
    Event::UserReadded,
    Event::PermissionRevoked,
];

#[test]
fn simple_tokens_are_checked_for_every_method_and_transport() {
    run(Credential::Simple, &CHANGES);
}

#[test]
fn jwts_are_checked_for_every_method_and_transport() {
    run(Credential::Jwt, &CHANGES);
}

#[test]
fn client_certificates_are_checked_for_every_method_and_transport() {
    run(Credential::Certificate, &CHANGES);
}

#[test]
fn a_revoked_certificate_loses_access() {
    run(Credential::Certificate, &[Event::ListedInCrl]);
}

#[test]
fn expired_credentials_do_not_end_open_streams() {
    std::thread::scope(|scope| {
        for credential in [Credential::Simple, Credential::Jwt, Credential::Certificate] {
            scope.spawn(move || run(credential, &[Event::Expired]));
        }
    });
}

/// Apart from the other streams, because it needs root, and more data than the buffers hold.
#[test]
fn a_password_change_aborts_a_snapshot_download() {
    let site = Site::start(Credential::Jwt, None);
    let proxies = Proxies::start(&site, "root");
    let writer = e2e::Client::new(site.member());
    for number in 0..24 {
        let value = vec![number; 1 << 20].into();
        let put = proto::etcdserverpb::PutRequest { key: "k".into(), value, ..Default::default() };
        writer.unary::<()>("/etcdserverpb.KV/Put", &put).expect("put");
    }
    site.root.ok("auth/enable", "{}");
    let token = site.root.login("root").token;
    let client = Client::new((&site, &proxies), Transport::Grpc, token.as_deref(), None);
    let mut call = client.open(method("Snapshot"), "{}").expect("a call");
    call.next(TIMEOUT).expect("the first part");
    site.root.ok("auth/user/changepw", json!({"name": "root", "password": "new"}));
    let end = std::iter::from_fn(|| call.next(TIMEOUT).ok()).find(|it| it.starts_with("\"code"));
    assert_eq!(end.as_deref(), Some(r#""code":14, etcdserver: invalid auth token"#));
}

fn run(credential: Credential, events: &[Event]) {
    let ttl = events.contains(&Event::Expired).then_some(SHORT_TTL);
    let site = Site::start(credential, ttl);
    let proxies = Proxies::start(&site, "root");
    if events[0] != Event::AuthEnabled {
        site.root.ok("auth/enable", "{}");
    }
    let mut entrances = Transport::DIRECT.to_vec();
    if credential != Credential::Certificate {
        entrances.extend([Transport::GrpcProxy, Transport::HttpProxy]);
    }
    let mut cells = Cells::default();
    for (serial, &event) in (1..).zip(events) {
        cells.context = format!("{credential:?} {event:?}");
        let user = format!("User{serial}");
        site.add_user(&user);
        let connect = |transport| {
            let (token, identity) = match credential {
                Credential::Certificate => (None, Some(site.certificate(&user, serial, ttl))),
                _ if event == Event::AuthEnabled => (None, None),
                _ => (site.root.login(&user).token, None),
            };
            Client::new((&site, &proxies), transport, token.as_deref(), identity.as_ref())
        };
        let mut streams = Streams::new(&site.root);
        let clients = entrances.iter().map(|it| connect(*it));
        let mut clients: Vec<_> = clients.inspect(|it| streams.open(it)).collect();
        match event {
            Event::Renewed => clients.push(connect(Transport::Json)),
            Event::Expired => wait_for_expiry(&connect(Transport::Json)),
            Event::ListedInCrl => site.revoke_certificate(serial),
            _ => change_users(&site, &user, event),
        }
        streams.check(event, rules::open_stream(credential, event), &mut cells);
        for client in &clients {
            check_calls(client, credential, event, &mut cells);
        }
    }
    cells.finish();
}

/// Polls rarely, because each use extends the life of a simple token.
fn wait_for_expiry(newest: &Client) {
    let is_refused = || newest.call(method("Status"), "{}") != Outcome::Served;
    let interval = SHORT_TTL + Duration::from_millis(1500);
    poll_every(interval, 3 * interval, || is_refused().then_some(())).expect("expiry");
}

fn change_users(Site { root, .. }: &Site, user: &str, event: Event) {
    match event {
        Event::AuthEnabled => root.ok("auth/enable", "{}"),
        Event::UnrelatedChange => {
            root.add_user("other");
            root.ok("auth/user/changepw", json!({"name": "other", "password": "new"}));
            root.ok("auth/user/delete", json!({"name": "other"}))
        }
        Event::PasswordChanged => {
            root.ok("auth/user/changepw", json!({"name": user, "password": "new"}))
        }
        Event::UserDeleted => root.ok("auth/user/delete", json!({ "name": user })),
        Event::UserReadded => {
            root.ok("auth/user/delete", json!({ "name": user }));
            root.ok("auth/user/add", credentials(user));
            root.ok("auth/user/grant", json!({"user": user, "role": user}))
        }
        Event::PermissionRevoked => {
            root.ok("auth/role/revoke", format!(r#"{{"role":"{user}",{KEYS}}}"#))
        }
        Event::Renewed | Event::Expired | Event::ListedInCrl => unreachable!("changes no user"),
    };
}

fn check_calls(client: &Client, credential: Credential, event: Event, cells: &mut Cells) {
    let transport = client.transport;
    // Each call would try to reconnect until its timeout.
    if (transport, event) == (Transport::EtcdctlConsole, Event::ListedInCrl) {
        return;
    }
    let cannot_connect = (credential, event) == (Credential::Certificate, Event::Expired);
    let expected = |need, name| match cannot_connect && !transport.keeps_connection(name) {
        true => Outcome::Disconnected,
        false => rules::new_call(credential, event, need),
    };
    let calls_all = transport == Transport::Grpc || event == Event::UserDeleted;
    for method in METHODS.iter().filter(|it| transport.offers(it)) {
        if calls_all || REPRESENTATIVES.contains(&method.name) {
            let request = match method.name {
                _ if method.service.starts_with("grpc.") => "{}",
                "Changes" => r#"{"key":`k`}"#,
                _ => super::sample(method).1,
            };
            let cell = format!("{transport:?} new {}", method.name);
            cells.check(
                &cell,
                client.call(method, request),
                expected(rules::need(method), method.name),
            );
        }
    }
    if matches!(transport, Transport::Json | Transport::HttpProxy) {
        routes::check(client, |need| expected(need, ""), cells);
    }
}

fn method(name: &str) -> &'static Method {
    METHODS.iter().find(|it| it.name == name).expect("a method")
}

/// Collects the failed cells, so that one run shows them all.
#[derive(Default)]
struct Cells {
    context: String,
    count: usize,
    failures: Vec<String>,
}

impl Cells {
    fn check<T: Debug + PartialEq>(&mut self, cell: &str, found: T, expected: T) {
        self.count += 1;
        if found != expected {
            self.failures.push(format!("{} {cell}: {found:?}, not {expected:?}", self.context));
        }
    }

    fn finish(self) {
        let Self { count, failures, .. } = self;
        let list = failures.join("\n");
        assert!(failures.is_empty(), "{} of {count} cells fail:\n{list}", failures.len());
    }
}
