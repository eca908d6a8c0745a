//! Settings for writing and checking the data.

use std::time::Duration;

use crate::settings::Config;

/// Used when `--compaction-batch-limit` is not positive.
const COMPACTION_BATCH_DEFAULT: usize = 1000;
/// Used when `--compaction-sleep-interval` is not positive.
const COMPACTION_INTERVAL_DEFAULT: Duration = Duration::from_millis(10);
/// Limit for `--backend-batch-limit`. The rows of a batch wait in memory.
const BATCH_ROWS_MAX: i64 = 1_000_000;

impl Config {
    /// Returns `--backend-batch-interval`; `None` for the default.
    #[must_use]
    pub fn batch_interval(&self) -> Option<Duration> {
        self.flags.backend_batch_interval.map(|given| given.max(Duration::from_millis(1)))
    }

    /// Returns `--backend-batch-limit`; `None` for the default.
    #[must_use]
    pub fn batch_rows(&self) -> Option<usize> {
        positive(self.flags.backend_batch_limit.min(BATCH_ROWS_MAX))
    }

    /// Returns `--compaction-batch-limit`; above 0.
    #[must_use]
    pub fn compaction_batch_rows(&self) -> usize {
        positive(self.flags.compaction_batch_limit).unwrap_or(COMPACTION_BATCH_DEFAULT)
    }

    /// Returns `--compaction-sleep-interval`; above 0.
    #[must_use]
    pub fn compaction_interval(&self) -> Duration {
        self.flags.compaction_sleep_interval.unwrap_or(COMPACTION_INTERVAL_DEFAULT)
    }

    /// Returns `--compact-hash-check-time`, if its gate is on.
    #[must_use]
    pub fn compaction_hash_check(&self) -> Option<Duration> {
        self.gates.is_on("CompactHashCheck").then_some(self.flags.compact_hash_check_time)
    }

    /// Returns `--bootstrap-defrag-threshold-megabytes` in bytes; 0 turns it off.
    #[must_use]
    pub fn defragment_from_bytes(&self) -> u64 {
        self.flags.bootstrap_defrag_threshold_megabytes.saturating_mul(1 << 20)
    }

    /// Returns `--self-repair`; off with `--force-new-cluster`, which abandons the other members.
    #[must_use]
    pub fn repairs_itself(&self) -> bool {
        self.flags.self_repair && !self.flags.force_new_cluster
    }
}

fn positive(rows: i64) -> Option<usize> {
    usize::try_from(rows).ok().filter(|rows| *rows > 0)
}
