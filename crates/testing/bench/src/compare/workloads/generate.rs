//! Generates workloads of two to four seconds, whose clients mostly wait.

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::workload::{Action, Api, Group, Task, Workload};

const MB: u64 = 1_000_000;
/// Requests are scheduled within this time.
const LENGTH_MS: u64 = 2000;
/// Memory limits in MiB, each with the most that a task may [`cost`]. Go needs several times the
/// size of its responses, so most tasks take it close to the limit, and some far beyond.
const SIZES: [(u64, u64); 8] = [
    (128, 30 * MB),
    (128, 30 * MB),
    (192, 45 * MB),
    (256, 60 * MB),
    (256, 60 * MB),
    (512, 110 * MB),
    (128, 160 * MB),
    (128, 160 * MB),
];

pub(super) fn workload(seed: u16) -> Workload {
    let random = &mut StdRng::seed_from_u64(seed.into());
    let (memory_mib, cost_max) = pick(random, &SIZES);
    // Most workloads have readers that leave much data waiting in the server.
    let backlog_min = pick(random, &[0, 1, 1, 1]) * cost_max * 3 / 5;
    loop {
        let workload = candidate(random, memory_mib, cost_max);
        let cost = workload.tasks().map(|(group, task)| cost(&workload, group, task)).sum();
        let late = workload.tasks().filter(|(group, task)| !group.reads_promptly(task));
        let backlog: u64 = late
            .map(|(group, task)| {
                let buffered = match group.api {
                    Api::Grpc { window_kib } => u64::from(window_kib.min(4096)) << 10,
                    Api::Json | Api::V2 => MB,
                };
                group.clients * task.streams * workload.bytes(task.action).saturating_sub(buffered)
            })
            .sum();
        if backlog >= backlog_min && (cost_max..2 * cost_max + 40 * MB).contains(&cost) {
            return workload;
        }
    }
}

pub(super) fn pick<T: Copy>(random: &mut StdRng, choices: &[T]) -> T {
    choices[random.random_range(..choices.len())]
}

fn candidate(random: &mut StdRng, memory_mib: u64, cost_max: u64) -> Workload {
    let value_bytes = pick(random, &[100, 3000, 10_000, 40_000, MB]);
    let keys = (cost_max / pick(random, &[5, 7, 20]) / value_bytes).min(10_000);
    let (bytes, watchers) = pick(random, &[(100, 150), (40_000, 1), (2000, 20)]);
    // Every workload has a light, prompt client, which shows the harm that the others do.
    let light = [
        Action::Put { key: 0, bytes }.repeat(10, LENGTH_MS / 10),
        Action::Watch { key: 0, watchers }.once(),
        Action::List { keys: keys.div_ceil(pick(random, &[1, 1, 1, 50])) }.repeat(2, LENGTH_MS / 2),
    ];
    let mut workload = Workload {
        memory_mib,
        cores: pick(random, &[1, 2, 8, 64]),
        compacts: random.random_ratio(1, 4),
        must_be_served: false,
        ..Workload::new(keys, value_bytes, vec![Group::new(1, &light)])
    };
    for _ in 0..random.random_range(1..=3) {
        add_group(random, &mut workload, cost_max);
    }
    workload
}

fn add_group(random: &mut StdRng, workload: &mut Workload, cost_max: u64) {
    let mut group = Group::new(pick(random, &[1, 3, 10, 10, 30, 100]), &[]);
    group.round_trip_ms = pick(random, &[0, 0, 0, 30, 150]);
    // Real clients enlarge their windows on a long path.
    let window_kib = if group.round_trip_ms > 0 { 16_384 } else { pick(random, &[64, 64, 4096]) };
    let grpc = Api::Grpc { window_kib };
    group.api = pick(random, &[grpc, grpc, grpc, grpc, Api::Json, Api::Json, Api::V2]);
    let mut connection_bytes = 0;
    for _ in 0..if group.api == grpc { random.random_range(1..=3) } else { 1 } {
        let action = action(random, workload, group.api);
        let mut task = action.once();
        if !matches!(action, Action::Watch { .. }) {
            let requests = pick(random, &[1, 2, 5]);
            task = action.repeat(requests, LENGTH_MS / requests);
            task.start_ms = random.random_range(0..task.interval_ms / 2);
        }
        task.stall_ms = pick(random, &[0, 0, 0, 2500, 3800]);
        task.streams = pick(random, &[1, 4, 16, 64]).min(300 / group.clients);
        // Shrinking a task, unlike discarding it, does not favour the cheap actions.
        while cost(workload, &group, &task) > cost_max {
            let counts = [&mut task.requests, &mut task.streams, &mut group.clients];
            let Some(count) = counts.into_iter().find(|count| **count > 1) else { break };
            *count -= 1;
        }
        connection_bytes +=
            group.streams_per_connection(&task) * task.requests * workload.bytes(action);
        group.tasks.push(task);
    }
    let stalls = group.tasks.iter().any(|task| task.stall_ms > 0);
    match random.random_range(0..3) {
        0 if !stalls => group.bytes_per_second = (connection_bytes / 3).max(MB / 2),
        1 if !stalls => group.pause_ms = pick(random, &[2500, 3800]),
        _ => {}
    }
    workload.groups.push(group);
}

/// Chooses an action. For a watch, also adds the writer of its key.
fn action(random: &mut StdRng, workload: &mut Workload, api: Api) -> Action {
    let key = random.random_range(1..u32::MAX).into();
    let put = Action::Put { key, bytes: pick(random, &[100, 50_000, MB / 4, MB]) };
    match random.random_range(0..if api == Api::V2 { 7 } else { 10 }) {
        0..3 if api == Api::V2 => Action::List { keys: workload.keys.div_ceil(4).min(100) },
        0..3 => Action::List { keys: workload.keys.div_ceil(pick(random, &[1, 1, 4, 30])) },
        3..6 => {
            let requests = pick(random, &[2, 10, 40]);
            let writes = put.repeat(requests, pick(random, &[LENGTH_MS / 4, LENGTH_MS]) / requests);
            workload.groups.push(Group { api, ..Group::new(1, &[writes]) });
            let is_grpc = matches!(api, Api::Grpc { .. });
            Action::Watch {
                key,
                watchers: if is_grpc { pick(random, &[1, 1, 1, 30, 1000]) } else { 1 },
            }
        }
        6 => put,
        7 => Action::Newest,
        8 => Action::Lease,
        _ => Action::Snapshot,
    }
}

/// Estimates the CPU time of a task, as the bytes of a gRPC list that take as long.
fn cost(workload: &Workload, group: &Group, task: &Task) -> u64 {
    let bytes = workload.bytes(task.action);
    let extra = match task.action {
        Action::List { keys } => 200 * keys,
        Action::Newest => (200 + workload.value_bytes / 4) * workload.keys,
        Action::Snapshot => 200 * workload.keys,
        Action::Put { .. } | Action::Lease => 4 * bytes + 100_000,
        Action::Watch { key, watchers } => 8000 * watchers * (workload.writer(key).requests + 1),
        Action::ListInWrite { .. } | Action::Delete { .. } | Action::Resume { .. } => {
            unreachable!("only drawn for large stores")
        }
    };
    let encoding = if matches!(group.api, Api::Grpc { .. }) { 0 } else { bytes / 2 };
    group.clients * task.streams * task.requests * (100_000 + bytes + encoding + extra)
}
