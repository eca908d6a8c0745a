//! The hashes of the most recent compactions. Each compaction hashes the history up to its revision
//! as it was before any row was deleted. A client that asks for the hash at such a revision gets
//! the stored hash, and members compare these hashes to find out whether their data differs.
//!
//! Source:     internals/peer-protocol.md.

use mvcc::HashReply;
use parking_lot::Mutex;
use types::Revision;

/// Number of hashes that are kept, as in etcd.
const KEPT: usize = 10;

/// The hashes of the most recent compactions of this process, the newest first.
#[derive(Default)]
pub struct CompactionHashes(Mutex<Vec<Kept>>);

struct Kept {
    hash: HashReply,
    /// Whether the hash may be compared with the hashes of peers. False if the compaction hash
    /// check is off, or if Go's etcd might compute another hash from the same data.
    is_for_peers: bool,
}

impl CompactionHashes {
    /// Returns the hashes that may be compared with those of peers, the newest first.
    pub(crate) fn all(&self) -> Vec<HashReply> {
        self.0.lock().iter().filter(|kept| kept.is_for_peers).map(|kept| kept.hash).collect()
    }

    /// Like [`CompactionHashes::at`], but returns only a hash that may be compared with the hashes
    /// of peers.
    pub fn for_peers(&self, revision: Revision) -> Option<HashReply> {
        self.all().into_iter().find(|hash| hash.hash_revision == revision)
    }

    /// Returns the hash of the compaction at a revision.
    pub fn at(&self, revision: Revision) -> Option<HashReply> {
        self.0.lock().iter().map(|kept| kept.hash).find(|hash| hash.hash_revision == revision)
    }

    pub(crate) fn add(&self, hash: HashReply, is_for_peers: bool) {
        let mut all = self.0.lock();
        all.insert(0, Kept { hash, is_for_peers });
        all.truncate(KEPT);
    }
}
