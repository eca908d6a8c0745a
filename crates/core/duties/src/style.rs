//! Builds log entries about members and versions. Each entry has one of two formats: a v2 request
//! or a v3 request.
//!
//! Owns:       the decision which of the two formats is used.
//! Uses:       `proto`, `membership` for JSON and versions.
//! Never:      sets request IDs; the code that proposes the entry does.
//! Invariants: Go etcd 3.4 crashes on the v3 format and 3.7 on the v2 format; 3.5 and 3.6 read
//!             both. The v2 format is used until the cluster version or a Go member's version
//!             reaches 3.6, so that 3.4 can still join. It is also used as long as a member runs
//!             3.4.
//! Source:     internals/peer-protocol.md.

use membership::{ClusterVersion, Member};
use proto::etcdserverpb::InternalRaftRequest;
use proto::membershippb::{
    Attributes, ClusterMemberAttrSetRequest, ClusterVersionSetRequest, DowngradeInfoSetRequest,
};
use proto::v2_request::V2Request;

/// The versions in the cluster that decide which kinds of log entries all members can apply.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Versions {
    /// The cluster version; `None` until the first leader has set it.
    pub cluster: Option<ClusterVersion>,
    /// The lowest version among the members that run Go etcd.
    pub oldest_go: Option<ClusterVersion>,
    /// The highest version among the members that run Go etcd.
    pub newest_go: Option<ClusterVersion>,
    /// Whether the release of some other member is unknown. Such a member counts for neither
    /// `oldest_go` nor `newest_go`.
    pub has_unknown: bool,
}

impl Versions {
    /// Whether changes to v2 keys may be written to the log. All current members must be able to
    /// apply them, and so must every release that may join at this cluster version.
    #[must_use]
    pub fn has_v2(self) -> bool {
        self.cluster.max(self.newest_go).is_none_or(ClusterVersion::has_v2)
    }

    /// Whether entries about members and versions are v3 requests.
    fn is_v3_style(self) -> bool {
        !self.has_v2() && self.oldest_go.is_none_or(|oldest| oldest >= ClusterVersion::V3_5)
    }
}

/// A request to be proposed to raft. It has no ID yet.
#[derive(Clone, Debug, PartialEq)]
pub enum Proposal {
    /// A v2 request, written to the log without a v3 envelope.
    V2(V2Request),
    /// A v3 request.
    V3(Box<InternalRaftRequest>),
}

/// Builds the log entry that publishes the name and client URLs of a member.
#[must_use]
pub fn publish_attributes(member: &Member, versions: Versions) -> Proposal {
    if versions.is_v3_style() {
        let attributes =
            Attributes { name: member.name.clone(), client_urls: member.client_urls.clone() };
        return Proposal::V3(Box::new(InternalRaftRequest {
            cluster_member_attr_set: Some(ClusterMemberAttrSetRequest {
                member_id: member.id.0,
                member_attributes: Some(attributes),
            }),
            ..Default::default()
        }));
    }

    let path = format!("/0/members/{}/attributes", member.id);
    let json = membership::json::attributes_to_json(&member.name, &member.client_urls);
    Proposal::V2(put(path, json))
}

/// Builds the log entry that sets the cluster version.
#[must_use]
pub fn set_cluster_version(next: ClusterVersion, versions: Versions) -> Proposal {
    if versions.is_v3_style() {
        return Proposal::V3(Box::new(InternalRaftRequest {
            cluster_version_set: Some(ClusterVersionSetRequest { ver: next.to_string() }),
            ..Default::default()
        }));
    }

    Proposal::V2(put("/0/version".to_owned(), next.to_string()))
}

/// Builds the log entry that ends a downgrade. It exists only as a v3 request.
#[must_use]
pub fn end_downgrade() -> Proposal {
    Proposal::V3(Box::new(InternalRaftRequest {
        downgrade_info_set: Some(DowngradeInfoSetRequest::default()),
        ..Default::default()
    }))
}

fn put(path: String, val: String) -> V2Request {
    V2Request { method: "PUT".to_owned(), path, val, ..Default::default() }
}

#[cfg(test)]
mod tests;
