//! A member whose files can be neither opened nor repaired. The files may be the last copy of the
//! data, so the member keeps them until the other members have a quorum without it.

use types::{LogIndex, NodeId};

use crate::newcomer::failures;
use crate::protocol::{Hello, Listed, Reply, Round, State};
use crate::recovery::LostMajority;
use crate::resident::{Action, Ending, Resident};

/// How many rounds of hellos this member waits before it assumes that no member has intact data.
/// This member cannot ask a member that is missing from `--initial-cluster`, so it must give that
/// member time to send a hello of its own.
const LISTEN_ROUNDS: u32 = 6;

/// The state of a member whose files can be neither opened nor repaired. The member asks the others
/// until it may give up its files and rejoin, or until the operator decides what to do.
pub struct Damaged {
    resident: Resident,
    last_id: Option<NodeId>,
    description: String,
    salvageable: Option<LogIndex>,
    rounds: u32,
}

impl Damaged {
    /// Creates the state. The member's ID may be unreadable, so `resident` has a new ID. `last_id`
    /// is the ID that the data had when it was last opened, if that is known. `salvageable` is the
    /// last log index that a recovery from the corrupt files would keep, or 0 if no recovery is
    /// possible.
    #[must_use]
    pub fn new(
        resident: Resident,
        last_id: Option<NodeId>,
        error: &str,
        salvageable: LogIndex,
    ) -> Self {
        let salvageable = (salvageable > LogIndex(0)).then_some(salvageable);
        Self {
            resident,
            last_id,
            description: format!("the data is damaged ({error})"),
            salvageable,
            rounds: 0,
        }
    }

    /// Responds to another member.
    pub fn reply(&mut self, hello: &Hello) -> Reply {
        self.resident.ask_next(&hello.from);
        self.describe()
    }

    /// Returns the next hello, and its receivers.
    pub fn begin_round(&mut self) -> (Hello, Listed) {
        self.rounds = self.rounds.saturating_add(1);
        self.resident.begin_round()
    }

    /// Decides what to do after the replies to one hello. The result is never [`Action::Run`].
    pub fn decide(&mut self, round: &Round) -> Action {
        let replies = || round.values().flatten();

        // Ask the cluster's voters in the next round, because `--initial-cluster` may lack them.
        for voter in replies().filter_map(Reply::active).flat_map(|state| &state.voters) {
            self.resident.ask_next(voter);
        }

        // The corrupt files are not needed once a quorum of the other members follows a leader.
        let led =
            || replies().filter(|reply| reply.active().is_some_and(|state| state.leader.is_some()));
        let is_healthy = led().filter_map(Reply::active).any(|state| state.has_quorum_in(led()));
        let is_removed = self.last_id.is_some_and(|id| {
            led().filter_map(Reply::active).any(|state| state.removed.contains(&id))
        });
        if is_healthy && is_removed {
            return Action::End(Ending::Removed);
        }
        if is_healthy {
            return Action::End(Ending::SetAside("the data is damaged"));
        }

        // The other members have no quorum with a leader, so the corrupt files may be the last
        // copy. They are given up only if the operator names this member in `--set-aside`.
        if self.resident.is_discarded() {
            return Action::End(Ending::DISCARDED);
        }

        let damage = &self.description;
        let failures = failures(round);
        let has_others = replies().filter_map(Reply::running).any(|state| !state.voters.is_empty());
        let lost = LostMajority::find(&self.describe(), round);
        let offer = lost.as_ref().and_then(|lost| lost.survivors.offer());

        let reason = match lost {
            Some(lost) => format!("{damage}, and {lost}"),
            // Members with intact data may still form a quorum, or have yet to say hello.
            None if has_others || self.rounds <= LISTEN_ROUNDS => {
                return Action::Wait(format!(
                    "{damage}; it is replaced once the other members have a quorum{failures}"
                ));
            }
            // This member has listened long enough, and no responder has data that names a voter.
            None => format!("{damage}{failures}. {}", self.last_resort(round)),
        };

        match self.salvageable {
            Some(_) => self.resident.recover_or_wait(Ending::Salvage, &reason, offer),
            // Nothing can be recovered from these files, so `--recover-from` has no effect here.
            None => Action::Wait(reason),
        }
    }

    fn describe(&self) -> Reply {
        // This member replies like an empty member, but reports an empty `--initial-cluster`. The
        // other members recognise a damaged member by the empty list, and then do not bootstrap a
        // new cluster.
        let listed = Listed::new();
        let obstacle = Some(self.description.clone());
        let salvageable = self.salvageable;
        let state =
            State::Empty { listed, is_standby: false, has_archive: false, obstacle, salvageable };
        Reply { from: self.resident.own.clone(), plan: None, state }
    }

    /// Names the operator's choices when no member with intact data responds.
    fn last_resort(&self, round: &Round) -> String {
        let id = self.resident.own.id;
        let others = round.values().flatten().filter(|reply| reply.is_damaged());
        let others: String = others.map(|reply| format!(",{}", reply.from.id)).collect();
        let salvage = self.salvageable.map(|index| {
            format!("--recover-from={id} to keep the data up to entry {index}, or with ")
        });

        format!(
            "If no other member has better data, restart with {}--set-aside={id}{others} to restore a backup or start empty",
            salvage.unwrap_or_default()
        )
    }
}
