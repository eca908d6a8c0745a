//! Finds out whether too many voters have lost their data, and names the survivors.

use std::cmp::Reverse;
use std::fmt;

use crate::protocol::{Identity, Reply, Round, Running, State};

/// A cluster that cannot regain a quorum. Its message gives the remedy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LostMajority {
    empty: Vec<String>,
    has_archive: bool,
    choices: String,
}

impl LostMajority {
    pub(crate) fn find(own: &Reply, round: &Round) -> Option<Self> {
        let replies = || round.values().flatten().chain([own]);
        let running = || replies().filter_map(Reply::active);
        let Running { cluster, voters, .. } = running().max_by_key(|it| it.committed)?;
        if running().any(|it| it.leader.is_some() || it.cluster != *cluster) {
            return None;
        }
        let loss = |voter: &Identity| {
            let mut empty = replies().filter(|it| it.running().is_none() && it.plan.is_none());
            let reply =
                empty.find(|it| it.from.id != voter.id && it.from.has_url_in(&voter.peer_urls))?;
            Some(format!("{}{}", voter.name, if reply.is_damaged() { " (damaged)" } else { "" }))
        };
        let empty: Vec<_> = voters.iter().filter_map(loss).collect();
        let choices = recovery_choices(
            replies().filter(|it| it.running().is_none_or(|it| it.fence.is_none())),
        );
        let has_archive =
            replies().any(|it| matches!(it.state, State::Empty { has_archive: true, .. }));
        (2 * empty.len() >= voters.len().max(1)).then_some(Self { empty, has_archive, choices })
    }
}

impl fmt::Display for LostMajority {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            out,
            "the majority has lost its data (empty: {}). Reattach the old volumes, or accept that \
             the latest writes may be lost and restart one survivor: ",
            self.empty.join(", ")
        )?;
        out.write_str(&self.choices)?;
        if self.has_archive {
            out.write_str(". If the survivors were lagging, the archive has newer data: to restore it, empty them too")?;
        }
        Ok(())
    }
}

/// Lists the flag that recovers from each of these members, the most complete first.
pub(crate) fn recovery_choices<'a>(replies: impl Iterator<Item = &'a Reply>) -> String {
    let last_entry = |reply: &Reply| match &reply.state {
        State::Empty { salvageable, .. } => *salvageable,
        State::Running(running) => Some(running.committed),
    };
    let mut survivors: Vec<_> =
        replies.filter_map(|it| Some((last_entry(it)?, it.from.id, &it.from.name))).collect();
    survivors.retain(|(index, ..)| index.0 > 0);
    survivors.sort_by_key(|it| Reverse(*it));
    let choice =
        |(index, id, name)| format!("{name} with --recover-from={id} (commit index {index})");
    survivors.into_iter().map(choice).collect::<Vec<_>>().join(", or ")
}
