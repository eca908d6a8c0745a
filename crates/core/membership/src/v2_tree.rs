//! The copy of the membership in the v2 tree, where members running Go etcd 3.4 to 3.6 read it.
//!
//! Owns:       the paths and values under `/0`.
//! Uses:       `json`, `rows::parse_id`.
//! Never:      changes or reads the tree itself. It returns the writes for the caller to execute,
//!             and the caller passes in each node as a path and a value.
//! Invariants: [`writes`] returns the same store operations as Go etcd. Each operation raises the
//!             v2 store's index, which must stay equal on all members.
//! Source:     internals/disk-formats.md, etcd 3.4's v2 API.

use types::{ClusterId, NodeId};

use crate::{Change, ClusterVersion, Member, Membership, json, rows};

/// Path of the cluster version.
pub const VERSION_PATH: &str = "/0/version";
/// Directory of the members.
pub const MEMBERS_PATH: &str = "/0/members";
/// Directory of the IDs of removed members.
pub const REMOVED_PATH: &str = "/0/removed_members";

/// An operation on the v2 store, always without a TTL.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "path and value of the v2 node")]
pub enum V2Write {
    /// Creates a node; fails if it exists.
    Create { path: String, value: String },
    /// Writes a node, whether it exists or not.
    Set { path: String, value: String },
    /// Updates a node; fails if it does not exist.
    Update { path: String, value: String },
    /// Removes a directory with all its content.
    DeleteTree { path: String },
}

/// The nodes of a v2 tree do not form a valid membership.
#[derive(Debug, thiserror::Error)]
#[error("corrupt v2 node {path}: expected {expected}")]
pub struct V2TreeError {
    /// Path of the node.
    pub path: String,
    /// The expected content.
    pub expected: &'static str,
    /// The error of the JSON parser, if there was one.
    #[source]
    pub source: Option<json::JsonError>,
}

/// Returns the directory of a member.
#[must_use]
pub fn member_path(id: NodeId) -> String {
    format!("{MEMBERS_PATH}/{id}")
}

/// Returns the path of the node with the peer URLs and learner flag of a member.
#[must_use]
pub fn raft_attributes_path(id: NodeId) -> String {
    format!("{MEMBERS_PATH}/{id}/raftAttributes")
}

/// Returns the path of the node with the name and client URLs of a member.
#[must_use]
pub fn attributes_path(id: NodeId) -> String {
    format!("{MEMBERS_PATH}/{id}/attributes")
}

/// Returns the path of the node that marks a removed member.
#[must_use]
pub fn removed_path(id: NodeId) -> String {
    format!("{REMOVED_PATH}/{id}")
}

/// Returns the member whose published name and client URLs are stored at `path`; `None` for any
/// other path. etcd 3.4 publishes a member with a v2 PUT to this path, so applying that PUT must
/// update the membership too (internals/peer-protocol.md).
#[must_use]
pub fn attributes_owner(path: &str) -> Option<NodeId> {
    let id = path.strip_prefix(MEMBERS_PATH)?.strip_prefix('/')?.strip_suffix("/attributes")?;
    if id.is_empty() {
        return None;
    }
    rows::parse_id(id.as_bytes())
}

/// Returns the writes to the v2 tree for a membership change. `after` is the membership after the
/// change. If the change promotes or updates a member, `after` always contains that member, because
/// [`Membership::validate`] refuses these changes for an unknown ID.
#[must_use]
pub fn writes(change: &Change, after: &Membership) -> Vec<V2Write> {
    match change {
        Change::AddVoter(member) | Change::AddLearner(member) => vec![V2Write::Create {
            path: raft_attributes_path(member.id),
            value: json::raft_attributes_to_json(&member.peer_urls, member.is_learner),
        }],
        Change::Promote(id)
        | Change::UpdatePeerUrls(id, _)
        | Change::OverwriteRaftAttributes { id, .. } => after
            .members
            .get(id)
            .map(|member| V2Write::Update {
                path: raft_attributes_path(*id),
                value: json::raft_attributes_to_json(&member.peer_urls, member.is_learner),
            })
            .into_iter()
            .collect(),
        Change::Remove(id) => vec![
            V2Write::DeleteTree { path: member_path(*id) },
            V2Write::Create { path: removed_path(*id), value: String::new() },
        ],
        Change::None => Vec::new(),
    }
}

/// Returns the write to the v2 tree for the name and client URLs that a member has published.
#[must_use]
pub fn attributes_write(id: NodeId, name: &str, client_urls: &[String]) -> V2Write {
    V2Write::Set { path: attributes_path(id), value: json::attributes_to_json(name, client_urls) }
}

/// Returns the write to the v2 tree for a new cluster version.
#[must_use]
pub fn version_write(version: ClusterVersion) -> V2Write {
    V2Write::Set { path: VERSION_PATH.to_owned(), value: version.to_string() }
}

impl Membership {
    /// Returns the path and value of each node that a new v2 tree needs to describe this
    /// membership, in the order in which the nodes must be created.
    #[must_use]
    pub fn to_v2_leaves(&self) -> Vec<(String, String)> {
        let mut leaves = Vec::new();
        for member in self.members.values() {
            let raft = json::raft_attributes_to_json(&member.peer_urls, member.is_learner);
            leaves.push((raft_attributes_path(member.id), raft));
            if member.is_started() || !member.client_urls.is_empty() {
                let published = json::attributes_to_json(&member.name, &member.client_urls);
                leaves.push((attributes_path(member.id), published));
            }
        }

        leaves.extend(self.removed.iter().map(|id| (removed_path(*id), String::new())));
        leaves.extend(self.version.map(|version| (VERSION_PATH.to_owned(), version.to_string())));
        leaves
    }

    /// Restores the membership from the leaves of a v2 tree (the nodes that are not directories),
    /// each given as a path and a value. Leaves that do not belong to the membership are skipped.
    ///
    /// # Errors
    /// A node is malformed, or a member has an `attributes` node but no `raftAttributes` node.
    pub fn from_v2_leaves(
        cluster_id: ClusterId,
        leaves: impl IntoIterator<Item = (impl AsRef<str>, impl AsRef<str>)>,
    ) -> Result<Self, V2TreeError> {
        let mut membership = Self::new(cluster_id);
        let mut added = Vec::new();
        for (path, value) in leaves {
            let path = path.as_ref();
            let value = value.as_ref();

            if let Some(rest) = path.strip_prefix(MEMBERS_PATH).and_then(|r| r.strip_prefix('/')) {
                // A leaf directly under `/0/members` gets an empty `leaf`, which `read_leaf`
                // refuses.
                let (id, leaf) = rest.split_once('/').unwrap_or((rest, ""));
                let id = parse_id(path, id)?;
                if leaf == "raftAttributes" {
                    added.push(id);
                }
                let member = membership.members.entry(id).or_insert_with(|| blank(id));
                read_leaf(member, path, leaf, value)?;
            } else if let Some(id) =
                path.strip_prefix(REMOVED_PATH).and_then(|rest| rest.strip_prefix('/'))
            {
                membership.removed.insert(parse_id(path, id)?);
            } else if path == VERSION_PATH {
                let version = ClusterVersion::parse(value);
                membership.version =
                    Some(version.ok_or_else(|| corrupt(path, "a cluster version", None))?);
            }
        }

        // Adding a member creates its `raftAttributes`, so a member without that node was never
        // added.
        match membership.members.keys().find(|id| !added.contains(id)) {
            Some(id) => Err(corrupt(&raft_attributes_path(*id), "raft attributes", None)),
            None => Ok(membership),
        }
    }
}

fn read_leaf(member: &mut Member, path: &str, leaf: &str, value: &str) -> Result<(), V2TreeError> {
    match leaf {
        "raftAttributes" => {
            let parsed = json::raft_attributes_from_json(value.as_bytes());
            let (peer_urls, is_learner) =
                parsed.map_err(|source| corrupt(path, "raft attributes", Some(source)))?;
            member.peer_urls = peer_urls;
            member.is_learner = is_learner;
        }
        "attributes" => {
            let parsed = json::attributes_from_json(value.as_bytes());
            let (name, client_urls) =
                parsed.map_err(|source| corrupt(path, "attributes", Some(source)))?;
            member.name = name;
            member.client_urls = client_urls;
        }
        _ => return Err(corrupt(path, "raftAttributes or attributes", None)),
    }
    Ok(())
}

fn blank(id: NodeId) -> Member {
    Member { id, ..Member::default() }
}

fn parse_id(path: &str, id: &str) -> Result<NodeId, V2TreeError> {
    rows::parse_id(id.as_bytes())
        .filter(|id| *id != NodeId(0))
        .ok_or_else(|| corrupt(path, "a hexadecimal member id", None))
}

fn corrupt(path: &str, expected: &'static str, source: Option<json::JsonError>) -> V2TreeError {
    V2TreeError { path: path.to_owned(), expected, source }
}

#[cfg(test)]
mod tests;
