//! Answers the questions of members, as `runtime::queries` does with calls to peers.

use member::message::{PeerArchive, Query};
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
    pub(crate) fn ask(&mut self, process: ProcessRun, query: Query) {
        if let Query::IsConnected(learner, _) = query {
            self.promotion_considered(process.id, learner);
        }
        let (delay_us, is_lost) = match &query {
            Query::Presence(peer, _) if peer.id == process.id || self.machines.is_empty() => {
                (100, false)
            }
            Query::Version(peer, _)
            | Query::Presence(peer, _)
            | Query::Members(peer, _)
            | Query::Archive(peer, _)
            | Query::Hash(peer, ..) => {
                let arrivals = self.network.fate(&mut self.rng, (process.id, peer.id), false);
                let timeout_us = u64::try_from(peer.timeout.as_micros()).unwrap_or(u64::MAX);
                arrivals.first().map_or((timeout_us, true), |delay_us| (*delay_us, false))
            }
            Query::OwnHash(_) | Query::IsConnected(..) => (100, false),
        };
        self.schedule.after(delay_us, Event::Query { process, query, is_lost });
    }

    pub(crate) fn query_ends(
        &mut self,
        process: ProcessRun,
        query: Query,
        is_lost: bool,
    ) -> Result<(), Violation> {
        if is_lost || !self.is_alive(process) {
            drop(query);
        } else {
            let (name, has_response) = self.respond_to_query(process.id, query);
            self.stats.add(name, u64::from(has_response));
        }
        self.pass_on_output(process)
    }

    /// Returns the name of the question in the stats, and whether it has an answer.
    fn respond_to_query(&self, from: NodeId, query: Query) -> (&'static str, bool) {
        let reach = |id| {
            let is_cut = self.network.is_cut((from, id)) || self.network.is_cut((id, from));
            self.members.get(&id)?.running.as_deref().filter(|_| !is_cut)
        };
        match query {
            Query::Version(peer, to) => {
                let version = reach(peer.id).map(|it| it.service.shared.announced_version());
                ("versions told", give(to, version))
            }
            Query::Members(peer, to) => {
                let members = reach(peer.id).map(|it| it.state().machine.membership().clone());
                (
                    "member lists told",
                    give(to, members.map(|it| it.members.into_values().collect())),
                )
            }
            Query::Hash(peer, revision, to) => {
                ("hashes told", give(to, reach(peer.id).and_then(|it| hash(it, revision))))
            }
            Query::OwnHash(to) => {
                let own = reach(from).and_then(|it| {
                    let current = it.state().machine.store().current_revision();
                    hash(it, current)
                });
                ("own hashes", give(to, Some(own.ok_or(EtcdError::Unhealthy))))
            }
            Query::Archive(peer, to) => {
                let status = reach(peer.id).map(|it| it.service.shared.archiving.status());
                (
                    "archive states told",
                    give(
                        to,
                        status.map(|it| PeerArchive {
                            is_failing: it.is_failing,
                            history: it.history,
                            unix_ms: it.unix_ms,
                        }),
                    ),
                )
            }
            Query::Presence(peer, to) => {
                ("presences told", give(to, self.presence_at(from, &peer)))
            }
            Query::IsConnected(id, to) => ("connections told", give(to, Some(reach(id).is_some()))),
        }
    }
}

pub(crate) fn give<T>(to: oneshot::Sender<T>, response: Option<T>) -> bool {
    response.is_some_and(|response| to.send(response).is_ok())
}

/// Returns the hash that a member tells its peers; `None` where a real one would wait or fail.
fn hash(running: &Process, revision: Revision) -> Option<HashReply> {
    let (shared, machine) = (&running.service.shared, &running.state().machine);
    shared.compaction_hashes.for_peers(revision).or_else(|| {
        StateNote::of(machine).hash?;
        machine.store().hash_kv(revision, &*shared.state).ok()?.ok()
    })
}
