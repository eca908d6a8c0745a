//! Gathers the evidence from which [`Staleness`] decides about `--dns-max-stale`.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::{Duration, Instant};

use runtime::{Handle, PeerStatus, Silence};
use tokio::time::{sleep, timeout, timeout_at};
use types::NodeId;
use zones::{Staleness, Voter};

/// The longest time between two confirmations, or two surveys of the voters.
const INTERVAL_MAX: Duration = Duration::from_secs(1);
/// A short limit shortens the interval, so that it spans at least this many.
const INTERVALS_PER_LIMIT_MIN: u32 = 10;
/// The voters are surveyed once this many intervals have passed without a confirmation. They get
/// the same time to respond.
const SURVEY_INTERVALS: u32 = 2;

pub(crate) struct Freshness {
    member: Handle,
    origin: Instant,
    staleness: RefCell<Staleness>,
}

impl Freshness {
    /// Starts tasks on this thread for a member that has just caught up.
    pub(crate) fn watch(member: Handle, limit: Duration) -> Rc<Self> {
        let staleness = RefCell::new(Staleness::new(limit));
        let freshness = Rc::new(Self { member, origin: Instant::now(), staleness });
        let interval = INTERVAL_MAX.min(limit / INTERVALS_PER_LIMIT_MIN);
        tokio::task::spawn_local(Rc::clone(&freshness).confirm(interval, limit));
        tokio::task::spawn_local(Rc::clone(&freshness).survey(interval));
        freshness
    }

    pub(crate) fn is_stale(&self) -> bool {
        // After a pause of the process, queries may be served before the next confirmation. The
        // only voter has missed nothing meanwhile.
        self.staleness.borrow().is_stale(self.origin.elapsed()) && !self.is_only_voter()
    }

    fn is_only_voter(&self) -> bool {
        self.member.membership().voters().map(|voter| voter.id).eq([self.member.local()])
    }

    /// Periodically confirms that the member is current. Knowing a leader is not enough, because a
    /// partitioned learner never forgets its leader.
    async fn confirm(self: Rc<Self>, interval: Duration, limit: Duration) {
        loop {
            let began = self.origin.elapsed();
            if let Ok(Ok(())) = timeout(limit, self.member.linearize()).await {
                self.staleness.borrow_mut().confirm(began);
            }
            sleep(interval).await;
        }
    }

    /// While confirmations fail, finds out whether the other voters could be working.
    async fn survey(self: Rc<Self>, interval: Duration) {
        let mut was_stale = false;
        loop {
            sleep(interval).await;
            let is_stale = self.is_stale();
            match (was_stale, is_stale) {
                (false, true) => tracing::warn!(
                    "the other members may have newer records than --dns-max-stale allows; DNS \
                     answers SERVFAIL until this member reaches a quorum"
                ),
                (true, false) => tracing::info!("reached a quorum; DNS answers again"),
                _ => {}
            }
            was_stale = is_stale;

            let began = self.origin.elapsed();
            let is_overdue = self.staleness.borrow().age(began) > SURVEY_INTERVALS * interval;
            if is_overdue && !is_stale {
                let voters = self.ask_voters(SURVEY_INTERVALS * interval).await;
                self.staleness.borrow_mut().observe(began, &voters);
            }
        }
    }

    async fn ask_voters(&self, time_limit: Duration) -> Vec<Voter> {
        let deadline = tokio::time::Instant::now() + time_limit;
        let membership = self.member.membership();
        let local = self.member.local();
        let others = membership.voters().filter(|voter| voter.id != local);
        let requests: Vec<_> =
            others.map(|voter| (voter, self.member.spawn_status_of(voter.clone()))).collect();

        let mut voters = Vec::new();
        if membership.voters().any(|voter| voter.id == local) {
            voters.push(Voter::Local);
        }
        for (voter, request) in requests {
            voters.push(match timeout_at(deadline, request).await {
                Ok(Ok(status)) if self.member.is_status_of(voter, &status) => {
                    responding_voter(&status, local)
                }
                Ok(Err(Silence { is_refused: true, .. })) => Voter::Down,
                _ => Voter::MaybeActive,
            });
        }
        voters
    }
}

fn responding_voter(status: &PeerStatus, local: NodeId) -> Voter {
    match status.report.as_ref().map(|report| report.leader) {
        Some(0) => Voter::Leaderless,
        Some(leader) if NodeId(leader) != local => Voter::HasLeader,
        // Go's etcd does not tell a peer who its leader is.
        Some(_) | None => Voter::MaybeActive,
    }
}
