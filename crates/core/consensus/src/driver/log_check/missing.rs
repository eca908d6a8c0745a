//! Tracks committed entries that this member has provably lost, until it has them again.

use super::*;

/// Committed entries that this member had acknowledged but does not have.
pub(super) struct Missing {
    /// The member that reported the missing entries.
    pub(super) from: NodeId,
    /// The last missing entry. A heartbeat does not carry that entry's term. If a heartbeat
    /// reported the loss, this holds the leader's term, which is an upper bound.
    pub(super) end: LogEnd,
    /// The leader's term, if a heartbeat since the last tick had a commit index beyond this
    /// member's log. Such a leader still relies on acknowledgements from before the restart.
    shown_in: Option<Term>,
    /// Ticks since the entries were found missing, or since the last attempt to depose a leader
    /// that relies on the old acknowledgements.
    ticks: usize,
}

impl Driver {
    /// Records that this member had acknowledged the committed entry at `end`, if its log no longer
    /// contains that entry. `shown_in` is the leader's term if the evidence is a heartbeat, and
    /// `None` if it is a reply to this member's query.
    pub(in crate::driver) fn record_missing(
        &mut self,
        from: NodeId,
        end: LogEnd,
        shown_in: Option<Term>,
    ) {
        if self.node.log_end() >= end {
            return;
        }

        let before = self.log_check.missing.take();
        let known = before.as_ref().map_or(LogIndex(0), |missing| missing.end.index);
        let ticks = before.as_ref().map_or(0, |missing| missing.ticks);
        self.log_check.missing = Some(match before {
            // A heartbeat does not contain the exact term of the missing entry, so the earlier
            // record is kept.
            Some(missing) if shown_in.is_some() && end.index <= known => {
                Missing { shown_in, ..missing }
            }
            _ => Missing { from, end, shown_in, ticks },
        });

        // Replies and heartbeats repeat the same evidence, so report only a loss that has grown.
        if end.index > known {
            let first = end.index.min(self.last_index().next());
            self.effects.push(Effect::LostEntries { first, last: end.index });
        }
    }

    /// Reports the missing entries as received again once the log contains them.
    pub(super) fn report_regained(&mut self) {
        let own = self.node.log_end();
        let missing = self.log_check.missing.take_if(|missing| missing.end <= own);
        let given_up = self.log_check.given_up.take_if(|end| *end <= own);
        if let Some(end) = given_up.or(missing.map(|missing| missing.end)) {
            self.effects.push(Effect::RegainedEntries { last: end.index });
        }
    }

    /// Makes a leader that does not understand queries about logs step down, by moving to the next
    /// term. The leader elected after that determines this member's progress anew.
    pub(super) fn depose_leader_if_outdated(&mut self) {
        let Some(missing) = &mut self.log_check.missing else { return };
        missing.ticks += 1;

        // A leader that has handled the query sends no commit index beyond this member's log, even
        // if resending the entries takes long. Then `shown_in` stays empty, and the leader stays.
        let Some(leads_in) = missing.shown_in.take() else { return };

        // A leader that understands the query gets an election timeout to react to it.
        if missing.ticks > self.log_check.timeout && self.node.term() <= leads_in {
            missing.ticks = 0;
            self.node.become_follower(Term(leads_in.0 + 1));
        }
    }
}
