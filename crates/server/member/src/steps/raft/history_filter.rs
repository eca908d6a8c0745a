//! Keeps raft from mixing two histories that have the same member and cluster IDs.
//!
//! The IDs follow from the flags. So if a majority loses its data and starts as `new` again, raft
//! would take a returning old member for a member of the new cluster. Therefore each history has a
//! random mark, and each raft message names the sender's mark (see `marker`).
//!
//! Owns:       for how long this member has had no leader; the rivals in `RaftState`.
//! Invariants: it only drops messages, which the network may do too. So raft's guarantees within
//!             one history do not depend on it.
//! Source:     docs/decisions/0039.

use std::collections::BTreeSet;
use std::time::Instant;

use consensus::{Driver, Effect};
use membership::Membership;
use proto::history::Claim;
use proto::raftpb::{Message, MessageType};
use types::NodeId;

use crate::steps::handles::RaftHandles;

/// A member stops for the leader of another history only after this many election timeouts without
/// a leader. By then, its own side would have elected one if it had a quorum.
const STOP_TIMEOUTS: u32 = 3;
/// A peer counts as a rival for this many election timeouts after a message from another history.
/// A candidate repeats its request within two.
const RIVAL_TIMEOUTS: u32 = 3;
/// A peer without a mark is suspect if this member has never seen it start. But this member may
/// just have missed that start, so it trusts the peer after this many election timeouts without a
/// leader.
const SUSPECT_TIMEOUTS: u32 = 15;

/// What to do with a peer's message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Accept,
    Ignore,
    /// Ignore it, and transfer the leadership to this voter, so that a new term begins.
    Transfer(NodeId),
    /// Stop this member. The sender leads another history, and this member's has no quorum.
    Stop,
}

/// Compares this member's history with those of its peers.
pub(super) struct HistoryFilter {
    /// The rivals whose messages await a reply.
    unanswered: BTreeSet<NodeId>,
    /// The Go members because of which this member has transferred its leadership.
    outvoted: BTreeSet<NodeId>,
    /// Since when this member has had no leader; `None` while it has one.
    leaderless_since: Option<Instant>,
    has_had_leader: bool,
}

impl HistoryFilter {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            unanswered: BTreeSet::new(),
            outvoted: BTreeSet::new(),
            leaderless_since: Some(now),
            has_had_leader: false,
        }
    }

    pub(super) fn leader_changed(&mut self, leader: Option<NodeId>, now: Instant) {
        self.leaderless_since = leader.is_none().then_some(now);
        self.has_had_leader |= leader.is_some();
    }

    /// Decides whether a peer's message may reach raft. `own` is this member's claim to that peer.
    pub(super) fn check(
        &mut self,
        shared: &RaftHandles,
        driver: &Driver,
        membership: &Membership,
        own: Claim,
        message: &Message,
    ) -> Verdict {
        let is_rival = own.contradicts(message.claim);

        let is_accepted = match (own, message.claim) {
            // Go's etcd claims nothing, and checks nothing.
            (_, Claim::Absent) => return self.check_go(shared, driver, own, message),
            // One of two different marks is not committed. Its entry may be from a deposed leader
            // of this history, or from a history that is just beginning. So the leader of the
            // committed mark may replace that entry, but the two members elect nobody together.
            (Claim::Logged(ours), Claim::Committed { mark, .. }) if ours != mark => {
                is_from_leader(message)
            }
            (Claim::Committed { mark, .. }, Claim::Logged(theirs)) if theirs != mark => {
                !is_from_leader(message) && shared.raft.view().is_leader
            }
            // A suspect that leads has a quorum. So it is more likely that the marked member has
            // missed the suspect's start, and must catch up.
            (Claim::Committed { .. }, Claim::Unmarked { .. }) if is_rival => {
                is_from_leader(message) && self.is_leaderless_for(shared, SUSPECT_TIMEOUTS)
            }
            (Claim::Unmarked { .. }, Claim::Committed { .. }) if is_rival => {
                !is_from_leader(message) && shared.raft.view().is_leader
            }
            _ => !is_rival,
        };

        if is_accepted {
            return Verdict::Accept;
        }
        if !is_rival {
            return Verdict::Ignore;
        }

        self.note_rival(shared, membership, message);

        // Only a marked leader is sure: its membership is current, and so is its claim.
        let is_sure = matches!(message.claim, Claim::Committed { .. }) && is_from_leader(message);
        if is_sure && self.has_lost(shared, membership) { Verdict::Stop } else { Verdict::Ignore }
    }

    /// Returns the replies to rivals. Raft ignores them; their claims tell a rival that this member
    /// is not on its side.
    pub(super) fn replies(&mut self, local: NodeId) -> Option<Effect> {
        let reply = |to: NodeId| Message {
            message_type: MessageType::HeartbeatResp,
            from: local.0,
            to: to.0,
            ..Message::default()
        };
        let replies = Vec::from_iter(std::mem::take(&mut self.unanswered).into_iter().map(reply));
        (!replies.is_empty()).then_some(Effect::Send(replies))
    }

    /// Keeps a Go member with old data from being elected.
    fn check_go(
        &mut self,
        shared: &RaftHandles,
        driver: &Driver,
        own: Claim,
        message: &Message,
    ) -> Verdict {
        let from = NodeId(message.from);

        let is_suspect = matches!(own, Claim::Committed { is_receiver_new: true, .. });
        if is_suspect && asks_for_vote(message) && !self.is_leaderless_for(shared, SUSPECT_TIMEOUTS)
        {
            return Verdict::Ignore;
        }

        // The peer has entries of this term that this leader never wrote, so its log would win the
        // next election. Entries of a later term put the other voters' logs ahead of it.
        let has_other_entries = message.message_type == MessageType::AppResp
            && !message.reject
            && message.index > driver.last_index().0
            && shared.raft.view().led_term().is_some_and(|term| term.0 == message.term);
        if !has_other_entries || self.outvoted.contains(&from) {
            return Verdict::Accept;
        }

        let is_successor = |id: &NodeId| ![from, shared.local].contains(id);
        let progress = driver.status().progress;
        let voters = driver.conf_state().voters;
        let others = progress.iter().filter(|(id, _)| is_successor(id) && voters.contains(&id.0));
        let Some((successor, _)) = others.max_by_key(|(_, progress)| progress.matched) else {
            return Verdict::Accept;
        };

        tracing::warn!(peer = %from, "a peer has log entries of another cluster; replace it");
        self.outvoted.insert(from);
        Verdict::Transfer(*successor)
    }

    /// Whether this member's history has no quorum to wait for.
    fn has_lost(&self, shared: &RaftHandles, membership: &Membership) -> bool {
        // Both histories can have a quorum, if one of them has changed its members. A member that
        // has served must then survive the outage of a peer.
        let rivals = shared.raft.rivals(shared.clock.now());
        let own_side = membership.voters().filter(|voter| !rivals.contains(&voter.id));
        let may_have_quorum = own_side.count() > membership.voters().count() / 2;
        let may_serve_again = self.has_had_leader && may_have_quorum;

        !may_serve_again && self.is_leaderless_for(shared, STOP_TIMEOUTS)
    }

    fn is_leaderless_for(&self, shared: &RaftHandles, timeouts: u32) -> bool {
        let duration = timeouts * shared.options.timing.election_timeout();
        self.leaderless_since.is_some_and(|since| since + duration <= shared.clock.now())
    }

    fn note_rival(&mut self, shared: &RaftHandles, membership: &Membership, message: &Message) {
        let peer = NodeId(message.from);
        if !membership.members.contains_key(&peer) {
            return;
        }

        // A rival either asks for votes, or gets a leader's heartbeats and replies to them.
        if asks_for_vote(message) || message.message_type == MessageType::Heartbeat {
            self.unanswered.insert(peer);
        }

        let until = shared.clock.now() + RIVAL_TIMEOUTS * shared.options.timing.election_timeout();
        let is_first = shared.raft.note_rival(peer, until);
        if is_first {
            tracing::warn!(%peer, "ignoring a peer whose data is from another cluster with the same IDs");
        }
    }
}

fn is_from_leader(message: &Message) -> bool {
    matches!(message.message_type, MessageType::App | MessageType::Heartbeat | MessageType::Snap)
}

fn asks_for_vote(message: &Message) -> bool {
    matches!(message.message_type, MessageType::PreVote | MessageType::Vote)
}
