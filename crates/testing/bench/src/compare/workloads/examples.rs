//! Named workloads, each of which shows one way in which a memory budget can fail.

use std::time::Duration;

use super::workload::Action::{
    self, Delete, List, ListInWrite, Newest, Put, Resume, Snapshot, Watch,
};
use super::workload::{Api, Events, Group, Moment, Task, Workload};

const MB: u64 = 1_000_000;
const SMALL_WINDOW: Api = Api::Grpc { window_kib: 64 };
const WATCH: Action = Watch { key: 0, watchers: 1 };
const LONG_TIMEOUT: Duration = Duration::from_secs(90);
/// The number of keys in a store of 320 MB, which is larger than the default limit.
const LARGE_KEYS: u64 = 8000;
const LARGE_VALUE_BYTES: u64 = 40_000;

/// Returns the group, name and workload of each example.
pub(super) fn all() -> Vec<(&'static str, &'static str, Workload)> {
    vec![
        ("quick", "stalled-watchers", stalled_watchers(6)),
        ("quick", "stalled-watchers-compacted", Workload { compacts: true, ..stalled_watchers(6) }),
        ("slow", "stalled-watchers-8g", Workload { memory_mib: 8192, ..stalled_watchers(70) }),
        ("quick", "lists-and-watch", lists_and_watch(10)),
        ("slow", "lists-and-watch-1g", Workload { memory_mib: 1024, ..lists_and_watch(20) }),
        ("quick", "unread-watch", unread_watch()),
        ("quick", "slow-list", slow_list(7 * MB)),
        ("slow", "slow-list-30s", Workload { timeout: LONG_TIMEOUT, ..slow_list(MB) }),
        ("quick", "many-watchers", many_watchers(1, 1000)),
        ("slow", "many-watch-streams", many_watchers(120, 1)),
        ("quick", "distant-put", distant_put()),
        ("slow", "slow-uploads", slow_uploads()),
        ("slow", "slow-snapshots", slow_snapshots()),
        ("slow", "newest-64-cores", many_cores(Newest)),
        ("slow", "lists-64-cores", many_cores(List { keys: 200_000 })),
        ("slow", "paused-json-watchers", paused_json_watchers()),
        ("large", "list-all", beyond_memory(List { keys: LARGE_KEYS })),
        ("large", "list-all-in-write", beyond_memory(ListInWrite { keys: LARGE_KEYS })),
        ("large", "delete-all-prev-kv", beyond_memory(Delete { keys: LARGE_KEYS, prev_kv: true })),
        ("large", "delete-one-watched", watched_delete(Events::Deletes { keys: 1 })),
        ("large", "delete-all-watched", watched_delete(Events::Deletes { keys: LARGE_KEYS })),
        ("large", "resume-across-delete", resume_across_delete()),
    ]
}

fn writer(key: u64, bytes: u64, requests: u64, interval_ms: u64) -> Group {
    Group::new(1, &[Put { key, bytes }.repeat(requests, interval_ms)])
}

fn stalled_watchers(clients: u64) -> Workload {
    let stalled = Group::new(clients, &[Task { stall_ms: 4000, ..WATCH.once() }]);
    let stalled = Group { api: SMALL_WINDOW, ..stalled };
    let healthy = Group::new(1, &[Watch { key: 1, watchers: 1000 }.once()]);
    Workload::new(0, 0, vec![writer(0, MB, 10, 0), stalled, writer(1, 100, 10, 200), healthy])
}

fn lists_and_watch(streams: u64) -> Workload {
    let lists = Task { streams, ..List { keys: 1000 }.repeat(5, 0) };
    // The rate keeps the connection busy for seconds, however fast the machine is.
    let client = Group { bytes_per_second: 100 * MB, ..Group::new(1, &[lists, WATCH.once()]) };
    Workload::new(1000, 10_000, vec![writer(0, 40_000, 20, 200), client])
}

fn unread_watch() -> Workload {
    let watch = Task { stall_ms: 5000, ..WATCH.once() };
    let list = Task { start_ms: 1000, ..List { keys: 3000 }.once() };
    let client = Group { api: SMALL_WINDOW, ..Group::new(1, &[watch, list]) };
    Workload::new(3000, 10_000, vec![writer(0, 50_000, 40, 10), client])
}

fn slow_list(bytes_per_second: u64) -> Workload {
    let list = List { keys: 3000 }.once();
    let slow = Group { bytes_per_second, ..Group::new(1, &[list]) };
    Workload::new(3000, 10_000, vec![slow, Group::new(1, &[Task { start_ms: 300, ..list }])])
}

fn many_watchers(streams: u64, watchers: u64) -> Workload {
    let watch = Task { streams, ..Watch { key: 0, watchers }.once() };
    Workload::new(0, 0, vec![writer(0, 100, 1, 0), Group::new(100, &[watch])])
}

fn distant_put() -> Workload {
    Workload::new(0, 0, vec![Group { round_trip_ms: 150, ..writer(0, MB, 1, 0) }])
}

fn slow_uploads() -> Workload {
    let put = Put { key: 0, bytes: MB }.once();
    let slow = Group { bytes_per_second: MB / 5, ..Group::new(40, &[put]) };
    Workload::new(0, 0, vec![slow, Group::new(1, &[Task { start_ms: 1000, ..put }])])
}

fn slow_snapshots() -> Workload {
    let clients = Group::new(10, &[Snapshot.once()]);
    Workload::new(100, 100_000, vec![Group { api: SMALL_WINDOW, bytes_per_second: MB, ..clients }])
}

fn many_cores(action: Action) -> Workload {
    let workload =
        Workload::new(200_000, 12, vec![writer(0, 100, 5, 200), Group::new(128, &[action.once()])]);
    Workload {
        memory_mib: 512,
        cores: 64,
        must_be_served: false,
        timeout: LONG_TIMEOUT,
        ..workload
    }
}

fn paused_json_watchers() -> Workload {
    let watchers = Group::new(300, &[Task { stall_ms: 4000, ..WATCH.once() }]);
    let groups =
        vec![writer(0, MB, 5, 100), writer(1, 100, 15, 200), Group { api: Api::Json, ..watchers }];
    Workload { must_be_served: false, timeout: LONG_TIMEOUT, ..Workload::new(0, 0, groups) }
}

/// Makes one request beside a light writer, on a store that is larger than the limit.
fn beyond_memory(action: Action) -> Workload {
    let client = Group::new(1, &[Task { start_ms: 500, ..action.once() }]);
    let groups = vec![writer(0, 100, 10, 200), client];
    Workload { must_be_served: false, ..Workload::new(LARGE_KEYS, LARGE_VALUE_BYTES, groups) }
}

/// Deletes the whole store while a watcher wants previous values.
fn watched_delete(events: Events) -> Workload {
    let mut workload = beyond_memory(Delete { keys: LARGE_KEYS, prev_kv: false });
    let watch = Resume { events, prev_kv: true, moment: Moment::Scheduled };
    workload.groups.push(Group::new(1, &[watch.once()]));
    workload
}

fn resume_across_delete() -> Workload {
    let keys = 100_000;
    let events = Events::Puts { key: 0, watchers: 1000 };
    let resume = Resume { events, prev_kv: false, moment: Moment::AfterDelete };
    let groups = vec![
        Group::new(1, &[Delete { keys, prev_kv: false }.once()]),
        writer(0, 100, 2, 1000),
        Group::new(1, &[resume.once()]),
    ];
    Workload { must_be_served: false, ..Workload::new(keys, 100, groups) }
}
