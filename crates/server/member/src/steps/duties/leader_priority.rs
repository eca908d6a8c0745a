//! Lets a follower with a higher `--leader-priority` than its leader ask for the leadership.
//!
//! Once per election timeout, the follower checks whether it is fit to lead. It asks for the
//! leadership after a number of successful checks in a row.

use std::time::Instant;

use consensus::Input;
use joining::Presence;
use proto::etcdserverpb::AlarmType;
use types::{LogIndex, NodeId, Term};

use super::timer::Timer;
use crate::host::Host;
use crate::steps::asker::{Asker, Round};
use crate::steps::handles::DutiesHandles;

/// A follower asks for the leadership after it has been fit to lead in this many checks in a row.
/// The number doubles with each request, up to `CHECKS_MAX`, so that a member that cannot keep the
/// leadership rarely disturbs the cluster. The number is reset after the member has led for
/// `CHECKS_MAX` election timeouts.
const CHECKS_MIN: u32 = 10;
const CHECKS_MAX: u32 = 640;

pub(super) struct LeaderPriority {
    timer: Timer,
    round: Option<Round<Presence>>,
    leadership: (Term, Option<NodeId>),
    /// The higher of the leader's and this member's commit index at the previous check. To be fit
    /// to lead, this member must have applied that index by the next check.
    committed: LogIndex,
    /// On a follower: in how many checks in a row it was fit to lead. On the leader: for how many
    /// election timeouts it has led. Reset when the term or the leader changes.
    checks: u32,
    required: u32,
}

impl LeaderPriority {
    pub(super) fn new(shared: &DutiesHandles) -> Self {
        let timer = Timer::start(shared.options.timing.election_timeout(), shared.clock.now());
        Self {
            timer,
            round: None,
            leadership: (Term(0), None),
            committed: LogIndex(0),
            checks: 0,
            required: CHECKS_MIN,
        }
    }

    /// Returns the time of the next check, unless one is under way.
    pub(super) fn run(
        &mut self,
        shared: &DutiesHandles,
        asker: &Asker,
        host: &dyn Host,
    ) -> Option<Instant> {
        // The checks so far compared this member with the previous leader, so they do not count for
        // a new leader or term.
        let view = shared.raft.view();
        let leadership = (view.term, view.leader);
        if std::mem::replace(&mut self.leadership, leadership) != leadership {
            self.checks = 0;
            self.round = None;
        }

        if let Some(round) = &mut self.round {
            let voters = round.take_responses()?;
            self.round = None;
            self.check(shared, &voters, host);
        }

        if self.timer.fires(shared.clock.now()) {
            if !view.is_leader {
                let voters: Vec<_> = shared.summary.membership().voters().cloned().collect();
                self.round = Some(asker.ask_presence(shared, voters));
                return None;
            }

            // A member that has kept the leadership for long no longer needs to back off.
            self.checks = self.checks.saturating_add(1);
            if self.checks >= CHECKS_MAX {
                self.required = CHECKS_MIN;
            }
        }
        Some(self.timer.ends())
    }

    fn check(
        &mut self,
        shared: &DutiesHandles,
        voters: &[(NodeId, Option<Presence>)],
        host: &dyn Host,
    ) {
        let of = |id| {
            let (_, presence) = voters.iter().find(|(voter, _)| *voter == id)?;
            presence.as_ref()
        };
        // Reading the flag clears it. It is read before the early return, so that a slow write
        // counts only against the check that follows it.
        let was_slow = shared.raft.take_disk_lagged();
        // The priorities cannot be compared if there is no leader, if the leader or this member has
        // not responded, or if this member is a learner and so was not asked.
        let Some((own, leader)) = of(shared.local).zip(shared.raft.view().leader.and_then(of))
        else {
            self.checks = 0;
            return;
        };

        // This member keeps up if it has applied what was committed at the previous check. A leader
        // that runs Go's etcd does not report its commit index, so the higher of the leader's and
        // this member's own commit index is used.
        let committed = leader.committed.max(own.committed);
        let keeps_up = shared.state.applied() >= std::mem::replace(&mut self.committed, committed);

        let is_good = own.priority > leader.priority
            && keeps_up
            && !was_slow
            && !own.is_stopping
            && is_well_connected(shared, own, leader)
            // During a CORRUPT alarm, this member may have the corrupt data. As the leader, it
            // could spread that data to the others through snapshots.
            && !shared.state.read().machine.alarms().iter().any(|it| it.alarm() == AlarmType::Corrupt);
        self.checks = if is_good { self.checks + 1 } else { 0 };

        // If another voter has an even higher priority, wait twice as long, so that the other voter
        // can ask first.
        let is_outranked = voters
            .iter()
            .flat_map(|(_, presence)| presence)
            .any(|other| other.priority > own.priority);
        let factor = if is_outranked { 2 } else { 1 };
        if self.checks >= self.required * factor {
            tracing::info!(
                priority = own.priority,
                "leader-priority" = leader.priority,
                "requesting leadership"
            );
            host.send(Input::TransferLeader(shared.local).into());

            // Back off, in case this member cannot keep the leadership.
            self.checks = 0;
            self.required = CHECKS_MAX.min(2 * self.required);
        }
    }
}

/// Whether this member is connected to a majority of the voters, and to every member that the
/// leader is connected to. Otherwise, making this member the leader would cut off a member.
fn is_well_connected(shared: &DutiesHandles, own: &Presence, leader: &Presence) -> bool {
    let membership = shared.summary.membership();
    let reached = membership.voters().filter(|voter| own.reaches(voter.id)).count();
    let has_majority = 2 * reached > membership.voters().count();

    let mut served = leader.connected.iter().filter(|id| membership.members.contains_key(id));
    has_majority && served.all(|id| own.reaches(*id))
}
