//! Generates workloads on large stores: large deletes, lists inside writes, and reconnects.
//!
//! Invariants: the values in a response take at most an eighth of the limit, or more than the whole
//!             limit. In between, it would depend on the server whether a response can fit.

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::generate::pick;
use super::workload::{Action, Events, Group, Moment, Task, Workload};

/// Requests are scheduled within this time.
const LENGTH_MS: u64 = 2000;
/// The key that the light client puts, and that most watchers watch.
const WATCHED_KEY: u64 = 0;
/// The number of keys in a store of small values. There, the keys are costly instead of the values.
const SMALL_VALUES: u64 = 100_000;

/// How a workload divides its stored keys.
struct Store {
    /// The number of keys at the start of the store, which can be listed.
    kept: u64,
    /// The number of keys after them, which are deleted.
    deleted: u64,
    /// The most keys in a response that must fit.
    fitting: u64,
}

pub(super) fn workload(seed: u16) -> Workload {
    let random = &mut StdRng::seed_from_u64(seed.into());
    let memory_mib = pick(random, &[192, 256, 256]);
    let limit_bytes = memory_mib << 20;
    let value_bytes = pick(random, &[100, 4000, 40_000, 400_000]);
    let keys = match value_bytes {
        100 => SMALL_VALUES,
        _ => limit_bytes * pick(random, &[125, 150]) / 100 / value_bytes,
    };

    // Either part of the store is small enough for a response, and the other has the rest.
    let fitting = (limit_bytes / 8 / value_bytes).min(keys / 10);
    let deleted = pick(random, &[fitting, keys - fitting, keys - fitting]);
    let store = Store { kept: keys - deleted, deleted, fitting };

    // The light, prompt client shows the harm that the others do.
    let light = [
        Action::Put { key: WATCHED_KEY, bytes: 100 }.repeat(10, LENGTH_MS / 10),
        Action::Watch { key: WATCHED_KEY, watchers: 1 }.once(),
    ];
    let delete = Action::Delete { keys: deleted, prev_kv: random.random_ratio(1, 3) };
    let delete = Task { start_ms: LENGTH_MS / 4, ..delete.once() };
    let mut groups = vec![Group::new(1, &light), Group::new(1, &[delete])];
    for _ in 0..random.random_range(2..=4) {
        let action = if random.random() { list(random, &store) } else { resume(random, &store) };
        let task = Task { start_ms: random.random_range(0..LENGTH_MS / 2), ..action.once() };
        groups.push(Group::new(pick(random, &[1, 1, 2]), &[task]));
    }

    Workload {
        memory_mib,
        cores: pick(random, &[1, 2, 8]),
        must_be_served: false,
        ..Workload::new(keys, value_bytes, groups)
    }
}

fn list(random: &mut StdRng, store: &Store) -> Action {
    let keys = pick(random, &[store.fitting.div_ceil(10), store.fitting, store.kept]);
    if random.random_ratio(2, 3) { Action::ListInWrite { keys } } else { Action::List { keys } }
}

fn resume(random: &mut StdRng, store: &Store) -> Action {
    let events = if random.random() {
        Events::Puts { key: WATCHED_KEY, watchers: pick(random, &[1, 30, 1000]) }
    } else {
        Events::Deletes { keys: pick(random, &[1, store.fitting, store.deleted]) }
    };
    let moment = pick(random, &[Moment::Scheduled, Moment::AfterDelete]);
    Action::Resume { events, prev_kv: random.random_ratio(2, 3), moment }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_response_clearly_fits_or_cannot_fit_and_both_kinds_are_drawn() {
        let mut oversized = 0;
        for workload in (1001..1200).map(workload) {
            for (_, task) in workload.tasks() {
                let fits = workload.bytes(task.action) <= (workload.memory_mib << 20) / 8;
                assert_ne!(fits, workload.cannot_fit(task.action), "{task:?} in {workload:?}");
                oversized += u32::from(!fits);
            }
        }
        assert!(oversized > 0);
    }
}
