//! The form of an index entry that can hold any number of changes.

use super::{Deleted, KeyEntry, Origin};
use crate::changes::{Change, Changes};
use crate::deleted_key::DeletedKey;
use crate::latest::Latest;

#[derive(Clone, Debug)]
pub(crate) struct Chain {
    /// A copy of the key. To save memory, it is `None` if the key can be read from the first field
    /// of the message in `latest`.
    pub(super) key: Option<DeletedKey>,
    /// The create revision and the version at the first change. Both are zero if that change is a
    /// tombstone, because its row does not contain them.
    pub(super) first: Origin,
    pub(super) changes: Changes,
    pub(super) latest: Option<Latest>,
}

impl Chain {
    pub(super) fn new(key: &[u8], first: Origin, change: Change, latest: Option<Latest>) -> Self {
        let begins_with_key = latest.as_ref().is_some_and(|pair| pair.leading_key() == Some(key));
        let key = (!begins_with_key).then(|| key.into());
        Self { key, first, changes: Changes::one(change), latest }
    }

    /// Like [`Chain::new`], for a pair that is known to begin with its key.
    pub(super) fn of_put((change, first): (Change, Origin), pair: Latest) -> Self {
        Self { key: None, first, changes: Changes::one(change), latest: Some(pair) }
    }

    pub(super) fn key(&self) -> &[u8] {
        match (&self.key, &self.latest) {
            (Some(key), _) => key.key(),
            // Neither the default here nor the next arm is reached: `set_latest` stores a copy of
            // the key unless the pair begins with it.
            (None, Some(pair)) => pair.leading_key().unwrap_or_default(),
            (None, None) => &[],
        }
    }

    /// Returns an equal entry without a chain, or `None` if there is no such form.
    pub(super) fn compact_form(&self) -> Option<KeyEntry> {
        let last = self.changes.last();
        match (&self.latest, self.changes.len()) {
            (Some(pair), 1) => {
                // `Single` stores only the sub revision, and reads everything else from the encoded
                // pair. So the pair must agree with what the chain has recorded.
                let view = pair.without_value();
                let pair_tells_all = self.key.is_none()
                    && self.first == Origin::of(&view)
                    && pair.leading_key() == Some(view.key)
                    && view.mod_revision == last.main;
                let sub = last.revision().sub.try_into().ok()?;
                pair_tells_all.then(|| KeyEntry::Single { pair: pair.clone(), sub })
            }
            (None, 1) => Some(KeyEntry::with_tombstone(self.key(), last.revision())),
            (None, 2) => {
                let put = (self.changes.at(0), self.first);
                let replaced_bytes = self.key.as_ref().map_or(0, DeletedKey::bytes);
                let record = Deleted::new(self.key(), put, last.revision(), replaced_bytes);
                Some(KeyEntry::Deleted { record, has_put: true })
            }
            _ => None,
        }
    }

    pub(super) fn push(&mut self, change: Change, latest: Option<Latest>) {
        self.changes.push(change);
        self.set_latest(latest);
    }

    /// Replaces the latest pair, and keeps a copy of the key unless the new pair begins with it.
    pub(super) fn set_latest(&mut self, latest: Option<Latest>) {
        let key = self.key();
        if latest.as_ref().is_some_and(|pair| pair.leading_key() == Some(key)) {
            self.key = None;
        } else if self.key.is_none() {
            // The only copy of the key is in the pair that is being replaced.
            let replaced_bytes = self.latest.as_ref().map_or(0, Latest::bytes);
            self.key = Some(DeletedKey::new(key, &[], replaced_bytes));
        }
        self.latest = latest;
    }

    /// Removes the first change, which must not be the only one.
    pub(super) fn drop_first(&mut self) {
        let dropped = self.changes.pop_first().expect("a later change remains");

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
    }

    /// Computes the create revision and the version of the put at `position` from the list of
    /// changes.
    pub(super) fn counted_origin(&self, position: usize) -> Origin {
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
