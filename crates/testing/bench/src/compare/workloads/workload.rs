//! A workload as plain data. Its clock starts when all clients are connected and watching.

use std::time::Duration;

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Workload {
    pub(super) memory_mib: u64,
    pub(super) cores: u64,
    /// The number of keys that are stored beforehand, for lists and snapshots.
    pub(super) keys: u64,
    pub(super) value_bytes: u64,
    /// The keys that are added afterwards, until the member refuses them.
    pub(super) filler: Option<Filler>,
    /// Whether the store is compacted after 3 s, at the revision that it had after 1 s.
    pub(super) compacts: bool,
    /// Whether etch must serve the workload even if Go needs more than the memory limit.
    pub(super) must_be_served: bool,
    /// The time limit for the clients, including their setup.
    pub(super) timeout: Duration,
    pub(super) groups: Vec<Group>,
}

/// The kind of keys that fill a member's memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Filler {
    V3 { key_bytes: u64, value_bytes: u64, revisions: u64, has_lease: bool },
    V2 { value_bytes: u64 },
}

/// Identical clients. The streams of a gRPC client share one connection; others have one each.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Group {
    pub(super) clients: u64,
    pub(super) api: Api,
    pub(super) round_trip_ms: u64,
    /// The limit per connection and direction, or 0 for none.
    pub(super) bytes_per_second: u64,
    /// The sockets are not read until this time.
    pub(super) pause_ms: u64,
    pub(super) tasks: Vec<Task>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Api {
    Grpc { window_kib: u32 },
    Json,
    V2,
}

/// Identical streams of a client. Each makes `requests` requests, one at a time.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Task {
    pub(super) action: Action,
    pub(super) streams: u64,
    pub(super) requests: u64,
    pub(super) start_ms: u64,
    pub(super) interval_ms: u64,
    /// The streams are not read until this time, although an HTTP/2 connection is.
    pub(super) stall_ms: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    /// Lists this many of the stored keys. All v2 lists of a workload have the same size.
    List { keys: u64 },
    /// Sorts the stored keys by revision, with a limit of one. Not in v2.
    Newest,
    /// A watched key has exactly one stream that puts it.
    Put { key: u64, bytes: u64 },
    /// Receives all puts of a key. Only gRPC has more than one watcher per stream.
    Watch { key: u64, watchers: u64 },
    /// Grants a lease and renews it. Not in v2.
    Lease,
    /// Not in v2.
    Snapshot,
    /// Puts a new key and lists this many of the stored keys, in one transaction. Only in gRPC.
    ListInWrite { keys: u64 },
    /// Deletes this many keys at the end of the store, which no list includes. A workload has at
    /// most one such request. Only in gRPC.
    Delete { keys: u64, prev_kv: bool },
    /// Watches on a new connection, from the revision at which the clock started. Only in gRPC, and
    /// not in a workload that compacts.
    Resume { events: Events, prev_kv: bool, moment: Moment },
}

/// What the watchers of a resumed stream receive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Events {
    /// Each watcher receives all puts of a key, and nothing of the delete.
    Puts { key: u64, watchers: u64 },
    /// The last `keys` keys of the store are deleted, and one watcher receives the events.
    Deletes { keys: u64 },
}

/// When a stream resumes, at the earliest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Moment {
    /// At the start of its task, which may be before the delete.
    Scheduled,
    /// When the delete has ended, so that the watchers must catch up across it.
    AfterDelete,
}

impl Workload {
    pub(super) fn new(keys: u64, value_bytes: u64, groups: Vec<Group>) -> Self {
        let timeout = Duration::from_secs(60);
        Self {
            memory_mib: 256,
            cores: 2,
            keys,
            value_bytes,
            filler: None,
            compacts: false,
            must_be_served: true,
            timeout,
            groups,
        }
    }

    pub(super) fn tasks(&self) -> impl Iterator<Item = (&Group, &Task)> {
        self.groups.iter().flat_map(|group| group.tasks.iter().map(move |task| (group, task)))
    }

    pub(super) fn has_v2(&self) -> bool {
        matches!(self.filler, Some(Filler::V2 { .. }))
            || self.groups.iter().any(|group| group.api == Api::V2)
    }

    pub(super) fn writer(&self, watched: u64) -> &Task {
        let writes =
            |task: &&Task| matches!(task.action, Action::Put { key, .. } if key == watched);
        self.tasks().map(|(_, task)| task).find(writes).expect("a watched key has a writer")
    }

    /// Returns the size of the values in one request or response; for a watch, in all events.
    pub(super) fn bytes(&self, action: Action) -> u64 {
        match action {
            Action::List { keys }
            | Action::ListInWrite { keys }
            | Action::Delete { keys, prev_kv: true }
            | Action::Resume { events: Events::Deletes { keys }, prev_kv: true, .. } => {
                keys * self.value_bytes
            }
            Action::Newest => self.value_bytes,
            Action::Put { bytes, .. } => bytes,
            Action::Watch { key, watchers } => {
                let writer = self.writer(key);
                watchers * writer.requests * self.bytes(writer.action)
            }
            Action::Resume { events: Events::Puts { key, watchers }, prev_kv, .. } => {
                let values_per_event = if prev_kv { 2 } else { 1 };
                values_per_event * self.bytes(Action::Watch { key, watchers })
            }
            Action::Lease
            | Action::Delete { prev_kv: false, .. }
            | Action::Resume { events: Events::Deletes { .. }, prev_kv: false, .. } => 0,
            Action::Snapshot => self.keys * self.value_bytes,
        }
    }

    /// Whether the stored values are larger than the memory limit.
    pub(super) fn is_beyond_memory(&self) -> bool {
        self.keys * self.value_bytes > self.memory_mib << 20
    }

    /// Whether the values in a single response to this action are larger than the memory limit.
    pub(super) fn cannot_fit(&self, action: Action) -> bool {
        let is_one_response = match action {
            Action::List { .. }
            | Action::ListInWrite { .. }
            | Action::Delete { .. }
            | Action::Resume { events: Events::Deletes { .. }, .. } => true,
            // These responses are small, or the server may split them as it likes.
            Action::Newest
            | Action::Put { .. }
            | Action::Watch { .. }
            | Action::Lease
            | Action::Snapshot
            | Action::Resume { events: Events::Puts { .. }, .. } => false,
        };
        is_one_response && self.bytes(action) > self.memory_mib << 20
    }
}

impl Group {
    /// Creates nearby, fast gRPC clients.
    pub(super) fn new(clients: u64, tasks: &[Task]) -> Self {
        let api = Api::Grpc { window_kib: 4096 };
        Self {
            clients,
            api,
            round_trip_ms: 0,
            bytes_per_second: 0,
            pause_ms: 0,
            tasks: tasks.to_vec(),
        }
    }

    pub(super) fn reads_promptly(&self, task: &Task) -> bool {
        self.bytes_per_second == 0 && self.pause_ms == 0 && task.stall_ms == 0
    }

    pub(super) fn streams_per_connection(&self, task: &Task) -> u64 {
        if matches!(self.api, Api::Grpc { .. }) { task.streams } else { 1 }
    }
}

impl Action {
    pub(super) fn once(self) -> Task {
        self.repeat(1, 0)
    }

    pub(super) fn repeat(self, requests: u64, interval_ms: u64) -> Task {
        Task { action: self, streams: 1, requests, start_ms: 0, interval_ms, stall_ms: 0 }
    }
}
