//! Clients that renew thousands of leases on one stream each, and abandon some of them.
//!
//! Source:     docs/decisions/0010-lease-expiry.md.

use std::collections::VecDeque;

use lease::{RENEWALS_MAX, Renewal, RenewalQueue};
use types::{LeaseId, Revision};

use crate::Violation;
use crate::clients::Caller;
use crate::process::{Pending, poll_once};
use crate::requests::{Request, STREAMED_LEASES};
use crate::schedule::{Event, ProcessRun};
use crate::world::World;

/// Interval between two turns of the streams, in microseconds.
const TURN_US: u64 = 2_000;
/// Interval between two renewals of a lease: a third of its TTL.
const RENEWAL_INTERVAL_US: u64 = 10_000_000;
/// One in this many leases is renewed only once.
const ABANDONED_ONE_IN: i64 = 50;

pub(crate) struct RenewalStream {
    /// Number of leases that the client has yet to request.
    ungranted: usize,
    /// Number of renewals that the client lets the member see at a time.
    window: usize,
    /// The time of each lease's next renewal, in order.
    agenda: VecDeque<(u64, i64)>,
    /// The renewals that were sent, and that the member has not read.
    unread: VecDeque<i64>,
    queue: RenewalQueue,
    queued: usize,
    attempt: Option<(ProcessRun, Pending<Option<Vec<Renewal>>>)>,
    /// The client sends nothing before this time.
    pub(crate) paused_until_us: u64,
}

impl RenewalStream {
    /// Returns a client that pipelines its renewals, and one that waits for each response.
    pub(crate) fn pair() -> Vec<Self> {
        let stream = |ungranted, window| Self {
            ungranted,
            window,
            agenda: VecDeque::new(),
            unread: VecDeque::new(),
            queue: RenewalQueue::default(),
            queued: 0,
            attempt: None,
            paused_until_us: 0,
        };
        vec![stream(2_000, RENEWALS_MAX), stream(1_000, 1)]
    }
}

impl World {
    pub(crate) fn streams_turn(&mut self) -> Result<(), Violation> {
        let mut streams = std::mem::take(&mut self.renewal_streams);
        if !self.faults_last && streams.iter().all(|it| it.queued + it.unread.len() == 0) {
            return Ok(());
        }
        self.schedule.after(TURN_US, Event::RenewalStreams);
        for stream in &mut streams {
            if self.faults_last {
                self.send_renewals(stream)?;
            } else {
                // What was sent is served quickly, so that the leases can expire.
                stream.window = RENEWALS_MAX;
            }
            self.serve_renewals(stream)?;
        }
        self.renewal_streams = streams;
        Ok(())
    }

    fn send_renewals(&mut self, stream: &mut RenewalStream) -> Result<(), Violation> {
        let now_us = self.schedule.now_us();
        if let Some(leader) = self.leader_id().filter(|_| stream.ungranted > 0) {
            let id = self.clients.next_request();
            let lease = STREAMED_LEASES + id.0.cast_signed();
            self.call(Caller::Other, leader, id, Request::Grant { lease });
            stream.agenda.push_back((now_us + RENEWAL_INTERVAL_US, lease));
            stream.ungranted -= 1;
        }
        while let Some(&(due_us, lease)) = stream.agenda.front()
            && due_us.max(stream.paused_until_us) <= now_us
        {
            stream.agenda.pop_front();
            if lease % ABANDONED_ONE_IN != 0 {
                stream.agenda.push_back((now_us + RENEWAL_INTERVAL_US, lease));
            }
            stream.unread.push_back(lease);
            self.oracles.leases.reached_member(lease, now_us)?;
        }
        Ok(())
    }

    /// Does what the crate `api` does with a stream.
    fn serve_renewals(&mut self, stream: &mut RenewalStream) -> Result<(), Violation> {
        let now_us = self.schedule.now_us();
        while stream.queued < stream.window
            && let Some(lease) = stream.unread.pop_front()
        {
            stream.queue.push(now_us / 1_000, LeaseId(lease));
            stream.queued += 1;
        }
        if stream.attempt.is_none() && stream.queued > 0 {
            stream.attempt = self.begin_attempt(stream.queue.undecided());
        }
        let Some((process, mut attempt)) = stream.attempt.take() else { return Ok(()) };
        if self.running(process).is_none() {
            return Ok(());
        }
        match poll_once(&mut attempt) {
            Some(results) => stream.queue.record(&results.unwrap_or_default(), Revision::ZERO),
            None => stream.attempt = Some((process, attempt)),
        }
        while let Some((LeaseId(lease), ttl_seconds, _)) = stream.queue.pop(now_us / 1_000) {
            stream.queued -= 1;
            match ttl_seconds {
                0 => self.oracles.lease_missing(lease)?,
                // The time of the request was recorded when it was sent.
                _ => self.oracles.leases.renewed(lease, 0, now_us)?,
            }
            self.stats.add("renewals on streams", 1);
        }
        self.stats.add("turns in which a stream waits", u64::from(stream.queued > 0));
        self.pass_on_output(process)
    }

    fn begin_attempt(
        &mut self,
        ids: Vec<LeaseId>,
    ) -> Option<(ProcessRun, Pending<Option<Vec<Renewal>>>)> {
        let process = self.members[&self.leader_id()?].process();
        let service = self.running(process)?.service.clone();
        Some((process, Box::pin(async move { service.renew(&ids).await })))
    }
}
