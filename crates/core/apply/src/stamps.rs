//! Records the *stamp* of an entry's changes: their time and author.
//!
//! Never:      reads a clock; lets a stamp decide a result.
//! Source:     docs/format/authors.md.

use authors::Visit;
use mvcc::HistoryError;
use proto::raftpb::Entry;
use proto::stamp::{Author, Stamp};
use proto::v2_request::V2Request;
use types::Bucket;

use crate::contract::{Applied, Source};
use crate::machine::Machine;

const NANOS_PER_MILLI: i64 = 1_000_000;

impl Machine {
    /// Returns the times and authors of the newest changes, which may not be in the database yet.
    #[must_use]
    pub fn authors(&self) -> &authors::Log {
        &self.authors
    }

    /// Records the time and author (the *stamp*) of the revision that the entry created. An entry
    /// proposed by Go etcd carries no stamp. In that case only `user`, the name in the request
    /// header, is recorded, unless the name is empty.
    pub(crate) fn stamp_revision(&mut self, entry: &Entry, user: &str, applied: &mut Applied) {
        let revision = self.kv.current_revision().0.cast_unsigned();
        let mut author = Vec::new();
        let stamp = Stamp::of(&entry.data).or_else(|| {
            if user.is_empty() {
                return None;
            }

            // The time 0 stands for an unknown time.
            Author { name: user, ..Author::default() }.encode(&mut author);
            Some(Stamp { unix_ms: 0, author: &author })
        });

        if let Some(stamp) = stamp {
            self.authors.push_v3(revision, stamp, &mut applied.ops);
        }
    }

    /// Records the time and author of the v2 events that the entry produced. A SYNC request, which
    /// removes expired keys, has its own time field. So its events get a time even if Go etcd
    /// proposed it.
    pub(crate) fn stamp_events(
        &mut self,
        entry: &Entry,
        request: &V2Request,
        applied: &mut Applied,
    ) {
        let mut author = Vec::new();
        let stamp = if request.method == "SYNC" {
            Author::EXPIRY.encode(&mut author);
            Some(Stamp {
                // A time before 1970 becomes 0, which stands for an unknown time.
                unix_ms: u64::try_from(request.time / NANOS_PER_MILLI).unwrap_or(0),
                author: &author,
            })
        } else {
            Stamp::of(&entry.data)
        };
        // The proposer added no stamp, for example because it runs Go etcd.
        let Some(stamp) = stamp else { return };

        for event in &applied.v2_events {
            let index = event.node.modified_index;
            let oldest = self.v2_events.first();
            self.authors.push_v2(index, stamp, oldest, &mut applied.ops);
        }
    }
}

/// An adapter through which the crate `authors` reads the times and authors of changes from a
/// database.
pub struct StampRows<'a>(pub &'a dyn Source);

impl authors::Rows for StampRows<'_> {
    fn scan(&self, from: &[u8], visit: Visit<'_>) -> Result<(), HistoryError> {
        self.0.scan(Bucket::Authors, from, visit)
    }
}
