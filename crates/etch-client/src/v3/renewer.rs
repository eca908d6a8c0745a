//! Sends the renewals of one lease, for a `KeepAlive` or a `Session`.
//!
//! A slow member looks like a dead one. So an overdue renewal is not given up: another one goes to
//! the next member, and any response counts.
//!
//! Invariants: a stream carries one renewal at a time, so each response has a known send time.
//! Source:     etcd's v3 API.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use futures_util::FutureExt as _;
use tokio::time::{Instant, timeout_at};

use super::balance::{Member, StreamSlot};
use super::client::Client;
use super::error::Error;
use super::etcdserverpb::{LeaseKeepAliveRequest, LeaseKeepAliveResponse};
use super::health;
use super::outage::Outage;
use super::stream::{Opening, Stream, ended};
use crate::owned_task::OwnedTask;

/// Backoff after a member has failed to renew the lease, before another one is tried.
const BACKOFF: Duration = Duration::from_millis(100);
/// While the TTL is unknown, each renewal in flight adds this to the retry interval.
const RETRY_STEP: Duration = Duration::from_millis(300);
/// The longest wait for a response before a further renewal is sent.
pub(super) const RETRY_INTERVAL_MAX: Duration = Duration::from_secs(2);
/// Maximum number of renewals in flight. A further one replaces the oldest.
const ATTEMPTS_MAX: usize = 16;
/// etcd's limit. A longer TTL in a response could overflow the clock.
const TTL_MAX_SECONDS: i64 = 9_000_000_000;

type Renewals = Stream<LeaseKeepAliveRequest, LeaseKeepAliveResponse>;

/// The renewals of one lease. They continue in tasks if a call is cancelled.
pub(super) struct Renewer {
    client: Client,
    id: i64,
    confirmed: Option<Confirmed>,
    /// The stream of the last confirmed renewal, until the next renewal uses it.
    idle: Option<(Arc<Member>, Renewals)>,
    /// The renewals in flight, oldest first. All were sent after the confirmed one.
    attempts: VecDeque<Attempt>,
    /// The members that have had no attempt in the current round.
    untried: VecDeque<Arc<Member>>,
    /// No renewal is sent before this time.
    retry_at: Instant,
    outage: Outage,
}

/// A grant or a renewal to which the cluster has responded.
#[derive(Clone, Copy)]
pub(super) struct Confirmed {
    sent: Instant,
    /// Zero if the lease is gone.
    pub(super) ttl: Duration,
}

/// A confirmed renewal with its response.
pub(super) struct Renewal {
    pub(super) confirmed: Confirmed,
    pub(super) response: LeaseKeepAliveResponse,
    pub(super) received: Instant,
}

/// A renewal in flight.
struct Attempt {
    member: Arc<Member>,
    sent: Instant,
    /// Whether this renewal was sent on the open stream of an earlier renewal.
    was_open: bool,
    /// Whether this renewal uses a connection from [`Renewer::spare_slot`].
    is_on_spare: bool,
    task: OwnedTask<Result<Reply, Error>>,
}

struct Reply {
    stream: Renewals,
    response: LeaseKeepAliveResponse,
    received: Instant,
}

impl Renewer {
    pub(super) fn new(client: &Client, id: i64, confirmed: Option<Confirmed>) -> Self {
        Self {
            client: client.clone(),
            id,
            confirmed,
            idle: None,
            attempts: VecDeque::new(),
            untried: VecDeque::new(),
            retry_at: Instant::now(),
            outage: Outage::default(),
        }
    }

    pub(super) fn lease(&self) -> i64 {
        self.id
    }

    pub(super) fn confirmed(&self) -> Option<Confirmed> {
        self.confirmed
    }

    pub(super) fn cancel_attempts(&mut self) {
        self.attempts.clear();
    }

    pub(super) fn allow_sending_from(&mut self, time: Instant) {
        self.retry_at = time;
    }

    /// Renews until the deadline leaves time for the next response, or the lease is gone.
    pub(super) async fn establish(&mut self) -> Result<Renewal, Error> {
        loop {
            let renewal = self.renew_at(Instant::now()).await?;
            let last = renewal.confirmed;
            if last.ttl.is_zero() || Instant::now() + last.retry_interval() < last.deadline() {
                return Ok(renewal);
            }
        }
    }

    pub(super) async fn renew_when_due(&mut self) -> Result<Renewal, Error> {
        self.renew_at(self.confirmed.map_or_else(Instant::now, Confirmed::due)).await
    }

    /// Sends renewals from `due` on, until one is confirmed.
    pub(super) async fn renew_at(&mut self, due: Instant) -> Result<Renewal, Error> {
        loop {
            // Wait for an attempt to finish, but only until the next attempt is due. If the next
            // attempt is due already, use no timer: a timer would never fire for a caller that
            // always cancels within the timer's resolution.
            let send_at = due.max(self.retry_at);
            let finished = poll_fn(|context| self.poll_attempts(context));
            let finished = if send_at <= Instant::now() {
                finished.now_or_never()
            } else {
                timeout_at(send_at, finished).await.ok()
            };

            match finished {
                None => self.send()?,
                Some((attempt, Ok(reply))) => return Ok(self.confirm(attempt, reply)),
                Some((attempt, Err(error))) => self.retry_after(&attempt, error)?,
            }
        }
    }

    /// Confirms the newest attempt that already has its response. Drops the failed attempts that
    /// it finds on the way.
    pub(super) fn confirm_finished(&mut self) -> Option<Confirmed> {
        let mut context = Context::from_waker(Waker::noop());
        while let Poll::Ready((attempt, result)) = self.poll_attempts(&mut context) {
            if let Ok(reply) = result {
                return Some(self.confirm(attempt, reply).confirmed);
            }
        }
        None
    }

    /// Removes the newest attempt that has finished. The newest one gives the latest deadline.
    fn poll_attempts(&mut self, context: &mut Context) -> Poll<(Attempt, Result<Reply, Error>)> {
        for position in (0..self.attempts.len()).rev() {
            if let Poll::Ready(result) = self.attempts[position].task.poll_unpin(context) {
                let attempt = self.attempts.remove(position).expect("it was just polled");
                return Poll::Ready((attempt, result.unwrap_or_else(|| Err(ended()))));
            }
        }
        Poll::Pending
    }

    /// Starts an attempt, and schedules the next one in case this one gets no response.
    fn send(&mut self) -> Result<(), Error> {
        let (member, stream) = self.next_member()?;

        // A hung member returns no error, so a long wait has to count as an outage too.
        if self.attempts.front().is_some_and(|oldest| oldest.sent.elapsed() >= RETRY_INTERVAL_MAX) {
            self.outage.record(&self.client, &health::silent());
        }
        if self.attempts.len() == ATTEMPTS_MAX {
            self.attempts.pop_front();
        }

        let was_open = stream.is_some();
        let spare = if was_open { None } else { self.spare_slot(&member) };
        let is_on_spare = spare.is_some();
        let sent = Instant::now();
        let request = LeaseKeepAliveRequest { id: self.id };
        let reply = exchange(self.client.clone(), Arc::clone(&member), spare, stream, request);
        let task = OwnedTask::spawn(reply);
        self.attempts.push_back(Attempt { member, sent, was_open, is_on_spare, task });

        let interval = match self.confirmed {
            Some(last) if !last.ttl.is_zero() => last.retry_interval(),
            _ => RETRY_INTERVAL_MAX.min(self.attempts.iter().map(|_| RETRY_STEP).sum()),
        };
        self.retry_at = sent + interval;
        Ok(())
    }

    /// Takes the idle stream and its member, or else the next member that this round has not tried.
    fn next_member(&mut self) -> Result<(Arc<Member>, Option<Renewals>), Error> {
        if self.untried.is_empty() {
            self.untried = self.client.members_in_turn().into();
        }

        let (member, stream) = match self.idle.take() {
            Some((member, stream)) => (member, Some(stream)),
            None => (self.untried.pop_front().ok_or(Error::NoEndpoints)?, None),
        };
        self.untried.retain(|other| !Arc::ptr_eq(other, &member));
        Ok((member, stream))
    }

    /// The connection of an overdue renewal may be dead, in TCP's backoff, or busy with a large
    /// response. So if a renewal at `member` is overdue, returns a slot on a newer connection.
    fn spare_slot(&self, member: &Arc<Member>) -> Option<StreamSlot> {
        let overdue = self.attempts.iter().rfind(|other| Arc::ptr_eq(&other.member, member))?;

        // A new connection costs round trips, so only every other attempt takes one.
        if overdue.is_on_spare {
            return None;
        }
        Some(member.pooled_renewal_slot(Some(overdue.sent.into_std())))
    }

    fn confirm(&mut self, attempt: Attempt, reply: Reply) -> Renewal {
        let Attempt { member, sent, .. } = attempt;
        let Reply { stream, response, received } = reply;

        // Older attempts can no longer extend the deadline, and their members were too slow.
        let overtaken = self.attempts.partition_point(|other| other.sent <= sent);
        for older in self.attempts.drain(..overtaken) {
            older.member.set_healthy(false);
        }

        member.set_healthy(true);
        self.idle = Some((member, stream));
        self.untried.clear();
        self.outage = Outage::default();

        let confirmed = Confirmed::new(sent, response.ttl);
        self.confirmed = Some(confirmed);
        // `retry_at` may date from before the TTL was known, and be too late for a short TTL.
        self.retry_at = self.retry_at.min(received + confirmed.retry_interval());
        Renewal { response, confirmed, received }
    }

    /// Schedules the next attempt after a failed one. Fails if the error is permanent.
    fn retry_after(&mut self, attempt: &Attempt, error: Error) -> Result<(), Error> {
        // The token of a stream cannot be replaced. Opening another stream logs in again.
        if attempt.was_open && self.client.can_renew(&error) {
            self.retry_at = Instant::now();
            return Ok(());
        }
        if !error.is_passing_for_stream() {
            return Err(error);
        }

        attempt.member.set_healthy(false);
        self.outage.record(&self.client, &error);
        self.retry_at = self.retry_at.min(Instant::now() + BACKOFF);
        Ok(())
    }
}

impl Confirmed {
    pub(super) fn new(sent: Instant, ttl_seconds: i64) -> Self {
        let ttl = Duration::from_secs(ttl_seconds.clamp(0, TTL_MAX_SECONDS).unsigned_abs());
        Self { sent, ttl }
    }

    /// The cluster restarted the TTL after the request was sent, so the lease lasts until this time.
    pub(super) fn deadline(self) -> Instant {
        self.sent + self.ttl
    }

    /// When the next renewal is due.
    pub(super) fn due(self) -> Instant {
        self.sent + self.ttl / 3
    }

    /// Leaves time for at least six attempts before the deadline.
    fn retry_interval(self) -> Duration {
        RETRY_INTERVAL_MAX.min(self.ttl / 8)
    }
}

/// Sends one renewal on `stream`. Without a stream, opens one, in the slot `spare` if given.
async fn exchange(
    client: Client,
    member: Arc<Member>,
    spare: Option<StreamSlot>,
    stream: Option<Renewals>,
    request: LeaseKeepAliveRequest,
) -> Result<Reply, Error> {
    let opening = Opening::new("/etcdserverpb.Lease/LeaseKeepAlive", request);
    let opening = Opening { has_more_requests: true, ..opening };

    let mut stream = match stream {
        Some(stream) => {
            // A failed send is ignored: reading the response reports why the stream ended.
            stream.send(request);
            stream
        }
        None => {
            let slot = match spare {
                Some(slot) => slot,
                None => member.renewal_slot().await,
            };
            client.open_on(&member, slot, &opening).await?
        }
    };

    let response = stream.next().await?.ok_or_else(ended)?;
    Ok(Reply { stream, response, received: Instant::now() })
}
