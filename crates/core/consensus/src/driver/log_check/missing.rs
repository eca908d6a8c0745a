//! Tracks committed entries that this member has provably lost, until it has them again.

use super::*;

/// Committed entries that this member had acknowledged but does not have.
pub(super) struct Missing {
    /// The member that reported the missing entries.
    pub(super) from: NodeId,
    /// The term and index of the last missing entry. If the loss was detected from a heartbeat's
    /// commit index, the entry's term is unknown. The leader's term is stored instead, as an upper
    /// bound.
    pub(super) end: LogEnd,
    /// The term of a leader whose heartbeat, since the last tick, had a commit index beyond the end
    /// of this member's log. That leader still believes that this member has all entries that this
    /// member acknowledged before restarting.
    shown_in: Option<Term>,
    /// Ticks since the entries were found missing, or since `depose_leader_if_outdated` last raised
    /// the term.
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

        // A former leader knows only what this member acknowledged during that leader's term. So
        // evidence of a smaller loss must not replace the stored position. For the same index, a
        // reply is better evidence than a heartbeat, which gives only an upper bound for the
        // entry's term.
        let is_reply = shown_in.is_none();
        let is_better = end.index > known || (end.index == known && is_reply);
        self.log_check.missing = Some(match before {
            Some(missing) if !is_better => Missing { shown_in, ..missing },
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
        // `take_if` clears each position that the log has reached. From then on, that position no
        // longer restricts this member's votes or keeps it from campaigning.
        let missing = self.log_check.missing.take_if(|missing| missing.end <= own);
        let given_up = self.log_check.given_up.take_if(|end| *end <= own);
        if let Some(end) = given_up.or(missing.map(|missing| missing.end)) {
            self.effects.push(Effect::RegainedEntries { last: end.index });
        }
    }

    /// Forces a new election if the leader keeps assuming that this member has the lost entries.
    ///
    /// A leader that runs Go's etcd ignores this member's queries about logs, and never resends
    /// entries that were already acknowledged. This member moves to the next term, which makes the
    /// leader step down. The next leader probes this member's log anew.
    pub(super) fn depose_leader_if_outdated(&mut self) {
        let Some(missing) = &mut self.log_check.missing else { return };
        missing.ticks += 1;

        // A leader that has handled this member's query knows of the loss, and sends no commit
        // index beyond this member's log. In that case `shown_in` is `None`, and the leader is not
        // deposed, however long it takes to resend the entries.
        // `take` clears the evidence at every tick, so only a heartbeat since the last tick counts.
        let Some(leads_in) = missing.shown_in.take() else { return };

        // The leader might support the query but not have received it yet, so wait for an election
        // timeout before deposing the leader.
        // If this member is already in a later term than that leader, it need not raise its term.
        if missing.ticks > self.log_check.timeout && self.node.term() <= leads_in {
            missing.ticks = 0;
            self.node.become_follower(Term(leads_in.0 + 1));
        }
    }
}
