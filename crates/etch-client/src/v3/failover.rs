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

    /// Calls `attempt` with one member after the other, in rounds, until an attempt succeeds or the
    /// request must not be repeated.
    pub(super) async fn run<'f, T>(
        &mut self,
        client: &Client,
        attempt: impl Fn(Arc<Member>) -> BoxFuture<'f, Result<T, Error>>,
    ) -> Result<T, Error> {
        let began = Instant::now();
        let mut learners = BTreeSet::new();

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
                self.record_failure(client, &member, error, &mut learners)?;
            }

            // No member has served the request in this round.
            let error = self.last_error.clone().ok_or(Error::NoEndpoints)?;
            if self.retry_time.is_some_and(|time| began.elapsed() >= time) {
                return Err(error);
            }
            if let Some(outage) = &mut self.outage {
                outage.record(client, &error);
            }

            let backoff = rand::rng().random_range(BACKOFF_MS);
            sleep(Duration::from_millis(backoff)).await;
        }
    }

    /// Records a failed attempt. Returns the request's final error if no attempt may follow.
    /// `learners` collects the members that have rejected the request because they are learners.
    fn record_failure(
        &mut self,
        client: &Client,
        member: &Member,
        error: Error,
        learners: &mut BTreeSet<String>,
    ) -> Result<(), Error> {
        // The next attempt begins with the write unsent.
        let was_sent = self.is_write_sent();
        if let Some(is_sent) = self.is_sent {
            is_sent.store(false, Ordering::Relaxed);
        }

        // A voter may serve what a learner has rejected. Any other permanent error is the result of
        // the request, and no failure of the member.
        if error.is_from_learner() {
            learners.insert(member.name.clone());
        } else if !error.is_passing() {
            return Err(self.explain(error));
        }
        member.set_healthy(false);

        // A retry could apply the write twice.
        let may_have_effect = was_sent && !error.is_unsent() && !error.is_from_learner();
        if may_have_effect {
            return Err(error);
        }

        // If all endpoints are learners, a further round would be rejected too.
        if client.members().all().iter().all(|member| learners.contains(&member.name)) {
            return Err(error);
        }

        self.last_error = Some(error);
        Ok(())
    }

    fn is_write_sent(&self) -> bool {
        self.is_sent.is_some_and(|is_sent| is_sent.load(Ordering::Relaxed))
    }

    /// Forgets the failure of an earlier attempt if a write has reached a member since. Otherwise
    /// a timeout could report the cluster as unreachable, although the write may have been applied.
    pub(super) fn end_attempt(&mut self) {
        if self.is_write_sent()
            && self.last_member.as_ref().is_some_and(|member| member.activity.is_connected())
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
        // With a single endpoint there is nothing to choose, so it needs no health check.
        if members.is_empty() || client.members().all().len() == 1 {
            return members.pop();
        }

        // A write that has been sent is not retried. So wait a while for a member that has a
        // leader.
        let needs_leader = self.is_sent.is_some() && began.elapsed() < LEADER_WAIT;
        let error = match health::choose(members).await {
            Ok((Fitness::Degraded, _)) if needs_leader => Status::unavailable(NO_LEADER).into(),
            Ok((_, position)) => return Some(members.remove(position)),
            Err(error) => error,
        };
        self.last_error = Some(error);
        None
    }

    /// Completes when the request should move on. A write that has been sent never does.
    async fn abandon(&self, member: &Arc<Member>, client: &Client) {
        loop {
            client.wait_for_failover(member).await;
            if !self.is_write_sent() {
                return;
            }
        }
    }

    /// If a retry timed out, reports the earlier error as the cause, because it is more informative.
    fn explain(&mut self, error: Error) -> Error {
        let is_timeout = error.code() == Some(Code::DeadlineExceeded);
        match self.last_error.take() {
            Some(last) if is_timeout => Error::DeadlineExceeded { last: Some(Box::new(last)) },
            _ => error,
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
            if others.is_empty() {
                continue;
            }

            // A large transfer can delay the check's response. So the check times out only if no
            // bytes move on the connection.
            let check = member.activity.unless_silent(health::RESPONSE_TIMEOUT, member.check());
            let is_working = matches!(check.await, Some(Ok(Fitness::Working)));
            if is_working {
                continue;
            }

            let has_alternative =
                matches!(health::choose(&others).await, Ok((Fitness::Working, _)));
            if has_alternative {
                return;
            }
        }
    }
}
