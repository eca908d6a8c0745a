//! The database rows that record the last log entry whose changes are in the database.
//!
//! Owns:       `meta/consistent_index`, `meta/term`, `etchV2Meta/position`, and the *pinned* rows.
//!             A pinned row is valid only while the database ends at the log entry that it names.
//! Uses:       `types`.
//! Never:      decides which rows are trusted; `restore` does that.
//! Invariants: a row is read exactly as it was written, or it is refused.
//! Source:     internals/disk-formats.md; docs/format/engine-rows.md.

use bytes::Bytes;
use types::{Bucket, ClusterId, LogIndex, Op, Term};

use crate::contract::{FatalError, Source};
use crate::machine::Position;

/// Key of the row with the index of the last log entry in the database, in the bucket `meta`.
pub(crate) const CONSISTENT_INDEX: &[u8] = b"consistent_index";
/// Key of the row with the term of the last log entry in the database, in the bucket `meta`.
pub(crate) const TERM: &[u8] = b"term";
/// Key of the row with the configuration of raft, in the bucket `meta`. Only Go etcd needs this
/// row.
pub(crate) const CONF_STATE: &[u8] = b"confState";
/// Key of the row with the storage version, in the bucket `meta`. etcd writes this row since
/// version 3.6.
pub(crate) const STORAGE_VERSION: &[u8] = b"storageVersion";
/// Key of the row that records the last log entry in the v2 rows, in the bucket `etchV2Meta`.
pub(crate) const V2_POSITION: &[u8] = b"position";
/// Key of the row with the cluster version before the last downgrade, in the bucket `etchV2Meta`.
pub(crate) const LOWERED_FROM: &[u8] = b"loweredFrom";
/// Key of the row that lists the indexes at which the log skips terms ([`types::TermJumps`]), in
/// the bucket `etchV2Meta`.
pub(crate) const TERM_JUMPS: &[u8] = b"termJumps";
/// Key of the row with the [`proto::history::Mark`], in the bucket `etchV2Meta`.
pub(crate) const HISTORY_MARK: &[u8] = b"historyMark";
/// Key of the row that records that v3 auth was on before v2 auth, in the bucket `etchV2Meta`.
pub(crate) const V3_AUTH_FIRST: &[u8] = b"v3AuthFirst";

/// Version number of the format of the v2 rows and of the row with their position.
const FORMAT: u8 = 1;
/// Length in bytes of the row with the position: the format byte and four 64-bit numbers.
const V2_POSITION_LEN: usize = 33;

/// The last log entry whose changes are in the rows of the v2 tree, and the cluster to which these
/// rows belong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct V2Position {
    /// The cluster.
    pub cluster_id: ClusterId,
    /// The index of the entry.
    pub index: LogIndex,
    /// The term of the entry.
    pub term: Term,
    /// The v2 tree's own index after the entry. It counts changes of the tree, not log entries.
    pub v2_index: u64,
}

impl V2Position {
    /// Encodes this position as a database row (docs/format/engine-rows.md).
    #[must_use]
    pub fn to_op(self) -> Op {
        let mut row = Vec::with_capacity(V2_POSITION_LEN);
        row.push(FORMAT);
        for field in [self.cluster_id.0, self.index.0, self.term.0, self.v2_index] {
            row.extend_from_slice(&field.to_be_bytes());
        }
        Op::put(Bucket::V2Meta, V2_POSITION, row)
    }

    /// Decodes a row that [`V2Position::to_op`] produced. Returns `None` if the row has another
    /// length or format version.
    #[must_use]
    pub fn parse(row: &[u8]) -> Option<Self> {
        if row.len() != V2_POSITION_LEN || row[0] != FORMAT {
            return None;
        }

        let field = |at: usize| read_u64(row.get(at..at + 8)?);
        Some(Self {
            cluster_id: ClusterId(field(1)?),
            index: LogIndex(field(9)?),
            term: Term(field(17)?),
            v2_index: field(25)?,
        })
    }
}

/// Returns the rows that record the last log entry in the database: `consistent_index` and `term`,
/// which Go etcd reads too, and the [`V2Position`]. Every commit must include these rows.
pub(crate) fn meta_ops(index: LogIndex, term: Term, v2: V2Position) -> Vec<Op> {
    vec![
        v2.to_op(),
        Op::put(Bucket::Meta, CONSISTENT_INDEX, index.0.to_be_bytes().to_vec()),
        Op::put(Bucket::Meta, TERM, term.0.to_be_bytes().to_vec()),
    ]
}

/// Returns the write of a *pinned* row to the bucket `etchV2Meta`, or `None` if `value` is empty.
///
/// If Go etcd runs on this database for a while, it applies entries without updating etch's own
/// rows, which leaves those rows outdated. To detect an outdated value, a pinned row begins with
/// the index and term of `last`, the last entry in the database. [`read_pinned`] ignores the row if
/// the database ends at another entry, so the row must be rewritten with every commit.
pub(crate) fn pinned_op(key: &'static [u8], last: Position, value: &[u8]) -> Option<Op> {
    (!value.is_empty()).then(|| Op::put(Bucket::V2Meta, key, [&pin(last), value].concat()))
}

/// Returns the value of a row that [`pinned_op`] wrote. The result is empty if the row is missing,
/// or if it is outdated: it was written when the database ended at an entry other than `last`.
pub(crate) fn read_pinned(
    source: &dyn Source,
    key: &[u8],
    last: Position,
) -> Result<Vec<u8>, FatalError> {
    let row = source.get(Bucket::V2Meta, key)?.unwrap_or_default();
    Ok(row.strip_prefix(&*pin(last)).unwrap_or_default().to_vec())
}

/// Encodes the index and term with which [`pinned_op`] prefixes a value.
fn pin(last: Position) -> Vec<u8> {
    [last.index.0, last.term.0].map(u64::to_be_bytes).concat()
}

/// Reads a row that contains a big-endian number. Returns `None` when the row is missing.
pub(crate) fn read_number(
    source: &dyn Source,
    bucket: Bucket,
    key: &[u8],
) -> Result<Option<u64>, FatalError> {
    let Some(row) = source.get(bucket, key)? else { return Ok(None) };
    match read_u64(&row) {
        Some(number) => Ok(Some(number)),
        None => Err(bad_row(bucket, key, format!("{} bytes instead of 8", row.len()))),
    }
}

/// Creates the fatal error for a row that cannot be read.
pub(crate) fn bad_row(bucket: Bucket, key: &[u8], reason: impl Into<String>) -> FatalError {
    FatalError::BadRow {
        bucket: std::str::from_utf8(bucket.name()).unwrap_or("?"),
        key: key.escape_ascii().to_string(),
        reason: reason.into(),
    }
}

pub(crate) fn read_u64(bytes: &[u8]) -> Option<u64> {
    Some(u64::from_be_bytes(bytes.try_into().ok()?))
}

/// Returns the key of the database row for a lease.
pub(crate) fn lease_key(id: i64) -> Bytes {
    Bytes::copy_from_slice(&id.to_be_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    const POSITION: V2Position = V2Position {
        cluster_id: ClusterId(0x42e2_4fa6_5c5a_7c6d),
        index: LogIndex(258),
        term: Term(3),
        v2_index: 7,
    };

    #[test]
    fn a_v2_position_encodes_to_known_bytes_and_parses_back() {
        let op = POSITION.to_op();
        let mut expected = vec![1, 0x42, 0xe2, 0x4f, 0xa6, 0x5c, 0x5a, 0x7c, 0x6d];
        expected.extend([0, 0, 0, 0, 0, 0, 1, 2, 0, 0, 0, 0, 0, 0, 0, 3]);
        expected.extend([0, 0, 0, 0, 0, 0, 0, 7]);
        assert_eq!(op, Op::put(Bucket::V2Meta, &b"position"[..], expected.clone()));
        assert_eq!(V2Position::parse(&expected), Some(POSITION));
    }

    #[test]
    fn a_v2_position_of_the_wrong_length_or_format_is_refused() {
        let row = POSITION.to_op().value.unwrap();
        let mut other_format = row.to_vec();
        other_format[0] = 2;
        for bad in [&b""[..], &row[..32], &other_format, &[row.as_ref(), b"x"].concat()] {
            assert_eq!(V2Position::parse(bad), None, "{bad:?}");
        }
    }
}
