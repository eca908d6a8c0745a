//! The counters of a member, for `/metrics`: plain atomic numbers.
//!
//! Owns:       the counts since the start of the process.
//! Never:      takes a lock for reads or writes of keys; decides anything.
//! Invariants: each counter is changed in at most three source files, which `cargo xtask tidy`
//!             checks.
//! Source:     etcd's metric names and buckets.

mod instruments;

use std::collections::BTreeMap;
use std::time::Duration;

use apply::{Applied, Local, Reply, RequestKind, Response};
use mvcc::kv::KvView;
use mvcc::{EventKind, OpReply, TxnReply};
use parking_lot::Mutex;
use types::EtcdError;

pub use instruments::{
    ApplyBounds, Bounds, CompactionBounds, Count, DatabaseBounds, DefragmentBounds, DiskBounds,
    HashBounds, IndexPauseBounds, PauseBounds, SnapshotBounds, Times, TtlBounds,
};

/// All counters of a member.
#[derive(Debug, Default)]
pub struct Stats {
    /// `etcd_server_leader_changes_seen_total`.
    pub leader_changes: Count,
    /// `etcd_server_proposals_failed_total`.
    pub proposals_failed: Count,
    /// `etcd_server_read_indexes_failed_total`.
    pub read_indexes_failed: Count,
    /// `etcd_server_slow_read_indexes_total`.
    pub slow_read_indexes: Count,
    /// `etcd_server_slow_apply_total`.
    pub slow_applies: Count,
    /// `etcd_server_apply_duration_seconds`, by kind of request, separately for failed and
    /// successful requests.
    pub applies: ApplyTimes,
    /// `etcd_server_heartbeat_send_failures_total`: how often this member, as the leader, sent
    /// heartbeats too late.
    pub late_heartbeats: Count,
    /// `etcd_server_snapshot_apply_in_progress_total`, a gauge.
    pub snapshot_installs: Count,
    /// `etcd_mvcc_put_total`.
    pub puts: Count,
    /// `etcd_mvcc_delete_total`.
    pub deletes: Count,
    /// `etcd_mvcc_range_total`.
    pub ranges: Count,
    /// `etcd_mvcc_txn_total`: requests with more than one key-value operation.
    pub txns: Count,
    /// `etcd_debugging_mvcc_total_put_size_in_bytes`: the size of all keys and values written by
    /// puts.
    pub put_bytes: Count,
    /// `etcd_mvcc_hash_rev_duration_seconds`.
    pub revision_hashes: Times<HashBounds>,
    /// `etcd_debugging_mvcc_db_compaction_keys_total`.
    pub compacted_rows: Count,
    /// `etcd_debugging_mvcc_db_compaction_last`: time of the last compaction, in seconds since the
    /// Unix epoch.
    pub compaction_last: Count,
    /// `etcd_debugging_mvcc_db_compaction_total_duration_milliseconds`.
    pub compactions: Times<CompactionBounds>,
    /// `etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds`: how long each batch of a
    /// compaction blocked apply while it removed revisions from the index and the database.
    pub compaction_pauses: Times<PauseBounds>,
    /// `etcd_debugging_mvcc_index_compaction_pause_duration_milliseconds`, with the same values as
    /// `compaction_pauses`.
    pub index_pauses: Times<IndexPauseBounds>,
    /// `etcd_debugging_lease_granted_total`.
    pub leases_granted: Count,
    /// `etcd_debugging_lease_revoked_total`.
    pub leases_revoked: Count,
    /// `etcd_debugging_lease_renewed_total`: leases that this member has renewed as the leader.
    pub leases_renewed: Count,
    /// `etcd_debugging_server_lease_expired_total`: expired leases that this member has revoked as
    /// the leader.
    pub leases_expired: Count,
    /// `etcd_debugging_lease_ttl_total`: the times to live of granted leases.
    pub lease_ttls: Times<TtlBounds>,
    /// `etcd_disk_wal_fsync_duration_seconds`.
    pub wal_syncs: Times<DiskBounds>,
    /// `etcd_disk_wal_write_duration_seconds`.
    pub wal_writes: Times<DiskBounds>,
    /// `etcd_disk_wal_write_bytes_total`.
    pub wal_bytes: Count,
    /// `etcd_disk_backend_commit_duration_seconds`.
    pub commits: Times<DiskBounds>,
    /// `etcd_disk_backend_snapshot_duration_seconds`: time to read the whole database for a
    /// follower or a backup.
    pub database_reads: Times<SnapshotBounds>,
    /// `etcd_debugging_snap_save_marshalling_duration_seconds`: time to encode a `.snap` file.
    pub snap_encodings: Times<DiskBounds>,
    /// `etcd_snap_fsync_duration_seconds`. As in etcd, this includes writing the `.snap` file.
    pub snap_syncs: Times<DiskBounds>,
    /// `etcd_debugging_snap_save_total_duration_seconds`.
    pub snap_saves: Times<DiskBounds>,
    /// `etcd_snap_db_fsync_duration_seconds`: time to sync a database received from the leader.
    pub snap_db_syncs: Times<DiskBounds>,
    /// `etcd_snap_db_save_total_duration_seconds`.
    pub snap_db_saves: Times<DatabaseBounds>,
    /// Operations on the v2 tree.
    pub v2: V2Stats,
    /// Learners that this member has promoted as the leader.
    pub promotions: Count,
    /// Promotions that failed while this member was the leader.
    pub promotions_failed: Failures,
    /// 1 while the database is close to its quota.
    pub quota_warning: Count,
    /// Compactions that this member proposed to stay under its quota.
    pub quota_compactions: Count,
    /// The revision of the last compaction that this member proposed to stay under its quota.
    pub quota_compacted_revision: Count,
    /// The time of the write that created the revision in `quota_compacted_revision`, in Unix
    /// seconds; 0 if unknown.
    pub quota_compacted_seconds: Count,
    /// 1 while the database is being defragmented.
    pub defragmenting: Count,
    /// Bytes checked by the *scrub*, the background scan of this member's files for corruption.
    pub scrubbed_bytes: Count,
    /// Completed scrub passes.
    pub scrub_passes: Count,
    /// 1 if the last scrub pass found a corrupt or unreadable file.
    pub damaged: Count,
    /// 1 if this process began by replacing its corrupt files with data from its peers. The value
    /// stays 1 after that repair has finished.
    pub repairs: Count,
    /// Durations of defragmentations.
    pub defragments: Times<DefragmentBounds>,
    /// Durations of hashing the whole database.
    pub hashes: Times<HashBounds>,
    /// `etcd_server_range_duration_seconds`, for failed and for successful ranges.
    pub range_times: [Times<ApplyBounds>; 2],
    /// Time to hand a batch of watch responses with events to the connection.
    pub watch_sends: Times<DiskBounds>,
    /// The time in `watch_sends`, divided by the number of events in the batch.
    pub watch_sends_per_event: Times<DiskBounds>,
    /// Time to hand a batch of watch responses without events to the connection.
    pub watch_control_sends: Times<DiskBounds>,
    /// Time to queue the periodic progress notifications of a stream.
    pub watch_progress_rounds: Times<DiskBounds>,
}

/// Rare failures, counted by their fixed error message.
#[derive(Debug, Default)]
pub struct Failures(Mutex<BTreeMap<String, u64>>);

impl Failures {
    /// Counts one failure.
    pub fn add(&self, error: EtcdError) {
        *self.0.lock().entry(error.to_string()).or_default() += 1;
    }

    /// Returns the number of failures for each message.
    #[must_use]
    pub fn by_reason(&self) -> BTreeMap<String, u64> {
        self.0.lock().clone()
    }
}

/// For each kind of request, the durations of applying the failed and the successful ones.
#[derive(Debug)]
pub struct ApplyTimes(pub [[Times<ApplyBounds>; 2]; RequestKind::ALL.len()]);

impl Default for ApplyTimes {
    fn default() -> Self {
        Self(std::array::from_fn(|_| Default::default()))
    }
}

/// Operations on the v2 tree, `etcd_debugging_store_*`: successful and failed ones for each action,
/// named as in etcd's own statistics.
#[derive(Debug, Default)]
pub struct V2Stats {
    reads: [[Count; 2]; 2],
    writes: [[Count; 2]; WRITES.len()],
    /// `etcd_debugging_store_expires_total`.
    pub expires: Count,
    /// `etcd_debugging_store_watch_requests_total`.
    pub watch_requests: Count,
}

/// The read actions on the v2 tree, as named in etcd's metric label.
const READS: [&str; 2] = ["get", "getRecursive"];

/// A write action on the v2 tree: its name, and a function that reads the numbers of successful and
/// failed operations from the tree's statistics.
type Write = (&'static str, fn(&v2store::Stats) -> [u64; 2]);

const WRITES: [Write; 6] = [
    ("set", |stats| [stats.sets_success, stats.sets_fail]),
    ("create", |stats| [stats.create_success, stats.create_fail]),
    ("update", |stats| [stats.update_success, stats.update_fail]),
    ("delete", |stats| [stats.delete_success, stats.delete_fail]),
    ("compareAndSwap", |stats| [stats.compare_and_swap_success, stats.compare_and_swap_fail]),
    ("compareAndDelete", |stats| [stats.compare_and_delete_success, stats.compare_and_delete_fail]),
];

impl V2Stats {
    /// Returns the read actions on the v2 tree, each with the numbers of successful and failed
    /// operations.
    #[must_use]
    pub fn reads(&self) -> [(&'static str, [u64; 2]); 2] {
        std::array::from_fn(|at| (READS[at], self.reads[at].each_ref().map(Count::value)))
    }

    /// Returns the write actions on the v2 tree, each with the numbers of successful and failed
    /// operations.
    #[must_use]
    pub fn writes(&self) -> [(&'static str, [u64; 2]); WRITES.len()] {
        std::array::from_fn(|at| {
            let (name, _) = WRITES[at];
            (name, self.writes[at].each_ref().map(Count::value))
        })
    }

    /// Counts a read of the v2 tree.
    pub fn read(&self, recursive: bool, worked: bool) {
        self.reads[usize::from(recursive)][usize::from(!worked)].add(1);
    }

    /// Counts the writes and expiries that happened between two readings of the v2 tree's own
    /// statistics.
    pub(crate) fn wrote(&self, before: &v2store::Stats, after: &v2store::Stats) {
        for (counts, (_, of)) in self.writes.iter().zip(WRITES) {
            for (count, (after, before)) in counts.iter().zip(of(after).into_iter().zip(of(before)))
            {
                if after != before {
                    count.add(after.saturating_sub(before));
                }
            }
        }

        self.expires.add(after.expire_count.saturating_sub(before.expire_count));
    }
}

/// The numbers of key-value operations in one request.
#[derive(Default)]
struct Operations {
    puts: u64,
    deletes: u64,
    ranges: u64,
}

impl Operations {
    fn of(reply: &TxnReply) -> Self {
        let mut sum = Self::default();
        for op in &reply.responses {
            let op = match op {
                OpReply::Range(_) => Self { ranges: 1, ..Self::default() },
                OpReply::Put(_) => Self { puts: 1, ..Self::default() },
                OpReply::DeleteRange(_) => Self { deletes: 1, ..Self::default() },
                OpReply::Txn(nested) => Self::of(nested),
            };
            sum.puts += op.puts;
            sum.deletes += op.deletes;
            sum.ranges += op.ranges;
        }
        sum
    }
}

impl Stats {
    /// Counts the operations of an applied entry, and records how long applying it took.
    pub(crate) fn applied(&self, applied: &Applied, took: Duration) {
        self.leases(&applied.local);
        self.operations(applied);

        let puts = applied.events.iter().filter(|event| event.kind == EventKind::Put);
        let sizes = puts.map(|event| {
            let value = KvView::parse(&event.kv).map_or(0, |pair| pair.value.len());
            (event.key.len() + value) as u64
        });
        self.put_bytes.add(sizes.sum());

        if let Some(kind) = applied.kind {
            self.applies.0[kind as usize][usize::from(has_worked(applied))].observe(took);
        }
    }

    /// Counts the key-value operations of an applied entry.
    fn operations(&self, applied: &Applied) {
        match applied.reply.as_ref() {
            Some(Reply::V3(Ok(Response::Put(_)))) => self.puts.add(1),
            Some(Reply::V3(Ok(Response::DeleteRange(_)))) => self.deletes.add(1),
            Some(Reply::V3(Ok(Response::Range(_)))) => self.ranges.add(1),
            Some(Reply::V3(Ok(Response::Txn(txn)))) => self.txn(txn),
            Some(Reply::V3(Ok(Response::Unread(reply)))) => match reply.outline() {
                OpReply::Put(_) => self.puts.add(1),
                OpReply::DeleteRange(_) => self.deletes.add(1),
                OpReply::Range(_) => self.ranges.add(1),
                OpReply::Txn(txn) => self.txn(txn),
            },
            // Revoking a lease deletes its keys one by one, in one transaction.
            Some(Reply::V3(Ok(Response::LeaseRevoke))) => {
                self.deletes.add(applied.revoked_keys);
                self.txns.add(u64::from(applied.revoked_keys > 1));
            }
            // Failed requests, v2 requests, other v3 requests and entries without a reply.
            _ => {}
        }
    }

    /// Counts the lease operations of an applied entry.
    fn leases(&self, locals: &[Local]) {
        for local in locals {
            match local {
                Local::LeaseGranted { ttl_seconds, .. } => {
                    self.leases_granted.add(1);
                    let seconds = u64::try_from(*ttl_seconds).unwrap_or(0);
                    self.lease_ttls.observe(Duration::from_secs(seconds));
                }
                Local::LeaseRevoked(_) => self.leases_revoked.add(1),
                _ => {}
            }
        }
    }

    /// Counts the operations of a transaction.
    pub fn txn(&self, reply: &TxnReply) {
        let ops = Operations::of(reply);
        self.puts.add(ops.puts);
        self.deletes.add(ops.deletes);
        self.ranges.add(ops.ranges);
        if ops.puts + ops.deletes + ops.ranges > 1 {
            self.txns.add(1);
        }
    }
}

/// Whether the request of an applied entry counts as successful. As in etcd, this includes requests
/// that failed because their revision was compacted.
fn has_worked(applied: &Applied) -> bool {
    match &applied.reply {
        Some(Reply::V3(Err(error))) => *error == EtcdError::Compacted,
        Some(Reply::V2(Err(_)) | Reply::Members(Err(_))) => false,
        Some(Reply::V3(Ok(_)) | Reply::V2(Ok(_)) | Reply::Members(Ok(_))) | None => true,
    }
}

#[cfg(test)]
mod tests {
    use types::Revision;

    use super::*;

    #[test]
    fn operations_inside_nested_transactions_are_counted() {
        let stats = Stats::default();
        let txn = |responses| TxnReply { succeeded: true, responses, revision: Revision::ZERO };
        let put = || OpReply::Put(mvcc::PutReply { prev_kv: None, revision: Revision(2) });
        let nested = OpReply::Txn(txn(vec![put(), OpReply::Range(mvcc::RangeReply::default())]));
        stats.txn(&txn(vec![put(), nested]));
        stats.txn(&txn(vec![put()]));
        let values = [&stats.puts, &stats.ranges, &stats.deletes, &stats.txns];
        assert_eq!(values.map(Count::value), [3, 1, 0, 1]);
    }

    #[test]
    fn v2_counters_exclude_operations_inherited_from_a_snapshot() {
        let stats = V2Stats::default();
        // Operations contained in the statistics of a received snapshot were not done by this
        // member.
        let before =
            v2store::Stats { sets_success: 7, expire_count: 2, ..v2store::Stats::default() };
        let after = v2store::Stats { sets_success: 9, expire_count: 5, delete_fail: 1, ..before };
        stats.wrote(&before, &after);
        stats.read(true, true);
        stats.read(false, false);
        let gained: Vec<_> = stats.writes().into_iter().filter(|(_, n)| *n != [0, 0]).collect();
        assert_eq!(gained, [("set", [2, 0]), ("delete", [0, 1])]);
        assert_eq!(stats.reads(), [("get", [0, 1]), ("getRecursive", [1, 0])]);
        assert_eq!(stats.expires.value(), 3);
    }

    #[test]
    fn a_compacted_error_counts_as_success() {
        let reply = |reply| Applied { reply, ..Applied::default() };
        for (applied, expected) in [
            (reply(None), true),
            (reply(Some(Reply::V3(Ok(Response::Empty)))), true),
            (reply(Some(Reply::V3(Err(EtcdError::Compacted)))), true),
            (reply(Some(Reply::V3(Err(EtcdError::LeaseNotFound)))), false),
        ] {
            assert_eq!(has_worked(&applied), expected, "{:?}", applied.reply);
        }
    }
}
