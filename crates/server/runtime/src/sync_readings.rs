//! The recent mean duration of log syncs, from counters that only grow.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use diagnosis::Syncs;
use parking_lot::Mutex;

/// The mean duration of syncs covers at least this time, and more if there were few.
const SYNC_WINDOW_MIN: Duration = Duration::from_secs(10);
/// Readings are stored at most this often, so that frequent calls do not push out the old ones.
const READING_INTERVAL_MIN: Duration = Duration::from_secs(1);
/// Five minutes of the console's samples; older readings are dropped.
const READINGS_MAX: usize = 150;

/// Earlier readings of the sync counters, newest first.
pub(crate) struct SyncReadings(Mutex<VecDeque<(Instant, Syncs)>>);

impl SyncReadings {
    pub(crate) fn new() -> Self {
        Self(Mutex::new([(Instant::now(), Syncs::default())].into()))
    }

    /// Adds a reading, and returns the recent mean in milliseconds.
    pub(crate) fn add(&self, syncs: Syncs) -> Option<u64> {
        let mut readings = self.0.lock();
        if readings.front().is_none_or(|(at, _)| at.elapsed() >= READING_INTERVAL_MIN) {
            readings.push_front((Instant::now(), syncs));
            readings.truncate(READINGS_MAX);
        }

        // Compare with the newest reading that is old enough and yields a mean. Just after the
        // start, no reading is old enough, and the oldest one is used.
        let older = readings.iter().skip_while(|(at, _)| at.elapsed() < SYNC_WINDOW_MIN);
        older.chain(readings.back()).find_map(|(_, earlier)| syncs.mean_ms_since(*earlier))
    }
}
