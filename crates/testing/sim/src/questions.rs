//! Answers the questions of members, as `runtime::questions` does with calls to peers.

use member::message::{PeerArchive, Question};
use mvcc::HashReply;
use tokio::sync::oneshot;
use types::{EtcdError, NodeId, Revision};

use crate::Violation;
use crate::notes::StateNote;
use crate::process::Process;
use crate::schedule::{Event, ProcessRun};
use crate::world::World;

impl World {
    /// Schedules the response to a query, or its timeout if the network loses it.
    pub(crate) fn ask(&mut self, process: ProcessRun, question: Question) {
        if let Question::IsConnected(learner, _) = question {
            self.promotion_considered(process.id, learner);
        }
        let (delay_us, is_lost) = match &question {
            Question::Presence(peer, _) if peer.id == process.id || self.machines.is_empty() => {
                (100, false)
            }
            Question::Version(peer, _)
            | Question::Presence(peer, _)
            | Question::Members(peer, _)
            | Question::Archive(peer, _)
            | Question::Hash(peer, ..) => {
                let arrivals = self.network.fate(&mut self.rng, (process.id, peer.id), false);
                let timeout_us = u64::try_from(peer.timeout.as_micros()).unwrap_or(u64::MAX);
                arrivals.first().map_or((timeout_us, true), |delay_us| (*delay_us, false))
            }
            Question::OwnHash(_) | Question::IsConnected(..) => (100, false),
        };
        self.schedule.after(delay_us, Event::Question { process, question, is_lost });
    }

    pub(crate) fn question_ends(
        &mut self,
        process: ProcessRun,
        question: Question,
        is_lost: bool,
    ) -> Result<(), Violation> {
        if is_lost || !self.is_alive(process) {
            drop(question);
        } else {
            let (name, is_answered) = self.answer_question(process.id, question);
            self.stats.add(name, u64::from(is_answered));
        }
        self.pass_on_output(process)
    }

    /// Returns the name of the question in the stats, and whether it has an answer.
    fn answer_question(&self, from: NodeId, question: Question) -> (&'static str, bool) {
        let reach = |id| {
            let is_cut = self.network.is_cut((from, id)) || self.network.is_cut((id, from));
            self.members.get(&id)?.running.as_deref().filter(|_| !is_cut)
        };
        match question {
            Question::Version(peer, to) => {
                let version = reach(peer.id).map(|it| it.service.shared.announced_version());
                ("versions told", give(to, version))
            }
            Question::Members(peer, to) => {
                let members = reach(peer.id).map(|it| it.state().machine.membership().clone());
                (
                    "member lists told",
                    give(to, members.map(|it| it.members.into_values().collect())),
                )
            }
            Question::Hash(peer, revision, to) => {
                ("hashes told", give(to, reach(peer.id).and_then(|it| hash(it, revision))))
            }
            Question::OwnHash(to) => {
                let own = reach(from).and_then(|it| {
                    let current = it.state().machine.store().current_revision();
                    hash(it, current)
                });
                ("own hashes", give(to, Some(own.ok_or(EtcdError::Unhealthy))))
            }
            Question::Archive(peer, to) => {
                let status = reach(peer.id).map(|it| it.service.shared.archiving.status());
                (
                    "archive states told",
                    give(
                        to,
                        status.map(|it| PeerArchive {
                            is_failing: it.is_failing,
                            history: it.history,
                            unix_ms: Some(it.unix_ms),
                        }),
                    ),
                )
            }
            Question::Presence(peer, to) => {
                ("presences told", give(to, self.presence_at(from, &peer)))
            }
            Question::IsConnected(id, to) => {
                ("connections told", give(to, Some(reach(id).is_some())))
            }
        }
    }
}

pub(crate) fn give<T>(to: oneshot::Sender<T>, answer: Option<T>) -> bool {
    answer.is_some_and(|answer| to.send(answer).is_ok())
}

/// Returns the hash that a member tells its peers; `None` where a real one would wait or fail.
fn hash(running: &Process, revision: Revision) -> Option<HashReply> {
    let (shared, machine) = (&running.service.shared, &running.state().machine);
    shared.compaction_hashes.for_peers(revision).or_else(|| {
        StateNote::of(machine).hash?;
        machine.store().hash_kv(revision, &*shared.state).ok()?.ok()
    })
}
