//! File names of segments and snapshots: two numbers of 16 hexadecimal digits.

use types::{LogIndex, Term};

/// Suffix of segments.
pub(crate) const SEGMENT_SUFFIX: &str = ".wal";

/// Suffix of raft snapshots.
pub(crate) const SNAP_SUFFIX: &str = ".snap";

/// Suffix of databases received with a snapshot.
pub(crate) const SNAP_DB_SUFFIX: &str = ".snap.db";

/// Name of a segment: the segment's sequence number, and the index after the end of the log when
/// the segment was started (0 for the first segment).
pub(crate) fn segment(sequence: u64, index: LogIndex) -> String {
    format!("{sequence:016x}-{:016x}{SEGMENT_SUFFIX}", index.0)
}

/// Parses the file name of a segment into its sequence number and first index; `None` for any other
/// name.
pub(crate) fn parse_segment(name: &str) -> Option<(u64, LogIndex)> {
    parse_pair(name.strip_suffix(SEGMENT_SUFFIX)?)
}

/// Name of a raft snapshot. The term comes first, so names sort by age.
pub(crate) fn snap(term: Term, index: LogIndex) -> String {
    format!("{:016x}-{:016x}{SNAP_SUFFIX}", term.0, index.0)
}

/// Parses the index from the file name of a raft snapshot; `None` for any other name.
pub(crate) fn parse_snap(name: &str) -> Option<LogIndex> {
    parse_pair(name.strip_suffix(SNAP_SUFFIX)?).map(|(_, index)| index)
}

/// File name of the database that belongs to the raft snapshot at `index`.
pub(crate) fn snap_db(index: LogIndex) -> String {
    format!("{:016x}{SNAP_DB_SUFFIX}", index.0)
}

/// Parses the index of the raft snapshot from the file name of its database; `None` for any other
/// name.
pub(crate) fn parse_snap_db(name: &str) -> Option<LogIndex> {
    parse_hex(name.strip_suffix(SNAP_DB_SUFFIX)?).map(LogIndex)
}

fn parse_pair(stem: &str) -> Option<(u64, LogIndex)> {
    let (left, right) = stem.split_once('-')?;
    Some((parse_hex(left)?, LogIndex(parse_hex(right)?)))
}

fn parse_hex(text: &str) -> Option<u64> {
    // `from_str_radix` alone would also accept fewer digits, or a leading `+`.
    let is_hex = text.len() == 16 && text.bytes().all(|c| c.is_ascii_hexdigit());
    if is_hex { u64::from_str_radix(text, 16).ok() } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wal_and_snapshot_file_names_match_the_etcd_format() {
        assert_eq!(segment(1, LogIndex(0x2711)), "0000000000000001-0000000000002711.wal");
        assert_eq!(
            parse_segment("0000000000000001-0000000000002711.wal"),
            Some((1, LogIndex(0x2711)))
        );
        assert_eq!(snap(Term(2), LogIndex(51)), "0000000000000002-0000000000000033.snap");
        assert_eq!(parse_snap("0000000000000002-0000000000000033.snap"), Some(LogIndex(51)));
        assert_eq!(parse_snap("0000000000000033.snap"), None);
        assert_eq!(snap_db(LogIndex(51)), "0000000000000033.snap.db");
        assert_eq!(parse_snap_db("0000000000000033.snap.db"), Some(LogIndex(51)));
    }

    #[test]
    fn malformed_file_names_are_not_parsed() {
        let names = [
            "0.tmp",
            "0000000000000001-0000000000002711.wal.broken",
            "1-2.wal",
            "+000000000000001-0000000000002711.wal",
            "00000000000000010000000000002711.wal",
            "0000000000000001-0000000000002711.snap",
            "\u{e9}00000000000001-0000000000002711.wal",
        ];
        for name in names {
            assert_eq!(parse_segment(name), None, "{name}");
        }
        assert_eq!(parse_snap_db("0000000000000002-0000000000000033.snap.db"), None);
    }
}
