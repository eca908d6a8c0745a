//! The messages that members exchange as JSON on the peer port.

use std::collections::{BTreeMap, BTreeSet};

use membership::{Member, Membership};
use serde::{Deserialize, Serialize};
use types::{ClusterId, LogIndex, NodeId, Term};

use crate::source_log::SourceLog;

/// Peer URLs by name, as in `--initial-cluster`.
pub type Listed = BTreeMap<String, Vec<String>>;

/// Maps each other member's name to its reply to one [`Hello`], or to an error message.
pub type Round = BTreeMap<String, Result<Reply, String>>;

/// A member, or a process that wants to become one.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct Identity {
    /// The member ID. A member without data chooses it at random.
    pub id: NodeId,
    /// `--name`.
    pub name: String,
    /// `--initial-advertise-peer-urls`.
    pub peer_urls: Vec<String>,
}

impl Identity {
    /// Returns the identity of a member.
    #[must_use]
    pub fn of(member: &Member) -> Self {
        Self { id: member.id, name: member.name.clone(), peer_urls: member.peer_urls.clone() }
    }

    /// Converts the identity to a [`Member`] that is a voter and has no client URLs yet.
    #[must_use]
    pub fn to_member(&self) -> Member {
        let Self { id, name, peer_urls } = self.clone();
        Member { id, name, peer_urls, ..Member::default() }
    }

    pub(crate) fn has_url_in(&self, urls: &[String]) -> bool {
        self.peer_urls.iter().any(|url| urls.contains(url))
    }
}

/// Asks a member for its state. From an empty member, it is also the request to join.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Hello {
    /// The sender.
    pub from: Identity,
    /// Whether the sender has no data, and wants to join.
    pub is_empty: bool,
    /// Whether the sender would take the ID that `member add` has reserved for it; see
    /// [`Reservation`].
    pub takes_reservation: bool,
}

impl Hello {
    /// Returns the hello of a member with data.
    #[must_use]
    pub fn with_data(from: Identity) -> Self {
        Self { from, is_empty: false, takes_reservation: false }
    }
}

/// The response to a [`Hello`].
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Reply {
    /// The responder.
    pub from: Identity,
    /// The plan that the responder follows or followed at startup, if any.
    pub plan: Option<Plan>,
    /// Its current state.
    pub state: State,
}

impl Reply {
    pub(crate) fn of(from: &Identity, state: &Running) -> Self {
        Self { from: from.clone(), plan: None, state: State::Running(Box::new(state.clone())) }
    }

    pub(crate) fn running(&self) -> Option<&Running> {
        if let State::Running(running) = &self.state { Some(running) } else { None }
    }

    /// Whether the responder has corrupt data. It then replies with [`State::Empty`] and an empty
    /// `--initial-cluster`.
    pub(crate) fn is_damaged(&self) -> bool {
        matches!(&self.state, State::Empty { listed, .. } if listed.is_empty())
    }

    /// Returns the responder's state if it has data and takes part in its cluster, or is about to.
    /// Returns `None` if it is empty, or is kept out of its cluster by a [`Fence`].
    pub(crate) fn active(&self) -> Option<&Running> {
        self.running().filter(|state| state.fence.is_none())
    }
}

/// The state of a process.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub enum State {
    /// It has no data.
    Empty {
        /// Its `--initial-cluster`. A member with corrupt data sends an empty list instead, which
        /// keeps the other members from bootstrapping a new cluster.
        listed: Listed,
        /// Whether it must stay a learner.
        is_standby: bool,
        /// Whether it has `--archive-url`.
        has_archive: bool,
        /// Why it has failed to plan a new cluster or to start, for example because a restore
        /// failed or its data is corrupt. Members that wait for this process report the message.
        obstacle: Option<String>,
        /// If its data is corrupt: the last log index that a recovery from that data would keep.
        /// `None` if no recovery is possible.
        salvageable: Option<LogIndex>,
    },
    /// It has data.
    Running(Box<Running>),
}

/// The state of a member with data, and what that member knows about its cluster. Despite the name,
/// a member that has not started raft yet replies with this state too.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Running {
    /// The cluster's ID.
    pub cluster: ClusterId,
    /// The cluster from which it was restored or recovered.
    pub origin: Option<ClusterId>,
    /// The members with a vote.
    pub voters: Vec<Identity>,
    /// The leader, if one is known.
    pub leader: Option<Identity>,
    /// The last entry that is known to be committed.
    pub committed: LogIndex,
    /// The cluster's decision about the sender of the [`Hello`].
    pub verdict: Option<Verdict>,
    /// The term of the entry `committed`; 0 if unknown.
    pub committed_term: Term,
    /// Whether the member has applied the log up to `committed`, so that `voters` and `removed`
    /// include all changes up to that index. The field is not sent to other members.
    #[serde(skip)]
    pub is_applied: bool,
    /// The former members.
    pub removed: BTreeSet<NodeId>,
    /// Whether several members have published their client URLs, which a member does when it
    /// starts. This distinguishes a cluster that has been in service from a cluster that has only
    /// been restored.
    pub is_established: bool,
    /// Whether the responder's `--initial-cluster` lacks the sender.
    pub is_sender_unlisted: bool,
    /// Why the responder stays out of the cluster, if it does.
    pub fence: Option<Fence>,
    /// How much of the log of `origin` went into this cluster.
    pub source_log: SourceLog,
    /// The writes that the operator knowingly gave up by choosing the responder with
    /// `--recover-from`. For each member of `origin` that was among the choices, this holds the
    /// term and index of that member's last write. The map is empty unless the cluster was
    /// recovered from the responder; see [`Offer`](crate::Offer).
    pub waived: BTreeMap<NodeId, (Term, LogIndex)>,
    /// An upper bound for the position of the last write in the responder's log, committed or not.
    /// `None` until raft has reported its log.
    pub last_write: Option<(Term, LogIndex)>,
    /// Whether the responder has passed its [`StartCheck`](crate::StartCheck), and runs raft.
    pub has_started: bool,
    /// The encoded [`types::TermJumps`] of its log; empty if unknown.
    pub term_jumps: Vec<u8>,
    /// The membership entry that `member add` has made for the sender of the [`Hello`].
    pub reservation: Option<Reservation>,
}

/// A member that the operator has added, and that has never started.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct Reservation {
    /// The ID that `member add` has printed.
    pub id: NodeId,
    /// All members, this one included.
    pub members: Vec<Identity>,
}

impl Reservation {
    /// Returns the member that `member add` has created for the peer URLs of a hello's sender.
    /// Returns `None` if there is no such member, or the sender has data or would not take the ID.
    #[must_use]
    pub fn find(membership: &Membership, hello: &Hello) -> Option<Self> {
        if !hello.is_empty || !hello.takes_reservation {
            return None;
        }

        // A member from `member add` has no name until it starts. A member that a leader has added
        // automatically has a name from the beginning, so it is not mistaken for a reservation.
        let urls = BTreeSet::from_iter(&hello.from.peer_urls);
        let is_reserved = |member: &&Member| {
            !member.is_started() && BTreeSet::from_iter(&member.peer_urls) == urls
        };
        let id = membership.members.values().find(is_reserved)?.id;
        Some(Self { id, members: membership.members.values().map(Identity::of).collect() })
    }
}

impl Running {
    /// Builds the state of a member from its membership and its last committed entry. The result
    /// names no leader; the caller fills in what else it knows. `is_applied` is true, so the caller
    /// must override that field if `membership` may lack changes up to `committed`.
    #[must_use]
    pub fn of(
        membership: &Membership,
        origin: Option<ClusterId>,
        (committed_term, committed): (Term, LogIndex),
    ) -> Self {
        let published = membership.members.values().filter(|member| !member.client_urls.is_empty());
        Self {
            cluster: membership.cluster_id,
            origin,
            voters: membership.voters().map(Identity::of).collect(),
            leader: None,
            committed,
            committed_term,
            is_applied: true,
            verdict: None,
            removed: membership.removed.clone(),
            is_established: published.count() > 1,
            is_sender_unlisted: false,
            fence: None,
            source_log: SourceLog::default(),
            waived: BTreeMap::new(),
            last_write: None,
            has_started: false,
            term_jumps: Vec::new(),
            reservation: None,
        }
    }

    /// An upper bound for the position of the last write. If the member does not know it yet,
    /// the result is the commit position, which may be below the last write.
    pub(crate) fn last_write(&self) -> (Term, LogIndex) {
        self.last_write.unwrap_or((self.committed_term, self.committed))
    }

    pub(crate) fn has_voter(&self, id: NodeId) -> bool {
        self.voters.iter().any(|voter| voter.id == id)
    }

    pub(crate) fn has_voter_at(&self, member: &Identity) -> bool {
        self.voters.iter().any(|voter| voter.has_url_in(&member.peer_urls))
    }

    /// Whether this member knows of a new voter or a removal that `other` does not know of.
    pub(crate) fn is_ahead_of(&self, other: &Self) -> bool {
        // If this member has a voter that `other` lacks, there are two explanations: the voter was
        // promoted and `other` has missed it, or the voter was removed and this member has missed
        // it. Only the first explanation shows that this member is ahead.
        let is_new =
            |voter: &Identity| !other.has_voter(voter.id) && !other.removed.contains(&voter.id);
        self.shares_history(other)
            && (self.voters.iter().any(is_new) || !self.removed.is_subset(&other.removed))
    }

    /// Whether these replies come from a majority of the voters.
    pub(crate) fn has_quorum_in<'a>(&self, replies: impl Iterator<Item = &'a Reply>) -> bool {
        let ids: BTreeSet<_> =
            replies.map(|reply| reply.from.id).filter(|id| self.has_voter(*id)).collect();
        2 * ids.len() > self.voters.len()
    }
}

/// Why a member with data is *fenced*: it waits without starting raft, and serves no clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub enum Fence {
    /// Its data was moved or copied from a cluster at other addresses, or belongs to another member
    /// of its cluster.
    Moved,
    /// Other members have data that raft cannot reconcile with its data, for example because they
    /// were restored from a backup.
    Conflict,
    /// Its committed entries differ from those of a leader of its cluster.
    Diverged,
}

/// What a cluster says about the sender of a [`Hello`].
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub enum Verdict {
    /// The leader has not added the sender yet, for this reason.
    Pending(String),
    /// The sender was admitted; this is the member list.
    Admitted(Vec<Identity>),
    /// The sender can no longer use its ID.
    Removed,
}

/// How an empty member gets its first log: the cluster that it starts or joins, and where the data
/// comes from.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct Plan {
    /// The cluster's ID.
    pub cluster: ClusterId,
    /// All members.
    pub members: Vec<Identity>,
    /// Where the data comes from.
    pub source: Source,
}

impl Plan {
    /// Plans a new cluster.
    ///
    /// # Panics
    /// If there are no members, or the source is [`Source::Leader`].
    #[must_use]
    pub fn bootstrap(mut members: Vec<Identity>, source: Source) -> Self {
        assert!(!members.is_empty(), "a new cluster needs a voter");
        assert_ne!(source, Source::Leader, "a new cluster has no leader");

        members.sort_by_key(|member| member.id);
        let ids: Vec<NodeId> = members.iter().map(|member| member.id).collect();
        Self { cluster: membership::ids::cluster_id(&ids), members, source }
    }
}

/// Where a member's first data comes from.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub enum Source {
    /// The cluster is new, and starts without data.
    Nothing,
    /// The cluster is new, and each member restores this state.
    Archive(RestorePoint),
    /// The leader sends the data.
    Leader,
}

/// Identifies the state from which a new cluster is restored. Each member restores on its own, so
/// this holds everything on which the result depends.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct RestorePoint {
    /// The SHA-256 of the snapshot file to restore instead of the archive.
    pub snapshot: Option<[u8; 32]>,
    /// Which of the cluster histories in the archive is restored; empty for a snapshot file.
    pub history: String,
    /// The index of the last log entry to restore.
    pub index: LogIndex,
    /// The highest revision in the archive. A restore from a snapshot file raises the revision past
    /// this value.
    pub revision_seen: u64,
    /// A restore raises the cluster's revision, and records this time for the new revision, in
    /// milliseconds since the Unix epoch. The time does not select the state to restore.
    pub unix_ms: u64,
}

/// A server's response to the query of who listens at a peer URL. The default value stands for a
/// server that does not identify itself, such as Go etcd.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Presence {
    /// Its member ID.
    pub id: NodeId,
    /// A random number by which a starting member recognises its own response; otherwise 0.
    pub nonce: u64,
    /// Whether it has data and runs with `--initial-cluster-state=auto`.
    pub is_automatic: bool,
    /// Whether it has `--learner-serves-clients`, and so must stay a learner.
    pub is_standby: bool,
    /// `--leader-priority`.
    pub priority: u64,
    /// The last entry that it knows to be committed.
    pub committed: LogIndex,
    /// The members to which it has a raft connection.
    pub connected: Vec<NodeId>,
    /// Whether it has begun to shut down.
    pub is_stopping: bool,
    /// Whether it has no data yet and may become a voter, unlike a standby, which must stay a
    /// learner.
    pub wants_vote: bool,
}

impl Presence {
    /// Whether the server is the member `id` or is connected to that member. True if the server
    /// does not report its connections.
    #[must_use]
    pub fn reaches(&self, id: NodeId) -> bool {
        let is_unidentified = self.id == NodeId(0);
        is_unidentified || self.id == id || self.connected.contains(&id)
    }
}
