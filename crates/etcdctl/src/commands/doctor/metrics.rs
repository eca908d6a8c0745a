//! Reads a member's `/metrics`.

use std::time::Duration;

use diagnosis::{ELECTION_WINDOW, SnapshotFailure, Syncs};

/// Metrics in Prometheus's text format.
#[derive(Clone, Copy)]
pub(super) struct Metrics<'a>(pub(super) &'a str);

impl<'a> Metrics<'a> {
    /// Returns the labels and the value of each sample of a metric.
    fn samples(self, name: &'a str) -> impl Iterator<Item = (&'a str, f64)> {
        self.0.lines().filter_map(move |line| {
            let (labels, value) = line.strip_prefix(name)?.rsplit_once(' ')?;
            (labels.is_empty() || labels.starts_with('{')).then_some((labels, value.parse().ok()?))
        })
    }

    fn value(self, name: &'a str) -> Option<f64> {
        self.samples(name).next().map(|(_, value)| value)
    }

    #[expect(clippy::cast_possible_truncation, reason = "Go writes whole numbers as floats")]
    pub(super) fn whole(self, name: &'a str) -> Option<i64> {
        self.value(name).map(|value| value as i64)
    }

    /// Returns a label of each sample that is above 0.
    pub(super) fn labels(self, name: &'a str, label: &str) -> Vec<&'a str> {
        let start = format!("{label}=\"");
        let set = self.samples(name).filter(|(_, value)| *value > 0.0);
        set.filter_map(|(labels, _)| labels.split_once(&start)?.1.split('"').next()).collect()
    }

    /// Like [`Self::labels`], for member IDs.
    pub(super) fn ids(self, name: &'a str, label: &str) -> Vec<u64> {
        self.labels(name, label).iter().filter_map(|id| u64::from_str_radix(id, 16).ok()).collect()
    }

    pub(super) fn syncs(self) -> Option<Syncs> {
        let count = self.whole("etcd_disk_wal_fsync_duration_seconds_count")?.try_into().ok()?;
        let seconds = self.value("etcd_disk_wal_fsync_duration_seconds_sum")?;
        Some(Syncs { count, total: Duration::try_from_secs_f64(seconds).ok()? })
    }

    /// Returns a failure if most snapshots to the member `to` have failed. That is soon the case
    /// while they keep failing, because the leader keeps sending them.
    pub(super) fn snapshot_failure(self, to: u64) -> Option<SnapshotFailure> {
        let total = |name| self.samples(name).map(|(_, count)| count).sum::<f64>();
        let is_failing = total("etcd_network_snapshot_receive_failures")
            > total("etcd_network_snapshot_receive_success");

        // Metrics tell neither the index nor the cause.
        is_failing.then(|| SnapshotFailure { to, index: u64::MAX.into(), error: String::new() })
    }

    /// Returns the leader changes per [`ELECTION_WINDOW`], on average since the member's start.
    pub(super) fn elections(self, now_ms: i64) -> Option<u64> {
        let leaders = u64::try_from(self.whole("etcd_server_leader_changes_seen_total")?).ok()?;
        let uptime = (now_ms / 1_000).abs_diff(self.whole("process_start_time_seconds")?);
        let window = ELECTION_WINDOW.as_secs();
        Some(leaders.saturating_sub(1).saturating_mul(window) / uptime.max(window))
    }
}
