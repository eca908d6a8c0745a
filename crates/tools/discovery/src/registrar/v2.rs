//! Keeps the v2 entries under a TTL.
//!
//! v2 has no leases. A key is ours while it has the index that our last write gave it, and each
//! refresh and deletion has that index as its condition.

use std::collections::BTreeMap;
use std::time::Duration;

use etch_client::v2::{Delete, Error, Get, Keys, Node, PrevExist, Put};
use futures_util::future::join_all;
use tokio::time::Instant;

use super::Timing;
use super::keeper::{Failure, Keeper, Trouble};
use super::plan::{Action, Holder, Plan};

/// Maximum number of concurrent requests. Each needs a connection.
const BATCH_MAX_KEYS: usize = 32;

const KEY_NOT_FOUND: u16 = 100;
const COMPARE_FAILED: u16 = 101;
const KEY_EXISTS: u16 = 105;

const NOT_SERVED: &str = "the cluster does not serve the v2 API; start it with --enable-v2";

/// What we know of a key that we have written.
#[derive(Default)]
struct Written {
    /// The index in the last response; 0 if there was none.
    index: u64,
    value: String,
    /// The value of a write that got no response. The write may have succeeded at an unknown index.
    outstanding: Option<String>,
}

enum Outcome {
    Ours(Node),
    NotOurs,
    Yielded,
    /// The key has changed between two requests, and stays in the plan.
    Raced,
}

/// Runs until it is aborted.
pub(super) async fn keep(mut keeper: Keeper, client: etch_client::Client) {
    let (mut written, mut v2) = (BTreeMap::new(), None);
    let mut refresh_at = Instant::now();
    loop {
        keeper.follow();
        let (batch, renewal) = (keeper.plan.batch(BATCH_MAX_KEYS), keeper.timing.renewal);
        if batch.is_empty() {
            keeper.rest(refresh_at).await;
        } else {
            // Most registrars have no v2 entry, and need no second client.
            let outcome = match v2.get_or_insert_with(|| client.v2_as_user()) {
                Ok(v2) => carry_out(&mut keeper, v2, &mut written, &batch).await,
                Err(error) => Err(failure(error)),
            };
            match outcome {
                Ok(()) => keeper.responded(),
                Err(failure) => keeper.failed(failure).await,
            }
        }
        // Other work may delay a refresh, but not until the keys expire.
        let slack = keeper.timing.ttl().saturating_sub(renewal) / 2;
        if Instant::now() >= refresh_at + if batch.is_empty() { Duration::ZERO } else { slack } {
            refresh_at = Instant::now() + renewal;
            keeper.plan.doubt_all();
        }
    }
}

async fn carry_out(
    keeper: &mut Keeper,
    client: &etch_client::v2::Client,
    written: &mut BTreeMap<String, Written>,
    batch: &[String],
) -> Result<(), Failure> {
    let keys = &client.keys();
    let visits = batch.iter().map(|key| {
        let (plan, timing) = (&keeper.plan, keeper.timing);
        let visit = Visit { keys, plan, timing, key, written: written.get(key) };
        etch_client::v2::within(keeper.response_timeout(), visit.run())
    });
    let outcomes = join_all(visits).await;
    if outcomes.iter().any(|outcome| matches!(outcome, Err(Error::DeadlineExceeded))) {
        client.move_on();
    }
    let mut result = Ok(());
    for (key, outcome) in batch.iter().zip(outcomes) {
        match outcome {
            Ok(Outcome::Ours(Node { modified_index: index, value, .. })) => {
                written.insert(key.clone(), Written { index, value, outstanding: None });
                keeper.done(key);
            }
            Ok(Outcome::NotOurs) => {
                written.remove(key);
                keeper.done(key);
            }
            Ok(Outcome::Yielded) => {
                written.remove(key);
                keeper.yielded(key);
            }
            Ok(Outcome::Raced) => {}
            Err(Error::InvalidJson | Error::EmptyBody | Error::Status(_)) => {
                // The other keys would get the same response.
                for key in keeper.plan.batch(usize::MAX) {
                    written.remove(&key);
                    keeper.refused(&key, &Trouble { text: NOT_SERVED.to_owned(), symptom: None });
                }
            }
            Err(error) => match failure(&error) {
                Failure::KeyRefused(reason) => {
                    written.remove(key);
                    keeper.refused(key, &reason);
                }
                failure => {
                    if let Some(want) = keeper.plan.wanted().get(key) {
                        written.entry(key.clone()).or_default().outstanding =
                            Some(want.value.clone());
                    }
                    result = Err(failure);
                }
            },
        }
    }
    result
}

/// The requests that bring one key in line with the plan, and give it a new TTL.
struct Visit<'a> {
    keys: &'a Keys,
    plan: &'a Plan,
    timing: Timing,
    key: &'a str,
    written: Option<&'a Written>,
}

impl Visit<'_> {
    async fn run(self) -> Result<Outcome, Error> {
        match self.written {
            Some(Written { index, value, outstanding: None }) => {
                match self.act(Holder::Us, value, *index).await? {
                    Outcome::Raced => {}
                    outcome => return Ok(outcome),
                }
            }
            None if !self.plan.wanted().contains_key(self.key) => return Ok(Outcome::NotOurs),
            Some(_) | None => {}
        }
        match self.keys.get(self.key, Get { quorum: true, ..Get::default() }).await {
            Ok(found) => {
                let Node { value, modified_index, .. } = &found.node;
                self.act(self.holder(&found.node), value, *modified_index).await
            }
            Err(error) if error.is_code(KEY_NOT_FOUND) => self.act(Holder::Nobody, "", 0).await,
            Err(error) => Err(error),
        }
    }

    /// Determines who holds a key whose index is not the one we recorded.
    fn holder(&self, node: &Node) -> Holder {
        let is_wanted = self.plan.wanted().get(self.key).is_some_and(|it| it.value == node.value);
        // An overdue refresh suggests that the holder has died, so the key can be taken over before
        // it expires.
        let left = Duration::from_secs(node.ttl.unsigned_abs());
        let is_overdue = left + self.timing.renewal < self.timing.ttl();
        match self.written {
            _ if node.expiration.is_none() => Holder::Nobody,
            Some(written) if written.outstanding.as_ref() == Some(&node.value) => Holder::Us,
            // Only a restore gives a key an older index.
            Some(written) if node.modified_index <= written.index => Holder::Us,
            _ if is_wanted && is_overdue => Holder::Us,
            _ => Holder::Other,
        }
    }

    /// Executes the plan's action for the key, given its current holder, value and modified index.
    /// `prev_index` is 0 if the key does not exist.
    async fn act(&self, holder: Holder, value: &str, prev_index: u64) -> Result<Outcome, Error> {
        let (Self { keys, key, .. }, ttl) = (self, self.timing.ttl_seconds.into());
        let ours = |response: etch_client::v2::Response| Outcome::Ours(response.node);
        let outcome = match self.plan.action(key, holder, value.as_bytes()) {
            Action::Nothing if holder == Holder::Us => {
                keys.refresh(key, ttl, prev_index).await.map(ours)
            }
            Action::Nothing => Ok(Outcome::NotOurs),
            Action::Yield => Ok(Outcome::Yielded),
            Action::Put(value) => {
                let prev_exist = if prev_index == 0 { PrevExist::No } else { PrevExist::Any };
                let put =
                    Put { value: value.into(), ttl, prev_exist, prev_index, ..Put::default() };
                keys.put(key, put).await.map(ours)
            }
            Action::Delete => {
                let delete = Delete { prev_index, ..Delete::default() };
                keys.delete(key, delete).await.map(|_| Outcome::NotOurs)
            }
        };
        match outcome {
            Err(Error::Key(error))
                if matches!(error.code, KEY_NOT_FOUND | COMPARE_FAILED | KEY_EXISTS) =>
            {
                Ok(Outcome::Raced)
            }
            outcome => outcome,
        }
    }
}

fn failure(error: &Error) -> Failure {
    let trouble = |text| Trouble { text, symptom: Some(crate::Symptom::Connection(error.fault())) };
    match error {
        Error::Key(_) | Error::Refused(_) => Failure::KeyRefused(trouble(error.to_string())),
        Error::Unavailable(_) | Error::Failed(_) | Error::DeadlineExceeded => {
            Failure::Outage(trouble(format!("the cluster is not responding: {error}")))
        }
        _ => Failure::Refused(trouble(error.to_string())),
    }
}
