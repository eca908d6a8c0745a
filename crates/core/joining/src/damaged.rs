//! A member whose files can be neither opened nor repaired. It keeps them until the cluster works
//! without it, because they may be the last copy.

use types::{LogIndex, NodeId};

use crate::newcomer::failures;
use crate::protocol::{Hello, Listed, Reply, Round, State};
use crate::recovery::LostMajority;
use crate::resident::{Action, Ending, Resident};

/// For this many rounds, an unlisted member with data can still prevent a recovery.
const LISTEN_ROUNDS: u32 = 6;

/// The state of such a member.
pub struct Damaged {
    resident: Resident,
    last_id: Option<NodeId>,
    description: String,
    salvageable: Option<LogIndex>,
    rounds: u32,
}

impl Damaged {
    /// Creates the state. `resident` has a new ID, because `last_id` may be unknown.
    /// `salvageable` is the last entry that a recovery would have, or 0.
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

    /// Ends a round. The result is never [`Action::Run`].
    pub fn decide(&mut self, round: &Round) -> Action {
        let replies = || round.values().flatten();
        replies()
            .filter_map(Reply::active)
            .flat_map(|it| &it.voters)
            .for_each(|it| self.resident.ask_next(it));
        let led = || replies().filter(|it| it.active().is_some_and(|it| it.leader.is_some()));
        let is_healthy = led().filter_map(Reply::active).any(|it| it.has_quorum_in(led()));
        let is_removed = self
            .last_id
            .is_some_and(|id| led().filter_map(Reply::active).any(|it| it.removed.contains(&id)));
        if is_healthy && is_removed {
            return Action::End(Ending::Removed);
        }
        if is_healthy {
            return Action::End(Ending::SetAside("the data is damaged"));
        }
        if self.resident.is_discarded() {
            return Action::End(Ending::DISCARDED);
        }

        let (damage, failures) = (&self.description, failures(round));
        let has_others = replies().filter_map(Reply::running).any(|it| !it.voters.is_empty());
        let lost = LostMajority::find(&self.describe(), round);
        let offer = lost.as_ref().and_then(|lost| lost.survivors.offer());
        let reason = match lost {
            Some(lost) => format!("{damage}, and {lost}"),
            None if has_others || self.rounds <= LISTEN_ROUNDS => {
                return Action::Wait(format!(
                    "{damage}; it is replaced once the other members have a quorum{failures}"
                ));
            }
            None => format!("{damage}{failures}. {}", self.last_resort(round)),
        };
        match self.salvageable {
            Some(_) => self.resident.recover_or_wait(Ending::Salvage, &reason, offer),
            None => Action::Wait(reason),
        }
    }

    fn describe(&self) -> Reply {
        let (listed, obstacle, salvageable) =
            (Listed::new(), Some(self.description.clone()), self.salvageable);
        let state =
            State::Empty { listed, is_standby: false, has_archive: false, obstacle, salvageable };
        Reply { from: self.resident.own.clone(), plan: None, state }
    }

    fn last_resort(&self, round: &Round) -> String {
        let (id, others) =
            (self.resident.own.id, round.values().flatten().filter(|it| it.is_damaged()));
        let others: String = others.map(|it| format!(",{}", it.from.id)).collect();
        let salvage = self.salvageable.map(|index| {
            format!("--recover-from={id} to keep the data up to entry {index}, or with ")
        });
        format!(
            "If no other member has better data, restart with {}--set-aside={id}{others} to restore a backup or start empty",
            salvage.unwrap_or_default()
        )
    }
}
