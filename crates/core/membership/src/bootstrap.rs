//! The first members of a cluster, from `--initial-cluster`, and their log
//! (internals/peer-protocol.md).

use std::collections::BTreeMap;

use proto::raftpb::{ConfChange, ConfChangeType, Entry, EntryType, HardState};
use types::{ClusterId, NodeId, Term};

use crate::{Member, ids, json};

/// The names and URLs in `--initial-cluster` do not define a valid cluster.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BootstrapError {
    /// Two names have the same URLs, and so the same ID.
    #[error("member exists with identical ID {0}")]
    IdenticalId(NodeId),
    /// The computed ID of a member is 0, which is reserved for "no member".
    #[error("cannot use 0 as member id")]
    ZeroId,
}

/// Returns the members (ascending by ID) and the cluster ID that follow from `--initial-cluster`
/// and the cluster token. Every member computes the same result.
///
/// # Errors
/// Two members have the same URLs, or the computed ID of a member is 0.
pub fn initial_members(
    initial_cluster: &BTreeMap<String, Vec<String>>,
    token: &str,
) -> Result<(Vec<Member>, ClusterId), BootstrapError> {
    let mut members = BTreeMap::new();
    for (name, urls) in initial_cluster {
        let mut peer_urls = urls.clone();
        peer_urls.sort_unstable();
        let id = ids::member_id(&peer_urls, token, None);
        if id == NodeId(0) {
            return Err(BootstrapError::ZeroId);
        }

        let member = Member { id, peer_urls, name: name.clone(), ..Member::default() };
        if members.insert(id, member).is_some() {
            return Err(BootstrapError::IdenticalId(id));
        }
    }

    let all: Vec<NodeId> = members.keys().copied().collect();
    Ok((members.into_values().collect(), ids::cluster_id(&all)))
}

/// Builds the log that every initial member writes for itself: one configuration change per member,
/// ascending by ID, all committed.
#[must_use]
pub fn new_cluster(members: &[Member]) -> (Vec<Entry>, HardState) {
    let mut members: Vec<&Member> = members.iter().collect();
    members.sort_by_key(|member| member.id);

    let is_promote = false;
    let entry = |(index, member): (u64, &&Member)| {
        let change = ConfChange {
            id: 0,
            change_type: ConfChangeType::AddNode,
            node_id: member.id.0,
            context: json::conf_change_context(member, is_promote),
        };
        let data = change.encode();
        Entry { entry_type: EntryType::ConfChange, term: Term::BOOTSTRAP.0, index, data }
    };
    let entries: Vec<Entry> = (1..).zip(&members).map(entry).collect();

    // All initial members write the same entries, so the entries count as committed without
    // replication.
    let commit = entries.len() as u64;
    (entries, HardState { term: Term::BOOTSTRAP.0, vote: 0, commit })
}

/// Builds a member to add to a running cluster. `None` when the computed ID is 0, which is not
/// allowed; the caller must then retry with a later time.
#[must_use]
pub fn joining_member(peer_urls: &[String], is_learner: bool, unix_seconds: i64) -> Option<Member> {
    let mut peer_urls = peer_urls.to_vec();
    peer_urls.sort_unstable();
    let id = ids::member_id(&peer_urls, "", Some(unix_seconds));
    (id != NodeId(0)).then(|| Member { id, peer_urls, is_learner, ..Member::default() })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cluster(entries: &[(&str, &[&str])]) -> BTreeMap<String, Vec<String>> {
        let urls = |list: &[&str]| list.iter().map(|url| (*url).to_owned()).collect();
        entries.iter().map(|(name, list)| ((*name).to_owned(), urls(list))).collect()
    }

    #[test]
    fn bootstrap_computes_the_same_member_and_cluster_ids_as_etcd() {
        let map = cluster(&[
            ("m1", &["http://127.0.0.1:13211"]),
            ("m2", &["http://127.0.0.1:13212"]),
            ("m3", &["http://127.0.0.1:13213"]),
        ]);
        let (members, id) = initial_members(&map, "tok").unwrap();
        assert_eq!(id.to_string(), "42e24fa65c5a7c6d");
        let listed: Vec<_> = members.iter().map(|m| (m.id.to_string(), &*m.name)).collect();
        let expected = [
            ("7f5a6b83b17fc714".to_owned(), "m3"),
            ("ad3cd5bbed8f0325".to_owned(), "m1"),
            ("b479028c0ea16059".to_owned(), "m2"),
        ];
        assert_eq!(listed, expected);
    }

    #[test]
    fn two_members_with_the_same_set_of_peer_urls_are_refused() {
        let map =
            cluster(&[("a", &["http://h:1", "http://h:2"]), ("b", &["http://h:2", "http://h:1"])]);
        assert!(matches!(initial_members(&map, "t"), Err(BootstrapError::IdenticalId(_))));
    }

    #[test]
    fn joining_member_sorts_its_urls() {
        let urls = ["http://b:1".to_owned(), "http://a:1".to_owned()];
        let member = joining_member(&urls, true, 5).unwrap();
        assert_eq!(member.peer_urls, ["http://a:1", "http://b:1"]);
        assert!(member.is_learner && !member.is_started());
    }
}
