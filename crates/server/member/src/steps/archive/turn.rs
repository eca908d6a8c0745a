//! Decides which member writes the archive: the leader, if it has one. Otherwise it is the member
//! with the lowest ID that has one and can be reached. Two may write for a while, which does no harm.

use std::task::Poll;
use std::time::Instant;

use types::NodeId;

use crate::message::Question;
use crate::options::archive::ArchivePace;
use crate::steps::asker::{Asked, Asker};
use crate::steps::handles::ArchiveHandles;

#[derive(Default)]
pub(super) struct Turn {
    is_ours: bool,
    /// When the members with lower IDs were last asked about, and the answers that are missing.
    asked: Option<(Instant, Vec<Asked<bool>>)>,
    /// Whether an answer has said that one of them is connected.
    has_rival: bool,
}

impl Turn {
    /// Returns whether this member writes, and when to decide again unless the leader changes.
    pub(super) fn decide(
        &mut self,
        shared: &ArchiveHandles,
        asker: &Asker,
        pace: &ArchivePace,
    ) -> (bool, Instant) {
        let (now, view) = (shared.clock.now(), shared.raft.view());
        let archives = |id: NodeId| {
            id == shared.local || shared.releases.of(id).is_some_and(|it| it.archives())
        };
        // Without a leader, the last writer still saves what it has applied.
        if view.leader.is_none_or(archives) {
            (self.is_ours, self.asked) =
                (view.leader.map_or(self.is_ours, |_| view.is_leader), None);
            return (self.is_ours, now + pace.mark_pause);
        }
        self.asked.take_if(|(at, _)| *at + pace.pause <= now);
        let (at, open) = self.asked.get_or_insert_with(|| {
            let state = shared.state.read();
            let lower = state.machine.membership().members.range(..shared.local).map(|(id, _)| *id);
            let ask = |id| asker.ask(|sender| Question::IsConnected(id, sender));
            self.has_rival = false;
            (now, lower.filter(|id| archives(*id)).map(ask).collect())
        });
        open.retain_mut(|asked| {
            let answer = asked.poll();
            self.has_rival |= answer == Poll::Ready(Some(true));
            answer.is_pending()
        });
        if open.is_empty() {
            self.is_ours = !self.has_rival;
        }
        (self.is_ours, *at + pace.pause)
    }
}
