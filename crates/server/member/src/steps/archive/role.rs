//! Decides whether this member writes the archive.
//!
//! The members with an archive are ranked: first the leader, then the others by ascending ID. A
//! member writes if no member of a higher rank is able to. Two members may both write for a while,
//! which does no harm, because their committed entries are identical.

use std::time::Instant;

use archive::HistoryId;
use membership::Member;
use types::NodeId;

use crate::message::{PeerArchive, Query};
use crate::options::archive::ArchivePace;
use crate::steps::asker::{Asker, Round};
use crate::steps::handles::ArchiveHandles;

#[derive(Default)]
pub(super) struct Role {
    pub(super) is_writer: bool,
    /// The history (archived stretch of the log) that another member reported writing at the last
    /// poll. The `Archive` step takes the value and remembers it, in case this member takes over.
    pub(super) seen_history: Option<HistoryId>,
    leader: Option<NodeId>,
    /// Whether a follower must write in place of the leader, because the leader has no archive or
    /// could not write it at the last poll.
    needs_deputy: bool,
    polled_at: Option<Instant>,
    poll: Option<Round<PeerArchive>>,
}

impl Role {
    /// Updates `is_writer`, and polls the members that take precedence as writers: the leader and
    /// the members with lower IDs. Returns when to call again. The caller must also call when the
    /// leader changes or a response arrives.
    pub(super) fn decide(
        &mut self,
        shared: &ArchiveHandles,
        asker: &Asker,
        pace: &ArchivePace,
    ) -> Instant {
        let now = shared.clock.now();
        // While there is no leader, nothing changes: the member that was writing continues to
        // archive the entries that it has applied.
        let Some(leader) = shared.raft.view().leader else { return now + pace.poll_interval };
        let archives = |id| shared.releases.of(id).is_some_and(|release| release.archives());

        // The leader takes precedence over all other members, so it writes without asking them.
        if leader == shared.local {
            *self = Self { is_writer: true, leader: Some(leader), ..Self::default() };
            return now + pace.poll_interval;
        }

        // The last poll says nothing about a new leader. If the new leader has an archive
        // configured, assume that it writes, until the next poll shows otherwise.
        if self.leader.replace(leader) != Some(leader) {
            self.needs_deputy = !archives(leader);
            self.is_writer &= self.needs_deputy;
            self.polled_at = None;
            self.poll = None;
        }

        if let Some(responses) = self.poll.as_mut().and_then(Round::take_responses) {
            self.poll = None;
            self.evaluate(leader, &responses);
        }

        // If the leader writes the archive and crashes, this member notices through the election.
        // If a follower writes in the leader's place and crashes, only a poll reveals the crash. So
        // polls are more frequent while a follower has to write.
        let interval = if self.needs_deputy { pace.backoff } else { pace.poll_interval };
        if let Some(polled_at) = self.polled_at
            && now < polled_at + interval
        {
            return polled_at + interval;
        }

        // If the last poll still waits for a response, no second poll is started.
        if self.poll.is_none() {
            let members = shared.state.read().machine.membership().members.clone();
            if !members.contains_key(&leader) {
                // A joining member has not applied the membership yet. It would find nobody to ask,
                // and wrongly conclude that it must write.
                return now + pace.backoff;
            }

            let ranks_before = |member: &Member| {
                archives(member.id) && (member.id == leader || member.id < shared.local)
            };
            let peers = members.into_values().filter(ranks_before);
            self.poll = Some(asker.ask_each(peers, pace.backoff, Query::Archive));
            self.polled_at = Some(now);
        }
        now + interval
    }

    fn evaluate(&mut self, leader: NodeId, responses: &[(NodeId, Option<PeerArchive>)]) {
        // A follower that has not responded counts as unable to write the archive. A leader that
        // has not responded still counts as able, because raft will replace it if it is really
        // gone. A response is also `None` if it was malformed, or if this member has no raft
        // connection to the peer.
        let able = responses.iter().filter(|(id, response)| match response {
            Some(status) => !status.is_failing,
            None => *id == leader,
        });
        self.needs_deputy = able.clone().all(|(id, _)| *id != leader);
        let was_writer = std::mem::replace(&mut self.is_writer, able.count() == 0);

        // A member that goes on writing knows its own history. Any other member notes the history
        // of the current writer, in case it takes over.
        let writers = responses.iter().filter_map(|(_, response)| *response);
        let best = writers
            .filter(|status| status.history.is_some())
            .min_by_key(|status| status.is_failing);
        let stays_writer = was_writer && self.is_writer;
        self.seen_history =
            if stays_writer { None } else { best.and_then(|status| status.history) };
    }
}
