//! Converts a `Ready` of raft-rs to effects, in the order that keeps the log safe.
//!
//! A `Ready` is one numbered batch of raft's work: entries to write, messages to send and entries
//! to apply. A write has the number of its `Ready`. The *ballot* is this member's term and vote.
//!
//! Owns:       the writes that are not durable yet.
//! Uses:       raft-rs's asynchronous ready path.
//! Invariants: entries are in the in-memory log before raft-rs drops them; acknowledgements and
//!             votes are sent only after the write they depend on.
//! Source:     internals/raft-library.md 3 and 4 (traps 3 and 4), raft thesis 10.2.1.

use std::ops::RangeInclusive;

use super::*;
use proto::raftpb::{HardState, MessageType};
use raft::Ready;

/// Writes that were passed to the caller and are not durable yet.
pub(super) struct Writes {
    outstanding: VecDeque<Write>,
    /// Numbers of the last `Ready`, the last write, and the last write known to be durable.
    last_ready: u64,
    last: u64,
    durable: u64,
    /// The last hard state that was passed to the caller.
    recorded: HardState,
    /// Whether the commit index must not wait for the next write.
    is_commit_demanded: bool,
    /// Number of the latest write that replaces entries of an earlier, still pending write, as
    /// after a change of leader. Until this write is durable, finished writes are not reported to
    /// raft, because the entries that they stored may no longer be those in raft's log.
    overwrite: u64,
    /// Number of the last write with a new term or vote; `ballot` holds that term and vote.
    /// Messages that rely on the term or vote wait until this write is durable.
    ballot_number: u64,
    ballot: (Term, NodeId),
    /// Number of the last write that records the commit of a member's removal. Nothing is applied
    /// until this write is durable. Otherwise this member could apply the removal, which makes the
    /// removed member stop, and then lose the commit index in a crash. After restarting, this
    /// member would still count the removed member as a voter, and could wait forever for that
    /// member's vote.
    removal_number: u64,
}

struct Write {
    number: u64,
    /// The range of log indexes that this write stores, as entries or as a snapshot. `None` if it
    /// stores only a hard state.
    indexes: Option<RangeInclusive<LogIndex>>,
    /// Messages to send when this write is durable. They come from later `Ready`s that had nothing
    /// to write themselves.
    then: Vec<Message>,
}

impl Writes {
    /// Starts without pending writes.
    pub(super) fn new(recorded: HardState) -> Self {
        Self {
            outstanding: VecDeque::new(),
            last_ready: 0,
            recorded,
            is_commit_demanded: false,
            last: 0,
            durable: 0,
            overwrite: 0,
            ballot_number: 0,
            ballot: (Term(recorded.term), NodeId(recorded.vote)),
            removal_number: 0,
        }
    }

    /// Whether all entries passed to the caller are durable.
    pub(super) fn is_log_durable(&self) -> bool {
        self.pending().next().is_none()
    }

    /// Returns the parts of the log that are being written.
    fn pending(&self) -> impl Iterator<Item = &RangeInclusive<LogIndex>> {
        self.outstanding.iter().filter_map(|write| write.indexes.as_ref())
    }

    /// Whether the log is durable up to and including `index`.
    fn is_durable(&self, index: LogIndex) -> bool {
        self.pending().all(|indexes| index < *indexes.start())
    }

    /// Whether a message can be sent before the pending writes finish, because it does not depend
    /// on them.
    fn may_precede(&self, message_type: MessageType) -> bool {
        match message_type {
            // Forwarded requests promise nothing about this member's log or vote.
            MessageType::Prop | MessageType::ReadIndex | MessageType::TransferLeader => true,
            // A leader steps down if a quorum does not respond in time. If heartbeat responses
            // waited for entries to be written, slow disks would make every leader step down. So
            // these responses wait only until the term and vote are durable.
            MessageType::HeartbeatResp => self.is_ballot_durable(),
            // Votes and acknowledgements must wait. The same is true of the messages of a leader
            // whose term is not durable yet; `send_early` handles a leader whose term is durable.
            _ => false,
        }
    }

    /// Whether it is too early to send `message`, because a crash could still make this member
    /// forget the vote or the entries that the message reports. Only messages of the current term
    /// are checked: a message of an earlier term depends on earlier writes, and not on the writes
    /// that are pending now.
    fn is_premature(&self, message: &Message) -> bool {
        let is_durable = match message.message_type {
            MessageType::Vote | MessageType::VoteResp => self.is_ballot_durable(),
            MessageType::AppResp => self.is_durable(LogIndex(message.index)),
            _ => true,
        };

        // A rejection promises nothing.
        !is_durable && !message.reject && Term(message.term) == self.ballot.0
    }

    pub(super) fn check_invariants(&self) {
        let numbers = [self.durable].into_iter().chain(self.outstanding.iter().map(|it| it.number));
        assert!(numbers.is_sorted_by(|a, b| a < b), "write numbers do not increase");
        assert_eq!(self.ballot, (Term(self.recorded.term), NodeId(self.recorded.vote)));
    }

    /// Causes the next `Driver::drain` to write the commit index.
    pub(super) fn demand_commit(&mut self) {
        self.is_commit_demanded = true;
    }

    /// Remembers `state` as the last hard state passed to the caller. Returns the hard state to
    /// write, or `None` if nothing has changed.
    fn record(&mut self, state: HardState) -> Option<HardState> {
        // A sole voter stores a new commit index in the same write as the entries, before raft
        // counts the entries as committed. So raft's commit index may be lower than the stored
        // commit index, which must not fall.
        let state = HardState { commit: state.commit.max(self.recorded.commit), ..state };
        let previous = std::mem::replace(&mut self.recorded, state);
        (previous != state).then_some(state)
    }

    fn is_idle(&self) -> bool {
        self.outstanding.is_empty()
    }

    fn is_ballot_durable(&self) -> bool {
        self.ballot_number <= self.durable
    }

    /// Records that the write `number` carries a new term or vote, if `hard_state` has one.
    ///
    /// A member that forgot its term or vote in a crash could vote twice in one term. So messages
    /// that rely on them wait until that write is durable; see [`Self::is_ballot_durable`]. A hard
    /// state that only advances the commit index holds no message back.
    fn note_ballot(&mut self, number: u64, hard_state: &eraftpb::HardState) {
        let ballot = (Term(hard_state.term), NodeId(hard_state.vote));
        if std::mem::replace(&mut self.ballot, ballot) != ballot {
            self.ballot_number = number;
        }
    }

    fn push(&mut self, number: u64, indexes: Option<RangeInclusive<LogIndex>>) {
        let overwrites_pending =
            indexes.as_ref().is_some_and(|new| self.pending().any(|old| old.end() >= new.start()));
        if overwrites_pending {
            self.overwrite = number;
        }

        self.outstanding.push_back(Write { number, indexes, then: Vec::new() });
        self.last = number;
    }

    /// Records that all writes up to `number` are durable, and adds the messages that have waited
    /// for them to `then`. Returns whether raft may be told that the writes are durable, which is
    /// not the case while a pending write replaces entries of an earlier write; see `overwrite`.
    fn complete(&mut self, number: u64, then: &mut Vec<Message>) -> bool {
        assert!(
            number <= self.last,
            "write {number} is durable, but the last one was {}",
            self.last
        );

        while let Some(write) = self.outstanding.front_mut()
            && write.number <= number
        {
            then.append(&mut write.then);
            self.outstanding.pop_front();
        }

        self.durable = self.durable.max(number);
        self.durable >= self.overwrite
    }
}

impl Driver {
    /// Takes raft's pending work, and turns it into messages, one write and entries to apply.
    pub(super) fn handle_ready(&mut self) {
        let mut ready = self.node.ready();
        let number = ready.number();
        self.writes.last_ready = number;

        for state in ready.take_read_states() {
            self.read_confirmed(&state.request_ctx, LogIndex(state.index));
        }

        // Update the in-memory log, where raft looks for these entries after `finish_ready`. The
        // snapshot comes first, because the entries follow it.
        let snapshot = (!ready.snapshot().is_empty()).then(|| ready.snapshot().clone());
        let entries: Vec<_> =
            ready.take_entries().into_iter().map(translate::unwrap_entry).collect();
        if let Some(snapshot) = &snapshot {
            self.begin_after(number, snapshot);
        }
        self.node.log_mut().append(&entries);
        self.limit_appends_in_flight();

        // Send the messages that need not wait for the disk. `send_early` checks whether the term
        // and vote are durable, so a new term or vote in this `Ready` must be recorded first.
        if let Some(hard_state) = ready.hs() {
            self.writes.note_ballot(number, hard_state);
        }
        let then = self.send_early(&mut ready);

        // Queue the committed entries before calling `write`. If one of them removes a member,
        // `write` must store the commit index even if raft has nothing else to store.
        for entry in ready.take_committed_entries().into_iter().map(translate::entry_out) {
            if entry.entry_type != raftpb::EntryType::Normal {
                // After a restart, only the changes up to the stored commit index are applied to
                // the configuration. So this commit index must not wait for the next write.
                self.writes.demand_commit();
                if is_removal(&entry) {
                    self.writes.removal_number = number;
                }
            }
            self.apply.queue(entry);
        }

        self.write(&ready, entries, snapshot, then);
        self.node.finish_ready(ready);
        if self.writes.is_idle() {
            // Nothing has to be written and no earlier write is pending, so raft-rs can forget this
            // `Ready` at once.
            self.node.report_persisted(number);
        }
    }

    /// Sends the messages that do not depend on the write of this `Ready`, and returns the other
    /// messages.
    ///
    /// A snapshot message never waits for a write, because the database to send with it would be
    /// gone by then. If this member no longer leads, the message is dropped, and the next leader
    /// sends its own.
    fn send_early(&mut self, ready: &mut Ready) -> Vec<Message> {
        // A leader may replicate entries while it writes them (raft thesis 10.2.1), but only after
        // its term is durable, so that a crash cannot make it forget the term.
        let may_send_all = self.node.leads() && self.writes.is_ballot_durable();
        let mut messages = ready.take_messages();
        messages.append(&mut ready.take_persisted_messages());

        let mut early = flow::Outbox::default();
        let mut late = Vec::new();
        for message in messages.into_iter().filter_map(translate::message_out) {
            if may_send_all || self.writes.may_precede(message.message_type) {
                early.push(message);
            } else if message.message_type != MessageType::Snap {
                late.push(message);
            }
        }

        self.send(early.messages);
        late
    }

    fn send(&mut self, mut messages: Vec<Message>) {
        if messages.is_empty() {
            return;
        }

        // No vote or acknowledgement may leave before the write that it relies on is durable. This
        // is checked only in debug builds: a faulty leader that overwrites its own entries could
        // make the check fail, and another member's bug must not crash this server.
        debug_assert_eq!(messages.iter().find(|it| self.writes.is_premature(it)), None);

        // A snapshot message must be sent together with the database file, so it becomes a separate
        // `Effect::SendSnapshot`.
        let snapshots: Vec<_> =
            messages.extract_if(.., |m| m.message_type == MessageType::Snap).collect();
        if !messages.is_empty() {
            self.effects.push(Effect::Send(messages));
        }
        self.effects.extend(snapshots.into_iter().map(Effect::SendSnapshot));
    }

    /// Asks the caller to write this `Ready`, and to send the messages in `then` afterwards.
    fn write(
        &mut self,
        ready: &Ready,
        entries: Vec<eraftpb::Entry>,
        snapshot: Option<eraftpb::Snapshot>,
        mut then: Vec<Message>,
    ) {
        // Raft asks for a sync if there are entries, a snapshot, a new term or a new vote. A new
        // commit index alone needs no sync, unless it commits a removal.
        let needs_write = ready.must_sync() || self.writes.removal_number == ready.number();
        if !needs_write {
            // The messages may still depend on an earlier write that is pending.
            return match self.writes.outstanding.back_mut() {
                Some(write) => write.then.append(&mut then),
                None => self.send(then),
            };
        }

        let mut state = self.node.hard_state();
        // For a sole voter, entries are committed as soon as this write is durable. The hard state
        // is written after the entries, so it can already record them as committed. The exception
        // is an unapplied configuration change: it may add a voter before the write finishes, and
        // committing the entries would then need that voter's acknowledgement too.
        if let Some(last) = entries.last()
            && self.sole_term().is_some()
            && !self.node.has_pending_conf_change()
        {
            state.commit = last.index;
        }

        // Record which part of the log is not durable until this write finishes.
        let snapshot_index = snapshot.as_ref().map(|snapshot| snapshot.get_metadata().index);
        let start = snapshot_index.or(entries.first().map(|entry| entry.index));
        let end = entries.last().map(|entry| entry.index).or(snapshot_index);
        self.writes.push(
            ready.number(),
            start.zip(end).map(|(start, end)| LogIndex(start)..=LogIndex(end)),
        );

        let hard_state = self.writes.record(state);
        self.effects.push(Effect::Persist {
            number: ready.number(),
            entries: entries.into_iter().map(translate::entry_out).collect(),
            hard_state,
            snapshot: snapshot.map(|s| translate::snapshot_out(s).metadata),
            must_sync: true,
            then,
        });
    }

    /// Returns whether the commit index has advanced beyond the last value passed to the WAL. A new
    /// commit index normally waits for the next write; see [`Input::RecordCommit`].
    #[must_use]
    pub fn has_unrecorded_commit(&self) -> bool {
        self.committed() > LogIndex(self.writes.recorded.commit)
    }

    /// Writes the commit index without any entries, if [`Input::RecordCommit`] or a committed
    /// configuration change has demanded that it not wait for the next write.
    pub(super) fn record_commit(&mut self) {
        // The demand stays pending until the record of a received snapshot is durable.
        if self.snapshots.is_persisting() {
            return;
        }
        let is_demanded = std::mem::take(&mut self.writes.is_commit_demanded);
        if !is_demanded || !self.has_unrecorded_commit() {
            return;
        }

        // Each write needs a unique number, normally that of its `Ready`. This write has no
        // `Ready`, so it uses the number of the last `Ready`. That number is still unused: if the
        // last `Ready` had caused a write, the commit index would already be recorded.
        let number = self.writes.last_ready;
        self.writes.push(number, None);

        let state = self.node.hard_state();
        let hard_state = self.writes.record(state);
        self.effects.push(Effect::Persist {
            number,
            entries: Vec::new(),
            hard_state,
            snapshot: None,
            must_sync: false,
            then: Vec::new(),
        });
    }

    /// Continues everything that has waited for the writes up to `number`.
    pub(super) fn persisted(&mut self, number: u64) {
        let mut then = Vec::new();
        let raft_may_count = self.writes.complete(number, &mut then);
        self.send(then);

        // `deliver_held_votes` may make this member the leader, and raft-rs panics if a new
        // leader's log is not durable. So raft must learn of the finished writes first.
        if raft_may_count {
            self.node.report_persisted(self.writes.durable);
        }
        self.snapshot_persisted(number);
        self.deliver_held_votes();
    }

    /// Passes committed entries to the caller for applying.
    pub(super) fn release_apply(&mut self) {
        // Entries that follow a received snapshot can be applied only after the snapshot is
        // installed. And the removal of a member is applied only after its commit index is durable;
        // `Writes::removal_number` says why.
        if self.snapshots.is_installing() || self.writes.durable < self.writes.removal_number {
            return;
        }

        let entries = self.apply.release();
        if let Some(last) = entries.last().map(|last| LogIndex(last.index)) {
            assert!(self.writes.is_durable(last), "entry {last} is applied before it is durable");
            self.effects.push(Effect::Apply(entries));
        }
    }

    pub(super) fn applied(&mut self, index: LogIndex) {
        // A repeated or older report is ignored. raft-rs panics if its applied index falls.
        if index > self.apply.applied() {
            self.apply.advance(index);
            self.node.report_applied(index);
            self.evict();

            // The leader may have tried to transfer its leadership to this member while an
            // unapplied configuration change prevented an election. Start that election as soon as
            // no change awaits the caller's decision.
            if self.asked_to_lead.is_some() && !self.apply.awaits_response() {
                self.lead_if_asked();
            }
        }
    }
}

fn is_removal(entry: &Entry) -> bool {
    let removes = |change: ConfChange| change.change_type == raftpb::ConfChangeType::RemoveNode;
    entry.entry_type == raftpb::EntryType::ConfChange
        && ConfChange::decode(entry.data.clone()).is_ok_and(removes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finishing_a_write_of_overwritten_entries_does_not_make_the_log_durable() {
        let mut writes = Writes::new(HardState::default());
        let then = &mut Vec::new();
        writes.push(1, Some(LogIndex(10)..=LogIndex(12)));
        writes.push(2, Some(LogIndex(11)..=LogIndex(11)));
        writes.push(3, None);
        assert!(!writes.complete(1, then));
        assert!(!writes.is_log_durable());
        assert!(writes.complete(2, then));
        assert!(writes.is_log_durable() && !writes.is_idle());
        writes.push(4, Some(LogIndex(12)..=LogIndex(13)));
        assert!(writes.complete(4, then) && writes.is_idle());
    }
}
