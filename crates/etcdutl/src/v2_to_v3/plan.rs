//! Turns v2 nodes into v3 pairs and leases, without looking at what v3 already has.
//!
//! Never:      does I/O or reads a clock. The caller passes the current time.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use v2store::path;

const NANOS: i64 = 1_000_000_000;
/// Prefix of the string whose hash becomes the ID of a lease. It makes these IDs different from
/// those of other programs.
const LEASE_NAMESPACE: &[u8] = b"v2-to-v3";

/// A v2 file or directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Node {
    /// The path of the node, as in v2 requests.
    pub(crate) path: String,
    /// The value of a file; `None` for a directory.
    pub(crate) value: Option<String>,
    /// The time at which the node expires, in unix nanoseconds.
    pub(crate) expiration: Option<i64>,
}

impl Node {
    /// Converts a node of the v2 API, whose expiration is an RFC 3339 string. `None` if that string
    /// is not a valid time.
    #[must_use]
    pub(crate) fn listed(
        path: String,
        value: Option<String>,
        expiration: Option<&str>,
    ) -> Option<Self> {
        let expiration = match expiration {
            Some(text) => Some(v2store::time::parse(text)?),
            None => None,
        };
        Some(Self { path, value, expiration })
    }

    /// Returns all nodes in the tree of a member, including hidden ones.
    #[must_use]
    pub(crate) fn all_of(tree: &v2store::Store) -> Vec<Self> {
        let nodes = tree.nodes(path::KEYS).into_iter().filter_map(|node| {
            let path = node.key.strip_prefix(path::KEYS).filter(|path| !path.is_empty())?;
            let value = node.value.map(|value| value.as_ref().to_owned());
            Some(Self { path: path.to_owned(), value, expiration: node.expiration })
        });
        nodes.collect()
    }
}

/// What to do with an empty directory. v3 has no directories.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum EmptyDirectories {
    /// List the empty directory in the report.
    #[default]
    Report,
    /// Write a v3 key that ends with a slash and has an empty value.
    Keep,
}

/// How to assign leases to keys that expire.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Leases {
    /// One lease for all keys that expire in the same second.
    #[default]
    Shared,
    /// One lease for each key.
    PerKey,
}

/// The rules that turn v2 nodes into v3 keys.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Rules {
    /// Only this directory or key is moved; empty for all.
    pub(crate) below: String,
    /// Prefix that is put before each path.
    pub(crate) prefix: String,
    /// Whether to leave out nodes that are hidden in v2.
    pub(crate) skip_hidden: bool,
    /// What to do with empty directories.
    pub(crate) empty_directories: EmptyDirectories,
    /// How to assign leases.
    pub(crate) leases: Leases,
}

/// A key and value to write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Pair {
    /// The v3 key to write.
    pub(crate) key: Bytes,
    /// The value to write.
    pub(crate) value: Bytes,
    /// ID of the lease; 0 for none.
    pub(crate) lease: i64,
}

/// The numbers of keys and directories for the report.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Counts {
    /// Files that become keys.
    pub(crate) keys: usize,
    /// Directories. Their names become parts of the keys.
    pub(crate) directories: usize,
    /// Keys with a lease.
    pub(crate) expiring: usize,
    /// Files that are left out because they have expired.
    pub(crate) expired: usize,
    /// Files that are hidden in v2, whether they are moved or not.
    pub(crate) hidden: usize,
}

/// All v3 keys and leases that should exist after the move.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Plan {
    /// Pairs, sorted by key.
    pub(crate) pairs: Vec<Pair>,
    /// Leases by ID, with the unix second at which each one expires.
    pub(crate) leases: BTreeMap<i64, i64>,
    /// The numbers of keys and directories for the report.
    pub(crate) counts: Counts,
    /// Paths of the empty directories.
    pub(crate) empty_directories: Vec<String>,
}

impl Plan {
    /// Makes the plan. The nodes may be in any order; `now` is in unix nanoseconds.
    #[must_use]
    pub(crate) fn new(nodes: &[Node], rules: &Rules, now: i64) -> Self {
        let tree = Tree::new(nodes);
        let mut plan = Self::default();
        for node in nodes.iter().filter(|node| is_below(&node.path, &rules.below)) {
            let is_hidden = path::elements(&node.path).any(path::is_hidden);
            plan.counts.hidden += usize::from(is_hidden && node.value.is_some());
            if is_hidden && rules.skip_hidden {
                continue;
            }
            plan.add(&tree, node, rules, now);
        }
        plan.pairs.sort_unstable_by(|one, other| one.key.cmp(&other.key));
        plan.pairs.dedup_by(|one, other| one.key == other.key);
        plan
    }

    fn add(&mut self, tree: &Tree<'_>, node: &Node, rules: &Rules, now: i64) {
        let expiration = tree.expiration(node);
        let is_expired = expiration.is_some_and(|expiration| expiration <= now);
        let key = format!("{}{}", rules.prefix.trim_end_matches('/'), node.path);
        let Some(value) = &node.value else {
            self.counts.directories += 1;
            if !tree.parents.contains(node.path.as_str()) && !is_expired {
                self.empty_directories.push(node.path.clone());
                if rules.empty_directories == EmptyDirectories::Keep {
                    self.push(format!("{key}/"), "", expiration, rules.leases);
                }
            }
            return;
        };
        if is_expired {
            self.counts.expired += 1;
            return;
        }
        self.counts.keys += 1;
        self.counts.expiring += usize::from(expiration.is_some());
        self.push(key, value, expiration, rules.leases);
    }

    fn push(&mut self, key: String, value: &str, expiration: Option<i64>, leases: Leases) {
        let lease = expiration.map_or(0, |expiration| {
            // Leases have whole seconds, so the expiration is rounded up: a key may live up to a second longer, but
            // never shorter.
            let second = expiration.div_euclid(NANOS) + i64::from(expiration.rem_euclid(NANOS) > 0);
            let id = lease_id(second, if leases == Leases::PerKey { &key } else { "" });
            self.leases.insert(id, second);
            id
        });
        self.pairs.push(Pair { key: key.into(), value: value.to_owned().into(), lease });
    }
}

fn is_below(path: &str, root: &str) -> bool {
    let root = root.trim_end_matches('/');
    path.strip_prefix(root).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// Computes the ID of a lease: the FNV-1a hash of the second at which the lease expires, and of its key if it has only
/// one. Like the IDs that etcd assigns, it is positive.
fn lease_id(second: i64, key: &str) -> i64 {
    let parts = [LEASE_NAMESPACE, &second.to_be_bytes(), key.as_bytes()];
    let sum = parts.into_iter().flatten().fold(0xcbf2_9ce4_8422_2325_u64, |sum, byte| {
        (sum ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3)
    });
    (sum >> 1).max(1).cast_signed()
}

/// The facts about directories that determine how their nodes are handled.
struct Tree<'a> {
    /// Directories that are not empty.
    parents: BTreeSet<&'a str>,
    /// Expirations of the directories that expire.
    expirations: BTreeMap<&'a str, i64>,
}

impl<'a> Tree<'a> {
    fn new(nodes: &'a [Node]) -> Self {
        let parents = nodes.iter().filter_map(|node| Some(path::split(&node.path)?.0));
        let directories = nodes.iter().filter(|node| node.value.is_none());
        let expirations =
            directories.filter_map(|node| Some((node.path.as_str(), node.expiration?)));
        Self { parents: parents.collect(), expirations: expirations.collect() }
    }

    /// When the node expires: at its own expiration or that of a directory above it, whichever comes first.
    fn expiration(&self, node: &Node) -> Option<i64> {
        let mut earliest = node.expiration;
        let mut here = node.path.as_str();
        while let Some((parent, _)) = path::split(here).filter(|_| !self.expirations.is_empty()) {
            let found = self.expirations.get(parent).copied();
            earliest = earliest.into_iter().chain(found).min();
            here = parent;
        }
        earliest
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: i64 = 1_000 * NANOS;

    fn file(path: &str, value: &str) -> Node {
        Node { path: path.to_owned(), value: Some(value.to_owned()), expiration: None }
    }

    fn directory(path: &str) -> Node {
        Node { path: path.to_owned(), value: None, expiration: None }
    }

    fn until(node: Node, seconds: i64) -> Node {
        Node { expiration: Some(NOW + seconds * NANOS), ..node }
    }

    fn keys(plan: &Plan) -> Vec<String> {
        let text = |bytes: &Bytes| String::from_utf8(bytes.to_vec()).unwrap();
        plan.pairs.iter().map(|pair| format!("{}={}", text(&pair.key), text(&pair.value))).collect()
    }

    fn tree() -> Vec<Node> {
        vec![
            directory("/a"),
            directory("/a/b"),
            file("/a/b/c", "1"),
            file("/a/_h", "hidden"),
            directory("/a-b"),
            directory("/q"),
            file("/q/00000000000000000010", "second"),
            file("/q/00000000000000000009", "first"),
            file("/top", ""),
        ]
    }

    #[test]
    fn v2_paths_become_sorted_v3_keys() {
        let plan = Plan::new(&tree(), &Rules::default(), NOW);
        let expected = [
            "/a/_h=hidden",
            "/a/b/c=1",
            "/q/00000000000000000009=first",
            "/q/00000000000000000010=second",
            "/top=",
        ];
        assert_eq!(keys(&plan), expected);
        assert_eq!(plan.empty_directories, ["/a-b"]);
        let counts = Counts { keys: 5, directories: 4, hidden: 1, ..Counts::default() };
        assert_eq!(plan.counts, counts);
    }

    #[test]
    fn the_path_option_filters_keys_and_the_prefix_option_renames_them() {
        let rules = |below: &str, prefix: &str| Rules {
            below: below.to_owned(),
            prefix: prefix.to_owned(),
            skip_hidden: true,
            empty_directories: EmptyDirectories::Keep,
            ..Rules::default()
        };
        let planned = |rules: &Rules| keys(&Plan::new(&tree(), rules, NOW));
        assert_eq!(planned(&rules("/a", "/old/")), ["/old/a/b/c=1"]);
        assert_eq!(planned(&rules("/a-b/", "")), ["/a-b/="]);
        assert_eq!(planned(&rules("/top", "x")), ["x/top="]);
        assert_eq!(planned(&rules("/to", "")), Vec::<String>::new());
    }

    #[test]
    fn a_key_expires_no_later_than_its_parent_directories() {
        let nodes = [
            until(directory("/d"), 5),
            until(file("/d/longer", "v"), 9),
            until(file("/d/shorter", "v"), 3),
            until(file("/same", "v"), 5),
            until(file("/over", "v"), 0),
            until(directory("/gone"), -1),
            file("/gone/with-it", "v"),
            file("/stays", "v"),
        ];
        let plan = Plan::new(&nodes, &Rules::default(), NOW);
        let lives: Vec<Option<i64>> =
            plan.pairs.iter().map(|pair| plan.leases.get(&pair.lease).copied()).collect();
        assert_eq!(keys(&plan), ["/d/longer=v", "/d/shorter=v", "/same=v", "/stays=v"]);
        assert_eq!(lives, [Some(1_005), Some(1_003), Some(1_005), None]);
        assert_eq!((plan.leases.len(), plan.counts.expired, plan.counts.expiring), (2, 2, 3));
        let rules = Rules { leases: Leases::PerKey, ..Rules::default() };
        assert_eq!(Plan::new(&nodes, &rules, NOW).leases.len(), 3);
        // A later run has to compute the same lease IDs as an earlier one.
        let later = Plan::new(&nodes, &Rules::default(), NOW + NANOS);
        assert_eq!(later.leases, plan.leases);
    }

    #[test]
    fn expiration_times_are_rounded_up_to_whole_seconds() {
        let mut node = until(file("/k", "v"), 3);
        node.expiration = node.expiration.map(|expiration| expiration + 1);
        let plan = Plan::new(&[node], &Rules::default(), NOW);
        assert_eq!(plan.leases.into_values().collect::<Vec<_>>(), [1_004]);
    }
}
