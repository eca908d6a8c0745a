//! The replicated membership: validates and applies configuration changes, with the same result on
//! every member.
//!
//! Owns:       [`Membership`].
//! Uses:       `json` for the `context` field of a configuration change, `rows` for the database
//!             writes.
//! Never:      depends on facts that differ between members, such as open connections or the
//!             replication progress. The checks that need those facts are in `strict`.
//! Invariants: see [`Membership::check_invariants`].
//! Source:     internals/peer-protocol.md, etcd `membership/cluster.go`.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use proto::raftpb::{ConfChange, ConfChangeType, ConfState};
use types::{ClusterId, NodeId, Op};

use crate::{Change, ClusterVersion, MembershipError, json, rows};

/// Default of `--max-learners`. The flag must have the same value on all members, because each
/// member decides on its own whether a committed addition of a learner exceeds the limit.
pub const MAX_LEARNERS_DEFAULT: usize = 1;

/// One member of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Member {
    /// ID of the member in raft.
    pub id: NodeId,
    /// URLs at which the other members reach this member.
    pub peer_urls: Vec<String>,
    /// Whether the member is a learner, which receives the log but has no vote.
    pub is_learner: bool,
    /// Name of the member. For a member from `member add`, it is empty until the member has started
    /// and announced ("published") its name to the cluster through a log entry. An initial member,
    /// or a member that the leader has added automatically, has its name from the beginning.
    pub name: String,
    /// URLs at which clients reach this member; empty until the member has started and announced
    /// them to the cluster through a log entry.
    pub client_urls: Vec<String>,
}

impl Member {
    /// Returns whether the member has a name; etcd then calls the member "started". This proves a
    /// start only for a member from `member add`; see [`Member::name`].
    #[must_use]
    pub fn is_started(&self) -> bool {
        !self.name.is_empty()
    }

    /// Returns the text that identifies the member in messages for users: `"NAME" (ID)`. If the
    /// member has no name yet, its peer URLs take the place of the name.
    #[must_use]
    pub fn label(&self) -> String {
        let name = if self.is_started() { self.name.clone() } else { self.peer_urls.join(",") };
        format!("{name:?} ({})", self.id)
    }
}

/// The membership as defined by the applied log entries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Membership {
    /// ID of the cluster.
    pub cluster_id: ClusterId,
    /// The current members.
    pub members: BTreeMap<NodeId, Member>,
    /// IDs of removed members, which can never be used again.
    pub removed: BTreeSet<NodeId>,
    /// The cluster version; `None` until the first leader has set it.
    pub version: Option<ClusterVersion>,
    /// Limit for the number of learners.
    pub max_learners: usize,
}

impl Membership {
    /// Creates a membership without members.
    #[must_use]
    pub fn new(cluster_id: ClusterId) -> Self {
        Self {
            cluster_id,
            members: BTreeMap::new(),
            removed: BTreeSet::new(),
            version: None,
            max_learners: MAX_LEARNERS_DEFAULT,
        }
    }

    /// Returns the members with a vote, ascending by ID.
    pub fn voters(&self) -> impl Iterator<Item = &Member> {
        self.members.values().filter(|member| !member.is_learner)
    }

    /// Returns the members without a vote, ascending by ID.
    pub fn learners(&self) -> impl Iterator<Item = &Member> {
        self.members.values().filter(|member| member.is_learner)
    }

    /// Returns the configuration that raft has with these members.
    #[must_use]
    pub fn conf_state(&self) -> ConfState {
        ConfState {
            voters: self.voters().map(|member| member.id.0).collect(),
            learners: self.learners().map(|member| member.id.0).collect(),
            ..ConfState::default()
        }
    }

    /// Decides whether a committed configuration change takes effect. Every member comes to the
    /// same result.
    ///
    /// # Errors
    /// The reason for refusing the change. The caller must then tell raft that the configuration
    /// does not change. The exception is [`MembershipError::BadContext`], after which the member
    /// must stop.
    pub fn validate(&self, change: &ConfChange) -> Result<Change, MembershipError> {
        // The ID 0 stands for "no member".
        let id = NodeId(change.node_id);
        if id == NodeId(0) {
            return Ok(Change::None);
        }

        if self.removed.contains(&id) {
            return Err(MembershipError::IdRemoved);
        }

        match change.change_type {
            // Promoting a learner uses the same change type as adding a member. Only a flag in the
            // JSON of the change's `context` field tells the two apart.
            ConfChangeType::AddNode | ConfChangeType::AddLearnerNode => {
                let (member, is_promote) = context_of(change, id)?;
                if is_promote {
                    self.validate_promotion(id)
                } else {
                    self.validate_addition(member)
                }
            }

            // Suppose that the last two voters are removed at the same time. Each request can pass
            // the checks made before it is proposed, because the other voter still exists. The
            // second removal must fail here: a cluster without voters could never commit again.
            ConfChangeType::RemoveNode if self.voters().map(|voter| voter.id).eq([id]) => {
                Err(MembershipError::LastVoter)
            }
            ConfChangeType::RemoveNode => self.member(id).map(|_| Change::Remove(id)),

            ConfChangeType::UpdateNode => {
                let was_learner = self.member(id)?.is_learner;
                let (member, _) = context_of(change, id)?;
                self.check_urls_free(&member)?;

                let Member { peer_urls, is_learner, .. } = member;
                if was_learner == is_learner || self.keeps_learners_on_update() {
                    return Ok(Change::UpdatePeerUrls(id, peer_urls));
                }

                // The entry's learner flag differs from the stored flag, and the cluster may have
                // members that run Go etcd before 3.6. Those members may overwrite the stored flag
                // with the entry's flag. This member does the same, to agree with them on who is a
                // learner.
                Ok(Change::OverwriteRaftAttributes { id, peer_urls, is_learner })
            }
        }
    }

    /// Builds the `context` field of a configuration change that gives a member new peer URLs.
    ///
    /// Some versions of etcd overwrite the member's learner flag with the flag in the context, and
    /// others keep the stored flag. The context carries the current flag, so both behaviours give
    /// the same result.
    #[must_use]
    pub fn update_context(&self, id: NodeId, peer_urls: &[String]) -> Bytes {
        // For an unknown ID the flag does not matter, because `validate` refuses the change.
        let is_learner = self.members.get(&id).is_some_and(|member| member.is_learner);
        let peer_urls = peer_urls.to_vec();
        let member = Member { id, peer_urls, is_learner, ..Member::default() };
        let is_promote = false;
        json::conf_change_context(&member, is_promote)
    }

    /// Applies a validated change to the membership, and returns the resulting writes to the
    /// database.
    pub fn apply(&mut self, change: &Change) -> Vec<Op> {
        match change {
            Change::AddVoter(member) | Change::AddLearner(member) => {
                self.members.insert(member.id, member.clone());
                vec![rows::member_row(member)]
            }
            Change::Promote(id) => self.edit(*id, |member| member.is_learner = false),
            Change::UpdatePeerUrls(id, urls) => {
                self.edit(*id, |member| member.peer_urls.clone_from(urls))
            }
            Change::OverwriteRaftAttributes { id, peer_urls, is_learner } => {
                self.edit(*id, |member| {
                    member.peer_urls.clone_from(peer_urls);
                    member.is_learner = *is_learner;
                })
            }
            Change::Remove(id) => {
                self.members.remove(id);
                self.removed.insert(*id);
                rows::removal_rows(*id)
            }
            Change::None => Vec::new(),
        }
    }

    /// Records the name and client URLs that a member published. Ignored for an unknown ID, because
    /// the log may still contain an entry from a removed member.
    pub fn set_attributes(&mut self, id: NodeId, name: &str, client_urls: &[String]) -> Vec<Op> {
        self.edit(id, |member| {
            name.clone_into(&mut member.name);
            member.client_urls = client_urls.to_vec();
        })
    }

    /// Records a new cluster version.
    pub fn set_version(&mut self, version: ClusterVersion) -> Vec<Op> {
        self.version = Some(version);
        vec![rows::version_row(version)]
    }

    /// Checks the invariants of the membership, which hold between any two calls of its methods.
    ///
    /// # Panics
    /// When an invariant is violated. For tests and simulation.
    pub fn check_invariants(&self) {
        assert!(!self.members.contains_key(&NodeId(0)), "id 0 is a member");
        for (id, member) in &self.members {
            assert_eq!(*id, member.id, "a member is stored under the wrong id");
            assert!(!self.removed.contains(id), "member {id} is both present and removed");
        }
    }

    /// Returns whether every member is sure to leave the learner flag unchanged when it applies an
    /// update of peer URLs. Go etcd had a bug that overwrote the flag. The fix (pull request 21719,
    /// in 2026) is in 3.5 and later, but only a cluster version of 3.6 or later guarantees that
    /// every member has it.
    fn keeps_learners_on_update(&self) -> bool {
        self.version.is_some_and(|version| version >= ClusterVersion::V3_6)
    }

    fn validate_promotion(&self, id: NodeId) -> Result<Change, MembershipError> {
        if self.member(id)?.is_learner {
            Ok(Change::Promote(id))
        } else {
            Err(MembershipError::NotLearner)
        }
    }

    fn validate_addition(&self, member: Member) -> Result<Change, MembershipError> {
        if self.members.contains_key(&member.id) {
            return Err(MembershipError::IdExists);
        }

        self.check_urls_free(&member)?;
        if !member.is_learner {
            return Ok(Change::AddVoter(member));
        }

        if self.learners().count() >= self.max_learners {
            return Err(MembershipError::TooManyLearners);
        }
        Ok(Change::AddLearner(member))
    }

    /// Refuses URLs that another member uses.
    fn check_urls_free(&self, member: &Member) -> Result<(), MembershipError> {
        let used = self
            .members
            .values()
            .filter(|other| other.id != member.id)
            .flat_map(|other| &other.peer_urls)
            .any(|url| member.peer_urls.contains(url));
        if used { Err(MembershipError::PeerUrlExists) } else { Ok(()) }
    }

    fn member(&self, id: NodeId) -> Result<&Member, MembershipError> {
        self.members.get(&id).ok_or(MembershipError::IdNotFound)
    }

    fn edit(&mut self, id: NodeId, edit: impl FnOnce(&mut Member)) -> Vec<Op> {
        // Only `set_attributes` can pass an unknown ID. For the changes in `apply`, `validate` has
        // already found the member.
        let Some(member) = self.members.get_mut(&id) else { return Vec::new() };
        edit(member);
        vec![rows::member_row(member)]
    }
}

/// Parses the JSON in the `context` field of a configuration change. Returns the member that it
/// describes, and whether the change promotes a learner. The member must have the ID `id`.
fn context_of(change: &ConfChange, id: NodeId) -> Result<(Member, bool), MembershipError> {
    let (member, is_promote) =
        json::parse_context(&change.context).map_err(|_| MembershipError::BadContext)?;
    if member.id == id { Ok((member, is_promote)) } else { Err(MembershipError::BadContext) }
}

#[cfg(test)]
mod tests;
