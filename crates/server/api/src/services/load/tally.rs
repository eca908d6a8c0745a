//! Sums of traffic by name, in bounded memory.
//!
//! Invariants: the rows of each table add up to all traffic. When a table is full, its smallest
//!             rows are merged into the "others" row, so a busy name is counted from when it became
//!             busy.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use proto::etch::{TopResponse, Usage};

use super::Traffic;

/// A table has at most twice this many rows while it counts, and this many at the end.
const ROWS_MAX: usize = 1_000;
/// Names are truncated to this many bytes.
const NAME_MAX_BYTES: usize = 128;
/// A request weighs as much as this many bytes when rows are ranked.
const REQUEST_WEIGHT: u64 = 1_024;
/// Number of path segments in a prefix, if the request names none.
const DEFAULT_DEPTH: usize = 2;

pub(super) struct Tally {
    depth: usize,
    /// By user, address, method and prefix.
    tables: [Table; 4],
}

#[derive(Default)]
struct Table {
    rows: BTreeMap<Vec<u8>, Sums>,
    others: Sums,
}

/// Requests, received bytes and sent bytes.
type Sums = [u64; 3];

impl Tally {
    pub(super) fn new(depth: usize) -> Self {
        Self { depth: if depth == 0 { DEFAULT_DEPTH } else { depth }, tables: Default::default() }
    }

    pub(super) fn add(&mut self, traffic: &Traffic<'_>) {
        let address = traffic.address.map(|ip| ip.to_canonical().to_string()).unwrap_or_default();
        let names = [
            traffic.user.as_bytes(),
            address.as_bytes(),
            traffic.method.as_bytes(),
            prefix(traffic.key, self.depth),
        ];

        let sums = [traffic.requests, traffic.received_bytes, traffic.sent_bytes];
        for (table, name) in self.tables.iter_mut().zip(names) {
            table.add(&name[..name.len().min(NAME_MAX_BYTES)], sums);
        }
    }

    pub(super) fn finish(self, duration: Duration) -> TopResponse {
        let [users, addresses, methods, prefixes] = self.tables.map(Table::finish);
        let duration_ms = duration.as_millis().try_into().unwrap_or(i64::MAX);
        TopResponse { duration_ms, users, addresses, methods, prefixes }
    }
}

impl Table {
    fn add(&mut self, name: &[u8], sums: Sums) {
        if let Some(row) = self.rows.get_mut(name) {
            return add(row, sums);
        }

        // A full table is cut to half its size, so that the sorting is rare.
        if self.rows.len() >= 2 * ROWS_MAX {
            self.rows = self.take_busiest().into_iter().collect();
        }
        self.rows.insert(name.to_vec(), sums);
    }

    /// Empties the table and returns its busiest rows, leaving room for the "others" row. The
    /// remaining rows are added to the "others" row.
    fn take_busiest(&mut self) -> Vec<(Vec<u8>, Sums)> {
        let mut rows = Vec::from_iter(std::mem::take(&mut self.rows));
        rows.sort_by_key(|(_, [requests, received, sent])| {
            Reverse(requests * REQUEST_WEIGHT + received + sent)
        });

        let kept = rows.len().min(ROWS_MAX - 1);
        for (_, sums) in rows.drain(kept..) {
            add(&mut self.others, sums);
        }
        rows
    }

    fn finish(mut self) -> Vec<Usage> {
        let mut rows = self.take_busiest();
        if self.others != Sums::default() {
            rows.push((b"(others)".to_vec(), self.others));
        }

        let usage = |(name, sums): (Vec<u8>, Sums)| {
            let [requests, received_bytes, sent_bytes] = sums.map(u64::cast_signed);
            Usage { name: name.into(), requests, received_bytes, sent_bytes }
        };
        rows.into_iter().map(usage).collect()
    }
}

fn add(row: &mut Sums, sums: Sums) {
    row.iter_mut().zip(sums).for_each(|(sum, more)| *sum += more);
}

/// Returns the first `depth` directories of a key, or as many as it has. A key in no directory is
/// its own prefix.
fn prefix(key: &[u8], depth: usize) -> &[u8] {
    // A leading slash does not end a directory.
    let ends = key.iter().enumerate().skip(1).filter(|(_, byte)| **byte == b'/');
    ends.take(depth).last().map_or(key, |(end, _)| &key[..=end])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_grouped_by_their_leading_path_segments() {
        for (key, expected) in [
            ("/registry/pods/default/web", "/registry/pods/"),
            ("/app/db", "/app/"),
            ("jobs/1/state/x", "jobs/1/"),
            ("/plain", "/plain"),
            ("", ""),
        ] {
            assert_eq!(prefix(key.as_bytes(), 2), expected.as_bytes());
        }
    }

    #[test]
    fn an_overflowing_tally_keeps_the_busiest_prefix_and_the_total_count() {
        let mut tally = Tally::new(0);
        for number in 0..50_000 {
            let key = if number % 100 == 0 {
                "busy".to_owned()
            } else {
                format!("{number:0>500}").split_off(372)
            };
            tally.add(&Traffic { key: key.as_bytes(), requests: 1, ..Traffic::default() });
            assert!(tally.tables[3].rows.len() <= 2 * ROWS_MAX);
        }
        let prefixes = tally.finish(Duration::ZERO).prefixes;
        assert_eq!(
            (&*prefixes[0].name, prefixes[0].requests, prefixes.len()),
            (&b"busy"[..], 500, ROWS_MAX)
        );
        assert_eq!(prefixes.iter().map(|row| row.requests).sum::<i64>(), 50_000);
    }
}
