//! Leaves out the messages about replication that a later or an earlier one replaces.
//!
//! A *commit notice* is an append without entries, which only carries a new commit index.
//!
//! Owns:       what a leader has told each follower and when; the notices that it holds back; what
//!             a follower has acknowledged.
//! Never:      does what a network could not: it drops messages, delays them, and joins appends
//!             that follow each other.
//! Invariants: a notice is held for at most [`NOTICE_DELAY_MAX`], and not at all from a follower
//!             that waits for it; a follower hears from its leader at least every 1.5 ticks.
//! Source:     docs/decisions/0065.

mod turns;

use std::num::NonZeroU32;

use super::load::Load;
use super::*;
use proto::raftpb::MessageType;
use raft::{Progress, ProgressState};

/// Longest time for which a commit notice waits for the next append to take its place.
const NOTICE_DELAY_MAX: Duration = Duration::from_millis(5);
/// At 200 appends a second or more, a commit notice can wait for the next append.
const BUSY: Load = Load::new(NOTICE_DELAY_MAX, Duration::from_millis(20));
/// At 20 appends a second or more, a follower's write can wait for the next append.
const STEADY: Load = Load::new(deferred::DELAY_MAX, Duration::from_millis(100));
/// Limit for the heartbeats in a row that appends replace. The transport of a follower learns from
/// heartbeats whose machine it must watch.
const SKIPPED_HEARTBEATS_MAX: u8 = 4;

/// What was sent in the current term and role.
pub(super) struct Pacing {
    followers: BTreeMap<u64, Follower>,
    busy: Load,
    steady: Load,
    /// The highest index that this member has acknowledged as a follower.
    acknowledged: u64,
}

impl Default for Pacing {
    fn default() -> Self {
        Self { followers: BTreeMap::new(), busy: BUSY, steady: STEADY, acknowledged: 0 }
    }
}

#[derive(Default)]
struct Follower {
    /// The highest commit index that it was sent.
    told: u64,
    /// A client of the follower waits until the follower knows that this index is committed.
    waits_for: u64,
    notice: Notice,
    appended_at: Option<Duration>,
    /// Whether it takes a read index as a commit index, which Go's raft does not.
    commits_on_read: bool,
    /// How many more heartbeats appends may replace.
    heartbeats_to_skip: u8,
    turn: turns::Turn,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Notice {
    #[default]
    None,
    HeldUntil(Duration),
    /// Raft was asked to make the notice again.
    Released,
}

/// What decides about a message, besides its receiver.
struct Moment {
    now: Duration,
    /// An append within this time makes a heartbeat or a repetition needless.
    recent: Duration,
    commit: u64,
    last_index: u64,
    is_busy: bool,
}

impl Pacing {
    /// Records that this member has appended entries. The average is over about `pauses` pauses.
    pub(super) fn note_append(&mut self, now: Duration, pauses: NonZeroU32) {
        self.busy.note_append(now, pauses);
        self.steady.note_append(now, pauses);
    }

    /// Whether a deferred write would probably share the sync of the next one.
    pub(super) fn is_steady(&self) -> bool {
        self.steady.lasts()
    }

    /// Returns when the first held message is due.
    pub(super) fn deadline(&self) -> Option<Duration> {
        let due = |follower: &Follower| match follower.notice {
            Notice::HeldUntil(at) => Some(at),
            Notice::None | Notice::Released => follower.turn.deadline(),
        };
        self.followers.values().filter_map(due).min()
    }

    /// Forgets a member that was removed.
    pub(super) fn forget(&mut self, id: u64) {
        self.followers.remove(&id);
    }
}

impl Follower {
    fn has_waiting_client(&self) -> bool {
        self.told < self.waits_for
    }

    /// Returns whether a message to this follower is needed now.
    fn needs(&mut self, message: &Message, progress: &Progress, moment: &Moment) -> bool {
        if progress.state != ProgressState::Replicate {
            return true;
        }
        let was_just_sent = self.appended_at.is_some_and(|at| moment.now < at + moment.recent);
        match message.message_type {
            MessageType::App if !message.entries.is_empty() => true,
            MessageType::App if self.notice == Notice::Released => true,
            // Raft asks again after each answer to a heartbeat while an acknowledgement is missing.
            MessageType::App if message.commit <= self.told => !was_just_sent,
            MessageType::App if !moment.is_busy || self.has_waiting_client() => true,
            MessageType::App => {
                if self.notice == Notice::None {
                    self.notice = Notice::HeldUntil(moment.now + NOTICE_DELAY_MAX);
                }
                false
            }
            MessageType::Heartbeat if message.context.is_empty() => {
                let is_replaced =
                    was_just_sent && self.turn.is_idle_at(moment.last_index, progress);
                let left = self.heartbeats_to_skip.checked_sub(1).filter(|_| is_replaced);
                self.heartbeats_to_skip = left.unwrap_or(SKIPPED_HEARTBEATS_MAX);
                left.is_none()
            }
            _ => true,
        }
    }

    fn note_sent(&mut self, message: &Message, progress: &Progress, moment: &Moment) {
        let told = match message.message_type {
            MessageType::App => {
                (self.appended_at, self.notice) = (Some(moment.now), Notice::None);
                self.turn.note_sent(message, progress, moment.now);
                message.commit.min(message.index + message.entries.len() as u64)
            }
            MessageType::Heartbeat => message.commit,
            MessageType::ReadIndexResp
                if self.commits_on_read && progress.matched >= message.index =>
            {
                message.index
            }
            _ => return,
        };
        self.told = self.told.max(told);
        if self.told >= moment.commit {
            self.notice = Notice::None;
        }
    }
}

impl Driver {
    /// Takes out those of a leader's messages that are not needed, or not yet.
    pub(super) fn pace(&mut self, messages: &mut Vec<Message>) {
        // A follower that gets a read index also needs the entries up to it. Sending both together
        // wakes it only once.
        for answer in messages.iter().filter(|it| it.message_type == MessageType::ReadIndexResp) {
            if let Some(follower) = self.pacing.followers.get_mut(&answer.to) {
                follower.waits_for = follower.waits_for.max(answer.index);
            }
        }
        self.take_turns(messages);
        // Followers are written to one after another, so begin with those whose clients wait.
        let followers = &self.pacing.followers;
        messages.sort_by_key(|it| !followers.get(&it.to).is_some_and(Follower::has_waiting_client));
        self.drop_needless(messages);
    }

    fn drop_needless(&mut self, messages: &mut Vec<Message>) {
        let Some(Delays { tick, .. }) = self.delays else { return };
        let (raft, may_hold) = (&self.node.raft, self.may_hold_back());
        let moment = Moment {
            now: self.now,
            recent: tick / 2,
            commit: raft.raft_log.committed,
            last_index: raft.raft_log.last_index(),
            is_busy: self.pacing.busy.lasts(),
        };
        messages.retain(|message| {
            let Some(progress) = raft.prs().get(message.to) else { return true };
            let follower = self.pacing.followers.entry(message.to).or_default();
            let is_sent = !may_hold || follower.needs(message, progress, &moment);
            if is_sent {
                follower.note_sent(message, progress, &moment);
            }
            is_sent
        });
    }

    /// A leader that may soon stop leading would never send what it holds back.
    fn may_hold_back(&self) -> bool {
        let raft = &self.node.raft;
        !self.is_stopping && raft.lead_transferee.is_none() && !raft.has_pending_conf()
    }

    /// Sends the appends that may be held no longer, and has raft make such notices again.
    pub(super) fn release_held(&mut self) {
        let mut appends = Vec::new();
        self.end_waiting(0, &mut appends);
        if !appends.is_empty() {
            self.drop_needless(&mut appends);
            self.send(appends);
        }
        let may_hold = self.may_hold_back();
        for (&id, follower) in &mut self.pacing.followers {
            let Notice::HeldUntil(at) = follower.notice else { continue };
            if at <= self.now || follower.has_waiting_client() || !may_hold {
                follower.notice = Notice::Released;
                if self.node.raft.prs().get(id).is_some() {
                    self.node.raft.send_append(id);
                }
            }
        }
    }

    /// Records that a client of this follower waits for the last entry.
    pub(super) fn note_forwarded(&mut self, from: u64) {
        if let Some(follower) = self.pacing.followers.get_mut(&from) {
            follower.waits_for = self.node.raft.raft_log.last_index();
        }
    }

    pub(super) fn receive_acknowledgement(&mut self, message: eraftpb::Message) {
        if let Some(follower) = self.pacing.followers.get_mut(&message.from) {
            // Only raft-rs puts its commit index into an acknowledgement.
            follower.commits_on_read = message.commit > 0;
            follower.turn.note_acknowledged(message.index, self.now);
        }
        self.deliver(message);
    }

    /// Passes an append to raft, and drops the answer to a commit notice if it says nothing new. A
    /// leader that misses an acknowledgement repeats its append, which then advances nothing and is
    /// answered.
    pub(super) fn receive_append(&mut self, message: eraftpb::Message) {
        let (is_empty, raft) = (message.entries.is_empty(), &self.node.raft);
        let (commit, queued) = (raft.raft_log.committed, raft.msgs.len());
        self.deliver(message);
        self.observe();
        let raft = &mut self.node.raft;
        let Some(answer) = raft.msgs.get(queued).filter(|answer| !answer.reject) else { return };
        if answer.index > self.pacing.acknowledged {
            self.pacing.acknowledged = answer.index;
        } else if is_empty && raft.raft_log.committed > commit {
            raft.msgs.truncate(queued);
        }
    }
}
