//! The release that a member runs, and which log entries it can apply. This matters because Go etcd
//! exits when it reaches an entry that it cannot apply, and exits at the same entry after each
//! restart.
//!
//! Source: internals/mixed-versions.md.

use std::fmt;

use proto::entry::{EntryPayload, decode_payload};
use proto::raftpb::{Entry, EntryType};
use proto::v2_request::V2Request;

use crate::{ClusterVersion, Kind, v2_tree};

/// The release that a member runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Release {
    /// Any version of etch.
    Etch(Etch),
    /// Go etcd with these major, minor and patch numbers. A member that runs the first etch release
    /// gets this variant too, because its peers cannot tell it from Go etcd 3.5.
    Go([u16; 3]),
}

/// The version and the features that a member running etch reports to its peers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Etch {
    /// The major, minor and patch numbers of its version.
    pub version: [u16; 3],
    /// Whether the member was started with `--archive-url`, so that it can write the archive.
    pub archives: bool,
}

impl Etch {
    /// Describes this binary.
    #[must_use]
    pub fn this(archives: bool) -> Self {
        Self { version: parse_version(env!("CARGO_PKG_VERSION")).unwrap_or_default(), archives }
    }

    /// Parses what `Display` writes: a version, and keywords for the member's features. Unknown
    /// keywords are ignored, and a malformed version counts as the oldest.
    #[must_use]
    pub fn parse(text: &str) -> Self {
        let mut words = text.split(' ');
        let version = words.next().and_then(parse_version).unwrap_or_default();
        Self { version, archives: words.any(|word| word == ARCHIVES) }
    }
}

impl fmt::Display for Etch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [major, minor, patch] = self.version;
        write!(f, "{major}.{minor}.{patch}")?;
        if self.archives { write!(f, " {ARCHIVES}") } else { Ok(()) }
    }
}

const ARCHIVES: &str = "archive";

fn parse_version(version: &str) -> Option<[u16; 3]> {
    let mut numbers = version.split(['.', '-', '+']).map_while(|part| part.parse().ok());
    Some([numbers.next()?, numbers.next()?, numbers.next()?])
}

impl Release {
    /// Parses the version of Go etcd: `major.minor.patch`, optionally followed by `-pre` or
    /// `+build`.
    #[must_use]
    pub fn parse_go(version: &str) -> Option<Self> {
        parse_version(version).map(Self::Go)
    }

    /// Returns the major and minor version of Go etcd; `None` for etch.
    #[must_use]
    pub fn go_minor(self) -> Option<ClusterVersion> {
        match self {
            Self::Etch(_) => None,
            Self::Go([major, minor, _]) => Some(ClusterVersion::new(major, minor)),
        }
    }

    /// Whether this release has the v2 store, so that it keeps v2 keys and applies their changes.
    #[must_use]
    pub fn has_v2(self) -> bool {
        self.go_minor().is_none_or(ClusterVersion::has_v2)
    }

    /// Whether this release can be a member of a cluster whose cluster version is `cluster`.
    #[must_use]
    pub fn supports(self, cluster: ClusterVersion) -> bool {
        self.go_minor().unwrap_or(ClusterVersion::NEWEST) >= cluster
    }

    /// Whether this release can apply all entries that this binary may write. The result is always
    /// `false` for Go etcd.
    #[must_use]
    pub fn can_apply_all(self) -> bool {
        self.go_minor().is_none() && Kind::are_all_known_to(self)
    }

    /// Whether the member is configured to write the archive.
    #[must_use]
    pub fn archives(self) -> bool {
        matches!(self, Self::Etch(etch) if etch.archives)
    }

    /// Whether this release can apply the entry. The result is `true` for a malformed entry,
    /// because a malformed entry stops every member, whichever release it runs.
    #[must_use]
    pub fn can_apply(self, entry: &Entry) -> bool {
        // `go` is `None` for etch, which passes both version checks below. A version that cannot be
        // parsed passes them too.
        let go = self.go_minor();
        let supports = |version: &str| {
            go.zip(ClusterVersion::parse(version)).is_none_or(|(own, wanted)| wanted <= own)
        };

        if entry.entry_type != EntryType::Normal {
            return true;
        }

        match decode_payload(&entry.data) {
            Ok(EntryPayload::Empty) | Err(_) => true,
            // etcd 3.7 reads no v2 request at all.
            Ok(EntryPayload::V2(_)) if go > Some(ClusterVersion::V3_6) => false,
            // A request for v2 keys, users or roles needs the v2 store, which etcd 3.6 lacks. But
            // 3.6 still applies the v2 requests that publish a member or set the cluster version,
            // which the next arm handles.
            Ok(EntryPayload::V2(request)) if !is_about_cluster(&request) => self.has_v2(),
            // Go etcd stops at an entry that sets a cluster version above its own version.
            Ok(EntryPayload::V2(request)) => {
                request.path != v2_tree::VERSION_PATH || supports(&request.val)
            }
            Ok(EntryPayload::V3(request)) => {
                Kind::of(&entry.data).is_none_or(|kind| kind.is_known_to(Some(self)))
                    && request.cluster_version_set.is_none_or(|set| supports(&set.ver))
            }
        }
    }
}

impl fmt::Display for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Etch(etch) => write!(f, "etch {etch}"),
            Self::Go([major, minor, patch]) => write!(f, "etcd {major}.{minor}.{patch}"),
        }
    }
}

/// Whether an entry changes v2 keys, users or roles.
#[must_use]
pub fn is_v2_write(entry: &Entry) -> bool {
    entry.entry_type == EntryType::Normal
        && matches!(decode_payload(&entry.data), Ok(EntryPayload::V2(it)) if !is_about_cluster(&it))
}

/// Whether a v2 request sets a member's attributes (name and client URLs) or the cluster version.
fn is_about_cluster(request: &V2Request) -> bool {
    request.method == "PUT"
        && (request.path == v2_tree::VERSION_PATH
            || v2_tree::attributes_owner(&request.path).is_some())
}

/// Returns the etcd version that a member reports to peers and clients. This is `own`, unless the
/// cluster version is higher, in which case the member reports a release of the cluster version.
#[must_use]
pub fn announced_version(own: &str, cluster: Option<ClusterVersion>) -> String {
    match cluster.filter(|cluster| Some(*cluster) > ClusterVersion::parse(own)) {
        // The cluster version is not known yet, or is not above `own`.
        None => own.to_owned(),
        // Clients also look at the patch number to decide which features to use. So the member
        // reports the patch release of etcd whose behaviour etch reproduces, instead of `.0`.
        Some(ClusterVersion::V3_6) => "3.6.14".to_owned(),
        Some(ClusterVersion::V3_7) => "3.7.1".to_owned(),
        Some(cluster) => cluster.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn v2(method: &str, path: &str, val: &str) -> Vec<u8> {
        let (method, path, val) = (method.to_owned(), path.to_owned(), val.to_owned());
        V2Request { id: 1, method, path, val, ..V2Request::default() }.encode().to_vec()
    }

    #[test]
    fn can_apply_reports_which_go_releases_support_each_entry_type() {
        // The tags are those of the fields 4, 1300 and 1302 of `InternalRaftRequest`.
        let cases = [
            (Vec::new(), 4..=7),
            (b"\x22\x03\x0a\x01k".to_vec(), 4..=7),
            (b"\xa2\x51\x07\x0a\x053.4.0".to_vec(), 5..=7),
            (b"\xa2\x51\x07\x0a\x053.7.0".to_vec(), 7..=7),
            (b"\xb2\x51\x00".to_vec(), 5..=7),
            (v2("PUT", "/0/members/a1/attributes", "{}"), 4..=6),
            (v2("PUT", "/0/version", "3.4.0"), 4..=6),
            (v2("PUT", "/0/version", "3.5.0"), 5..=6),
            (v2("PUT", "/1/key", ""), 4..=5),
            (v2("DELETE", "/1/key", ""), 4..=5),
            (v2("SYNC", "", ""), 4..=5),
        ];
        for (data, minors) in cases {
            let entry = Entry { data: data.into(), ..Entry::default() };
            assert!(Release::Etch(Etch::this(false)).can_apply(&entry));
            for minor in 4..=7 {
                let can = Release::Go([3, minor, 1]).can_apply(&entry);
                assert_eq!(can, minors.contains(&minor), "3.{minor}: {entry:?}");
            }
        }
    }

    #[test]
    fn the_announced_version_is_raised_to_match_a_higher_cluster_version() {
        assert_eq!(announced_version("3.5.33", None), "3.5.33");
        for (minor, expected) in [(4, "3.5.33"), (5, "3.5.33"), (6, "3.6.14"), (8, "3.8.0")] {
            assert_eq!(announced_version("3.5.33", Some(ClusterVersion::new(3, minor))), expected);
        }
    }

    #[test]
    fn the_etch_version_and_archive_flag_survive_printing_and_parsing() {
        for etch in [true, false].map(Etch::this) {
            assert_eq!(Etch::parse(&etch.to_string()), etch);
            assert!(Release::Etch(etch).can_apply_all());
        }
        assert_eq!(Etch::parse("1.2.3-rc1 x archive"), Etch { version: [1, 2, 3], archives: true });
        // Otherwise a leader would withhold all requests from such a member during an upgrade.
        assert!(["0.1.0", "?"].iter().all(|it| Release::Etch(Etch::parse(it)).can_apply_all()));
    }

    #[test]
    fn a_go_version_parses_only_with_major_minor_and_patch() {
        assert_eq!(Release::parse_go("3.8.0-alpha.0"), Some(Release::Go([3, 8, 0])));
        for bad in ["", "3.5", "3.x.1", "3.5.99999"] {
            assert_eq!(Release::parse_go(bad), None, "{bad:?}");
        }
    }
}
