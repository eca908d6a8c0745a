//! The clients of the soak test. Each checks its own results, and keeps only a bounded state.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::thread::{Scope, sleep};
use std::time::Duration;

use e2e::v3::typed::{self, with_key, with_prefix};
use e2e::v3::{CallError, Received};
use e2e::{Client, SetAtEnd};
use parking_lot::Mutex;
use prost::Message;
use proto::etcdserverpb::request_op::Request;
use proto::{authpb, etcdserverpb as pb};

use super::session::{CALL_TIMEOUT, Routes, Session, log_in};
use crate::faults::Stats;

pub(super) const WRITERS: usize = 3;
/// Each writer keeps this many keys. Each write adds a key with a new name, and deletes the oldest.
const LIVE_KEYS: u64 = 300;
const VALUE_BYTES: usize = 1_000;
const WRITE_PAUSE: Duration = Duration::from_millis(25);
/// A watch is replaced after this many responses.
const RESPONSES_PER_WATCH: usize = 40;

/// A lease that is renewed must outlast any single disturbance.
const RENEWED_TTL_SECONDS: i64 = 15;
const RENEWALS_PER_LEASE: usize = 100;
const ABANDONED_TTL_SECONDS: i64 = 2;
const LEASE_PAUSE: Duration = Duration::from_millis(250);
const USER_PAUSE: Duration = Duration::from_millis(500);

/// The arguments of `etcdctl limit set`. The writers' keys nearly fill their limit, so they are
/// refused if the counted size drifts upwards. One client runs into both limits of the other prefix.
pub(super) const LIMITS: [&str; 2] = ["/keys/ --size 1MB", "/limited/ --size 50kB --rate 10kB/s"];
/// The values that fit into `/limited/`, and as many again for the writes in flight at each member.
const LIMITED_VALUES_MAX: u64 = 50 * (1 + super::MEMBERS as u64);

/// What the clients share.
pub(super) struct Clients {
    routes: Routes,
    /// Set when the test is over, or when a client has failed.
    pub(super) stop: AtomicBool,
    /// The number of the last acknowledged write of each writer.
    pub(super) written: [AtomicU64; WRITERS],
    /// The number of the last write that the watcher of each writer has seen.
    pub(super) watched: [AtomicU64; WRITERS],
    counts: Mutex<Stats>,
}

impl Clients {
    pub(super) fn new(routes: Routes) -> Self {
        Self {
            routes,
            stop: AtomicBool::default(),
            written: Default::default(),
            watched: Default::default(),
            counts: Mutex::default(),
        }
    }

    pub(super) fn start<'scope>(&'scope self, scope: &'scope Scope<'scope, '_>) {
        for number in 0..WRITERS {
            let session = move |offset| Session::new(self.routes, number + offset);
            scope.spawn(move || self.write(session(0), number));
            scope.spawn(move || self.watch(session(1), number));
            scope.spawn(move || self.hold_leases(session(2), number));
        }
        scope.spawn(|| self.replace_users(Session::new(self.routes, 0)));
        scope.spawn(|| self.fill_limited_prefix(Session::new(self.routes, 1)));
    }

    pub(super) fn count(&self, name: &str) {
        *self.counts.lock().entry(name.to_owned()).or_default() += 1;
    }

    pub(super) fn print_counts(&self) {
        for (name, count) in self.counts.lock().iter() {
            println!("{count:>10} {name}");
        }
    }

    /// Calls `step` with the numbers from 1 on. If it panics, the other clients stop too.
    fn repeat(&self, pause: Duration, mut step: impl FnMut(u64)) {
        let _stop = SetAtEnd(&self.stop);
        for number in (1..).take_while(|_| !self.stop.load(Relaxed)) {
            step(number);
            sleep(pause);
        }
    }

    fn write(&self, mut session: Session, writer: usize) {
        let key = |number: u64| format!("/keys/{writer}/{number:012}");
        self.repeat(WRITE_PAUSE, |number| {
            // The counter's version is the number of the last write. The comparison lets a write
            // be repeated after a timeout without being applied twice.
            let request = numbered_write(writer, number, &key);
            if !session.retry("a write", |client| client.txn(&request)).succeeded {
                let found = session.retry("a read", |it| it.range(&with_key(&counter(writer))));
                let version = found.kvs.first().map(|it| typed::pair(it).version.cast_unsigned());
                assert_eq!(version, Some(number), "writer {writer} has lost a write");
            }
            self.written[writer].store(number, Relaxed);
            self.count("writes");

            if number % LIVE_KEYS == 0 {
                let all = with_prefix(&format!("/keys/{writer}/"));
                let found = session.retry("a list", |client| client.range(&all));
                let found = found.kvs.iter().map(typed::pair).map(|it| (it.key, it.value));
                let live = number - LIVE_KEYS + 1..=number;
                let expected = live.map(|number| (key(number).into(), value(number).into()));
                assert!(found.eq(expected), "writer {writer} has lost a key before {number}");
            }
        });
    }

    /// Follows a writer's counter with one watch after another, and requires each version in turn.
    fn watch(&self, mut session: Session, writer: usize) {
        let mut next_revision = 1;
        self.repeat(WRITE_PAUSE, |_| {
            let mut stream =
                session.retry("a watch", |it| Ok(it.stream("/etcdserverpb.Watch/Watch", &[])));
            stream.send(&typed::create(counter(writer), "", next_revision));

            for _ in 0..RESPONSES_PER_WATCH {
                let Received::Message(bytes) = stream.receive(CALL_TIMEOUT) else { break };
                let response = pb::WatchResponse::decode(bytes).expect("a response");
                assert_eq!(response.compact_revision, 0, "watcher {writer} has fallen behind");

                for event in &response.events {
                    let pair = typed::pair(event.kv.as_ref().expect("a pair"));
                    let expected = self.watched[writer].fetch_add(1, Relaxed) + 1;
                    assert_eq!(pair.version.cast_unsigned(), expected, "watcher {writer}");
                    next_revision = pair.mod_revision + 1;
                }
            }
            session.move_on();
            self.count("watches");
        });
    }

    /// Renews one lease for a while and then revokes it. Also abandons a short lease at each turn.
    fn hold_leases(&self, mut session: Session, holder: usize) {
        self.repeat(Duration::ZERO, |number| {
            // A grant whose response is lost leaves a lease without keys, which expires.
            let key = format!("/rendered/leased/{holder}-{number}");
            let lease = session.retry("a grant", |client| client.grant(RENEWED_TTL_SECONDS));
            session.retry("a leased key", |client| client.put_with_lease(&key, lease));

            for turn in (0..RENEWALS_PER_LEASE).take_while(|_| !self.stop.load(Relaxed)) {
                let ttl = session.retry("a renewal", |client| renew(client, lease));
                assert_eq!(ttl, RENEWED_TTL_SECONDS, "the lease of {key} is lost");
                self.count("renewals");

                let abandoned = session.attempt(|client| {
                    let lease = client.grant(ABANDONED_TTL_SECONDS)?;
                    client.put_with_lease(&format!("{key}-{turn}"), lease)
                });
                if abandoned.is_ok() {
                    self.count("leases abandoned");
                }
                sleep(LEASE_PAUSE);
            }

            let found = session.retry("a read", |client| client.range(&with_key(&key)));
            assert_eq!(found.count, 1, "{key} is lost");
            session.retry("a revoke", |client| done_once(client.revoke(lease), "not found"));
        });
    }

    /// Writes new keys as fast as the rate allows. When the prefix is full, deletes them all.
    fn fill_limited_prefix(&self, mut session: Session) {
        let mut accepted = 0;
        self.repeat(Duration::ZERO, |number| {
            let key = format!("/limited/{number}");
            let has_fitted = session.retry("a limited write", |client| {
                match client.try_put(&key, value(number)) {
                    Err(error) if error.message.contains("prefix size exceeded") => Ok(false),
                    result => result.map(|_| true),
                }
            });
            if has_fitted {
                accepted += 1;
                assert!(accepted <= LIMITED_VALUES_MAX, "the size of /limited/ is not enforced");
                return;
            }

            let all = with_prefix("/limited/");
            let request =
                pb::DeleteRangeRequest { key: all.key, range_end: all.range_end, prev_kv: false };
            session.retry("a delete", |client| client.delete(&request));
            accepted = 0;
            self.count("limited prefixes filled");
        });
    }

    /// Adds a user with a role, writes as that user, and deletes all of that again.
    fn replace_users(&self, mut session: Session) {
        self.repeat(USER_PAUSE, |number| {
            let name = format!("user{number}");
            let key = format!("/users/{name}");
            let mut change = |method: &str, request: Vec<u8>, if_repeated: &str| {
                let path = format!("/etcdserverpb.Auth/{method}");
                session.retry(method, |client| {
                    done_once(client.unary_bytes(&path, &[], request.clone().into()), if_repeated)
                });
            };

            let (user, role) = (name.clone(), name.clone());
            let password = format!("{name}-password");
            let add_user =
                pb::AuthUserAddRequest { name: user.clone(), password, ..Default::default() };
            let perm_type = authpb::permission::Type::Readwrite.into();
            let perm = Some(authpb::Permission {
                perm_type,
                key: key.clone().into(),
                ..Default::default()
            });
            let permit = pb::AuthRoleGrantPermissionRequest { name: role.clone(), perm };
            change("UserAdd", add_user.encode_to_vec(), "already exists");
            change(
                "RoleAdd",
                pb::AuthRoleAddRequest { name: role.clone() }.encode_to_vec(),
                "already exists",
            );
            change("RoleGrantPermission", permit.encode_to_vec(), "already exists");
            change(
                "UserGrantRole",
                pb::AuthUserGrantRoleRequest { user, role }.encode_to_vec(),
                "already exists",
            );

            session.retry("a user's write", |client| {
                let user = log_in(client, &name)?;
                user.try_put(&key, "v")?;
                user.delete(&pb::DeleteRangeRequest {
                    key: key.clone().into(),
                    ..Default::default()
                })
            });

            // Both requests have the name as their only field.
            let request = pb::AuthUserDeleteRequest { name: name.clone() }.encode_to_vec();
            for path in ["/etcdserverpb.Auth/UserDelete", "/etcdserverpb.Auth/RoleDelete"] {
                session.retry(path, |client| {
                    done_once(client.unary_bytes(path, &[], request.clone().into()), "not found")
                });
            }
            self.count("users");
        });
    }
}

fn counter(writer: usize) -> String {
    format!("/counters/{writer}")
}

fn value(number: u64) -> String {
    format!("{number:0VALUE_BYTES$}")
}

/// Returns the transaction that advances a writer's counter, adds a key and deletes the oldest key.
fn numbered_write(writer: usize, number: u64, key: &dyn Fn(u64) -> String) -> pb::TxnRequest {
    let put = |key: String, value: String| {
        Request::RequestPut(pb::PutRequest {
            key: key.into(),
            value: value.into(),
            ..Default::default()
        })
    };
    let oldest = key(number.saturating_sub(LIVE_KEYS)).into();
    let delete =
        Request::RequestDeleteRange(pb::DeleteRangeRequest { key: oldest, ..Default::default() });
    let writes =
        [put(counter(writer), number.to_string()), put(key(number), value(number)), delete];

    let is_next = pb::Compare {
        key: counter(writer).into(),
        target: pb::compare::CompareTarget::Version.into(),
        target_union: Some(pb::compare::TargetUnion::Version(number.cast_signed() - 1)),
        ..Default::default()
    };
    let success = writes.map(|request| pb::RequestOp { request: Some(request) }).into();
    pb::TxnRequest { compare: vec![is_next], success, failure: Vec::new() }
}

/// Returns the TTL that a renewal gives, which is 0 if the lease has ended.
fn renew(client: &Client, lease: i64) -> Result<i64, CallError> {
    let mut renewals = client.keep_alive(&[]);
    renewals.send(lease);
    match renewals.stream.receive(CALL_TIMEOUT) {
        Received::Message(bytes) => {
            Ok(pb::LeaseKeepAliveResponse::decode(bytes).expect("a response").ttl)
        }
        other => Err(CallError { code: tonic::Code::Unavailable, message: format!("{other:?}") }),
    }
}

/// Accepts the error with which a request says that an earlier attempt has taken effect.
fn done_once<T>(result: Result<T, CallError>, if_repeated: &str) -> Result<(), CallError> {
    match result {
        Err(error) if !error.message.contains(if_repeated) => Err(error),
        _ => Ok(()),
    }
}
