//! Compares the data of the members using hashes: at startup, periodically, and after compactions.
//!
//! Invariants: only hashes of the same revision and the same compacted revision are compared. A
//!             member that agrees with the majority is never blamed.
//! Source:     internals/peer-protocol.md.

use std::task::Poll;
use std::time::Instant;

use mvcc::HashReply;
use proto::etcdserverpb::alarm_request::AlarmAction;
use proto::etcdserverpb::{AlarmRequest, AlarmType, InternalRaftRequest};
use tokio::sync::oneshot;
use types::{EtcdError, NodeId, Revision};

use super::proposer::{Pending, Proposer};
use super::timer::Timer;
use crate::boot::lost_log::how_to_replace;
use crate::message::Query;
use crate::options::Policies;
use crate::steps::FatalError;
use crate::steps::asker::{Asked, Asker, Round};
use crate::steps::handles::DutiesHandles;

/// The member ID in a CORRUPT alarm if the hashes differ but no majority agrees, so that no single
/// member can be blamed.
const UNKNOWN: NodeId = NodeId(0);

/// Runs the corruption checks, which compare the members' hashes: once at startup, periodically for
/// all data, and periodically for recent compactions. The three kinds run independently.
pub(super) struct HashChecks {
    /// The startup check, and the caller waiting for it to pass.
    initial: Option<(Comparison, oneshot::Sender<()>)>,
    repeated: Vec<Repeated>,
}

impl HashChecks {
    pub(super) fn new(policies: &Policies, now: Instant) -> Self {
        let new = |(subject, interval): (_, Option<_>)| {
            let timer = Timer::start(interval?, now);
            Some(Repeated { subject, timer, check: None, older: Vec::new(), alarms: Vec::new() })
        };
        let kinds = [
            (Subject::Everything, policies.hash_check),
            (Subject::Compactions, policies.compaction_hash_check),
        ];
        Self { initial: None, repeated: kinds.into_iter().filter_map(new).collect() }
    }

    pub(super) fn begin_initial(&mut self, passed: oneshot::Sender<()>, asker: &Asker) {
        tracing::info!("starting initial corruption check");
        self.initial = Some((Comparison::Hashing(asker.ask(Query::OwnHash)), passed));
    }

    /// Returns when the next check is due.
    ///
    /// # Errors
    /// The initial check has failed: this member could not hash its own data, or the hashes differ
    /// and no majority agrees with this member.
    pub(super) fn run(
        &mut self,
        shared: &DutiesHandles,
        proposer: &Proposer,
        asker: &Asker,
    ) -> Result<Option<Instant>, FatalError> {
        // The condition advances the initial check, and removes it once it has a result.
        if let Some((comparison, _)) = &mut self.initial
            && let Some(result) = comparison.advance(shared, asker)
            && let Some((_, passed)) = self.initial.take()
        {
            check_initial(shared, result)?;
            let _ = passed.send(());
        }

        let repeated =
            self.repeated.iter_mut().filter_map(|check| check.run(shared, proposer, asker));
        let initial = self.initial.as_ref().and_then(|(comparison, _)| comparison.paused_until());
        Ok(repeated.chain(initial).min())
    }
}

fn check_initial(shared: &DutiesHandles, result: Compared) -> Result<(), FatalError> {
    let (_, hashes) =
        result.map_err(|error| FatalError(format!("initial corruption check: {error}")))?;

    // If a majority agrees with this member, the mismatch is another member's problem. The check
    // also passes if no peer has returned a comparable hash, because nothing differs then.
    let local = shared.local;
    let suspects = hashes.suspects();
    if !suspects.contains(&local) && !suspects.contains(&UNKNOWN) {
        tracing::info!("initial corruption checking passed; no corruption");
        return Ok(());
    }

    let replace = how_to_replace(&shared.options, shared.state.read().machine.membership(), local);
    Err(FatalError(format!(
        "{local} found data inconsistency with peers; to take their data, {replace}"
    )))
}

/// A corruption check that the leader runs periodically. It raises a CORRUPT alarm for each member
/// whose hash differs from the majority's.
struct Repeated {
    subject: Subject,
    timer: Timer,
    check: Option<Comparison>,
    /// This member's hashes of compactions that have not been compared yet, the newest last. If a
    /// peer has no hash for one compaction, the check continues with the next older compaction.
    older: Vec<HashReply>,
    alarms: Vec<Pending>,
}

enum Subject {
    Everything,
    /// Compares the hashes that members computed during compactions, going back from the newest
    /// compaction until all members have a hash.
    Compactions,
}

impl Repeated {
    fn run(
        &mut self,
        shared: &DutiesHandles,
        proposer: &Proposer,
        asker: &Asker,
    ) -> Option<Instant> {
        self.alarms.retain_mut(|alarm| {
            let Some(result) = alarm.result() else { return true };
            warn_of_failed_alarm(result);
            false
        });

        if let Some(result) = self.check.as_mut().and_then(|check| check.advance(shared, asker)) {
            self.check = None;
            self.timer.restart(shared.clock.now());
            match result {
                Ok((revision, hashes)) => self.compared(shared, proposer, revision, &hashes),
                Err(error) => {
                    tracing::warn!(%error, "failed to hash the data for a corruption check");
                }
            }
        }

        // Only the leader begins a check, and only when the last check and its alarm proposals have
        // ended. `fires` restarts the timer, so it is called before the tests for pending alarms
        // and for leadership. Otherwise a follower would return a time in the past, and be run
        // again at once.
        if self.check.is_none()
            && self.timer.fires(shared.clock.now())
            && self.alarms.is_empty()
            && shared.raft.view().is_leader
        {
            self.begin(shared, asker);
        }

        match &self.check {
            Some(check) => check.paused_until(),
            None => Some(self.timer.ends()),
        }
    }

    fn begin(&mut self, shared: &DutiesHandles, asker: &Asker) {
        match self.subject {
            Subject::Everything => {
                self.check = Some(Comparison::Hashing(asker.ask(Query::OwnHash)));
            }
            Subject::Compactions => {
                self.older = shared.compaction_hashes.all().into_iter().rev().collect();
                let is_complete = false;
                self.go_on(shared, is_complete);
            }
        }
    }

    fn compared(
        &mut self,
        shared: &DutiesHandles,
        proposer: &Proposer,
        revision: Revision,
        hashes: &Hashes,
    ) {
        let suspects = hashes.suspects();
        for &suspect in &suspects {
            tracing::error!(
                %suspect, revision = revision.0, hashes = ?hashes.known,
                "members have different data; replace the suspect (0: no majority agrees), then \
                 run `etcdctl alarm disarm`"
            );

            let action = AlarmAction::Activate.into();
            let alarm = AlarmType::Corrupt.into();
            let alarm = Some(AlarmRequest { action, member_id: suspect.0, alarm });
            self.alarms.push(proposer.propose(InternalRaftRequest { alarm, ..Default::default() }));
        }

        // If a member had no comparable hash for this revision, that member is still unchecked. It
        // may have a hash for an older compaction, so the check continues unless it has found a
        // mismatch.
        let is_complete = !suspects.is_empty() || hashes.known.len() == hashes.members;
        self.go_on(shared, is_complete);
    }

    /// Starts to compare the hash of the next older compaction. If `is_complete` is set or no hash
    /// is left, ends the check instead.
    fn go_on(&mut self, shared: &DutiesHandles, is_complete: bool) {
        match (self.older.pop(), &self.subject) {
            (Some(own), _) if !is_complete => self.check = Some(Comparison::of(own, shared)),
            // A check of all data has only one hash, so `older` is always empty.
            (_, Subject::Everything) => {
                tracing::info!(is_complete, "finished peer corruption check");
            }
            (_, Subject::Compactions) => {
                tracing::info!(is_complete, "finished compaction hash check");
            }
        }
    }
}

fn warn_of_failed_alarm(result: Result<(), EtcdError>) {
    if let Err(error) = result {
        tracing::warn!(%error, "failed to raise the alarm; the next check tries again");
    }
}

/// The comparison of one hash of this member with those of the others.
enum Comparison {
    Hashing(Asked<Result<HashReply, EtcdError>>),
    /// Waits briefly before asking the peers, so that they can apply the hashed revision first.
    Pause(HashReply, Instant),
    Asking(HashReply, Round<HashReply>),
}

/// The revision and the hashes at it, or why this member has no hash.
type Compared = Result<(Revision, Hashes), EtcdError>;

impl Comparison {
    fn of(own: HashReply, shared: &DutiesHandles) -> Self {
        Self::Pause(own, shared.clock.now() + shared.options.timing.tick)
    }

    fn paused_until(&self) -> Option<Instant> {
        if let Self::Pause(_, until) = self { Some(*until) } else { None }
    }

    /// Advances the comparison, and returns its result once it has ended. Do not call this again
    /// after it has returned a result.
    fn advance(&mut self, shared: &DutiesHandles, asker: &Asker) -> Option<Compared> {
        match self {
            Self::Hashing(asked) => match asked.poll() {
                Poll::Pending => {}
                Poll::Ready(Some(Ok(own))) => *self = Self::of(own, shared),
                Poll::Ready(Some(Err(error))) => return Some(Err(error)),
                Poll::Ready(None) => return Some(Err(EtcdError::Stopped)),
            },
            &mut Self::Pause(own, until) if shared.clock.now() >= until => {
                let timeout = shared.options.timing.request_timeout();
                let query = |peer, to| Query::Hash(peer, own.hash_revision, to);
                *self = Self::Asking(own, asker.ask_peers(shared, timeout, query));
            }
            Self::Pause(..) => {}
            Self::Asking(own, round) => {
                // Raft ignores a member with another history, so an alarm would protect nothing.
                let mut responses = round.take_responses()?;
                let rivals = shared.raft.rivals(shared.clock.now());
                responses.retain(|(peer, _)| !rivals.contains(peer));

                let hashes = Hashes::of((shared.local, *own), responses);
                return Some(Ok((own.hash_revision, hashes)));
            }
        }
        None
    }
}

/// The size of the cluster, and the hashes of those members that could be compared.
struct Hashes {
    members: usize,
    known: Vec<(NodeId, u32)>,
}

impl Hashes {
    fn of((local, own): (NodeId, HashReply), peers: Vec<(NodeId, Option<HashReply>)>) -> Self {
        let members = peers.len() + 1;
        let comparable = |(peer, theirs): (NodeId, Option<HashReply>)| {
            // The peer could not be reached in time, or did not return a hash for this revision.
            let Some(theirs) = theirs else {
                tracing::info!(%peer, revision = own.hash_revision.0, "peer has no hash to compare");
                return None;
            };

            // A hash covers the history since the last compaction, so different compacted revisions
            // give different hashes for the same data.
            if theirs.compact_revision != own.compact_revision {
                return None;
            }

            // If no key exists at the hashed revision, a healthy member that runs Go's etcd may
            // compute a different hash from the same history (docs/internals/peer-protocol.md). A
            // mismatch would then prove nothing.
            if theirs.may_be_ambiguous && own.may_be_ambiguous {
                return None;
            }
            Some((peer, theirs.hash))
        };

        let known = peers.into_iter().filter_map(comparable).chain([(local, own.hash)]).collect();
        Self { members, known }
    }

    /// Returns the members whose hash differs from that of a majority of the whole cluster. If the
    /// hashes differ and there is no such majority, returns [`UNKNOWN`]. If all known hashes are
    /// equal, the result is empty, even if they come from less than a majority.
    fn suspects(&self) -> Vec<NodeId> {
        let others = |hash| {
            self.known.iter().filter(move |(_, other)| *other != hash).map(|(member, _)| *member)
        };
        let mut dissenters = self.known.iter().map(|(_, hash)| others(*hash).collect::<Vec<_>>());

        let is_settled = |dissenting: &Vec<_>| {
            let agreeing = self.known.len() - dissenting.len();
            dissenting.is_empty() || 2 * agreeing > self.members
        };
        dissenters.find(is_settled).unwrap_or_else(|| vec![UNKNOWN])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_is_blamed_only_if_a_majority_shares_another_hash() {
        let cases: [(usize, &[u32], &[u64]); 7] = [
            (1, &[7], &[]),
            (5, &[7, 7], &[]),
            (3, &[8, 7, 7], &[1]),
            (5, &[7, 8, 7, 9, 7], &[2, 4]),
            (3, &[7, 8], &[0]),
            (4, &[7, 7, 8, 8], &[0]),
            (5, &[7, 7, 8], &[0]),
        ];
        for (members, hashes, expected) in cases {
            let known = (1..).map(NodeId).zip(hashes.iter().copied()).collect();
            let found: Vec<u64> =
                Hashes { members, known }.suspects().iter().map(|it| it.0).collect();
            assert_eq!(found, expected, "{hashes:?} of {members}");
        }
    }
}
