//! Keeps a lease alive.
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
use crate::debug::debug_only;
use crate::owned_task::OwnedTask;

/// Backoff after a member has failed to renew the lease, before another one is tried.
const BACKOFF: Duration = Duration::from_millis(100);
/// While the TTL is unknown, each renewal in flight adds this to the retry interval.
const RETRY_STEP: Duration = Duration::from_millis(300);
const RETRY_INTERVAL_MAX: Duration = Duration::from_secs(2);
/// Maximum number of renewals in flight. A further one replaces the oldest.
const ATTEMPTS_MAX: usize = 16;
/// How long the response to a cancelled call is kept for the next call.
const UNCLAIMED_MAX: Duration = Duration::from_millis(250);
/// etcd's limit. A longer TTL in a response could overflow the clock.
const TTL_MAX_SECONDS: i64 = 9_000_000_000;

type Renewals = Stream<LeaseKeepAliveRequest, LeaseKeepAliveResponse>;

/// Renews a lease. It uses the same stream as long as the member responds promptly.
pub struct KeepAlive {
    client: Client,
    id: i64,
    confirmed: Option<Confirmed>,
    /// When [`KeepAlive::run`] reports the lease as expired; `None` before its first renewal.
    give_up_at: Option<Instant>,
    /// When the last call of [`KeepAlive::run`] ended or was cancelled.
    stopped_at: Instant,
    idle: Option<(Arc<Member>, Renewals)>,
    /// The renewals in flight, oldest first. All were sent after the confirmed one.
    attempts: VecDeque<Attempt>,
    untried: VecDeque<Arc<Member>>,
    /// No renewal is sent before this time.
    retry_at: Instant,
    outage: Outage,
}

debug_only!(KeepAlive, |it| { lease: it.id });

/// A grant or a renewal to which the cluster has responded.
#[derive(Clone, Copy)]
pub(super) struct Confirmed {
    sent: Instant,
    /// Zero if the lease is gone.
    pub(super) ttl: Duration,
}

pub(super) struct Renewal {
    pub(super) confirmed: Confirmed,
    response: LeaseKeepAliveResponse,
    received: Instant,
}

struct Attempt {
    member: Arc<Member>,
    sent: Instant,
    was_open: bool,
    is_on_spare: bool,
    task: OwnedTask<Result<Reply, Error>>,
}

struct Reply {
    stream: Renewals,
    response: LeaseKeepAliveResponse,
    received: Instant,
}

/// Records when a call of [`KeepAlive::run`] stops.
struct Running<'a>(&'a mut KeepAlive);

impl Drop for Running<'_> {
    fn drop(&mut self) {
        self.0.stopped_at = Instant::now();
    }
}

impl Client {
    /// Prepares to renew a lease. No request is sent yet.
    #[must_use]
    pub fn keep_alive(&self, id: i64) -> KeepAlive {
        KeepAlive::new(self, id, None)
    }
}

impl KeepAlive {
    /// Renews the lease once. If the lease no longer exists, the TTL in the response is 0. The TTL
    /// counts from when the request was sent: see [`KeepAlive::deadline`].
    ///
    /// After a cancellation, the next call continues the same renewal, unless its response arrived
    /// more than 250 ms ago.
    ///
    /// # Errors
    /// Fails if the cluster refuses the request. If members fail, this tries others until the caller cancels it.
    pub async fn renew(&mut self) -> Result<LeaseKeepAliveResponse, Error> {
        let called = Instant::now();
        loop {
            let Renewal { response, received, .. } = self.renew_at(called).await?;
            self.attempts.clear();
            self.retry_at = called;
            if called <= received + UNCLAIMED_MAX {
                return Ok(response);
            }
        }
    }

    /// Renews the lease at once, and then after each third of its TTL. Calls `each` with each
    /// response. After a cancellation, the next call keeps the schedule and the deadline. If that
    /// passed during a break of over a third of the TTL, somebody else may have renewed the lease,
    /// and the cluster gets 2 s to say so.
    ///
    /// # Errors
    /// [`Error::SessionExpired`] if the lease is gone, or if [`KeepAlive::deadline`] passes after
    /// the first call of `each`. Also the errors of [`KeepAlive::renew`].
    pub async fn run(&mut self, each: impl FnMut(&LeaseKeepAliveResponse)) -> Result<(), Error> {
        if self.confirmed.is_some_and(|last| self.stopped_at.elapsed() >= last.ttl / 3) {
            self.resume_after_break();
        }
        let running = Running(self);
        running.0.renew_until_expired(each).await
    }

    /// Extends the time limit at most once per confirmed renewal, so that a loss is still reported.
    fn resume_after_break(&mut self) {
        while self.give_up_at.is_some_and(|limit| limit <= Instant::now()) {
            match self.poll_attempts(&mut Context::from_waker(Waker::noop())) {
                Poll::Ready((attempt, Ok(reply))) => _ = self.confirm(attempt, reply),
                Poll::Ready((_, Err(_))) => {}
                Poll::Pending if self.give_up_at == self.confirmed.map(Confirmed::deadline) => {
                    self.give_up_at = Some(Instant::now() + RETRY_INTERVAL_MAX);
                    self.attempts.clear();
                }
                Poll::Pending => break,
            }
        }
    }

    async fn renew_until_expired(
        &mut self,
        mut each: impl FnMut(&LeaseKeepAliveResponse),
    ) -> Result<(), Error> {
        loop {
            let renewal = match self.give_up_at {
                None => self.establish().await?,
                Some(limit) => match timeout_at(limit, self.renew_when_due()).await {
                    Ok(renewal) => renewal?,
                    Err(_) => break,
                },
            };
            if renewal.confirmed.deadline() <= Instant::now() {
                break;
            }
            self.give_up_at = Some(renewal.confirmed.deadline());
            each(&renewal.response);
        }
        self.give_up_at = None;
        Err(Error::SessionExpired)
    }

    /// The time before which the lease cannot expire: when the last confirmed renewal was sent,
    /// plus the TTL. `None` before the first response.
    #[must_use]
    pub fn deadline(&self) -> Option<std::time::Instant> {
        self.confirmed.map(|last| last.deadline().into_std())
    }

    pub(super) fn new(client: &Client, id: i64, confirmed: Option<Confirmed>) -> Self {
        Self {
            client: client.clone(),
            id,
            confirmed,
            give_up_at: None,
            stopped_at: Instant::now(),
            idle: None,
            attempts: VecDeque::new(),
            untried: VecDeque::new(),
            retry_at: Instant::now(),
            outage: Outage::default(),
        }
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
    async fn renew_at(&mut self, due: Instant) -> Result<Renewal, Error> {
        loop {
            let send_at = due.max(self.retry_at);
            let finished = poll_fn(|context| self.poll_attempts(context));
            // A timer would not fire for a caller that always cancels within its resolution.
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

    /// Removes the newest attempt that has finished.
    fn poll_attempts(&mut self, context: &mut Context) -> Poll<(Attempt, Result<Reply, Error>)> {
        for position in (0..self.attempts.len()).rev() {
            if let Poll::Ready(result) = self.attempts[position].task.poll_unpin(context) {
                let attempt = self.attempts.remove(position).expect("it was just polled");
                return Poll::Ready((attempt, result.unwrap_or_else(|| Err(ended()))));
            }
        }
        Poll::Pending
    }

    fn send(&mut self) -> Result<(), Error> {
        if self.untried.is_empty() {
            self.untried = self.client.members_in_turn().into();
        }
        let (member, stream) = self.idle.take().unzip();
        let member = member.or_else(|| self.untried.pop_front()).ok_or(Error::NoEndpoints)?;
        self.untried.retain(|other| !Arc::ptr_eq(other, &member));
        if self.attempts.front().is_some_and(|oldest| oldest.sent.elapsed() >= RETRY_INTERVAL_MAX) {
            self.outage.record(&self.client, &health::silent());
        }
        if self.attempts.len() == ATTEMPTS_MAX {
            self.attempts.pop_front();
        }
        // A connection may be dead, in TCP's backoff, or busy with a large response. But a new one
        // costs round trips, so only every other attempt takes one.
        let overdue = self.attempts.iter().rfind(|other| Arc::ptr_eq(&other.member, &member));
        let spare = overdue.filter(|it| !it.is_on_spare && stream.is_none());
        let spare = spare.map(|overdue| member.pooled_renewal_slot(Some(overdue.sent.into_std())));
        let is_on_spare = spare.is_some();
        let sent = Instant::now();
        let was_open = stream.is_some();
        let request = LeaseKeepAliveRequest { id: self.id };
        let reply = exchange(self.client.clone(), Arc::clone(&member), spare, stream, request);
        self.attempts.push_back(Attempt {
            member,
            sent,
            was_open,
            is_on_spare,
            task: OwnedTask::spawn(reply),
        });
        let interval = match self.confirmed.filter(|last| !last.ttl.is_zero()) {
            Some(last) => last.retry_interval(),
            None => RETRY_INTERVAL_MAX.min(self.attempts.iter().map(|_| RETRY_STEP).sum()),
        };
        self.retry_at = sent + interval;
        Ok(())
    }

    fn confirm(&mut self, attempt: Attempt, reply: Reply) -> Renewal {
        let Attempt { member, sent, .. } = attempt;
        let Reply { stream, response, received } = reply;
        let overtaken = self.attempts.partition_point(|other| other.sent <= sent);
        self.attempts.drain(..overtaken).for_each(|other| other.member.set_healthy(false));
        member.set_healthy(true);
        self.idle = Some((member, stream));
        self.untried.clear();
        self.outage = Outage::default();
        let confirmed = *self.confirmed.insert(Confirmed::new(sent, response.ttl));
        self.give_up_at = self.give_up_at.and(Some(confirmed.deadline()));
        self.retry_at = self.retry_at.min(received + confirmed.retry_interval());
        Renewal { response, confirmed, received }
    }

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

/// Sends one renewal, on a new stream if there is none. That uses `spare`, if it is given.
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
