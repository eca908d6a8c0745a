//! The archive's simulated store. It rejects calls, drops responses, has outages, loses objects,
//! and gets swapped for another store.

use std::collections::BTreeMap;

use archive::{Store, StoreError};
use bytes::Bytes;
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::seq::IteratorRandom as _;
use rand::{RngExt, SeedableRng};

pub(crate) struct SimStore(Mutex<State>);

struct State {
    objects: BTreeMap<String, Bytes>,
    /// The objects of the swapped-out store: an unmounted volume, or the directory under a mount.
    hidden: BTreeMap<String, Bytes>,
    rng: StdRng,
    /// Percentage of calls that fail.
    failing: u32,
}

impl SimStore {
    pub(crate) fn new(seed: u64) -> Self {
        Self(Mutex::new(State {
            objects: BTreeMap::new(),
            hidden: BTreeMap::new(),
            rng: StdRng::seed_from_u64(seed),
            failing: 0,
        }))
    }

    /// Sets the percentage of calls that fail, and returns the previous one.
    pub(crate) fn set_failing(&self, percent: u32) -> u32 {
        std::mem::replace(&mut self.0.lock().failing, percent)
    }

    pub(crate) fn names(&self) -> Vec<String> {
        self.0.lock().objects.keys().cloned().collect()
    }

    pub(crate) fn lose_an_object(&self) {
        let State { objects, rng, .. } = &mut *self.0.lock();
        if let Some(name) = objects.keys().choose(rng).cloned() {
            objects.remove(&name);
        }
    }

    pub(crate) fn swap(&self) {
        let State { objects, hidden, .. } = &mut *self.0.lock();
        std::mem::swap(objects, hidden);
    }

    /// Makes a call. One that fails may have had its effect.
    fn call<T>(
        &self,
        work: impl FnOnce(&mut BTreeMap<String, Bytes>) -> T,
    ) -> Result<T, StoreError> {
        let State { objects, rng, failing, .. } = &mut *self.0.lock();
        if *failing == 0 || !rng.random_ratio(*failing, 100) {
            return Ok(work(objects));
        }
        if *failing < 100 && rng.random_bool(0.5) {
            work(objects);
        }
        Err(StoreError("the store has failed".to_owned()))
    }
}

impl Store for SimStore {
    fn put(&self, name: &str, content: Bytes) -> Result<(), StoreError> {
        // Head writes fail more often, so that bases without a head are common.
        if name.contains("/head-") {
            (0..4).try_for_each(|_| self.call(|_| ()))?;
        }
        self.call(|objects| drop(objects.insert(name.to_owned(), content)))
    }

    fn get(&self, name: &str, _: u64) -> Result<Bytes, StoreError> {
        self.call(|objects| objects.get(name).cloned())?
            .ok_or_else(|| StoreError(format!("{name} is missing")))
    }

    fn list(&self, folder: &str) -> Result<Vec<String>, StoreError> {
        let folder = if folder.is_empty() { String::new() } else { format!("{folder}/") };
        self.call(|objects| {
            let below =
                objects.range(folder.clone()..).map_while(|(name, _)| name.strip_prefix(&folder));
            let mut names: Vec<&str> = below.filter_map(|rest| rest.split('/').next()).collect();
            names.dedup();
            names.into_iter().rev().map(str::to_owned).collect()
        })
    }

    fn delete(&self, names: &[String]) -> Result<(), StoreError> {
        names.iter().rev().try_for_each(|name| self.call(|objects| drop(objects.remove(name))))
    }
}
