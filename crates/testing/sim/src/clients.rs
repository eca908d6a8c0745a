//! Simulated clients. At any time, each client either waits for the response to one request, or
//! pauses.
//!
//! Owns:       the requests in progress, and what the clients have learned from answers.
//! Uses:       `world` to deliver the requests.
//! Never:      repeats a request under the same ID; a retry is a new request.
//! Invariants: a client receives a response only from the process that it asked, and not from the
//!             same member after a restart.

use std::collections::BTreeMap;

use member::steps::FatalError;
use rand::RngExt;
use rand::rngs::StdRng;
use types::{EtcdError, NodeId, RequestId};

use crate::Violation;
use crate::members::EPOCH_US;
use crate::oracle::Floor;
use crate::process::Task;
use crate::requests::{AuthChange, ClientResponse, Request};
use crate::schedule::{Event, ProcessRun};
use crate::service::{Ending, Failed};
use crate::world::World;
use crate::{Config, Shape, policies};

/// How long a client waits for the response to a request, in microseconds.
const TIMEOUT_US: u64 = 1_500_000;
/// Number of keys that clients use. It is small, so that many requests concern the same key.
pub(crate) const KEYS: u8 = 4;

/// Who waits for a response.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Caller {
    /// The client with this number, which reads and writes keys.
    Keys(usize),
    /// The client that contends for the lock with this key.
    Lock(u8),
    /// The response is ignored.
    Other,
}

/// A request that is not answered yet.
struct Call {
    caller: Caller,
    at: ProcessRun,
    sent_us: u64,
    floor: Floor,
    request: Request,
}

/// All clients that read and write keys.
#[derive(Default)]
pub(crate) struct Clients {
    calls: BTreeMap<RequestId, Call>,
    last_request: u64,
    /// The last value that clients have seen of each key. It is the expected value in
    /// compare-and-swap requests.
    seen: BTreeMap<(bool, u8), String>,
    revision: i64,
    leases: Vec<i64>,
    pub(crate) responded: u64,
    /// How many changes of [`AuthChange::SETUP`] are done.
    auth_setup: usize,
    /// Writes without a response, which the next client repeats.
    retries: Vec<Request>,
    /// The least number of digits in a value.
    value_digits: usize,
}

impl Clients {
    pub(crate) fn new(config: &Config) -> Self {
        let value_digits = match config.shape {
            // The history must reach the quota between the clients' own compactions.
            _ if policies::of(config).compacts_before_quota => 500,
            // Short values always stay in memory.
            Shape::Tight => 20,
            _ => 0,
        };
        Self { value_digits, ..Self::default() }
    }

    pub(crate) fn next_request(&mut self) -> RequestId {
        self.last_request += 1;
        RequestId(self.last_request)
    }

    /// Whether the ID is from a client, and not from a member.
    pub(crate) fn has_issued(&self, id: RequestId) -> bool {
        id.0 <= self.last_request
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.calls.is_empty()
    }

    fn learn(&mut self, request: &Request, response: &ClientResponse) {
        match (request, response) {
            (Request::Read { key }, ClientResponse::Read { revision, value: Some(value) }) => {
                self.revision = self.revision.max(*revision);
                self.seen.insert((false, *key), value.clone());
            }
            (Request::V2Read { key }, ClientResponse::V2Read { value: Some(value), .. }) => {
                self.seen.insert((true, *key), value.clone());
            }
            (Request::Put { key, value, .. }, ClientResponse::Put { revision }) => {
                self.revision = self.revision.max(*revision);
                self.seen.insert((false, *key), value.clone());
            }
            (Request::V2Set { key, value }, ClientResponse::V2 { .. }) => {
                self.seen.insert((true, *key), value.clone());
            }
            (Request::Grant { lease }, ClientResponse::Granted) => self.leases.push(*lease),
            (_, ClientResponse::Deleted { revision, .. }) => {
                self.revision = self.revision.max(*revision)
            }
            (Request::Auth(change), _)
                if AuthChange::SETUP.get(self.auth_setup) == Some(change) =>
            {
                self.auth_setup += 1;
            }
            _ => {}
        }
    }

    /// Chooses the next request of a client at random.
    fn draw(&mut self, rng: &mut StdRng, id: RequestId, now_us: u64) -> Request {
        let key = rng.random_range(0..KEYS);
        let width = self.value_digits;
        let value = format!("v{:0width$}", id.0);
        let at = (self.revision - rng.random_range(-2..30)).max(1);
        let expiration = ((EPOCH_US + now_us + 700_000) * 1_000).cast_signed();
        let expected = |v2| self.seen.get(&(v2, key)).cloned().unwrap_or_else(|| "no".to_owned());
        match rng.random_range(0..100) {
            0 if rng.random_bool(0.3) => Request::Defragment,
            0 => Request::BackupRead { key },
            1..4 => Request::ReadAt { key, at },
            4..7 => Request::ReadAndPut { key, at, value },
            7..24 => Request::Put { key, value, lease: 0 },
            24..28 => Request::Put { key, value, lease: self.some_lease(rng) },
            28..36 => Request::Delete { key },
            36..48 => Request::Swap { key, expected: expected(false), value },
            48 => Request::Compact { revision: self.revision },
            49..51 => Request::Compact { revision: self.revision - rng.random_range(-1..6) },
            51..53 => Request::Grant { lease: i64::try_from(id.0).unwrap_or(1) },
            53..55 => Request::Revoke { lease: self.some_lease(rng) },
            55..66 => Request::V2Set { key, value },
            66..71 => Request::V2Swap { key, expected: expected(true), value },
            71..74 => Request::V2Delete { key },
            74..76 => Request::V2Fading { key, expiration },
            76..88 => Request::Read { key },
            88..92 => Request::SerializableRead { key },
            _ => Request::V2Read { key },
        }
    }

    /// Now and then, replaces a request with a change of permissions, or lets a user make it.
    fn with_auth(&self, rng: &mut StdRng, request: Request) -> Request {
        if let Some(change) = AuthChange::SETUP.get(self.auth_setup) {
            return Request::Auth(*change);
        }
        match (rng.random_range(0..100), &request) {
            (0, _) => Request::Auth(AuthChange::Disable),
            (1..4, _) => Request::Auth(AuthChange::Enable),
            (4..7, _) => Request::Auth(AuthChange::Permit(rng.random_range(0..KEYS))),
            (7..10, _) => Request::Auth(AuthChange::Forbid(rng.random_range(0..KEYS))),
            (
                10..60,
                &(Request::Put { key, lease: 0, .. }
                | Request::Delete { key }
                | Request::Swap { key, .. }),
            ) => Request::AsUser { key, request: Box::new(request) },
            (10..60, &Request::Read { key }) => Request::UserRead { key, is_serializable: false },
            (10.., &Request::SerializableRead { key }) => {
                Request::UserRead { key, is_serializable: true }
            }
            _ => request,
        }
    }

    fn some_lease(&self, rng: &mut StdRng) -> i64 {
        match self.leases.len() {
            0 => 7,
            count => self.leases[rng.random_range(0..count)],
        }
    }
}

impl World {
    /// Lets a client send a request to a running member. If it finds none, it tries again later.
    pub(crate) fn client_turn(&mut self, client: usize) {
        let Some(member) = self.balanced_member().filter(|_| self.clients_work) else {
            return self.schedule.after(50_000, Event::Client(client));
        };
        let (clients, rng) = (&mut self.clients, &mut self.rng);
        let (id, retry) = (clients.next_request(), clients.retries.pop());
        self.stats.add("retries", u64::from(retry.is_some()));
        let request = retry.unwrap_or_else(|| clients.draw(rng, id, self.schedule.now_us()));
        let request = if self.config.auth { clients.with_auth(rng, request) } else { request };
        self.call(Caller::Keys(client), member, id, request);
    }

    /// Sends a request to a member.
    pub(crate) fn call(&mut self, caller: Caller, member: NodeId, id: RequestId, request: Request) {
        let (at, sent_us) = (self.members[&member].process(), self.schedule.now_us());
        self.trace.number(id.0 ^ member.0);
        self.trace.line(sent_us, || format!("{member}: {caller:?} requests {id} {request:?}"));
        let floor = self.oracles.invoked(id, &request);
        if let Some(running) = self.running(at) {
            running.calls.insert(id, Box::pin(running.service.clone().serve(id, request.clone())));
        }
        self.clients.calls.insert(id, Call { caller, at, sent_us, floor, request });
        self.schedule.after(TIMEOUT_US, Event::GiveUp(id));
        self.wake(at, Task::Requests);
    }

    /// Tells a client how its call has ended.
    pub(crate) fn end_call(&mut self, id: RequestId, ending: Ending) -> Result<(), Violation> {
        let Some(at) = self.clients.calls.get(&id).map(|call| call.at) else { return Ok(()) };
        self.trace.line(self.schedule.now_us(), || format!("{}: answers {id} {ending:?}", at.id));
        self.trace.number(id.0);
        match ending {
            Ok(response) => return self.respond(id, &response),
            Err(Failed::FatalError(text)) => self.after_step(at, Err(FatalError(text)))?,
            // These errors promise that the request is not in the log.
            Err(Failed::Error(EtcdError::NoLeader | EtcdError::RequestTooManyRequests)) => {
                self.oracles.refused(id)?;
            }
            // A repetition would keep the client from its other requests until the alarm ends.
            Err(Failed::Error(EtcdError::NoSpace)) => {
                self.stats.add("writes without space", 1);
                if let Some(call) = self.clients.calls.remove(&id) {
                    self.continue_caller(call.caller, None);
                }
            }
            Err(Failed::Error(_)) => {}
        }
        self.give_up(id);
        Ok(())
    }

    fn respond(&mut self, id: RequestId, response: &ClientResponse) -> Result<(), Violation> {
        let Some(call) = self.clients.calls.remove(&id) else { return Ok(()) };
        self.oracles.responded(id, call.floor, response)?;
        self.clients.learn(&call.request, response);
        self.clients.responded += 1;
        let name = match (&call.request, response) {
            (Request::Renew { lease }, ClientResponse::Failed(_)) => {
                self.oracles.lease_missing(*lease)?;
                "renewals of missing leases"
            }
            (Request::Grant { lease } | Request::Renew { lease }, _) => {
                self.oracles.leases.renewed(*lease, call.sent_us, self.schedule.now_us())?;
                "leases granted or renewed"
            }
            (Request::Defragment, _) => "defragmentations",
            (Request::BackupRead { .. }, _) => "backups",
            (Request::UserRead { .. }, ClientResponse::Failed(_)) => "reads denied",
            (Request::UserRead { .. }, _) => "reads of a user",
            (_, ClientResponse::Locked { .. }) => "locks won",
            (_, ClientResponse::Failed(EtcdError::PermissionDenied)) => "writes denied",
            _ => "other answers",
        };
        self.stats.add(name, 1);
        self.continue_caller(call.caller, Some(response));
        Ok(())
    }

    /// Ends a request without a response.
    pub(crate) fn give_up(&mut self, id: RequestId) {
        let Some(Call { caller, at, request, .. }) = self.clients.calls.remove(&id) else { return };
        if let Some(running) = self.running(at) {
            running.calls.remove(&id);
            running.service.shared.waiters.forget(id);
        }
        let may_repeat = matches!(
            request,
            Request::Put { .. }
                | Request::Swap { .. }
                | Request::V2Set { .. }
                | Request::V2Swap { .. }
        );
        if may_repeat && matches!(caller, Caller::Keys(_)) {
            self.clients.retries.push(request);
        }
        self.continue_caller(caller, None);
    }

    /// Ends all requests that were sent to this process, because the process has ended and will
    /// send no more answers.
    pub(crate) fn give_up_at(&mut self, at: ProcessRun) {
        let lost: Vec<RequestId> = self
            .clients
            .calls
            .iter()
            .filter(|(_, call)| call.at == at)
            .map(|(id, _)| *id)
            .collect();
        lost.into_iter().for_each(|id| self.give_up(id));
        self.watch_clients.disconnect(at);
        self.v2_watch_clients.disconnect(at);
        self.user_watcher.take_if(|watcher| watcher.process == at);
    }

    fn continue_caller(&mut self, caller: Caller, response: Option<&ClientResponse>) {
        match caller {
            Caller::Keys(client) => {
                let pause_us = self.rng.random_range(0..=self.config.think_us);
                self.pause(pause_us, Event::Client(client));
            }
            Caller::Lock(key) => self.lock_client_continues(key, response),
            Caller::Other => {}
        }
    }
}
