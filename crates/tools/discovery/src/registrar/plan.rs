//! Decides what has to be done to the keys of one store.

use std::collections::{BTreeMap, BTreeSet};

use super::wanted::Want;

/// Who holds a key in the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Holder {
    /// The key does not exist, or has neither a lease nor a TTL.
    Nobody,
    Us,
    /// Somebody else keeps the key alive.
    Other,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action<'a> {
    Nothing,
    Put(&'a str),
    Delete,
    /// The key is wanted, but left to its holder.
    Yield,
}

#[derive(Default)]
pub(super) struct Plan {
    wanted: BTreeMap<String, Want>,
    /// Keys that are not wanted, and may still be ours.
    removals: BTreeSet<String>,
    /// Keys that are wanted, and may differ in the store.
    doubts: BTreeSet<String>,
    /// Keys to write even if another client holds them. Each key is claimed only once, so that two
    /// registrars do not fight over it forever.
    claims: BTreeSet<String>,
}

impl Plan {
    pub(super) fn wanted(&self) -> &BTreeMap<String, Want> {
        &self.wanted
    }

    pub(super) fn update(&mut self, wanted: BTreeMap<String, Want>) {
        let old = std::mem::replace(&mut self.wanted, wanted);
        for (key, want) in &self.wanted {
            let is_same = |old: &Want| old.value == want.value && old.ends_at.is_none();
            if want.ends_at.is_none() && !old.get(key).is_some_and(is_same) {
                self.removals.remove(key);
                self.doubts.insert(key.clone());
                self.claims.insert(key.clone());
            }
        }
        for key in old.into_keys().filter(|key| !self.wanted.contains_key(key)) {
            self.doubts.remove(&key);
            self.claims.remove(&key);
            self.removals.insert(key);
        }
    }

    /// Marks all wanted keys to be compared with the store.
    pub(super) fn doubt_all(&mut self) {
        self.doubts.extend(self.wanted.keys().cloned());
    }

    /// Marks all wanted keys to be written, as if they were new.
    pub(super) fn claim_all(&mut self) {
        self.doubt_all();
        self.claims.clone_from(&self.doubts);
    }

    /// Records which keys in the store are ours.
    pub(super) fn compare(&mut self, ours: &BTreeSet<String>) {
        let missing =
            self.wanted.iter().filter(|(key, want)| !want.is_permanent && !ours.contains(*key));
        self.doubts.extend(missing.map(|(key, _)| key.clone()));
        self.removals.extend(ours.iter().filter(|key| !self.wanted.contains_key(*key)).cloned());
    }

    /// Returns the next keys to process. Removals go first, in batches of their own: clients should
    /// stop using an instance promptly, and a full database still accepts deletes.
    pub(super) fn batch(&self, size: usize) -> Vec<String> {
        let keys = if self.removals.is_empty() { &self.doubts } else { &self.removals };
        keys.iter().take(size).cloned().collect()
    }

    /// Chooses the action for a key, given its current holder and value.
    pub(super) fn action(&self, key: &str, holder: Holder, value: &[u8]) -> Action<'_> {
        match (self.wanted.get(key), holder) {
            (None, Holder::Us) => Action::Delete,
            (None, Holder::Nobody | Holder::Other) => Action::Nothing,
            (Some(want), _) if want.ends_at.is_some() => Action::Nothing,
            (Some(want), _) if want.is_permanent && !value.is_empty() => Action::Nothing,
            (Some(want), Holder::Us) if want.value.as_bytes() == value => Action::Nothing,
            (Some(_), Holder::Other) if !self.claims.contains(key) => Action::Yield,
            (Some(want), _) => Action::Put(&want.value),
        }
    }

    pub(super) fn done(&mut self, key: &str) {
        self.removals.remove(key);
        self.doubts.remove(key);
        self.claims.remove(key);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wanted(pairs: &[(&str, &str)]) -> BTreeMap<String, Want> {
        let want = |value: &str| Want {
            value: value.into(),
            ends_at: None,
            is_optional: false,
            is_permanent: false,
        };
        pairs.iter().map(|(key, value)| ((*key).to_owned(), want(value))).collect()
    }

    #[test]
    fn only_a_new_registration_overwrites_a_key_owned_by_another_process() {
        let mut plan = Plan::default();
        let mut keys = wanted(&[("new", "v"), ("old", "v"), ("abandoned", "v")]);
        keys.get_mut("abandoned").unwrap().ends_at = Some(tokio::time::Instant::now());
        plan.update(keys);
        plan.done("old");
        for (key, holder, value, expected) in [
            ("new", Holder::Other, "v", Action::Put("v")),
            ("new", Holder::Us, "v", Action::Nothing),
            ("old", Holder::Other, "x", Action::Yield),
            ("old", Holder::Nobody, "v", Action::Put("v")),
            ("old", Holder::Us, "x", Action::Put("v")),
            ("abandoned", Holder::Nobody, "", Action::Nothing),
            ("unwanted", Holder::Us, "v", Action::Delete),
            ("unwanted", Holder::Other, "v", Action::Nothing),
            ("unwanted", Holder::Nobody, "v", Action::Nothing),
        ] {
            assert_eq!(plan.action(key, holder, value.as_bytes()), expected, "{key} {holder:?}");
        }
    }

    #[test]
    fn batches_contain_only_changed_keys_with_removals_first() {
        let mut plan = Plan::default();
        let drain = |plan: &mut Plan| {
            let batch = plan.batch(9);
            batch.iter().for_each(|key| plan.done(key));
            batch.join(" ")
        };
        plan.update(wanted(&[("a", "1"), ("b", "1"), ("z", "1")]));
        assert_eq!(drain(&mut plan), "a b z");
        plan.update(wanted(&[("a", "1"), ("b", "2"), ("c", "1")]));
        assert_eq!([(); 3].map(|()| drain(&mut plan)), ["z", "b c", ""]);
        plan.compare(&["a", "b", "restored"].map(String::from).into());
        assert_eq!([(); 3].map(|()| drain(&mut plan)), ["restored", "c", ""]);
    }
}
