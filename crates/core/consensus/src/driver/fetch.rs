//! Evicts applied entries from memory, and fetches them from disk for lagging followers.
//!
//! Owns:       which followers wait for such a read.
//! Invariants: only entries that are applied and durable are evicted, so none is overwritten; an
//!             entry from the files is sent only if it has the term that the log remembers.
//! Source:     docs/decisions/0066.

use super::*;
use crate::{Fetch, ProgressState};

/// The in-memory tail may grow by this factor for a follower that is connected but slow. Otherwise,
/// under full load, every brief lag would cause WAL reads.
const SLOW_FOLLOWER_TAILS: u64 = 8;

impl Driver {
    pub(super) fn evict(&mut self) {
        let (applied, tail_bytes) = (self.apply.applied(), self.limits.tail_bytes);
        let mut last = self.node.log().index_leaving_before(applied, tail_bytes);
        if last <= self.node.log().last_evicted() {
            return;
        }
        if self.node.leads() {
            let followers =
                self.node.peers().filter(|(_, it)| it.state == ProgressState::Replicate);
            let sent = followers.map(|(_, it)| LogIndex(it.next.0 - 1)).min();
            if let Some(sent) = sent.filter(|sent| *sent < last) {
                let most = tail_bytes.saturating_mul(SLOW_FOLLOWER_TAILS);
                last = sent.max(self.node.log().index_leaving_before(applied, most));
            }
        }
        self.node.log_mut().evict(last, tail_bytes / 16);
    }

    /// Requests the entries that raft did not find in memory.
    pub(super) fn ask_for_entries(&mut self) {
        let RoleState::Leader(leader) = &mut self.role else { return };
        if !self.node.log().take_missed() {
            return;
        }
        let log = self.node.log();
        let is_evicted = |next| (log.first()..=log.last_evicted()).contains(&next);
        let behind: BTreeMap<NodeId, LogIndex> = self
            .node
            .peers()
            .filter(|(id, it)| !self.node.is_paused(*id) && is_evicted(it.next))
            .map(|(id, it)| (id, it.next))
            .collect();
        for (to, first) in behind {
            if leader.fetching.insert(to) {
                let last = log.end_of_chunk(first, self.limits.tail_bytes);
                let settled = self.node.term_at(self.apply.applied());
                self.effects.push(Effect::Fetch(Fetch { to, first, last, settled }));
            }
        }
    }

    pub(super) fn fetched(&mut self, fetch: Fetch, entries: Vec<Entry>) {
        let Fetch { to, first, last, .. } = fetch;
        let RoleState::Leader(leader) = &mut self.role else { return };
        leader.fetching.remove(&to);
        if !self.node.has_member(to) {
            return;
        }
        let has_right_term = |entry: &Entry| {
            let index = LogIndex(entry.index);
            let is_compacted = index < self.node.first_index();
            is_compacted || self.node.term_at(index) == Term(entry.term)
        };
        let is_complete = entries.iter().map(|entry| entry.index).eq(first.0..=last.0);
        if is_complete && entries.iter().all(has_right_term) {
            self.node.send_appends(to, entries);
        } else {
            // Raft sends a snapshot in place of compacted entries.
            self.node.log_mut().compact(last);
            self.node.send_appends(to, Vec::new());
        }
    }
}
