//! The settings of the archive.
//!
//! The archive consists of *bases*, which are copies of the database's rows, and *segments*, which
//! hold the entries after them. A base and its segments form a *chain*. In each *round*, the member
//! that writes the archive saves the new entries with a *mark*. The mark is a time, confirmed by a
//! quorum, such that the archive has every write that was acknowledged before that time.

use std::sync::Arc;
use std::time::Duration;

use archive::{Sealer, Store};

/// The archive counts as behind once it lags by this many times [`ArchivePace::poll_interval`].
const LAG_MAX_POLLS: u32 = 6;
/// With a long `--archive-interval`, the archive may lag by this many times that interval instead.
const LAG_MAX_SEGMENTS: u32 = 3;

/// `--archive-url`, and the flags that go with it.
#[derive(Clone)]
pub struct ArchiveOptions {
    /// The URL, for display.
    pub url: String,
    /// The storage that `url` points to.
    pub store: Arc<dyn Store>,
    /// Compresses the uploaded objects, and encrypts them for each `--archive-recipient`.
    pub sealer: Sealer,
    /// `--archive-retention`; `None` keeps everything.
    pub retention: Option<Duration>,
    /// Sizes and intervals.
    pub pace: ArchivePace,
    /// `--initial-advertise-peer-urls`; empty if not given. The archive uses these URLs and not
    /// those in the member list, because a copied data directory still lists the original's URLs.
    pub peer_urls: Vec<String>,
    /// `--advertise-client-urls`.
    pub client_urls: Vec<String>,
    /// Whether `peer_urls` differ from those of the last start.
    pub has_moved: bool,
}

/// How often the archive is written. The simulation lowers these limits so that short runs reach
/// them.
#[derive(Clone, Copy, Debug)]
pub struct ArchivePace {
    /// `--archive-interval`: the time between two uploads of new log entries. Entries that fill a
    /// whole object are uploaded sooner.
    pub interval: Duration,
    /// Delay before a failed request is retried. Before an upload, the member waits up to half this
    /// time for a quorum to confirm that the member's state is current.
    pub backoff: Duration,
    /// How often the other members ask the member that writes the archive whether its uploads
    /// succeed.
    pub poll_interval: Duration,
    /// An object in the archive is full when its log entries or database rows have this many bytes.
    pub object_bytes: usize,
    /// Limit for the entries that wait in memory to be uploaded. Beyond this limit, the entries are
    /// read back from the log's files instead.
    pub waiting_bytes: usize,
    /// Number of segments (objects with log entries) in one directory of the archive. S3 lists
    /// 1,000 names at a time.
    pub group_segments: usize,
    /// Longest time between two *bases* (full copies of the database), if anything has changed.
    pub base_period: Duration,
    /// A base is taken before `base_period` is over once the entries since the last base reach both
    /// this size and four times the size of the database.
    pub base_bytes: u64,
}

impl ArchivePace {
    /// Returns the interval of the archive's periodic work: checking that the latest full copy and
    /// the entries after it are still stored, and uploading a sign of life (a *mark*) while the
    /// cluster gets no writes.
    #[must_use]
    pub fn idle_interval(&self) -> Duration {
        self.interval.max(self.poll_interval)
    }

    /// Returns the lag at which the archive counts as behind: by default, a minute.
    #[must_use]
    pub fn lag_max(&self) -> Duration {
        (LAG_MAX_POLLS * self.poll_interval).max(LAG_MAX_SEGMENTS * self.interval)
    }
}

impl Default for ArchivePace {
    fn default() -> Self {
        Self {
            interval: Duration::from_secs(1),
            backoff: Duration::from_secs(1),
            poll_interval: Duration::from_secs(10),
            object_bytes: 4 << 20,
            waiting_bytes: 32 << 20,
            group_segments: 1_000,
            base_period: Duration::from_secs(24 * 3_600),
            base_bytes: 1 << 30,
        }
    }
}
