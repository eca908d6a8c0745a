//! Reads the state of a member when `/metrics` is requested, and exports it under etcd's metric
//! names.

use std::sync::Arc;

use peers::stats::{Counter, PeerStats, Transfers};
use runtime::{ArchiveStatus, Handle, PrefixUsage, Status, WatchStats};
use types::{NodeId, Revision};

use super::as_f64;
use super::families::{Families, Observed};
use super::prefixes::add_prefixes;

/// Everything that `/metrics` reports except the counters of the HTTP and gRPC endpoints.
pub(crate) struct Readings {
    pub(super) status: Status,
    pub(super) compact_revision: Revision,
    pub(super) auth_revision: u64,
    pub(super) quota_bytes: i64,
    pub(super) quota_used_bytes: u64,
    /// Number of keys that have a value.
    pub(super) keys: usize,
    /// Used and allowed bytes.
    pub(super) value_memory: (usize, usize),
    /// The memory of the keys, and the size from which new keys are refused.
    pub(super) key_memory: (usize, usize),
    pub(super) memory_limit_bytes: usize,
    pub(super) panics: u64,
    pub(super) proposals_pending: usize,
    pub(super) v2_watchers: usize,
    pub(super) watches: WatchStats,
    pub(super) open_reads: usize,
    pub(super) held_back: shares::Counts,
    pub(super) prefixes: Vec<PrefixUsage>,
    pub(super) server_version: String,
    pub(super) archive: Option<ArchiveStatus>,
    pub(super) peers: Vec<Peer>,
    pub(super) process: Option<platform::Usage>,
    /// `None` if there are too many to count.
    pub(super) services: Option<api::InstanceCounts>,
    /// `/metrics` needs no login, so with auth services are named only if the operator allows it.
    pub(super) hides_service_names: bool,
}

/// What `/metrics` reports about a current or former peer.
pub(super) struct Peer {
    pub(super) id: NodeId,
    /// Whether the connection to the peer is up, or `None` for a former peer.
    pub(super) is_active: Option<bool>,
    pub(super) stats: Arc<PeerStats>,
}

/// A metric that is counted per peer: its name, its help text, the label that names the peer, and
/// the function that reads the counter.
type PeerCounter = (&'static str, &'static str, &'static str, fn(&PeerStats) -> &Counter);

const PEER_COUNTERS: [PeerCounter; 8] = [
    ("sent_bytes_total", "Bytes sent to peers.", "To", |c| &c.sent_bytes),
    ("received_bytes_total", "Bytes received from peers.", "From", |c| &c.received_bytes),
    ("sent_failures_total", "Failed sends to peers.", "To", |c| &c.send_failures),
    ("received_failures_total", "Failed receives from peers.", "From", |c| &c.receive_failures),
    ("snapshot_send_success", "Snapshots sent.", "To", |c| &c.snapshots_sent),
    ("snapshot_send_failures", "Failed sends of snapshots.", "To", |c| &c.snapshot_send_failures),
    ("snapshot_receive_success", "Snapshots received.", "From", |c| &c.snapshots_received),
    ("snapshot_receive_failures", "Failed receives of snapshots.", "From", |c| {
        &c.snapshot_receive_failures
    }),
];

impl Readings {
    /// Reads the state of a running member.
    pub(crate) async fn collect(
        handle: &Handle,
        server_version: &str,
        process: Option<platform::Usage>,
        services: Option<api::InstanceCounts>,
        are_service_names_open: bool,
    ) -> Self {
        let transport = handle.transport();
        let (members, compact_revision, keys, value_memory) = handle
            .with_machine(|machine| {
                let members: Vec<NodeId> = machine.membership().members.keys().copied().collect();
                let store = machine.store();
                let value_memory = (store.held_bytes(), machine.settings().store.memory_bytes);
                (members, store.compacted_revision(), store.key_count(), value_memory)
            })
            .await;

        // A former peer keeps its counters, but has no connection to report.
        let peers = transport.stats().into_iter().map(|(id, stats)| {
            let is_member = members.contains(&id);
            let is_active = is_member.then(|| transport.active_since(id).is_some());
            Peer { id, is_active, stats }
        });

        let key_memory = handle.key_memory();
        Self {
            status: handle.status().await,
            compact_revision,
            auth_revision: handle.with_machine(|machine| machine.auth().revision()).await,
            quota_bytes: handle.options().quota_bytes,
            quota_used_bytes: handle.quota_used_bytes(),
            keys,
            value_memory,
            key_memory: (key_memory.used_bytes, key_memory.limit_bytes),
            memory_limit_bytes: handle.memory_limit_bytes(),
            panics: runtime::panic_count(),
            proposals_pending: handle.proposals_pending(),
            v2_watchers: handle.v2_watchers(),
            watches: handle.watch_stats(),
            open_reads: handle.open_reads(),
            held_back: handle.shares().held_back(),
            prefixes: handle.prefix_usage(),
            server_version: server_version.to_owned(),
            archive: handle.archive_status(),
            peers: peers.collect(),
            process,
            services,
            hides_service_names: handle.auth_revision().is_some() && !are_service_names_open,
        }
    }

    pub(super) fn add_to(&self, families: &mut Families) {
        self.add_raft(families);
        self.add_versions(families);
        self.add_store(families);
        self.add_memory(families);
        self.add_watches(families);
        self.add_alarms(families);
        self.add_held_back(families);
        add_prefixes(families, &self.prefixes);

        let name = "etcd_debugging_auth_revision";
        families.gauge(name, "Revision of users and roles.", as_f64(self.auth_revision));
        let help = "Internal errors that the process has survived.";
        families.counter("etcd_server_panics_total", help, &[], as_f64(self.panics));

        for peer in &self.peers {
            self.add_peer(families, peer);
        }
        if let Some(archive) = &self.archive {
            add_archive(families, archive);
        }
        if let Some(services) = &self.services {
            super::services::add_services(families, services, self.hides_service_names);
        }
        if let Some(process) = &self.process {
            add_process(families, process);
        }
    }

    fn add_held_back(&self, families: &mut Families) {
        for (case, count) in &self.held_back {
            let labels = [
                ("address", case.address.as_str()),
                ("outcome", case.outcome.name()),
                ("resource", case.resource.name()),
                ("user", &case.user),
            ];
            let help = "Delays, rejections and disconnections because a resource was scarce.";
            families.counter("etcd_server_held_back_total", help, &labels, as_f64(*count));
        }
    }

    fn add_raft(&self, families: &mut Families) {
        let status = &self.status;
        let flag = |value: bool| f64::from(u8::from(value));
        let has_leader = status.leader.is_some();
        let is_leader = status.leader == Some(status.member_id);

        let gauges = [
            ("has_leader", "Whether this member knows a leader: 1 or 0.", flag(has_leader)),
            ("is_leader", "Whether this member is the leader: 1 or 0.", flag(is_leader)),
            ("is_learner", "Whether this member is a learner: 1 or 0.", flag(status.is_learner)),
            ("proposals_committed_total", "Commit index.", as_f64(status.commit.0)),
            ("proposals_applied_total", "Applied index.", as_f64(status.applied.0)),
            (
                "proposals_pending",
                "Proposals waiting for their outcome.",
                as_f64(self.proposals_pending as u64),
            ),
        ];
        for (name, help, value) in gauges {
            families.gauge(&format!("etcd_server_{name}"), help, value);
        }
    }

    fn add_versions(&self, families: &mut Families) {
        let id = self.status.member_id.to_string();
        let labels = [("server_id", id.as_str())];
        families.labelled_gauge("etcd_server_id", "ID of this member, in hex.", &labels, 1.0);

        let labels = [("server_version", self.server_version.as_str())];
        let help = "Version of this server.";
        families.labelled_gauge("etcd_server_version", help, &labels, 1.0);

        if let Some(version) = self.status.cluster_version {
            let short = format!("{}.{}", version.major, version.minor);
            let labels = [("cluster_version", short.as_str())];
            let help = "Version that all members of the cluster speak.";
            families.labelled_gauge("etcd_cluster_version", help, &labels, 1.0);
        }
    }

    fn add_store(&self, families: &mut Families) {
        let status = &self.status;
        let gauges = [
            ("etcd_mvcc_db_total_size_in_bytes", "Size of the database.", as_f64(status.db_size)),
            (
                "etcd_debugging_mvcc_db_total_size_in_bytes",
                "Size of the database, under its name in etcd 3.4.",
                as_f64(status.db_size),
            ),
            (
                "etcd_mvcc_db_open_read_transactions",
                "Reads in progress that keep a revision open.",
                as_f64(self.open_reads as u64),
            ),
            (
                "etcd_mvcc_db_total_size_in_use_in_bytes",
                "Bytes of the database that are in use.",
                as_f64(status.db_size_in_use),
            ),
            (
                "etcd_debugging_mvcc_keys_total",
                "Keys that have a value now.",
                as_f64(self.keys as u64),
            ),
            (
                "etcd_debugging_mvcc_current_revision",
                "Current revision of the store.",
                signed(status.revision.0),
            ),
            (
                "etcd_debugging_mvcc_compact_revision",
                "Revision of the last compaction; -1 before the first.",
                signed(self.compact_revision.0),
            ),
            (
                "etcd_debugging_store_watchers",
                "Watchers of the v2 tree.",
                as_f64(self.v2_watchers as u64),
            ),
            (
                "etcd_server_quota_backend_bytes",
                "Quota of the database in bytes.",
                signed(self.quota_bytes),
            ),
            (
                "etcd_server_quota_used_bytes",
                "Bytes that count towards the quota.",
                as_f64(self.quota_used_bytes),
            ),
        ];
        for (name, help, value) in gauges {
            families.gauge(name, help, value);
        }
    }

    fn add_memory(&self, families: &mut Families) {
        let (value_bytes, value_limit_bytes) = self.value_memory;
        let (key_bytes, key_limit_bytes) = self.key_memory;

        let gauges = [
            (
                "etcd_mvcc_value_memory_bytes",
                "Memory used by current v3 keys and values.",
                as_f64(value_bytes as u64),
            ),
            (
                "etcd_mvcc_value_memory_limit_bytes",
                "Memory limit for v3 values; further values stay on disk.",
                as_f64(value_limit_bytes as u64),
            ),
            (
                "etcd_server_key_memory_bytes",
                "Memory needed by keys, their revisions, leases and the v2 tree.",
                as_f64(key_bytes as u64),
            ),
            (
                "etcd_server_key_memory_limit_bytes",
                "Key memory from which new keys are refused.",
                as_f64(key_limit_bytes as u64),
            ),
            (
                "etcd_server_memory_limit_bytes",
                "Memory that the member may use.",
                as_f64(self.memory_limit_bytes as u64),
            ),
        ];
        for (name, help, value) in gauges {
            families.gauge(name, help, value);
        }
    }

    fn add_watches(&self, families: &mut Families) {
        let watches = &self.watches;
        let gauges = [
            ("watch_stream_total", "Open streams of watchers.", watches.streams),
            ("watcher_total", "Watchers.", watches.watchers),
            ("slow_watcher_total", "Watchers that are behind.", watches.slow_watchers),
            ("pending_events_total", "Events waiting to be sent.", watches.events_pending),
        ];
        for (name, help, value) in gauges {
            let name = format!("etcd_debugging_mvcc_{name}");
            families.gauge(&name, help, as_f64(value as u64));
        }

        let name = "etcd_debugging_mvcc_events_total";
        families.counter(name, "Events given to watchers.", &[], as_f64(watches.events_sent));
    }

    /// Adds a metric row for each raised alarm, as etcd 3.6 does.
    fn add_alarms(&self, families: &mut Families) {
        for alarm in &self.status.alarms {
            let id = NodeId(alarm.member_id).to_string();
            let kind = alarm.alarm().as_str_name();
            let labels = [("alarm_type", kind), ("server_id", id.as_str())];
            let name = "etcd_debugging_server_alarms";
            families.labelled_gauge(name, "Raised alarms.", &labels, 1.0);
        }
    }

    fn add_peer(&self, families: &mut Families, peer: &Peer) {
        let local = self.status.member_id.to_string();
        let remote = peer.id.to_string();
        let both = [("Local", local.as_str()), ("Remote", remote.as_str())];

        if let Some(is_active) = peer.is_active {
            let active = f64::from(u8::from(is_active));
            let help = "Whether the connection to a peer is up: 1 or 0.";
            families.labelled_gauge("etcd_network_active_peers", help, &both, active);
            let name = "etcd_network_known_peers";
            families.labelled_gauge(name, "Members that this one talks to.", &both, 1.0);
        }
        let disconnects = as_f64(peer.stats.disconnects.value());
        let name = "etcd_network_disconnected_peers_total";
        families.counter(name, "Lost connections to peers.", &both, disconnects);

        for (name, help, label, counter) in PEER_COUNTERS {
            let is_snapshot = name.starts_with("snapshot");
            let prefix = if is_snapshot { "etcd_network_" } else { "etcd_network_peer_" };
            let value = as_f64(counter(&peer.stats).value());
            families.counter(&format!("{prefix}{name}"), help, &[(label, &remote)], value);
        }

        let name = "etcd_network_peer_round_trip_time_seconds";
        let trips = &peer.stats.round_trips;
        let observed = observed(0.0001, &trips.buckets, &trips.count, &trips.sum_micros);
        families.histogram(name, "Round trips of probes.", &[("To", &remote)], &observed);

        let directions = [
            ("send", "To", "Snapshots being sent.", &peer.stats.snapshots_out),
            ("receive", "From", "Snapshots being received.", &peer.stats.snapshots_in),
        ];
        for (direction, label, help, transfers) in directions {
            let labels = [(label, remote.as_str())];
            let name = format!("etcd_network_snapshot_{direction}_inflights_total");
            families.labelled_gauge(&name, help, &labels, as_f64(transfers.under_way()));

            let name = format!("etcd_network_snapshot_{direction}_total_duration_seconds");
            let observed = observed_of(transfers);
            families.histogram(&name, "Duration of snapshot transfers.", &labels, &observed);
        }
    }
}

fn observed_of(transfers: &Transfers) -> Observed {
    observed(0.1, &transfers.buckets, &transfers.count, &transfers.sum_micros)
}

/// Builds a histogram in which the upper bound of each bucket is twice that of the previous bucket;
/// `first` is the upper bound of the first.
fn observed(first: f64, counts: &[Counter], count: &Counter, sum_micros: &Counter) -> Observed {
    let mut buckets = Vec::with_capacity(counts.len());
    let mut bound = first;
    let mut cumulative = 0;
    for in_bucket in counts {
        cumulative += in_bucket.value();
        buckets.push((bound, cumulative));
        bound *= 2.0;
    }

    Observed { buckets, count: count.value(), sum: as_f64(sum_micros.value()) / 1e6 }
}

fn add_archive(families: &mut Families, status: &ArchiveStatus) {
    let help = "Time until which this member knows all writes to be restorable from the archive; 0 for none.";
    families.gauge("etcd_archive_safe_timestamp_seconds", help, as_f64(status.safe.until_ms) / 1e3);
    let help = "Age of the archive's newest restorable state; +Inf for none.";
    let lag_seconds = status.lag.map_or(f64::INFINITY, |lag| lag.as_secs_f64());
    families.gauge("etcd_archive_lag_seconds", help, lag_seconds);
    let help = "Lag at which the archive counts as behind.";
    families.gauge("etcd_archive_lag_max_seconds", help, status.lag_max.as_secs_f64());

    let help = "Whether missing objects or a competing history prevent a restore of the newest state: 1 or 0.";
    families.gauge("etcd_archive_is_broken", help, f64::from(u8::from(status.is_broken)));
    let help = "Whether this member writes the archive: 1 or 0.";
    families.gauge("etcd_archive_is_writer", help, f64::from(u8::from(status.is_writer)));

    let help = "Failed attempts to write or delete archive objects.";
    families.counter("etcd_archive_failures_total", help, &[], as_f64(status.failures));
    let help = "Bytes written to the archive.";
    families.counter("etcd_archive_written_bytes_total", help, &[], as_f64(status.stored_bytes));
}

fn add_process(families: &mut Families, process: &platform::Usage) {
    let unlimited = as_f64(u64::MAX);
    let files = as_f64(process.open_files);
    let files_max = as_f64(process.open_files_max);
    let virtual_max = process.virtual_max_bytes.map_or(unlimited, as_f64);

    let gauges = [
        ("os_fd_used", "Open file descriptors.", files),
        ("os_fd_limit", "Limit of open file descriptors.", files_max),
        ("process_open_fds", "Open file descriptors.", files),
        ("process_max_fds", "Limit of open file descriptors.", files_max),
        ("process_virtual_memory_bytes", "Virtual memory.", as_f64(process.virtual_bytes)),
        ("process_virtual_memory_max_bytes", "Limit of virtual memory.", virtual_max),
        ("process_resident_memory_bytes", "Resident memory.", as_f64(process.resident_bytes)),
        ("process_start_time_seconds", "Start, in unix seconds.", process.start_unix_seconds),
    ];
    for (name, help, value) in gauges {
        families.gauge(name, help, value);
    }

    let help = "User and system time of this process, in seconds.";
    families.counter("process_cpu_seconds_total", help, &[], process.cpu_seconds);

    if let Some((received, sent)) = process.network_bytes {
        let help = "Bytes received in the network namespace of this process.";
        families.counter("process_network_receive_bytes_total", help, &[], as_f64(received));
        let help = "Bytes sent in the network namespace of this process.";
        families.counter("process_network_transmit_bytes_total", help, &[], as_f64(sent));
    }
}

fn signed(value: i64) -> f64 {
    let size = as_f64(value.unsigned_abs());
    if value < 0 { -size } else { size }
}
