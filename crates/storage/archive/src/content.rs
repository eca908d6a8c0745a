//! The messages in objects.
//!
//! A *stamp* is a field in a log entry with the time and the author of its request.

use aws_lc_rs::digest::{Context, SHA256};
use bytes::Bytes;
use prost::Message as _;
use proto::entry::{EntryPayload, decode_payload, delimited_fields};
use proto::etcdserverpb::InternalRaftRequest;
use proto::raftpb::{Entry, EntryType};
use proto::stamp::{self, Author, Stamp};
use types::LogIndex;

/// The field of an `InternalRaftRequest` that holds a login request.
const LOGIN_FIELD: u32 = 1012;
/// Shifting a request ID right by this many bits leaves the low 16 bits of its proposer's ID.
const PROPOSER_SHIFT_BITS: u32 = 48;

/// Consecutive entries of the log.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Segment {
    /// [`ArchivedEntry::link`], a hash, of the entry that precedes this segment; 0 at the start of
    /// a history. It lets a reader check that consecutive segments belong to the same log.
    #[prost(fixed64, tag = "1")]
    pub previous: u64,
    /// By when the writer had applied the entries, in ascending order. Each record covers the
    /// entries up to its index, and the last record reaches the end of the segment.
    #[prost(message, repeated, tag = "2")]
    pub seen: Vec<Seen>,
    /// The entries; the name of the object has the index of the first.
    #[prost(message, repeated, tag = "3")]
    pub entries: Vec<ArchivedEntry>,
}

/// Records that the writer had applied all entries up to an index by a given time.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Seen {
    /// The index.
    #[prost(uint64, tag = "1")]
    pub index: u64,
    /// The time, by the writer's clock.
    #[prost(uint64, tag = "2")]
    pub unix_ms: u64,
    /// By how many milliseconds the writer's clock was behind the median of all members' clocks;
    /// `None` if unknown.
    #[prost(sint64, optional, tag = "3")]
    pub behind_ms: Option<i64>,
    /// An even number of clocks has two medians, and it is unknown which of them is right.
    /// `behind_ms` refers to the median that is nearer to the writer's clock. This field says by
    /// how many milliseconds the other median was ahead of the nearer median; 0 if the two agreed.
    #[prost(sint64, tag = "4")]
    pub doubt_ms: i64,
    /// The members whose clocks differed from the median.
    #[prost(message, repeated, tag = "5")]
    pub skews: Vec<Skew>,
}

/// The error of one member's clock.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct Skew {
    /// The low 16 bits of the member's ID, with which the IDs of its requests begin.
    #[prost(uint64, tag = "1")]
    pub member: u64,
    /// By how many milliseconds the clock was behind; negative if it was ahead. 0 means that the
    /// clock was wrong, but that another member has the same low 16 bits, so that the times in
    /// their entries cannot be corrected.
    #[prost(sint64, tag = "2")]
    pub behind_ms: i64,
}

/// A log entry without its index.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct ArchivedEntry {
    /// The term.
    #[prost(uint64, tag = "1")]
    pub term: u64,
    /// Whether it is a membership change.
    #[prost(bool, tag = "2")]
    pub is_conf_change: bool,
    /// The request.
    #[prost(bytes = "bytes", tag = "3")]
    pub data: Bytes,
}

impl ArchivedEntry {
    /// Converts an entry of the log. The token and password of a login are removed; they affect no
    /// row. An entry that has the field of a login but cannot be decoded is kept unchanged.
    #[must_use]
    pub fn of(Entry { term, entry_type, data, .. }: Entry) -> Self {
        let is_conf_change = entry_type != EntryType::Normal;
        let is_login =
            !is_conf_change && delimited_fields(&data).any(|(field, _)| field == LOGIN_FIELD);
        let data = if is_login { without_secrets(&data).unwrap_or(data) } else { data };
        Self { term, is_conf_change, data }
    }

    /// Converts this back to a log entry at `index`.
    #[must_use]
    pub fn at(self, index: LogIndex) -> Entry {
        let entry_type =
            if self.is_conf_change { EntryType::ConfChange } else { EntryType::Normal };
        Entry { term: self.term, index: index.0, entry_type, data: self.data }
    }

    /// Returns a hash of the entry at this index. Requests have unique IDs, so if a non-empty entry
    /// has the same hash in two logs, the logs are equal up to that entry.
    #[must_use]
    pub fn link(&self, index: LogIndex) -> u64 {
        let mut hash = Context::new(&SHA256);
        for bytes in [&index.0.to_be_bytes(), &self.term.to_be_bytes(), &self.data[..]] {
            hash.update(bytes);
        }
        // A SHA-256 hash has 32 bytes, so the first 8 always exist.
        hash.finish().as_ref().first_chunk().map_or(0, |bytes| u64::from_be_bytes(*bytes))
    }

    /// Returns the member that proposed this entry, as the low 16 bits of its ID (see
    /// [`Skew::member`]). Returns `None` if the entry is empty or cannot be decoded.
    pub(crate) fn proposer(&self) -> Option<u64> {
        let id = match decode_payload(&self.data).ok()? {
            EntryPayload::Empty => return None,
            EntryPayload::V2(request) => request.id,
            EntryPayload::V3(request) => request.header.as_ref().map_or(request.id, |it| it.id),
        };
        Some(id >> PROPOSER_SHIFT_BITS)
    }

    /// Returns the time that the proposing member recorded in the entry, if the entry has one.
    pub(crate) fn unix_ms(&self) -> Option<u64> {
        if self.is_conf_change {
            return None;
        }
        Stamp::of(&self.data).map(|stamp| stamp.unix_ms)
    }
}

fn without_secrets(data: &Bytes) -> Option<Bytes> {
    let mut request = InternalRaftRequest::decode(data.clone()).ok()?;
    let login = request.authenticate.as_mut()?;
    login.password = Default::default();
    login.simple_token = Default::default();

    // The entry's time and author (its *stamp*) are in a field that `InternalRaftRequest` does not
    // declare, so decoding has dropped them. Append them again.
    let mut encoded = request.encode_to_vec();
    if let Some(Stamp { unix_ms, author }) = Stamp::of(data) {
        stamp::append(&mut encoded, unix_ms, &Author::decode(author));
    }
    Some(encoded.into())
}

/// One object of a *base* (a copy of the database), with some of the database's rows.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Part {
    /// The rows, in the order of the database.
    #[prost(message, repeated, tag = "1")]
    pub rows: Vec<Row>,
}

/// One row of the database.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Row {
    /// The name of its bucket.
    #[prost(bytes = "bytes", tag = "1")]
    pub bucket: Bytes,
    /// Its key.
    #[prost(bytes = "bytes", tag = "2")]
    pub key: Bytes,
    /// Its value.
    #[prost(bytes = "bytes", tag = "3")]
    pub value: Bytes,
}

/// The last object of a *base* (a copy of the database). It has the raft state and the settings
/// that a restore needs, besides the rows, to replay the log. It is written after all rows, so its
/// presence shows that the base was written completely.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Head {
    /// The term of the last entry in the base.
    #[prost(uint64, tag = "1")]
    pub term: u64,
    /// The voters at that entry.
    #[prost(uint64, repeated, tag = "2")]
    pub voters: Vec<u64>,
    /// The learners at that entry.
    #[prost(uint64, repeated, tag = "3")]
    pub learners: Vec<u64>,
    /// The election timeout, which determines the minimum lease TTL.
    #[prost(uint64, tag = "4")]
    pub election_timeout_ms: u64,
    /// `--max-learners`.
    #[prost(uint64, tag = "5")]
    pub max_learners: u64,
    /// `--v2-history-events`.
    #[prost(uint64, tag = "6")]
    pub v2_history_events: u64,
    /// `--v2-history-bytes`.
    #[prost(uint64, tag = "7")]
    pub v2_history_bytes: u64,
    /// `--archive-recipient`. This field and the next two are used only to print the commands that
    /// start a restored cluster. etch 0.3 did not write them.
    #[prost(string, repeated, tag = "8")]
    pub recipients: Vec<String>,
    /// `--archive-retention`; 0 keeps everything.
    #[prost(uint64, optional, tag = "9")]
    pub retention_seconds: Option<u64>,
    /// `--quota-backend-bytes`.
    #[prost(int64, optional, tag = "10")]
    pub quota_bytes: Option<i64>,
}
