//! The kinds of v3 requests in the log, and the first releases that can apply each.
//!
//! Invariants: no release counts as able to apply a kind that is not listed here. So a new kind
//!             reaches no member until its row says which version first supports it.
//! Source:     docs/decisions/0048-members-of-other-releases.md.

use std::ops::RangeInclusive;

use proto::entry::delimited_fields;

use crate::{ClusterVersion, Release};

/// The protobuf field numbers of an `InternalRaftRequest` that hold no v3 request: its ID, a v2
/// request, its header, and the field in which etch records the request's time and author.
const OTHER_FIELDS: [u32; 4] = [1, 2, 100, proto::stamp::FIELD];

/// A group of v3 request types, given by their protobuf field numbers in `InternalRaftRequest`, and
/// the first releases that can apply them.
pub struct Kind {
    fields: RangeInclusive<u32>,
    /// The first minor version of etcd 3 that supports these fields; `None` if only etch does.
    go: Option<u16>,
    /// The first version of etch that supports these fields.
    etch: [u16; 3],
    /// Whether this binary writes such entries, as well as applying them.
    is_proposed: bool,
}

/// The table of all request types. Each row has protobuf field numbers, and the first minor version
/// of etcd 3 that knows them. The first row that contains a field decides, so [`UNKNOWN`] must come
/// last.
static KINDS: [Kind; 9] = [
    Kind::of_go(3..=11, 4),
    Kind::of_go(1000..=1000, 4),
    Kind::of_go(1011..=1012, 4),
    Kind::of_go(1100..=1107, 4),
    Kind::of_go(1200..=1204, 4),
    Kind::of_go(1013..=1013, 5),
    Kind::of_go(1300..=1302, 5),
    Kind { is_proposed: false, ..Kind::of_go(9900..=9900, 6) },
    UNKNOWN,
];

/// The row for all request types that no other row lists. No release counts as supporting them.
const UNKNOWN: Kind =
    Kind { fields: 0..=u32::MAX, go: None, etch: [u16::MAX; 3], is_proposed: false };

impl Kind {
    /// Describes request types that Go etcd supports since version 3.`minor`. Every etch release
    /// that reports its version supports them too.
    const fn of_go(fields: RangeInclusive<u32>, minor: u16) -> Self {
        Self { fields, go: Some(minor), etch: [0; 3], is_proposed: true }
    }

    /// Returns the kind of an encoded `InternalRaftRequest`; `None` if it has no v3 request, or is
    /// malformed before that request. A request of an unlisted type has a kind too, which no
    /// release supports.
    #[must_use]
    pub fn of(data: &[u8]) -> Option<&'static Self> {
        let (field, _) = delimited_fields(data).find(|(field, _)| !OTHER_FIELDS.contains(field))?;
        KINDS.iter().find(|kind| kind.fields.contains(&field))
    }

    /// Whether a member can apply this kind. An unknown release is assumed to be etcd 3.4.
    #[must_use]
    pub fn is_known_to(&self, release: Option<Release>) -> bool {
        match release.unwrap_or(Release::Go([3, 4, 0])) {
            Release::Etch(etch) => etch.version >= self.etch,
            Release::Go([major, minor, _]) => self.go.is_some_and(|first| {
                ClusterVersion::new(3, first) <= ClusterVersion::new(major, minor)
            }),
        }
    }

    /// Whether a release can apply all kinds that this binary proposes.
    pub(crate) fn are_all_known_to(release: Release) -> bool {
        KINDS.iter().filter(|kind| kind.is_proposed).all(|kind| kind.is_known_to(Some(release)))
    }
}

#[cfg(test)]
mod tests {
    use prost::Message as _;
    use prost::encoding::bytes::encode;
    use proto::etcdserverpb::InternalRaftRequest;

    use super::*;
    use crate::Etch;

    #[test]
    fn the_request_kind_table_lists_exactly_the_decodable_request_fields() {
        let own = Release::Etch(Etch::this(false));
        for field in (1..10_000).filter(|field| !OTHER_FIELDS.contains(field)) {
            let mut data = Vec::new();
            encode(100, &Vec::new(), &mut data);
            encode(field, &Vec::new(), &mut data);
            let is_decoded =
                InternalRaftRequest::decode(&*data).unwrap().encode_to_vec().len() == data.len();
            let kind = Kind::of(&data).unwrap();
            assert_eq!(kind.is_known_to(Some(own)), is_decoded, "{field}");
            assert_eq!(kind.is_known_to(Some(Release::Go([3, 7, 1]))), is_decoded, "{field}");
        }
    }

    #[test]
    fn a_new_etch_request_kind_is_unknown_to_go_and_older_etch() {
        let kind = Kind { fields: 3000..=3000, go: None, etch: [0, 10, 0], is_proposed: true };
        let etch = |version| Some(Release::Etch(Etch { version, archives: false }));
        let releases = [None, Some(Release::Go([3, 7, 1])), etch([0, 9, 9]), etch([0, 10, 0])];
        assert_eq!(releases.map(|it| kind.is_known_to(it)), [false, false, false, true]);
    }
}
