//! The logs of all members, reconstructed from their reported writes.
//!
//! Owns:       indexes, terms and hashes of log entries, but not their content.

use std::collections::BTreeMap;

use types::NodeId;

use crate::members::LogOnDisk;
use crate::notes::LogNote;

/// The log of one member.
#[derive(Clone, Debug, Default)]
pub(crate) struct Book {
    /// Index and term of the snapshot that precedes the first entry of the log.
    pub(super) snapshot: (u64, u64),
    /// Term and hash of each log entry, by index.
    pub(super) entries: BTreeMap<u64, (u64, u64)>,
}

impl Book {
    fn write(&mut self, write: &LogNote) {
        if let Some(snapshot) = write.snapshot {
            self.snapshot = snapshot;
            self.entries.clear();
        }
        if let Some(&(first, ..)) = write.entries.first() {
            self.entries.split_off(&first);
        }
        for &(index, term, fingerprint) in &write.entries {
            self.entries.insert(index, (term, fingerprint));
        }
    }

    /// Returns whether an entry is in the log, or is older than the first entry of the log.
    pub(super) fn has(&self, index: u64, term: u64) -> bool {
        index <= self.snapshot.0 || self.entries.get(&index).is_some_and(|entry| entry.0 == term)
    }

    /// Returns the term of the entry at an index, if the log has this entry.
    pub(super) fn term(&self, index: u64) -> Option<u64> {
        match self.entries.get(&index) {
            Some((term, _)) => Some(*term),
            None if index == self.snapshot.0 => Some(self.snapshot.1),
            None => None,
        }
    }
}

/// The logs of all members. There are two versions of each log: everything that was written, and
/// the durable part.
#[derive(Debug, Default)]
pub(super) struct LogBooks {
    written: BTreeMap<NodeId, Book>,
    durable: BTreeMap<NodeId, Book>,
    /// For each member whose disk was replaced with an outdated copy: the log that the member had
    /// before. It is kept until the member has recovered.
    before: BTreeMap<NodeId, Book>,
    empty: Book,
}

impl LogBooks {
    pub(super) fn handed(&mut self, id: NodeId, write: &LogNote) {
        self.written.entry(id).or_default().write(write);
    }

    pub(super) fn synced(&mut self, id: NodeId, write: &LogNote) {
        self.durable.entry(id).or_default().write(write);
    }

    pub(super) fn restarted(&mut self, id: NodeId, log: &LogOnDisk) {
        let entries =
            log.entries.iter().map(|&(index, term, print)| (index, (term, print))).collect();
        let book = Book { snapshot: log.snapshot, entries };
        self.written.insert(id, book.clone());
        self.durable.insert(id, book);
    }

    pub(super) fn disk_replaced(&mut self, id: NodeId) {
        self.written.remove(&id);
        if let Some(book) = self.durable.remove(&id) {
            self.before.insert(id, book);
        }
    }

    pub(super) fn has_recovered(&mut self, id: NodeId) {
        self.before.remove(&id);
    }

    /// Returns whether a member has acknowledged an entry, even if the disk of the member was
    /// replaced since.
    pub(super) fn has_acknowledged(&self, id: NodeId, index: u64, term: u64) -> bool {
        self.durable(id).has(index, term)
            || self.before.get(&id).is_some_and(|book| book.has(index, term))
    }

    pub(super) fn written(&self, id: NodeId) -> &Book {
        self.written.get(&id).unwrap_or(&self.empty)
    }

    pub(super) fn durable(&self, id: NodeId) -> &Book {
        self.durable.get(&id).unwrap_or(&self.empty)
    }
}
