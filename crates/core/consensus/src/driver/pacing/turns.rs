//! Lets followers take turns.
//!
//! A quorum gets each entry at once. Under a busy load, the other voters get it with the next one,
//! and then sync and acknowledge both together. Under a steady load, or if a follower has forwarded
//! the entry, they get it with its commit index.
//!
//! Owns:       the append that waits for each follower; how fast each follower acknowledges.
//! Invariants: an append waits for at most [`DELAY_MAX`], and only while a quorum that is idle and
//!             fast has all entries; appends to one follower keep their order.
//! Source:     docs/decisions/0065.

use super::*;
use crate::driver::flow::{continues, entry_bytes, merge};

/// Longest time for which an append waits. If a commit notice was already waiting, the time counts
/// from when that began to wait.
const DELAY_MAX: Duration = Duration::from_millis(10);
/// An append that has waited for its commit index leaves with the next drain. Until then the leader
/// applies the entries, and the follower whose client waits has a head start.
const AFTER_OWN_WORK: Duration = Duration::from_micros(1);
/// A follower that usually takes longer to acknowledge takes no turns: a commit, or a read on that
/// follower, would wait too long for it.
const ANSWER_TIME_MAX: Duration = Duration::from_millis(3);
/// An append of this size does not wait: its bytes cost more than a message and a sync.
const WAITING_BYTES_MAX: u64 = 64 * 1024;

/// The append that waits for one follower, and how fast that follower acknowledges.
#[derive(Default)]
pub(super) struct Turn {
    waiting: Option<Waiting>,
    /// Last index and send time of the append whose acknowledgement is being timed.
    timed: Option<(u64, Duration)>,
    /// Moving average of the time from an append to its acknowledgement.
    answer_time: Duration,
    /// The last entry that was committed when it was sent. The follower may defer its write.
    deferrable: u64,
}

struct Waiting {
    append: Message,
    bytes: u64,
    until: Duration,
}

impl Turn {
    pub(super) fn deadline(&self) -> Option<Duration> {
        self.waiting.as_ref().map(|waiting| waiting.until)
    }

    pub(super) fn note_sent(&mut self, append: &Message, progress: &Progress, now: Duration) {
        let Some(last) = append.entries.last() else { return };
        if last.index > append.commit {
            self.timed.get_or_insert((last.index, now));
        } else if self.is_idle_at(append.index, progress) {
            self.deferrable = last.index;
        }
    }

    /// Whether the follower has acknowledged the entries up to `index`, or may defer that.
    pub(super) fn is_idle_at(&self, index: u64, progress: &Progress) -> bool {
        index <= progress.matched.max(self.deferrable)
    }

    pub(super) fn note_acknowledged(&mut self, index: u64, now: Duration) {
        if let Some((_, sent)) = self.timed.take_if(|(timed, _)| *timed <= index) {
            // A single slow answer must not make the follower look slow.
            let took = now.saturating_sub(sent).min(2 * ANSWER_TIME_MAX);
            self.answer_time = (7 * self.answer_time + took) / 8;
        }
    }

    /// Whether the follower is idle, and usually acknowledges quickly.
    fn is_fast(&self, progress: &Progress) -> bool {
        self.waiting.as_ref().is_some_and(|waiting| self.is_idle_at(waiting.append.index, progress))
            && self.answer_time <= ANSWER_TIME_MAX
    }
}

impl Follower {
    /// Makes `append` wait, merged with the waiting append if possible. Otherwise returns the append
    /// that waited before, which must be sent now.
    fn keep_waiting(&mut self, append: Message, now: Duration) -> Option<Message> {
        let bytes = entry_bytes(&append);
        if let Some(waiting) = &mut self.turn.waiting
            && waiting.bytes < WAITING_BYTES_MAX
            && continues(&waiting.append, &append)
        {
            merge(&mut waiting.append, append);
            waiting.bytes += bytes;
            return None;
        }
        let until = match std::mem::take(&mut self.notice) {
            Notice::None => now + DELAY_MAX,
            Notice::HeldUntil(at) => at - NOTICE_DELAY_MAX + DELAY_MAX,
            Notice::Released => now,
        };
        self.turn.waiting.replace(Waiting { append, bytes, until }).map(|earlier| earlier.append)
    }

    fn is_due(&self, progress: &Progress, now: Duration) -> bool {
        self.turn.waiting.as_ref().is_some_and(|Waiting { bytes, until, .. }| {
            *until <= now
                || self.has_waiting_client()
                || progress.state != ProgressState::Replicate
                || self.turn.answer_time > ANSWER_TIME_MAX
                || *bytes >= WAITING_BYTES_MAX
        })
    }
}

impl Driver {
    /// Removes the appends that can wait from `messages`, and adds those that must be sent now.
    pub(super) fn take_turns(&mut self, messages: &mut Vec<Message>) {
        let raft = &self.node.raft;
        let (voters, now) = (raft.prs().conf().voters(), self.now);
        let (is_busy, may_hold) = (self.pacing.busy.lasts(), self.may_hold_back());
        let followers = &mut self.pacing.followers;
        let is_forwarded = |follower: &Follower| follower.waits_for > raft.raft_log.committed;
        let waits_for_commit = self.pacing.steady.lasts() || followers.values().any(is_forwarded);
        let mut has_new_entries = false;
        messages.retain_mut(|message| {
            let Some(follower) = followers.get_mut(&message.to) else { return true };
            // A follower of Go would apply the committed entries only after their sync.
            let may_begin = may_hold && (is_busy || (waits_for_commit && follower.commits_on_read));
            let begins = may_begin && !message.entries.is_empty() && voters.contains(message.to);
            let waits = begins || follower.turn.waiting.is_some();
            if message.message_type != MessageType::App || !waits {
                return true;
            }
            has_new_entries |= !message.entries.is_empty();
            let has_new_commit = message.commit > follower.told;
            let earlier = follower.keep_waiting(std::mem::take(message), now);
            if let Some(waiting) = &mut follower.turn.waiting
                && has_new_commit
                && !is_busy
            {
                waiting.until = waiting.until.min(now + AFTER_OWN_WORK);
            }
            earlier.map(|earlier| *message = earlier).is_some()
        });
        let fast_needed = if has_new_entries { voters.ids().len() / 2 } else { 0 };
        self.end_waiting(fast_needed, messages);
    }

    /// Moves waiting appends to `messages`: first all that are due, then the oldest, until
    /// `fast_needed` of them go to fast followers. On a tie, the fastest follower comes first.
    pub(super) fn end_waiting(&mut self, mut fast_needed: usize, messages: &mut Vec<Message>) {
        let (may_hold, now, progresses) = (self.may_hold_back(), self.now, self.node.raft.prs());
        loop {
            let waiting = self.pacing.followers.iter_mut().filter_map(|(id, follower)| {
                let (progress, index) =
                    (progresses.get(*id)?, follower.turn.waiting.as_ref()?.append.index);
                let can_wait = may_hold && !follower.is_due(progress, now);
                let order = (can_wait, index, follower.turn.answer_time);
                Some((order, follower.turn.is_fast(progress), follower))
            });
            let Some(((can_wait, ..), is_fast, follower)) = waiting.min_by_key(|it| it.0) else {
                return;
            };
            if can_wait && fast_needed == 0 {
                return;
            }
            fast_needed = fast_needed.saturating_sub(usize::from(is_fast));
            messages.extend(follower.turn.waiting.take().map(|waiting| waiting.append));
        }
    }
}
