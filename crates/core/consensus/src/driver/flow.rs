//! Byte limits for appends and pending entries, which raft-rs limits only by count.
//!
//! Invariants: a merged append is no larger than an append that raft-rs may make, and its entries
//!             continue from its `index` field without a gap.
//! Source:     internals/raft-library.md 3 and 4 (trap 11).

use super::*;
use proto::raftpb::MessageType;
use types::limits::{RAFT_INFLIGHT_MAX, RAFT_MESSAGE_SIZE_MAX_BYTES};

/// Collects messages, and merges the appends to each follower. raft-rs makes an append for each
/// forwarded proposal and each new commit index, and the follower would respond to each of them.
#[derive(Default)]
pub(super) struct Outbox {
    pub(super) messages: Vec<Message>,
    last_appends: Vec<LastAppend>,
}

struct LastAppend {
    to: u64,
    /// The position of the append in `messages`.
    position: usize,
    bytes: u64,
}

impl Outbox {
    pub(super) fn push(&mut self, message: Message) {
        if message.message_type == MessageType::App {
            let bytes = entry_bytes(&message);
            let new = LastAppend { to: message.to, position: self.messages.len(), bytes };
            match self.last_appends.iter_mut().find(|last| last.to == message.to) {
                // An append without data adds no bytes, so it is merged even into a full append.
                Some(last)
                    if (last.bytes + bytes <= RAFT_MESSAGE_SIZE_MAX_BYTES || bytes == 0)
                        && continues(&self.messages[last.position], &message) =>
                {
                    merge(&mut self.messages[last.position], message);
                    last.bytes += bytes;
                    return;
                }
                // Later appends can only be merged into the newest append to this follower.
                Some(last) => *last = new,
                None => self.last_appends.push(new),
            }
        }

        self.messages.push(message);
    }
}

/// Merges the append `later` into `earlier`. The entries of `later` must directly follow those of
/// `earlier`; see [`continues`].
fn merge(earlier: &mut Message, mut later: Message) {
    earlier.entries.append(&mut later.entries);
    earlier.commit = later.commit;
}

fn entry_bytes(append: &Message) -> u64 {
    append.entries.iter().map(|entry| entry.data.len() as u64).sum()
}

/// Whether the entries of `later` directly follow those of `earlier`.
fn continues(earlier: &Message, later: &Message) -> bool {
    earlier.term == later.term && earlier.index + earlier.entries.len() as u64 == later.index
}

impl Driver {
    /// Replaces the default limits. They may differ between members.
    pub fn set_limits(&mut self, limits: ByteLimits) {
        self.limits = limits;
    }

    /// Sets how many appends each follower may leave unacknowledged. raft-rs limits only the number
    /// of appends in flight, so the byte limit `ByteLimits::in_flight_bytes` is converted to a
    /// number. If all entries that a follower lacks fit within the byte limit, the follower gets
    /// the default, `RAFT_INFLIGHT_MAX`. Otherwise it gets as many full-size appends as fit within
    /// the byte limit.
    pub(super) fn limit_appends_in_flight(&mut self) {
        let RoleState::Leader(leader) = &mut self.role else { return };
        let bytes_max = self.limits.in_flight_bytes;
        let reduced_max = usize::try_from(bytes_max / RAFT_MESSAGE_SIZE_MAX_BYTES)
            .map_or(RAFT_INFLIGHT_MAX, |appends| appends.clamp(1, RAFT_INFLIGHT_MAX));

        // Find the followers that are far behind, and those that have just caught up.
        let mut changed = Vec::new();
        for (id, progress) in self.node.peers() {
            let is_behind = self.node.log().bytes_after(progress.matched) > bytes_max;
            // A follower that stays behind gets its limit set again on each call, because raft-rs
            // may have recreated the follower's progress with the default limit.
            if is_behind || leader.far_behind.contains(&id) {
                changed.push((id, is_behind));
            }
        }

        leader.far_behind.clear();
        for (id, is_behind) in changed {
            let appends_max = if is_behind { reduced_max } else { RAFT_INFLIGHT_MAX };
            self.node.limit_appends_in_flight(id, appends_max);
            if is_behind {
                leader.far_behind.push(id);
            }
        }
    }

    /// Whether the backlog of uncommitted or unapplied entries is too large to accept client
    /// proposals.
    pub(super) fn is_backlog_full(&self) -> bool {
        self.node.log().bytes_after(self.apply.applied()) > self.limits.backlog_bytes
    }

    /// Whether a follower has so many committed but unapplied entries that it must refuse appends.
    /// Uncommitted entries do not count, because the follower may need further appends before it
    /// can commit and apply them. If it refused those appends, its backlog would never shrink.
    pub(super) fn is_apply_far_behind(&self) -> bool {
        let log = self.node.log();
        let uncommitted = log.bytes_after(self.committed());
        log.bytes_after(self.apply.applied()) > self.limits.backlog_bytes + uncommitted
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_consecutive_appends_with_the_same_recipient_and_term_are_merged() {
        let append = |(to, term, index, count): (u64, u64, u64, u64)| {
            let entries = (1..=count).map(|n| Entry { index: index + n, ..Entry::default() });
            let (message_type, entries) = (MessageType::App, entries.collect());
            Message { message_type, to, term, index, entries, ..Message::default() }
        };
        for (given, expected) in [
            (vec![(2, 1, 5, 1), (3, 1, 5, 1), (2, 1, 6, 2)], vec![(2, 1, 5, 3), (3, 1, 5, 1)]),
            (vec![(2, 1, 5, 0), (2, 1, 5, 2), (2, 1, 7, 0)], vec![(2, 1, 5, 2)]),
            // A rejection has moved the follower back.
            (vec![(2, 1, 9, 0), (2, 1, 4, 2), (2, 1, 6, 1)], vec![(2, 1, 9, 0), (2, 1, 4, 3)]),
            (vec![(2, 1, 5, 1), (2, 2, 6, 1)], vec![(2, 1, 5, 1), (2, 2, 6, 1)]),
        ] {
            let mut outbox = Outbox::default();
            given.into_iter().for_each(|message| outbox.push(append(message)));
            assert_eq!(outbox.messages, expected.into_iter().map(append).collect::<Vec<_>>());
        }
    }
}
