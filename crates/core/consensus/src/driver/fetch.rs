//! Evicts applied entries from memory, and fetches them from disk for lagging followers.
//!
//! The *tail* is the newest applied entries, which stay in memory up to `ByteLimits::tail_bytes`.
//!
//! Owns:       the set of followers that wait for a fetch.
//! Invariants: only entries that are applied and durable are evicted, so no evicted entry is ever
//!             overwritten; a fetched entry is sent only if it has the term that the log remembers.
//! Source:     docs/decisions/0066.

use super::*;
use crate::{Fetch, ProgressState};

/// For a follower that is connected but slow, the applied entries in memory may grow to this
/// multiple of `ByteLimits::tail_bytes`. Otherwise, under full load, every brief lag of a follower
/// would make the leader read entries back from the WAL.
const SLOW_FOLLOWER_TAILS: u64 = 8;

/// The log remembers the byte offsets of some evicted entries, to estimate the size of a range.
/// It records roughly this many offsets per `tail_bytes` of evicted data.
const OFFSETS_PER_TAIL: u64 = 16;

impl Driver {
    /// Drops applied entries from memory, except for the newest (roughly `ByteLimits::tail_bytes`),
    /// which followers may still need.
    pub(super) fn evict(&mut self) {
        let applied = self.apply.applied();
        let tail_bytes = self.limits.tail_bytes;
        let mut last = self.node.log().index_leaving_before(applied, tail_bytes);
        if last <= self.node.log().last_evicted() {
            return;
        }

        // Keep the entries that the slowest replicating follower has not been sent yet, up to a
        // limit. Otherwise they would have to be read back from the WAL.
        if self.node.leads() {
            let followers = self
                .node
                .peers()
                .filter(|(_, progress)| progress.state == ProgressState::Replicate);
            let sent = followers.map(|(_, progress)| LogIndex(progress.next.0 - 1)).min();
            if let Some(sent) = sent
                && sent < last
            {
                let tail_max_bytes = tail_bytes.saturating_mul(SLOW_FOLLOWER_TAILS);
                last = sent.max(self.node.log().index_leaving_before(applied, tail_max_bytes));
            }
        }

        self.node.log_mut().evict(last, tail_bytes / OFFSETS_PER_TAIL);
    }

    /// Asks the caller to read entries from the WAL, if raft tried to send a follower entries that
    /// are no longer in memory.
    pub(super) fn ask_for_entries(&mut self) {
        let RoleState::Leader(leader) = &mut self.role else { return };
        if !self.node.log().take_missed() {
            return;
        }

        // The log does not record which follower needed the entries, so find the followers that
        // can take an append and whose next entry is evicted.
        let log = self.node.log();
        let is_evicted = |next| (log.first()..=log.last_evicted()).contains(&next);
        let behind: BTreeMap<NodeId, LogIndex> = self
            .node
            .peers()
            .filter(|(id, progress)| !self.node.is_paused(*id) && is_evicted(progress.next))
            .map(|(id, progress)| (id, progress.next))
            .collect();

        // Each follower has at most one fetch pending, which reads roughly `tail_bytes` of entries.
        for (to, first) in behind {
            // `insert` marks the fetch as pending, and returns false if one was pending already.
            if leader.fetching.insert(to) {
                let last = log.end_of_chunk(first, self.limits.tail_bytes);
                let settled = self.node.term_at(self.apply.applied());
                self.effects.push(Effect::Fetch(Fetch { to, first, last, settled }));
            }
        }
    }

    /// Sends a follower the entries that the caller has read from the WAL.
    pub(super) fn fetched(&mut self, fetch: Fetch, entries: Vec<Entry>) {
        // This member may have lost its leadership during the read. The entries are then dropped.
        let Fetch { to, first, last, .. } = fetch;
        let RoleState::Leader(leader) = &mut self.role else { return };
        leader.fetching.remove(&to);
        // The follower may have been removed during the read, and raft-rs panics on an append to
        // a member that it does not know.
        if !self.node.has_member(to) {
            return;
        }

        // The WAL also holds stale entries that a later leader overwrote. A stale entry has the
        // same index as its replacement, so it can be recognised only by its term.
        let has_right_term = |entry: &Entry| {
            let index = LogIndex(entry.index);
            // An entry that was compacted during the read has no term to compare. It is harmless,
            // because raft sends no entry from before the start of its log.
            let is_compacted = index < self.node.first_index();
            is_compacted || self.node.term_at(index) == Term(entry.term)
        };
        let is_complete = entries.iter().map(|entry| entry.index).eq(first.0..=last.0);
        if is_complete && entries.iter().all(has_right_term) {
            self.node.send_appends(to, entries);
        } else {
            // The WAL did not yield the right entries. Drop the requested range from the log, so
            // that raft sends the follower a snapshot instead.
            self.node.log_mut().compact(last);
            self.node.send_appends(to, Vec::new());
        }
    }
}
