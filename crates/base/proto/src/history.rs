//! The *history mark*: a random number that tells apart clusters with the same member and cluster
//! IDs. Log entries and raft messages carry it in a field that Go's etcd ignores.
//!
//! Source:     docs/format/raftpb.md; docs/decisions/0039.

use bytes::Bytes;

use crate::raftpb::wire::{self, Reader};
use crate::raftpb::{Entry, EntryType};

/// Number of the field, in requests and raft messages alike.
pub(crate) const FIELD: u32 = 2001;
/// The encoded tag of that field.
const TAG: [u8; 2] = [0x88, 0x7d];
const MARK_BITS: u32 = 48;
/// The length of the tag and the longest mark, at seven bits per byte.
const FIELD_BYTES_MAX: usize = 9;
/// An encoded claim has its kind in this many low bits, and the mark above them.
const KIND_BITS: u32 = 3;

/// Identifies one history of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Mark(u64);

impl Mark {
    /// Makes a mark from the low 48 bits of a number.
    #[must_use]
    pub fn new(number: u64) -> Self {
        Self(number % (1 << MARK_BITS))
    }

    /// Returns the number that [`Self::new`] turns into this mark.
    #[must_use]
    pub fn number(self) -> u64 {
        self.0
    }

    /// Returns the mark that a log entry carries.
    #[must_use]
    pub fn of(entry: &Entry) -> Option<Self> {
        // A cluster without a mark looks at every entry. The mark is the last field, so the end of
        // the data rules out nearly all of them. Only parsing tells a field from a value.
        let end = &entry.data[entry.data.len().saturating_sub(FIELD_BYTES_MAX)..];
        if entry.entry_type != EntryType::Normal || !end.windows(2).any(|it| it == TAG) {
            return None;
        }

        let mut reader = Reader::new(&entry.data);
        loop {
            let tag = reader.next_tag().ok()??;
            if tag.number == FIELD {
                return reader.uint(tag).ok().map(Self::new);
            }
            reader.skip(tag).ok()?;
        }
    }

    /// Returns an encoded v2 or v3 request with this mark appended.
    #[must_use]
    pub fn append_to(self, request: &[u8]) -> Bytes {
        let mut marked = request.to_vec();
        wire::put_uint(&mut marked, FIELD, self.0);
        marked.into()
    }
}

/// What the sender of a raft message says about its history.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Claim {
    /// The sender runs a release without marks, such as Go's etcd.
    #[default]
    Absent,
    /// The sender's log has no mark.
    Unmarked {
        /// Whether the sender's data shows that the sender has run in its cluster.
        has_run: bool,
    },
    /// The sender's log has this mark, but a later leader may still replace the entry.
    Logged(Mark),
    /// The entry with this mark is committed.
    Committed {
        /// The mark.
        mark: Mark,
        /// Whether the sender's data lists the receiver as a member that has never run.
        is_receiver_new: bool,
    },
}

impl Claim {
    /// Whether two members that make these claims to each other have different histories.
    #[must_use]
    pub fn contradicts(self, other: Self) -> bool {
        match (self, other) {
            (Self::Committed { mark: ours, .. }, Self::Committed { mark: theirs, .. }) => {
                ours != theirs
            }
            // Data from a release without marks has no mark to compare. But if its member has run
            // with that data, and never in the marked cluster, then the data is from another one.
            (Self::Committed { is_receiver_new, .. }, Self::Unmarked { has_run })
            | (Self::Unmarked { has_run }, Self::Committed { is_receiver_new, .. }) => {
                has_run && is_receiver_new
            }
            _ => false,
        }
    }

    /// Returns the number that stands for this claim; 0 for [`Self::Absent`].
    #[must_use]
    pub fn encode(self) -> u64 {
        match self {
            Self::Absent => 0,
            Self::Logged(mark) => mark.0 << KIND_BITS | 1,
            Self::Unmarked { has_run } => 2 + u64::from(has_run),
            Self::Committed { mark, is_receiver_new } => {
                mark.0 << KIND_BITS | (4 + u64::from(is_receiver_new))
            }
        }
    }

    /// Reverses [`Self::encode`]. An unknown kind counts as [`Self::Absent`].
    #[must_use]
    pub fn decode(number: u64) -> Self {
        let mark = Mark::new(number >> KIND_BITS);
        match number % (1 << KIND_BITS) {
            1 => Self::Logged(mark),
            kind @ (2 | 3) => Self::Unmarked { has_run: kind == 3 },
            kind @ (4 | 5) => Self::Committed { mark, is_receiver_new: kind == 5 },
            _ => Self::Absent,
        }
    }
}

#[cfg(test)]
mod tests {
    use prost::Message as _;

    use super::*;
    use crate::entry::decode_payload;
    use crate::etcdserverpb::{InternalRaftRequest, PutRequest};
    use crate::v2_request::V2Request;

    #[test]
    fn a_mark_leaves_a_request_unchanged_and_cannot_be_forged_by_a_value() {
        let value = Mark::new(7).append_to(b"");
        let put = PutRequest { key: "k".into(), value, ..Default::default() };
        let v3 = InternalRaftRequest { put: Some(put), ..Default::default() }.encode_to_vec();
        let v2 = V2Request { method: "PUT".into(), path: "/1/k".into(), ..Default::default() };

        let mark_of = |data: &Bytes| Mark::of(&Entry { data: data.clone(), ..Entry::default() });
        for plain in [v3.into(), v2.encode()] {
            let marked = Mark::new(u64::MAX).append_to(&plain);
            assert_eq!((mark_of(&plain), mark_of(&marked)), (None, Some(Mark::new(u64::MAX))));
            assert_eq!(decode_payload(&marked), decode_payload(&plain));
        }
    }

    #[test]
    fn claims_decode_to_what_was_encoded() {
        let mark = Mark::new(u64::MAX);
        for flag in [false, true] {
            let committed = Claim::Committed { mark, is_receiver_new: flag };
            let unmarked = Claim::Unmarked { has_run: flag };
            for claim in [Claim::Absent, Claim::Logged(mark), unmarked, committed] {
                assert_eq!(Claim::decode(claim.encode()), claim);
            }
        }
    }
}
