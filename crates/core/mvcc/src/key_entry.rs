//! The index entry of one key: its revisions and the bytes of its latest pair.
//!
//! After a compaction, nearly all keys have a single put. For such a key, the index keeps only the
//! sub revision and the stored pair, which already contains the key, the main revisions and the
//! version. If such a key is deleted, it takes no more memory than before, so a delete of all keys
//! fits wherever the keys did.
//!
//! Generations (the lives of a key, each from its creation to its deletion) are not stored
//! separately: a tombstone in the list of changes ends a generation, and the next change begins
//! another. The entry also has the create revision and the version of the first change, so it
//! contains the same information as etcd's list of generations.
//!
//! Owns:       the revisions of one key.
//! Uses:       `changes`, `deleted_key`, `kv`, `latest`, `types`.
//! Never:      keeps values of older revisions; holds a slice of a larger buffer, which would keep
//!             that whole buffer in memory.
//! Invariants: there is at least one change, and changes ascend. `latest` exists exactly if the
//!             last change is a put. A tombstone never follows a tombstone. `Chain` is used
//!             only if no other form is possible.
//! Source:     etcd's v3 API, internals/disk-formats.md (restore and compaction).

mod chain;
mod deleted;

use types::{RevKey, Revision};

use crate::changes::{Change, Kind};
use crate::deleted_key::DeletedKey;
use crate::kv::{KvView, Pair};
use crate::latest::Latest;
use crate::tree;
use chain::Chain;
use deleted::Deleted;

/// The memory of an entry apart from its key: its share of the tree, and a stub's other fields.
const ENTRY_BYTES: usize = 80;
/// The memory of a [`Chain`] with its smallest list.
const CHAIN_BYTES: usize = 176;
/// The memory of a change, in a list that grows by doubling.
const CHANGE_BYTES: usize = 24;
/// A lease has a copy of each of its keys, in a set.
const ATTACHMENT_BYTES: usize = 64;

/// The create revision and the version of a key at one of its revisions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Origin {
    pub(crate) create_revision: Revision,
    pub(crate) version: i64,
}

impl Origin {
    pub(crate) fn of(view: &KvView<'_>) -> Self {
        Self { create_revision: view.create_revision, version: view.version }
    }
}

#[derive(Clone, Debug)]
pub(crate) enum KeyEntry {
    /// A key whose only change is a put, and whose stored pair begins with the key.
    Single {
        pair: Latest,
        /// The sub revision of the put. It needs a field of its own, because the `KeyValue` message
        /// in `pair` contains only main revisions.
        sub: u32,
    },
    /// A key whose changes are a tombstone, and at most one put before it.
    Deleted {
        record: Deleted,
        /// Whether the put is among the changes. It is false once a compaction has removed the put.
        has_put: bool,
    },
    Chain(Box<Chain>),
}

impl tree::Entry for KeyEntry {
    #[inline]
    fn key(&self) -> &[u8] {
        match self {
            // The pair of a `Single` begins with its key, except in the placeholder of `take`.
            Self::Single { pair, .. } => pair.leading_key().unwrap_or_default(),
            Self::Deleted { record, .. } => record.key.key(),
            Self::Chain(chain) => chain.key(),
        }
    }

    #[inline]
    fn is_live(&self) -> bool {
        self.latest().is_some()
    }

    fn changed_at(&self) -> Revision {
        self.last().main
    }

    /// Estimates the memory of the entry without its value.
    fn bytes(&self) -> usize {
        // The allocator rounds sizes up, by an eighth on average.
        let key_bytes = self.key().len();
        let own = ENTRY_BYTES + key_bytes + key_bytes / 8;

        let (history, has_lease) = match self {
            Self::Single { .. } => (0, self.last().has_lease()),
            Self::Deleted { .. } => (0, false),
            Self::Chain(chain) => {
                (CHAIN_BYTES + chain.changes.len() * CHANGE_BYTES, chain.changes.last().has_lease())
            }
        };
        let attachment = if has_lease { ATTACHMENT_BYTES + key_bytes } else { 0 };
        own + history + attachment
    }
}

impl KeyEntry {
    /// Creates an entry whose only change is a put; `latest` is the stored key-value pair, and
    /// `view` has its fields.
    pub(crate) fn with_put(view: &KvView<'_>, revision: RevKey, latest: Latest) -> Self {
        let key = view.key;
        let change = Change::new(revision, Kind::of_put(view.lease));

        // The compact form `Single` stores neither the key nor the main revision, but reads them
        // from the encoded message. It can be used only if the message has the right values.
        if latest.leading_key() == Some(key)
            && view.mod_revision == revision.main
            && let Ok(sub) = revision.sub.try_into()
        {
            return Self::Single { pair: latest, sub };
        }

        Self::Chain(Box::new(Chain::new(key, Origin::of(view), change, Some(latest))))
    }

    /// Creates an entry whose only change is a tombstone.
    pub(crate) fn with_tombstone(key: &[u8], revision: RevKey) -> Self {
        Self::Deleted { record: Deleted::without_put(key, revision), has_put: false }
    }

    pub(crate) fn key(&self) -> &[u8] {
        tree::Entry::key(self)
    }

    #[inline]
    pub(crate) fn latest(&self) -> Option<&Latest> {
        match self {
            Self::Single { pair, .. } => Some(pair),
            Self::Deleted { .. } => None,
            Self::Chain(chain) => chain.latest.as_ref(),
        }
    }

    /// The key, if its last change is a tombstone.
    pub(crate) fn deleted_key(&self) -> Option<&DeletedKey> {
        match self {
            Self::Single { .. } => None,
            Self::Deleted { record, .. } => Some(&record.key),
            Self::Chain(chain) => chain.key.as_ref().filter(|_| chain.latest.is_none()),
        }
    }

    pub(crate) fn len(&self) -> usize {
        match self {
            Self::Single { .. } => 1,
            Self::Deleted { has_put, .. } => 1 + usize::from(*has_put),
            Self::Chain(chain) => chain.changes.len(),
        }
    }

    pub(crate) fn change(&self, position: usize) -> Change {
        match self {
            Self::Single { pair, sub } => only_put(pair, *sub).0,
            Self::Deleted { record, has_put: true } if position == 0 => record.put().0,
            Self::Deleted { record, .. } => record.tombstone(),
            Self::Chain(chain) => chain.changes.at(position),
        }
    }

    pub(crate) fn last(&self) -> Change {
        match self {
            Self::Single { pair, sub } => only_put(pair, *sub).0,
            Self::Deleted { record, .. } => record.tombstone(),
            Self::Chain(chain) => chain.changes.last(),
        }
    }

    /// The create revision and the version at the first change. Both are zero if that change is a
    /// tombstone, because its row does not contain them.
    fn first_origin(&self) -> Origin {
        match self {
            Self::Single { pair, sub } => only_put(pair, *sub).1,
            Self::Deleted { record, has_put: true } => record.put().1,
            Self::Deleted { has_put: false, .. } => Origin::default(),
            Self::Chain(chain) => chain.first,
        }
    }

    /// The position of the newest change whose main revision is at most `main`.
    pub(crate) fn newest_at(&self, main: Revision) -> Option<usize> {
        match self {
            Self::Single { pair, sub } => (only_put(pair, *sub).0.main <= main).then_some(0),
            Self::Deleted { .. } => (0..self.len()).rfind(|at| self.change(*at).main <= main),
            Self::Chain(chain) => chain.changes.at_or_before(main).checked_sub(1),
        }
    }

    /// The position of the put that a read at revision `main` returns, or `None` if the key does
    /// not exist at that revision.
    pub(crate) fn visible_at(&self, main: Revision) -> Option<usize> {
        self.newest_at(main).filter(|position| !self.change(*position).is_tombstone())
    }

    /// Like [`KeyEntry::visible_at`], but exact to the sub revision: the read sees only the changes
    /// before `end`. A range inside a transaction needs this to ignore later operations.
    pub(crate) fn visible_before(&self, end: RevKey) -> Option<usize> {
        let positions = 0..=self.newest_at(end.main)?;
        let position = positions.rev().find(|at| self.change(*at).revision() < end)?;
        (!self.change(position).is_tombstone()).then_some(position)
    }

    /// Returns all `KeyValue` fields of the put at `position` except the value, without reading the
    /// database. Returns `None` if the put had a lease and is not the key's last change, because
    /// the index no longer has the lease ID.
    pub(crate) fn fields_at(&self, position: usize) -> Option<KvView<'_>> {
        if let Some(latest) = self.latest_at(position) {
            return Some(latest.without_value());
        }

        let change = self.change(position);
        if change.has_lease() {
            return None;
        }

        let Origin { create_revision, version } = self.origin(position);
        let mod_revision = change.main;
        Some(KvView {
            key: self.key(),
            create_revision,
            mod_revision,
            version,
            ..KvView::default()
        })
    }

    /// The stored key-value pair at `position`, if that is the last change. The index has no older
    /// pairs.
    pub(crate) fn latest_at(&self, position: usize) -> Option<&Latest> {
        let latest = self.latest()?;
        let is_last = position + 1 == self.len();
        is_last.then_some(latest)
    }

    /// The create revision and the version of the put at `position`.
    pub(crate) fn origin(&self, position: usize) -> Origin {
        // Each put raises the version by one. So if the key was not deleted after `position`, the
        // version at `position` is the latest version minus the number of later puts, which saves a
        // walk through the changes.
        //
        // To rule out a delete after `position`, the code checks that the key's current generation
        // began at a revision before the put at `position`. An equal revision is no proof, because
        // one transaction can put a key, delete it and put it again.
        let later_puts = self.len() - 1 - position;
        if let Some(view) = self.latest().map(Latest::without_value)
            && (later_puts == 0 || view.create_revision < self.change(position).main)
        {
            let version = view.version.saturating_sub_unsigned(later_puts as u64);
            return Origin { version, ..Origin::of(&view) };
        }

        match self {
            // These forms have only one put.
            Self::Single { .. } | Self::Deleted { .. } => self.first_origin(),
            Self::Chain(chain) => chain.counted_origin(position),
        }
    }

    /// The revision and the [origin](KeyEntry::origin) of the put at `position`.
    pub(crate) fn revision_and_origin(&self, position: usize) -> (RevKey, Origin) {
        let (change, origin) = match self {
            Self::Single { pair, sub } => only_put(pair, *sub),
            Self::Deleted { .. } | Self::Chain(_) => (self.change(position), self.origin(position)),
        };
        (change.revision(), origin)
    }

    /// Appends a put; `latest` is its stored key-value pair.
    pub(crate) fn put(&mut self, change: Change, latest: Latest) {
        self.chain_mut().push(change, Some(latest));
    }

    /// Appends a tombstone.
    pub(crate) fn tombstone(&mut self, revision: RevKey) {
        if let Self::Single { pair, sub } = self {
            let (put, origin) = only_put(pair, *sub);
            let replaced_bytes = pair.bytes();
            let record = Deleted::new(self.key(), (put, origin), revision, replaced_bytes);
            *self = Self::Deleted { record, has_put: true };
        } else {
            self.chain_mut().push(Change::new(revision, Kind::Tombstone), None);
            self.normalise();
        }
    }

    /// Converts the entry to the form that can hold any changes.
    #[inline]
    fn chain_mut(&mut self) -> &mut Chain {
        match self {
            Self::Single { pair, sub } => {
                *self = Self::Chain(Box::new(Chain::of_put(only_put(pair, *sub), pair.clone())));
            }
            Self::Deleted { .. } => {
                let mut chain = Chain::new(self.key(), self.first_origin(), self.change(0), None);
                (1..self.len()).for_each(|position| chain.changes.push(self.change(position)));
                *self = Self::Chain(Box::new(chain));
            }
            Self::Chain(_) => {}
        }

        let Self::Chain(chain) = self else { unreachable!("the entry was converted") };
        chain
    }

    /// Frees the memory of the latest value, which must then be read from the database: the latest
    /// pair is replaced with its [stub](Latest::stub), if it has one.
    ///
    /// `held_bytes` is the caller's sum of the sizes of all pairs in memory, and is updated for the
    /// replacement. `memory_bytes` is the memory limit, which [`Latest::stub`] needs.
    pub(crate) fn drop_value(&mut self, held_bytes: &mut usize, memory_bytes: usize) {
        let revision = self.last().revision();
        let latest = match self {
            Self::Single { pair, .. } => Some(pair),
            Self::Deleted { .. } => None,
            Self::Chain(chain) => chain.latest.as_mut(),
        };
        // A deleted key has no value to drop.
        let Some(latest) = latest else { return };

        let stub = latest.whole().and_then(|pair| Latest::stub(pair, revision, memory_bytes));
        if let Some(stub) = stub {
            *held_bytes = *held_bytes + stub.bytes() - latest.bytes();
            *latest = stub;
        }
    }

    /// The memory that the latest pair takes.
    pub(crate) fn held_bytes(&self) -> usize {
        self.latest().map_or(0, Latest::bytes)
    }

    /// Undoes the last change. `latest` is the key-value pair that this change had replaced.
    /// Returns `false` and does nothing if the entry has only one change.
    pub(crate) fn undo(&mut self, latest: Option<Latest>) -> bool {
        if self.len() == 1 {
            return false;
        }

        let chain = self.chain_mut();
        chain.changes.pop_last();
        chain.set_latest(latest);
        self.normalise();
        true
    }

    /// The revision of the one change at or before `at` that a compaction at `at` keeps, if any.
    /// This is the key's newest change in that range, unless it is a tombstone from before `at`.
    ///
    /// A tombstone at exactly `at` stays, because a watch may still start at `at` and must get the
    /// delete event. Go's etcd keeps that tombstone too, since 3.4.34 and 3.5.16.
    pub(crate) fn kept_by_compaction(&self, at: Revision) -> Option<RevKey> {
        let change = self.change(self.newest_at(at)?);
        (!change.is_tombstone() || change.main == at).then(|| change.revision())
    }

    /// Removes all changes up to and including the revision `through`. Returns `false` and does
    /// nothing if no change would be left; the caller must then remove the entry.
    pub(crate) fn forget(&mut self, through: RevKey) -> bool {
        if self.last().revision() <= through {
            return false;
        }

        // The last change is after `through`, so only earlier changes are removed here.
        let is_first_due = self.change(0).revision() <= through;
        match self {
            Self::Single { .. } => {}
            Self::Deleted { has_put, .. } => *has_put &= !is_first_due,
            Self::Chain(chain) => {
                while chain.changes.at(0).revision() <= through {
                    chain.drop_first();
                }
            }
        }
        self.normalise();
        true
    }

    /// Removes the first change if it is a tombstone, because no read needs a tombstone that has no
    /// put before it. Returns `false` if nothing would be left, as [`KeyEntry::forget`] does.
    #[inline]
    pub(crate) fn forget_leading_tombstone(&mut self) -> bool {
        // The most common form has only a put, and decoding it would be slow.
        if let Self::Single { .. } = self {
            return true;
        }

        let first = self.change(0);
        !first.is_tombstone() || self.forget(first.revision())
    }

    /// Returns the entry and leaves an empty placeholder, which must be overwritten or dropped.
    pub(crate) fn take(&mut self) -> Self {
        std::mem::replace(self, Self::Single { pair: Latest::new(Pair::default()), sub: 0 })
    }

    /// Appends the changes of `newer`, an entry with later changes of the same key.
    ///
    /// A tombstone that would directly follow another tombstone is dropped, because the key is
    /// already deleted; etcd logs a warning and does the same.
    pub(crate) fn append(&mut self, newer: Self) {
        match newer {
            Self::Single { pair, sub } => self.put(only_put(&pair, sub).0, pair),
            Self::Deleted { record, has_put: false } if self.latest().is_some() => {
                self.tombstone(record.tombstone().revision());
            }
            Self::Deleted { .. } | Self::Chain(_) => {
                let chain = self.chain_mut();
                for change in (0..newer.len()).map(|position| newer.change(position)) {
                    let is_deleted_twice =
                        change.is_tombstone() && chain.changes.last().is_tombstone();
                    if !is_deleted_twice {
                        chain.changes.push(change);
                    }
                }
                chain.set_latest(newer.latest().cloned());
                self.normalise();
            }
        }
    }

    /// Changes a [`KeyEntry::Chain`] to a smaller form if that loses no information.
    fn normalise(&mut self) {
        if let Self::Chain(chain) = self
            && let Some(compact) = chain.compact_form()
        {
            *self = compact;
        }
    }
}

/// The change of a [`KeyEntry::Single`], with the key's create revision and version.
#[inline]
fn only_put(pair: &Latest, sub: u32) -> (Change, Origin) {
    let view = pair.without_value();
    let revision = RevKey::new(view.mod_revision, sub.into());
    (Change::new(revision, Kind::of_put(view.lease)), Origin::of(&view))
}

impl PartialEq for KeyEntry {
    fn eq(&self, other: &Self) -> bool {
        self.key() == other.key()
            && self.first_origin() == other.first_origin()
            && self.latest() == other.latest()
            && self.len() == other.len()
            && (0..self.len()).all(|position| self.change(position) == other.change(position))
    }
}

impl KeyEntry {
    /// Asserts the invariants of the module header, and that `latest` agrees with the changes.
    pub(crate) fn check_invariants(&self, current_revision: Revision) {
        let key = self.key();
        let last = self.last();
        assert!(self.len() > 0, "key {key:?} has no change");
        assert!(last.main <= current_revision, "key {key:?} changed at {last:?} in the future");

        for position in 1..self.len() {
            let before = self.change(position - 1);
            let after = self.change(position);
            assert!(before.revision() < after.revision(), "key {key:?}: {before:?} {after:?}");
            let twice = before.is_tombstone() && after.is_tombstone();
            assert!(!twice, "key {key:?} deleted twice: {before:?} {after:?}");
        }

        if let Self::Single { pair, .. } = self {
            assert_eq!(pair.without_value().key, key, "key of the only pair");
        }

        let Self::Chain(chain) = self else { return };
        assert!(chain.compact_form().is_none(), "key {key:?} could be stored without a chain");
        assert_eq!(chain.latest.is_none(), last.is_tombstone(), "latest pair of key {key:?}");
        if self.change(0).is_tombstone() {
            assert_eq!(chain.first, Origin::default(), "origin of tombstone of key {key:?}");
        }

        // A deleted key has no latest pair to compare with its changes. The filter excludes
        // nothing: the only empty pair is the placeholder of `take`, which is not a chain.
        let Some(latest) = chain.latest.as_ref().filter(|latest| latest.bytes() > 0) else {
            return;
        };
        let view = latest.without_value();
        assert_eq!(view.key, key, "key of the latest pair");
        assert_eq!(view.mod_revision, last.main, "mod revision of key {key:?}");
        let counted = chain.counted_origin(self.len() - 1);
        assert_eq!(counted, Origin::of(&view), "origin of key {key:?}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The index has one [`KeyEntry`] per key, so the size of an entry matters.
    #[test]
    fn a_key_entry_takes_24_bytes() {
        assert_eq!(size_of::<KeyEntry>(), 24);
    }

    #[test]
    fn neither_a_delete_nor_its_compaction_enlarges_a_key() {
        let put = RevKey::new(Revision(1_000_000), 7);
        let tombstone = RevKey::new(Revision(2_000_000), 900_000);
        let view = KvView {
            key: b"/registry/pods/default/web",
            create_revision: put.main,
            mod_revision: put.main,
            version: 3,
            value: b"1",
            lease: 5,
        };
        let pair = view.encode_pair();
        let mut entry = KeyEntry::with_put(&view, put, Latest::new(pair.clone()));
        let before = (entry.change(0), entry.origin(0));

        entry.tombstone(tombstone);
        assert_eq!((entry.change(0), entry.origin(0)), before);
        assert!(entry.forget(put));
        assert_eq!((entry.len(), entry.last().revision()), (1, tombstone));
        assert!(matches!(entry, KeyEntry::Deleted { .. }));
        assert_eq!(entry.deleted_key().unwrap().bytes(), pair.len());
    }

    #[test]
    fn a_key_with_one_revision_allocates_no_list_at_any_sub_revision() {
        for sub in [0, 1, 499] {
            let put = |main, version| {
                let (create_revision, mod_revision) = (Revision(2), Revision(main));
                KvView { key: b"k", create_revision, mod_revision, version, ..KvView::default() }
            };
            let (first, second) = (RevKey::new(Revision(2), sub), RevKey::new(Revision(3), sub));
            let pair = Latest::new(put(2, 1).encode_pair());
            let mut entry = KeyEntry::with_put(&put(2, 1), first, pair);
            assert!(matches!(entry, KeyEntry::Single { .. }), "created with sub revision {sub}");
            entry.put(Change::new(second, Kind::Put), Latest::new(put(3, 2).encode_pair()));
            assert_eq!([0, 1].map(|at| entry.change(at).revision()), [first, second]);
            assert!(entry.forget(first));
            assert!(matches!(entry, KeyEntry::Single { .. }), "compacted with sub revision {sub}");
            assert_eq!(entry.last().revision(), second);
        }
    }
}
