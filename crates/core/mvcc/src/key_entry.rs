//! The index entry of one key: its revisions and the bytes of its latest pair.
//!
//! After a compaction, nearly all keys have a single put. For such a key, the index keeps only the
//! sub revision and the stored pair, which already contains the key, the main revisions and the
//! version.
//!
//! Generations (the lives of a key, each from its creation to its deletion) are not stored
//! separately: a tombstone in the list of changes ends a generation, and the next change begins
//! another. The entry also has the create revision and the version of the first change, so it
//! contains the same information as etcd's list of generations.
//!
//! Owns:       the revisions of one key.
//! Uses:       `changes`, `kv`, `latest`, `types`.
//! Never:      keeps values of older revisions; holds a slice of a larger buffer, which would keep
//!             that whole buffer in memory.
//! Invariants: there is at least one change, and changes ascend. `latest` exists exactly if the
//!             last change is a put. A tombstone never follows a tombstone. `Single` is used
//!             wherever possible.
//! Source:     etcd's v3 API, internals/disk-formats.md (restore and compaction).

use types::{RevKey, Revision};

use crate::changes::{Change, Changes, Kind};
use crate::kv::{KvView, Pair};
use crate::latest::Latest;
use crate::tree;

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
    Single(Single),
    Chain(Box<Chain>),
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Single {
    pair: Latest,
    /// The sub revision of the put. It needs a field of its own, because the `KeyValue` message in
    /// `pair` contains only main revisions.
    sub: i64,
}

#[derive(Clone, Debug)]
pub(crate) struct Chain {
    /// A copy of the key. To save memory, it is `None` if the key can be read from the first field
    /// of the message in `latest`.
    key: Option<Box<[u8]>>,
    /// The create revision and the version at the first change. Both are zero if that change is a
    /// tombstone, because its row does not contain them.
    first: Origin,
    changes: Changes,
    latest: Option<Latest>,
}

impl tree::Entry for KeyEntry {
    #[inline]
    fn key(&self) -> &[u8] {
        match self {
            // The pair of a `Single` begins with its key, except in the placeholder of `take`.
            Self::Single(single) => single.pair.leading_key().unwrap_or_default(),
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
}

impl KeyEntry {
    /// Creates an entry whose only change is a put; `latest` is the stored key-value pair, and
    /// `view` has its fields.
    pub(crate) fn with_put(view: &KvView<'_>, revision: RevKey, latest: Latest) -> Self {
        let key = view.key;
        let change = Change::new(revision, Kind::of_put(view.lease));

        // The compact form `Single` stores neither the key nor the main revision, but reads them
        // from the encoded message. It can be used only if the message has the right values.
        if latest.leading_key() == Some(key) && view.mod_revision == revision.main {
            return Self::Single(Single { pair: latest, sub: revision.sub });
        }

        let first = Origin::of(view);
        let changes = Changes::one(change);
        let mut chain = Chain { key: None, first, changes, latest: None };
        chain.set_latest(key, Some(latest));
        Self::Chain(Box::new(chain))
    }

    /// Creates an entry whose only change is a tombstone.
    pub(crate) fn with_tombstone(key: &[u8], revision: RevKey) -> Self {
        let changes = Changes::one(Change::new(revision, Kind::Tombstone));
        let key = Some(Box::from(key));
        Self::Chain(Box::new(Chain { key, first: Origin::default(), changes, latest: None }))
    }

    pub(crate) fn key(&self) -> &[u8] {
        tree::Entry::key(self)
    }

    #[inline]
    pub(crate) fn latest(&self) -> Option<&Latest> {
        match self {
            Self::Single(single) => Some(&single.pair),
            Self::Chain(chain) => chain.latest.as_ref(),
        }
    }

    pub(crate) fn len(&self) -> usize {
        match self {
            Self::Single(_) => 1,
            Self::Chain(chain) => chain.changes.len(),
        }
    }

    pub(crate) fn change(&self, position: usize) -> Change {
        match self {
            Self::Single(single) => single.change(),
            Self::Chain(chain) => chain.changes.at(position),
        }
    }

    pub(crate) fn last(&self) -> Change {
        match self {
            Self::Single(single) => single.change(),
            Self::Chain(chain) => chain.changes.last(),
        }
    }

    /// The position of the newest change whose main revision is at most `main`.
    pub(crate) fn newest_at(&self, main: Revision) -> Option<usize> {
        match self {
            Self::Single(single) => (single.change().main <= main).then_some(0),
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
            // Not reached: the only put of a `Single` is its latest pair.
            Self::Single(_) => Origin::default(),
            Self::Chain(chain) => chain.counted_origin(position),
        }
    }

    /// Appends a put; `latest` is its stored key-value pair.
    pub(crate) fn put(&mut self, change: Change, latest: Latest) {
        match self {
            Self::Single(single) => {
                let mut chain = Chain::of(single);
                chain.push(change, Some(latest));
                *self = Self::Chain(Box::new(chain));
            }
            Self::Chain(chain) => chain.push(change, Some(latest)),
        }
    }

    /// Appends a tombstone.
    pub(crate) fn tombstone(&mut self, revision: RevKey) {
        let change = Change::new(revision, Kind::Tombstone);
        match self {
            Self::Single(single) => {
                let mut chain = Chain::of(single);
                chain.push(change, None);
                *self = Self::Chain(Box::new(chain));
            }
            Self::Chain(chain) => chain.push(change, None),
        }
    }

    /// Frees the memory of the latest value, which must then be read from the database: the latest
    /// pair is replaced with its [stub](Latest::stub), if it has one.
    ///
    /// `held_bytes` is the caller's sum of the sizes of all pairs in memory, and is updated for the
    /// replacement. `memory_bytes` is the memory limit, which [`Latest::stub`] needs.
    pub(crate) fn drop_value(&mut self, held_bytes: &mut usize, memory_bytes: usize) {
        let revision = self.last().revision();
        let latest = match self {
            Self::Single(single) => &mut single.pair,
            Self::Chain(chain) => match &mut chain.latest {
                Some(pair) => pair,
                // The key is deleted, so it has no value to drop.
                None => return,
            },
        };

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
        // A `Single` has only one change.
        let Self::Chain(chain) = self else { return false };
        if !chain.changes.pop_last() {
            return false;
        }

        // The chain may have no copy of the key other than the one inside its latest pair. So the
        // key is copied before that pair is replaced.
        let key = Box::from(chain.key());
        chain.set_latest(&key, latest);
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

        if let Self::Chain(chain) = self {
            // `drop_first` does the removal. It cannot fail here, because the last change is after
            // `through`.
            while chain.changes.at(0).revision() <= through && chain.drop_first() {}
        }
        self.normalise();
        true
    }

    /// Returns the entry and leaves an empty placeholder, which must be overwritten or dropped.
    pub(crate) fn take(&mut self) -> Self {
        std::mem::replace(self, Self::Single(Single { pair: Latest::new(Pair::default()), sub: 0 }))
    }

    /// Appends the changes of this entry to `older`, an entry with earlier changes of the same key.
    ///
    /// A tombstone that would directly follow another tombstone is dropped, because the key is
    /// already deleted; etcd logs a warning and does the same.
    pub(crate) fn append_to(self, mut older: Self) -> Self {
        let chain = match self {
            Self::Single(single) => {
                older.put(single.change(), single.pair);
                return older;
            }
            Self::Chain(chain) => chain,
        };

        let Chain { changes, latest, .. } = *chain;
        let mut into = match older {
            Self::Single(single) => Box::new(Chain::of(&single)),
            Self::Chain(chain) => chain,
        };

        for change in (0..changes.len()).map(|position| changes.at(position)) {
            let is_deleted_twice = change.is_tombstone() && into.changes.last().is_tombstone();
            if !is_deleted_twice {
                into.changes.push(change);
            }
        }

        let key = Box::from(into.key());
        into.set_latest(&key, latest);
        Self::Chain(into)
    }

    /// Changes a [`KeyEntry::Chain`] to [`KeyEntry::Single`] if that loses no information.
    fn normalise(&mut self) {
        let Self::Chain(chain) = self else { return };
        if let Some(single) = chain.single() {
            *self = Self::Single(single);
        }
    }
}

impl Single {
    fn change(&self) -> Change {
        let view = self.pair.without_value();
        Change::new(RevKey::new(view.mod_revision, self.sub), Kind::of_put(view.lease))
    }
}

impl Chain {
    fn of(Single { pair, sub }: &Single) -> Self {
        let view = pair.without_value();
        let change = Change::new(RevKey::new(view.mod_revision, *sub), Kind::of_put(view.lease));
        let first = Origin::of(&view);
        let changes = Changes::one(change);
        Self { key: None, first, changes, latest: Some(pair.clone()) }
    }

    fn key(&self) -> &[u8] {
        match (&self.key, &self.latest) {
            (Some(key), _) => key,
            // Neither the default here nor the next arm is reached: `set_latest` stores a copy of
            // the key unless the pair begins with it.
            (None, Some(pair)) => pair.leading_key().unwrap_or_default(),
            (None, None) => &[],
        }
    }

    /// Converts the chain to the more compact [`Single`], or returns `None` if the conversion would
    /// lose information.
    fn single(&self) -> Option<Single> {
        let pair = self.latest.as_ref()?;
        if self.key.is_some() || self.changes.len() != 1 {
            return None;
        }

        // `Single` stores only the sub revision, and reads everything else from the encoded pair.
        // So the pair must agree with what the chain has recorded.
        let only = self.changes.last();
        let view = pair.without_value();
        let key = pair.leading_key()?;
        let pair_tells_all =
            self.first == Origin::of(&view) && view.key == key && view.mod_revision == only.main;
        pair_tells_all.then(|| Single { pair: pair.clone(), sub: only.revision().sub })
    }

    fn push(&mut self, change: Change, latest: Option<Latest>) {
        self.changes.push(change);

        // Usually the old and the new pair both begin with the key, so the key needs no copy.
        if let (None, Some(pair)) = (&self.key, &latest)
            && pair.leading_key() == Some(self.key())
        {
            self.latest = latest;
            return;
        }

        // The change is a delete, the new pair does not begin with the key, or the chain has a copy
        // of the key that might now be unnecessary.
        let key = Box::from(self.key());
        self.set_latest(&key, latest);
    }

    /// Replaces the latest pair, and keeps a copy of `key` unless the new pair begins with it.
    fn set_latest(&mut self, key: &[u8], latest: Option<Latest>) {
        let begins_with_key = latest.as_ref().is_some_and(|pair| pair.leading_key() == Some(key));
        self.key = (!begins_with_key).then(|| Box::from(key));
        self.latest = latest;
    }

    /// Removes the first change. Returns `false` and does nothing if it is the only one.
    fn drop_first(&mut self) -> bool {
        let Some(dropped) = self.changes.pop_first() else { return false };

        // `self.first` has the create revision and the version at the oldest change, so it must be
        // recomputed for the change that is now the oldest.
        let next = self.changes.at(0);
        self.first = if next.is_tombstone() {
            Origin::default()
        } else if dropped.is_tombstone() {
            // A put after a tombstone creates the key anew.
            Origin { create_revision: next.main, version: 1 }
        } else {
            Origin { version: self.first.version + 1, ..self.first }
        };
        true
    }

    /// Computes the create revision and the version of the put at `position` from the list of
    /// changes.
    fn counted_origin(&self, position: usize) -> Origin {
        let mut begin = position;
        while begin > 0 && !self.changes.at(begin - 1).is_tombstone() {
            begin -= 1;
        }

        let puts_since = i64::try_from(position - begin).unwrap_or(i64::MAX);
        let base = match begin {
            // No tombstone precedes the put. A compaction may have removed the put that created the
            // key, so counting starts from the values recorded for the oldest remaining change.
            0 => self.first,
            _ => Origin { create_revision: self.changes.at(begin).main, version: 1 },
        };
        Origin { create_revision: base.create_revision, version: base.version + puts_since }
    }
}

impl PartialEq for KeyEntry {
    fn eq(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Single(single), Self::Single(other)) => single == other,
            (Self::Chain(chain), Self::Chain(other)) => {
                let changes = &chain.changes;
                let others = &other.changes;
                chain.key() == other.key()
                    && chain.first == other.first
                    && chain.latest == other.latest
                    && changes.len() == others.len()
                    && (0..changes.len())
                        .all(|position| changes.at(position) == others.at(position))
            }
            (Self::Single(_), Self::Chain(_)) | (Self::Chain(_), Self::Single(_)) => false,
        }
    }
}

impl KeyEntry {
    /// Asserts the invariants of the module header, and that `latest` agrees with the changes.
    pub(crate) fn check_invariants(&self, current_revision: Revision) {
        let key = self.key();
        let last = self.last();
        assert!(self.len() > 0, "key {key:?} has no change");
        assert!(last.main <= current_revision, "key {key:?} changed at {last:?} in the future");

        let Self::Chain(chain) = self else {
            let pair = self.latest().expect("a single entry has a pair");
            let view = pair.without_value();
            assert_eq!(view.key, key, "key of the only pair");
            return;
        };

        for position in 1..self.len() {
            let before = self.change(position - 1);
            let after = self.change(position);
            assert!(before.revision() < after.revision(), "key {key:?}: {before:?} {after:?}");
            let twice = before.is_tombstone() && after.is_tombstone();
            assert!(!twice, "key {key:?} deleted twice: {before:?} {after:?}");
        }

        assert!(chain.single().is_none(), "key {key:?} could be stored as a single pair");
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
    fn a_key_with_one_revision_allocates_no_list_at_any_sub_revision() {
        for sub in [0, 1, 499] {
            let put = |main, version| {
                let (create_revision, mod_revision) = (Revision(2), Revision(main));
                KvView { key: b"k", create_revision, mod_revision, version, ..KvView::default() }
            };
            let (first, second) = (RevKey::new(Revision(2), sub), RevKey::new(Revision(3), sub));
            let pair = Latest::new(put(2, 1).encode_pair());
            let mut entry = KeyEntry::with_put(&put(2, 1), first, pair);
            assert!(matches!(entry, KeyEntry::Single(_)), "created with sub revision {sub}");
            entry.put(Change::new(second, Kind::Put), Latest::new(put(3, 2).encode_pair()));
            assert_eq!([0, 1].map(|at| entry.change(at).revision()), [first, second]);
            assert!(entry.forget(first));
            assert!(matches!(entry, KeyEntry::Single(_)), "compacted with sub revision {sub}");
            assert_eq!(entry.last().revision(), second);
        }
    }
}
