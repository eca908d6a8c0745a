//! Measures how long it takes to store a database received from the leader.
//!
//! Owns:       nothing.
//! Uses:       the sink that stores the database; `stats`.
//! Never:      looks at the content of the database.
//! Invariants: only completely received databases are counted.
//! Source:     etcd's `snap/db.go`.

use std::io;
use std::sync::Arc;
use std::time::Instant;

use member::shared::stats::Stats;
use peers::sink::DiskSink;
use peers::{SnapshotSink, SnapshotWriter, Spool};
use proto::raftpb::Message;

/// Wraps the sink that stores a received database, and measures its operations.
pub(crate) struct TimedSink {
    pub(crate) sink: DiskSink,
    pub(crate) stats: Arc<Stats>,
}

impl SnapshotSink for TimedSink {
    fn spool(&self) -> Spool {
        self.sink.spool()
    }

    fn begin(&self, message: &Message) -> io::Result<Box<dyn SnapshotWriter>> {
        let began = Instant::now();
        let writer = self.sink.begin(message)?;
        Ok(Box::new(TimedWriter { writer, stats: Arc::clone(&self.stats), began }))
    }
}

struct TimedWriter {
    writer: Box<dyn SnapshotWriter>,
    stats: Arc<Stats>,
    began: Instant,
}

impl SnapshotWriter for TimedWriter {
    fn write(&mut self, chunk: &[u8]) -> io::Result<()> {
        self.writer.write(chunk)
    }

    fn finish(self: Box<Self>) -> io::Result<()> {
        let Self { writer, stats, began } = *self;
        let received = Instant::now();
        writer.finish()?;
        stats.snap_db_syncs.observe(received.elapsed());
        stats.snap_db_saves.observe(began.elapsed());
        Ok(())
    }

    fn abort(self: Box<Self>) {
        self.writer.abort();
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use simdisk::SimDisk;

    use super::*;

    #[test]
    fn only_completed_snapshot_transfers_record_a_save_duration() {
        let disk = SimDisk::new(1).disk();
        let dir = Path::new("/snap");
        disk.create_dir_all(dir).unwrap();
        let stats = Arc::new(Stats::default());
        let sink =
            TimedSink { sink: DiskSink::new(disk, dir, usize::MAX), stats: Arc::clone(&stats) };
        let begin = || {
            let mut writer = sink.begin(&Message::default()).unwrap();
            writer.write(b"chunk").unwrap();
            writer
        };
        begin().abort();
        drop(begin());
        assert_eq!(stats.snap_db_saves.total().0, 0);
        begin().finish().unwrap();
        assert_eq!((stats.snap_db_saves.total().0, stats.snap_db_syncs.total().0), (1, 1));
    }
}
