//! Tries each member in turn. Calls, logins and streams all go through here.
//!
//! Invariants: a write is sent again only if it certainly had no effect.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::future::BoxFuture;
use rand::RngExt as _;
use tokio::time::{Instant, sleep};
use tonic::{Code, Status};

use super::balance::Member;
use super::client::Client;
use super::error::{Error, NO_LEADER};
use super::health::{self, Fitness};
use super::outage::Outage;

/// The interval after all members have failed, in milliseconds.
const BACKOFF_MS: std::ops::RangeInclusive<u64> = 25..=100;
/// While a request waits for its response, its member is checked at this interval.
const RECHECK_INTERVAL: Duration = Duration::from_secs(1);
/// How long a write waits for a member with a leader, before it goes to one without.
const LEADER_WAIT: Duration = Duration::from_secs(3);

/// The attempts of one request.
#[derive(Default)]
pub(super) struct Failover<'a> {
    /// Set only for writes: whether the current attempt got past the login and sent the write.
    pub(super) is_sent: Option<&'a AtomicBool>,
    /// No new round starts after this time. With `None`, retries continue until the future is
    /// dropped.
    pub(super) retry_time: Option<Duration>,
    /// Set if an outage should be reported.
    pub(super) outage: Option<Outage>,
    pub(super) last_error: Option<Error>,
    pub(super) last_member: Option<Arc<Member>>,
}

impl Failover<'_> {
    pub(super) fn for_time(retry_time: Duration) -> Self {
        Self { retry_time: Some(retry_time), ..Self::default() }
    }

    pub(super) async fn run<'f, T>(
        &mut self,
        client: &Client,
        attempt: impl Fn(Arc<Member>) -> BoxFuture<'f, Result<T, Error>>,
    ) -> Result<T, Error> {
        let (began, mut learners) = (Instant::now(), BTreeSet::new());
        loop {
            let mut members = client.members_in_turn();
            while let Some(member) = self.next_member(&mut members, began, client).await {
                self.last_member = Some(Arc::clone(&member));
                let result = tokio::select! {
                    result = attempt(Arc::clone(&member)) => result,
                    () = self.abandon(&member, client) => Err(health::silent()),
                };
                self.end_attempt();
                let Err(error) = result else {
                    member.set_healthy(true);
                    return result;
                };
                let was_sent = self.is_sent.is_some_and(|it| it.swap(false, Ordering::Relaxed));
                if error.is_from_learner() {
                    learners.insert(member.name.clone());
                } else if !error.is_passing() {
                    return Err(self.explain(error));
                }
                member.set_healthy(false);
                let may_have_effect = was_sent && !error.is_unsent() && !error.is_from_learner();
                if may_have_effect
                    || client.members().all().iter().all(|it| learners.contains(&it.name))
                {
                    return Err(error);
                }
                self.last_error = Some(error);
            }
            let error = self.last_error.clone().ok_or(Error::NoEndpoints)?;
            if self.retry_time.is_some_and(|time| began.elapsed() >= time) {
                return Err(error);
            }
            self.outage.iter_mut().for_each(|outage| outage.record(client, &error));
            let backoff = rand::rng().random_range(BACKOFF_MS);
            sleep(Duration::from_millis(backoff)).await;
        }
    }

    /// Forgets the failure of an earlier attempt if a write has reached a member since.
    pub(super) fn end_attempt(&mut self) {
        if self.is_sent.is_some_and(|it| it.load(Ordering::Relaxed))
            && self.last_member.as_ref().is_some_and(|it| it.activity.is_connected())
        {
            self.last_error = None;
        }
    }

    /// Takes the best of the members that this round has not tried. `None` ends the round.
    async fn next_member(
        &mut self,
        members: &mut Vec<Arc<Member>>,
        began: Instant,
        client: &Client,
    ) -> Option<Arc<Member>> {
        if members.is_empty() || client.members().all().len() == 1 {
            return members.pop();
        }
        let needs_leader = self.is_sent.is_some() && began.elapsed() < LEADER_WAIT;
        self.last_error = Some(match health::choose(members).await {
            Ok((Fitness::Degraded, _)) if needs_leader => Status::unavailable(NO_LEADER).into(),
            Ok((_, position)) => return Some(members.remove(position)),
            Err(error) => error,
        });
        None
    }

    /// Completes when the request should move on. A write that has been sent never does.
    async fn abandon(&self, member: &Arc<Member>, client: &Client) {
        loop {
            client.wait_for_failover(member).await;
            if !self.is_sent.is_some_and(|it| it.load(Ordering::Relaxed)) {
                return;
            }
        }
    }

    /// If a retry timed out, prefers the earlier error, which is more informative.
    fn explain(&mut self, error: Error) -> Error {
        match self.last_error.take().filter(|_| error.code() == Some(Code::DeadlineExceeded)) {
            Some(last) => Error::DeadlineExceeded { last: Some(Box::new(last)) },
            None => error,
        }
    }
}

impl Client {
    /// Completes when `member` has stopped working, and another member works. It is checked every
    /// second; concurrent callers share the checks.
    pub async fn wait_for_failover(&self, member: &Arc<Member>) {
        loop {
            sleep(RECHECK_INTERVAL).await;
            let mut others = self.members().all().to_vec();
            others.retain(|other| !Arc::ptr_eq(other, member));
            let check = member.activity.unless_silent(health::RESPONSE_TIMEOUT, member.check());
            if !others.is_empty()
                && !matches!(check.await, Some(Ok(Fitness::Working)))
                && matches!(health::choose(&others).await, Ok((Fitness::Working, _)))
            {
                return;
            }
        }
    }
}
