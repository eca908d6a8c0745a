//! The proposals and reads that wait for an outcome. Each of them is completed exactly once, or
//! removed when its client disconnects.
//!
//! The tables of waiting requests have three handles, called *ends*. Requests register and cancel
//! their waits through [`Waiters`]. Only the `Raft` and `Apply` steps report outcomes, each through
//! an end that it owns exclusively.
//!
//! A read is *parked* when raft has confirmed its read index, and the read waits only for apply.

mod apply_end;
mod delivery;
mod raft_end;
mod timeline;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::oneshot;
use types::{EtcdError, LogIndex, NodeId, RequestId, Term};

use crate::clock::Clock;
pub(crate) use apply_end::ApplyEnd;
use delivery::Delivery;
pub use delivery::{Outcome, ReadResult};
pub(crate) use raft_end::RaftEnd;
pub use timeline::StageTimes;
use timeline::Timeline;

/// Limit for the reads that wait for raft or for apply. At the limit, the reads of disconnected
/// clients are dropped. If that makes no room, further reads are refused with `too many requests`.
const READS_WAITING_MAX: usize = 65_536;

struct Proposal {
    sender: oneshot::Sender<Outcome>,
    /// The leader to which the proposal was forwarded. If this member was the leader, its own ID.
    leader: NodeId,
    /// The term in which the proposal was made.
    term: Term,
    /// When raft took the proposal out of its inbox.
    taken: Option<Instant>,
}

#[derive(Default)]
struct Tables {
    proposals: BTreeMap<RequestId, Proposal>,
    /// Groups of reads that share one request to raft to confirm the commit index.
    reads: BTreeMap<RequestId, Vec<oneshot::Sender<ReadResult>>>,
    /// The IDs in `reads` that belong to [`Waiters::role_check`]. These requests read no data, so
    /// they wait only until a quorum has confirmed the leader, and not for apply.
    role_checks: BTreeSet<RequestId>,
    /// Number of all reads in `reads`.
    reads_waiting: usize,
    /// The last ID given to a group of reads.
    last_read: u64,
    /// The *parked* reads: raft has confirmed their read index, and they wait only until the entry
    /// at that index is applied. The key is the read index. The value has the time at which the
    /// first of these reads began to wait for apply, and the IDs of their groups.
    parked: BTreeMap<LogIndex, (Instant, Vec<RequestId>)>,
    /// When the reads that most recently left `parked` began and ended their wait for apply.
    /// [`Waiters::read_passage`] estimates the times of a read from these.
    last_parked: Option<(Instant, Instant)>,
    timeline: Timeline,
    applied: LogIndex,
    /// The latest term whose first entry was applied.
    term: Term,
    /// The last known leader; `None` before the first leader is known.
    leader: Option<NodeId>,
    /// The member whose process exited while it was the leader. Entries that only the exited leader
    /// had received are lost.
    exited_leader: Option<NodeId>,
    /// The member that was removed most recently. If it was the leader, entries that only it had
    /// received are lost.
    removed: Option<NodeId>,
    stopped: bool,
}

impl Tables {
    fn take_reads(&mut self, ids: &[RequestId], result: ReadResult, into: &mut Deliveries) {
        for id in ids {
            self.role_checks.remove(id);
            // The group may have been completed already, for example by `Waiters::stop`.
            let Some(reads) = self.reads.remove(id) else { continue };
            self.reads_waiting -= reads.len();
            into.0.push(Delivery::Reads(reads, result));
        }
    }

    /// Completes the reads that have waited only for apply, if their read index is applied by now.
    fn take_parked(&mut self, now: Instant, into: &mut Deliveries) {
        let mut oldest = now;
        while let Some(first) = self.parked.first_entry()
            && *first.key() <= self.applied
        {
            let (since, ids) = first.remove();
            oldest = oldest.min(since);
            self.last_parked = Some((oldest, now));
            self.take_reads(&ids, Ok(()), into);
        }
    }

    fn take_proposals(
        &mut self,
        outcomes: Vec<(RequestId, Outcome)>,
        now: Instant,
        into: &mut Deliveries,
    ) {
        for (id, mut outcome) in outcomes {
            // Nobody waits here if another member made the proposal, if its client has given up, or
            // if it has already been completed with an error.
            if let Some(proposal) = self.proposals.remove(&id) {
                outcome.passage =
                    proposal.taken.map(|taken| Box::new(self.timeline.passage(taken, now)));
                into.0.push(Delivery::Proposal(proposal.sender, outcome));
            }
        }
    }

    /// Completes the proposals that match `is_lost` with an error.
    fn fail_where(&mut self, error: EtcdError, is_lost: impl Fn(&Proposal) -> bool) {
        let lost = self.proposals.iter().filter(|(_, proposal)| is_lost(proposal));
        let lost: Vec<RequestId> = lost.map(|(id, _)| *id).collect();
        for proposal in lost.iter().filter_map(|id| self.proposals.remove(id)) {
            drop(proposal.sender.send(Outcome::failure(error)));
        }
    }

    /// Removes reads whose clients have disconnected.
    fn prune_reads(&mut self) {
        for reads in self.reads.values_mut() {
            reads.retain(|sender| !sender.is_closed());
        }
        self.reads_waiting = self.reads.values().map(Vec::len).sum();
    }
}

/// Responses that will be delivered after the tables are unlocked.
#[derive(Default)]
struct Deliveries(Vec<Delivery>);

impl Deliveries {
    /// Unlocks the tables of waiting requests, and then delivers the responses.
    fn give(self, tables: MutexGuard<'_, Tables>) {
        drop(tables);
        self.0.into_iter().for_each(Delivery::give);
    }
}

/// The tables of waiting requests, shared by the handles [`Waiters`], [`RaftEnd`] and [`ApplyEnd`].
struct WaiterTables {
    local: NodeId,
    clock: Arc<dyn Clock>,
    tables: Mutex<Tables>,
}

impl WaiterTables {
    fn reject(&self, ids: &[RequestId], error: EtcdError) {
        if ids.is_empty() {
            return;
        }

        let mut tables = self.lock();
        for id in ids {
            if let Some(proposal) = tables.proposals.remove(id) {
                drop(proposal.sender.send(Outcome::failure(error)));
            }
        }
    }

    fn fail_reads(&self, ids: &[RequestId], error: EtcdError) {
        let mut tables = self.lock();
        let mut responses = Deliveries::default();
        tables.take_reads(ids, Err(error), &mut responses);
        responses.give(tables);
    }

    /// Completes reads once the entry at `index` is applied, which may be immediately.
    fn park_reads(&self, ids: Vec<RequestId>, index: LogIndex) {
        let mut tables = self.lock();
        let mut responses = Deliveries::default();

        if tables.applied >= index {
            tables.take_reads(&ids, Ok(()), &mut responses);
        } else {
            // A request from `Waiters::role_check` only asks for the leader to be confirmed. It
            // reads no data, so it need not wait for apply.
            let (checks, ids): (Vec<_>, Vec<_>) =
                ids.into_iter().partition(|id| tables.role_checks.contains(id));
            tables.take_reads(&checks, Ok(()), &mut responses);

            let (_, parked) =
                tables.parked.entry(index).or_insert_with(|| (self.clock.now(), Vec::new()));
            parked.extend(ids);
        }

        responses.give(tables);
    }

    fn lock(&self) -> MutexGuard<'_, Tables> {
        self.tables.lock()
    }
}

/// The handle through which requests register and cancel their waits.
#[derive(Clone)]
pub struct Waiters(Arc<WaiterTables>);

impl Waiters {
    /// Creates the empty tables of the member with the ID `local`. Returns three handles to them:
    /// for requests, for the `Raft` step, and for the `Apply` step.
    pub(crate) fn new(local: NodeId, clock: Arc<dyn Clock>) -> (Self, RaftEnd, ApplyEnd) {
        let tables = Arc::new(WaiterTables { local, clock, tables: Mutex::default() });
        (Self(Arc::clone(&tables)), RaftEnd(Arc::clone(&tables)), ApplyEnd(tables))
    }

    /// Registers proposals with the current leader and term. Call this before passing the proposals
    /// to raft. A client that gives up must drop its receiver before [`Waiters::forget`]. After
    /// [`Waiters::stop`], the senders are dropped without an outcome.
    pub fn propose(
        &self,
        leader: NodeId,
        term: Term,
        waiting: impl IntoIterator<Item = (RequestId, oneshot::Sender<Outcome>)>,
    ) {
        let mut tables = self.0.lock();
        if !tables.stopped {
            // A client may give up and call `forget` before its proposal is registered here, and
            // nothing would remove the proposal afterwards. Such a client has dropped its receiver
            // first, so proposals with a closed sender are skipped.
            let proposals = waiting
                .into_iter()
                .filter(|(_, sender)| !sender.is_closed())
                .map(|(id, sender)| (id, Proposal { sender, leader, term, taken: None }));
            tables.proposals.extend(proposals);
        }
    }

    /// Registers a group of reads under one ID. Call this before asking raft to confirm the commit
    /// index for them. Returns `None` when too many reads are waiting, or after [`Waiters::stop`].
    /// In both cases, the given reads have been completed with an error.
    pub fn read(&self, senders: Vec<oneshot::Sender<ReadResult>>) -> Option<RequestId> {
        let mut tables = self.0.lock();

        // Finding the reads of disconnected clients takes a pass over all reads, so it is done only
        // at the limit.
        if tables.reads_waiting + senders.len() > READS_WAITING_MAX {
            tables.prune_reads();
        }

        let is_full = tables.reads_waiting + senders.len() > READS_WAITING_MAX;
        if tables.stopped || is_full {
            let error =
                if is_full { EtcdError::RequestTooManyRequests } else { EtcdError::Stopped };
            drop(tables);
            Delivery::Reads(senders, Err(error)).give();
            return None;
        }

        tables.last_read += 1;
        tables.reads_waiting += senders.len();
        let id = RequestId(tables.last_read);
        tables.reads.insert(id, senders);
        Some(id)
    }

    /// Like [`Waiters::read`], but completes `sender` as soon as a quorum has confirmed the leader,
    /// without waiting for apply.
    pub(crate) fn role_check(&self, sender: oneshot::Sender<ReadResult>) -> Option<RequestId> {
        self.read(vec![sender]).inspect(|id| _ = self.0.lock().role_checks.insert(*id))
    }

    /// Completes `sender` once the entry at `index` is applied.
    pub fn await_applied(&self, index: LogIndex, sender: oneshot::Sender<ReadResult>) {
        if let Some(id) = self.read(vec![sender]) {
            self.0.park_reads(vec![id], index);
        }
    }

    /// Removes a proposal whose client no longer waits. Returns the times of the stages that the
    /// proposal has passed so far.
    pub fn forget(&self, id: RequestId) -> StageTimes {
        let now = self.0.clock.now();
        let mut tables = self.0.lock();
        let forgotten = tables.proposals.remove(&id);
        let taken = forgotten.as_ref().and_then(|proposal| proposal.taken);
        let passage = taken.map(|taken| tables.timeline.passage(taken, now));
        drop(tables);
        passage.unwrap_or(StageTimes::not_taken(now))
    }

    /// Returns an estimate of where a linearizable read has spent its time between `taken` and now:
    /// waiting for raft to confirm the read index, or waiting for apply.
    pub fn read_passage(&self, taken: Instant) -> StageTimes {
        let applied = self.0.clock.now();
        let tables = self.0.lock();

        // Reads are not timed individually, so the time at which raft confirmed this read is
        // estimated. A confirmed read waits for apply in `parked`. If reads have left `parked`
        // after `taken`, this read was probably among them, so the start of their wait is used.
        // Otherwise the estimate comes from the reads with the lowest index in `parked`. If no read
        // is parked either, the whole time counts as waiting for raft.
        let responded =
            tables.last_parked.filter(|(_, until)| *until > taken).map(|(since, _)| since);
        let parked = responded.or_else(|| tables.parked.values().next().map(|(since, _)| *since));

        StageTimes {
            taken,
            log_write: Duration::ZERO,
            committed: parked.unwrap_or(applied),
            applied,
        }
    }

    /// Completes proposals with an error. Use this only for proposals that are certainly not in the
    /// log.
    pub fn reject(&self, ids: &[RequestId], error: EtcdError) {
        self.0.reject(ids, error);
    }

    /// Completes reads with an error, because raft could not be asked for them.
    pub fn reads_failed(&self, ids: &[RequestId], error: EtcdError) {
        self.0.fail_reads(ids, error);
    }

    /// Completes all waiting requests with an error, and refuses further ones.
    pub fn stop(&self) {
        let mut tables = self.0.lock();
        tables.stopped = true;

        for (_, proposal) in std::mem::take(&mut tables.proposals) {
            drop(proposal.sender.send(Outcome::failure(EtcdError::Stopped)));
        }

        tables.reads_waiting = 0;
        for (_, reads) in std::mem::take(&mut tables.reads) {
            Delivery::Reads(reads, Err(EtcdError::Stopped)).give();
        }
    }
}

#[cfg(test)]
mod tests {
    use types::Revision;

    use super::*;
    use crate::clock::SystemClock;

    fn error_of(receiver: &mut oneshot::Receiver<Outcome>) -> Option<EtcdError> {
        receiver.try_recv().ok().and_then(|outcome| outcome.reply.err())
    }

    fn propose(waiters: &Waiters, id: u64, leader: u64, term: u64) -> oneshot::Receiver<Outcome> {
        let (sender, receiver) = oneshot::channel();
        let waiting = [(RequestId(id), sender)];
        waiters.propose(NodeId(leader), Term(term), waiting);
        receiver
    }

    fn read(waiters: &Waiters) -> (RequestId, oneshot::Receiver<ReadResult>) {
        let (sender, receiver) = oneshot::channel();
        (waiters.read(vec![sender]).unwrap(), receiver)
    }

    fn outcome(revision: i64) -> Outcome {
        let reply = Err(EtcdError::NoSpace);
        Outcome { reply, revision: Revision(revision), term: Term(1), passage: None, open: None }
    }

    #[test]
    fn proposals_committed_by_an_earlier_leader_succeed() {
        let (waiters, raft, apply) = Waiters::new(NodeId(1), Arc::new(SystemClock));
        let mut removal = propose(&waiters, 1, 2, 2);
        let mut sent_on = propose(&waiters, 2, 2, 2);
        let mut lost = propose(&waiters, 3, 2, 2);
        // This member learns of the next leader before it applies that leader's entries.
        raft.leader_found(NodeId(3));
        assert!(removal.try_recv().is_err());
        apply.settle(vec![(RequestId(1), outcome(7))]);
        assert_eq!(removal.try_recv().unwrap().revision, Revision(7));
        apply.term_began(Term(3));
        assert!(sent_on.try_recv().is_err());
        apply.applied(LogIndex(9), vec![(RequestId(2), outcome(8))]);
        assert_eq!(sent_on.try_recv().unwrap().revision, Revision(8));
        raft.leader_settled(Some(NodeId(3)));
        assert_eq!(error_of(&mut lost), Some(EtcdError::TimeoutDueToLeaderFail));
    }

    #[test]
    fn proposals_lost_with_an_exited_leader_fail_in_the_next_term() {
        let (waiters, raft, apply) = Waiters::new(NodeId(1), Arc::new(SystemClock));
        raft.leader_found(NodeId(2));
        let mut lost = propose(&waiters, 1, 2, 2);
        raft.process_ended(NodeId(2));
        raft.leader_found(NodeId(3));
        apply.term_began(Term(3));
        assert_eq!(error_of(&mut lost), Some(EtcdError::TimeoutDueToLeaderFail));
        // The first report that member 3 has exited is wrong, because member 3 leads again. Then
        // member 3 transfers its leadership before it exits, so no proposal is lost.
        let mut kept = propose(&waiters, 2, 3, 3);
        raft.process_ended(NodeId(3));
        raft.leader_found(NodeId(3));
        raft.leader_found(NodeId(2));
        raft.process_ended(NodeId(3));
        apply.term_began(Term(4));
        assert!(kept.try_recv().is_err());
    }

    #[test]
    fn proposals_lost_with_a_removed_leader_fail_in_the_next_term() {
        let (waiters, raft, apply) = Waiters::new(NodeId(1), Arc::new(SystemClock));
        let mut lost = propose(&waiters, 1, 2, 2);
        raft.leader_found(NodeId(3));
        let mut later = propose(&waiters, 2, 3, 3);
        apply.member_removed(NodeId(2));
        assert!(lost.try_recv().is_err(), "the next leader may have it");
        apply.term_began(Term(3));
        assert_eq!(error_of(&mut lost), Some(EtcdError::TimeoutDueToLeaderFail));
        assert!(later.try_recv().is_err());
    }

    #[test]
    fn without_a_leader_only_forwarded_proposals_fail() {
        let (waiters, raft, apply) = Waiters::new(NodeId(1), Arc::new(SystemClock));
        let mut own = propose(&waiters, 1, 1, 2);
        let mut forwarded = propose(&waiters, 2, 2, 2);
        raft.leader_settled(None);
        assert_eq!(error_of(&mut forwarded), Some(EtcdError::TimeoutDueToLeaderFail));
        assert!(own.try_recv().is_err());
        apply.term_began(Term(3));
        raft.leader_settled(Some(NodeId(3)));
        assert_eq!(error_of(&mut own), Some(EtcdError::TimeoutDueToLeaderFail));
    }

    #[test]
    fn installing_a_snapshot_fails_pending_proposals_but_not_reads() {
        let (waiters, _, apply) = Waiters::new(NodeId(1), Arc::new(SystemClock));
        let mut proposal = propose(&waiters, 1, 2, 2);
        let (_, mut read) = read(&waiters);
        apply.overtaken();
        assert_eq!(error_of(&mut proposal), Some(EtcdError::TimeoutDueToConnectionLost));
        assert!(read.try_recv().is_err());
    }

    #[test]
    fn reads_wait_for_their_index_to_be_applied() {
        let (waiters, raft, apply) = Waiters::new(NodeId(1), Arc::new(SystemClock));
        let (early_id, mut early) = read(&waiters);
        let (late_id, mut late) = read(&waiters);
        apply.applied(LogIndex(5), Vec::new());
        raft.reads_ready(vec![early_id], LogIndex(5));
        raft.reads_ready(vec![late_id], LogIndex(6));
        assert_eq!(early.try_recv(), Ok(Ok(())));
        assert!(late.try_recv().is_err());
        apply.applied(LogIndex(7), Vec::new());
        assert_eq!(late.try_recv(), Ok(Ok(())));
    }

    #[test]
    fn a_proposal_whose_client_has_left_is_not_registered() {
        let (waiters, _, _) = Waiters::new(NodeId(1), Arc::new(SystemClock));
        let (sender, _) = oneshot::channel();
        waiters.propose(NodeId(1), Term(1), [(RequestId(1), sender)]);
        assert!(waiters.0.lock().proposals.is_empty());
    }

    #[test]
    fn abandoned_reads_do_not_count_towards_the_limit() {
        let (waiters, raft, _) = Waiters::new(NodeId(1), Arc::new(SystemClock));
        let many = || (0..READS_WAITING_MAX).map(|_| oneshot::channel());
        let (senders, receivers): (Vec<_>, Vec<_>) = many().unzip();
        assert!(waiters.read(senders).is_some());
        let (sender, mut receiver) = oneshot::channel();
        assert_eq!(waiters.read(vec![sender]), None);
        assert_eq!(receiver.try_recv(), Ok(Err(EtcdError::RequestTooManyRequests)));
        drop(receivers);
        let (id, mut again) = read(&waiters);
        raft.reads_ready(vec![id], LogIndex(0));
        assert_eq!(again.try_recv(), Ok(Ok(())));
    }

    #[test]
    fn stopping_fails_all_waiting_requests() {
        let (waiters, _, _) = Waiters::new(NodeId(1), Arc::new(SystemClock));
        let mut early = propose(&waiters, 1, 1, 2);
        let (_, mut reading) = read(&waiters);
        waiters.stop();
        assert_eq!(error_of(&mut early), Some(EtcdError::Stopped));
        assert_eq!(reading.try_recv(), Ok(Err(EtcdError::Stopped)));
        assert!(propose(&waiters, 2, 1, 2).try_recv().is_err());
    }
}
