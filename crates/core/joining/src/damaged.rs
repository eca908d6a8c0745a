//! A member whose files can be neither opened nor repaired. It keeps them until the cluster works
//! without it, because they may be the last copy.

use crate::lost_majority::LostMajority;
use crate::protocol::{Listed, Reply, Round, State};
use crate::resident::{Action, Ending, Resident};

/// The state of such a member.
pub struct Damaged {
    /// It has a new ID, because the old one may be unreadable.
    pub resident: Resident,
    /// Why the files cannot be opened.
    pub error: String,
    /// The last entry that a recovery from them would have, if one is possible.
    pub salvageable: Option<u64>,
}

impl Damaged {
    /// Responds to another member.
    #[must_use]
    pub fn reply(&self) -> Reply {
        let (listed, obstacle) = (Listed::new(), Some(self.describe()));
        let state = State::Empty { listed, is_standby: false, has_archive: false, obstacle };
        Reply { from: self.resident.own.clone(), plan: None, state }
    }

    /// Ends a round. The result is never [`Action::Run`].
    #[must_use]
    pub fn decide(&self, round: &Round) -> Action {
        let led = || {
            round.values().flatten().filter(|it| it.active().is_some_and(|it| it.leader.is_some()))
        };
        let is_healthy = led().filter_map(Reply::active).any(|it| it.has_quorum_in(led()));
        let replaced = is_healthy.then_some(Ending::SetAside("the data is damaged"));
        if let Some(ending) = replaced.or(self.resident.discarded()) {
            return Action::End(ending);
        }
        let (damage, mut replies) = (self.describe(), round.values().flatten());
        match LostMajority::find(&self.reply(), round) {
            Some(lost) => Action::Wait(format!("{damage}, and {lost}")),
            None if replies.any(|it| it.running().is_some_and(|it| !it.voters.is_empty())) => {
                Action::Wait(format!(
                    "{damage}; it is replaced once the other members have a quorum"
                ))
            }
            None if self.salvageable.is_none() => Action::Wait(self.last_resort(round)),
            None => self.resident.recover_or_wait(Ending::Salvage, &self.last_resort(round)),
        }
    }

    fn describe(&self) -> String {
        format!("the data is damaged ({})", self.error)
    }

    fn last_resort(&self, round: &Round) -> String {
        let is_damaged =
            |it: &&Reply| matches!(&it.state, State::Empty { listed, .. } if listed.is_empty());
        let (id, others) = (self.resident.own.id, round.values().flatten().filter(is_damaged));
        let others: String = others.map(|it| format!(",{}", it.from.id)).collect();
        let salvage = self.salvageable.map(|index| {
            format!("--recover-from={id} to keep the data up to entry {index}, or with ")
        });
        format!(
            "{}. If no other member has better data, restart with {}--set-aside={id}{others} to restore a backup or start empty",
            self.describe(),
            salvage.unwrap_or_default()
        )
    }
}
