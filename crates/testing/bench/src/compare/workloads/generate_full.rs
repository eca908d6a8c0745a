//! Generates workloads on stores whose keys fill the memory limit.
//!
//! Invariants: no client adds a key, and each response takes at most a sixteenth of the limit.

use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::generate::pick;
use super::workload::{Action, Events, Filler, Group, Moment, Task, Workload};

/// Requests are scheduled within this time.
const LENGTH_MS: u64 = 2000;
/// The key that the light client puts, and that most watchers watch.
const WATCHED_KEY: u64 = 0;

pub(super) fn workload(seed: u16) -> Workload {
    let random = &mut StdRng::seed_from_u64(seed.into());
    let memory_mib = pick(random, &[128, 128, 192, 256]);

    // The larger stores also fill the memory for values.
    let (keys, value_bytes) = pick(random, &[(50_000, 100), (20_000, 4000), (2000, 40_000)]);
    let fitting = ((memory_mib << 20) / 16 / value_bytes).min(keys / 10);

    let light = [
        Action::Put { key: WATCHED_KEY, bytes: 100 }.repeat(10, LENGTH_MS / 10),
        Action::Watch { key: WATCHED_KEY, watchers: 1 }.once(),
    ];
    let delete = if random.random() {
        Action::Delete { keys: fitting, prev_kv: true }
    } else {
        Action::Delete { keys: keys - fitting, prev_kv: false }
    };
    let delete = Task { start_ms: LENGTH_MS / 4, ..delete.once() };
    let mut groups = vec![Group::new(1, &light), Group::new(1, &[delete])];
    for _ in 0..random.random_range(2..=4) {
        let task = reader(random, fitting).once();
        let task = Task { start_ms: random.random_range(0..LENGTH_MS / 2), ..task };
        groups.push(Group::new(pick(random, &[1, 2, 10]), &[task]));
    }

    Workload {
        memory_mib,
        cores: pick(random, &[1, 2, 8]),
        must_be_served: false,
        timeout: Duration::from_secs(300),
        filler: Some(filler(random)),
        ..Workload::new(keys, value_bytes, groups)
    }
}

fn reader(random: &mut StdRng, fitting: u64) -> Action {
    let events = match random.random_range(0..4) {
        0 | 1 => return Action::List { keys: pick(random, &[fitting.div_ceil(10), fitting]) },
        2 => Events::Puts { key: WATCHED_KEY, watchers: pick(random, &[1, 30]) },
        _ => Events::Deletes { keys: pick(random, &[1, fitting]) },
    };
    let moment = pick(random, &[Moment::Scheduled, Moment::AfterDelete]);
    Action::Resume { events, prev_kv: random.random(), moment }
}

fn filler(random: &mut StdRng) -> Filler {
    if random.random_ratio(1, 5) {
        return Filler::V2 { value_bytes: pick(random, &[100, 1000, 30_000]) };
    }

    Filler::V3 {
        key_bytes: pick(random, &[20, 60, 200, 1000]),
        value_bytes: pick(random, &[0, 20, 300]),
        revisions: pick(random, &[1, 1, 3]),
        has_lease: random.random_ratio(1, 4),
    }
}
