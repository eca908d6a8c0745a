//! Syncs a large file while it is being written.
//!
//! Left to the kernel, gigabytes would pile up in the page cache. The disk would idle at first, and
//! later keep the WAL syncs of any member on it waiting.

use std::io;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// A sync starts after this many bytes.
const SYNC_BYTES: usize = 4 << 20;
/// The writer waits for a sync at most this long per [`SYNC_BYTES`]. So where every sync is slow, as
/// on a distant disk, it can still write 100 MB a second. A shorter wait would let the writer
/// outrun ordinary disks, and their syncs would grow longer and longer.
const WAIT_MAX: Duration = Duration::from_millis(40);
const POLL_INTERVAL: Duration = Duration::from_micros(500);

/// Runs one sync at a time on a thread, beside the writer.
pub struct WriteBack {
    sync: Arc<dyn Fn() -> io::Result<()> + Send + Sync>,
    running: Option<JoinHandle<io::Result<()>>>,
    /// The bytes written since the last attempt to start a sync, and the time of that attempt.
    bytes: usize,
    since: Instant,
}

impl WriteBack {
    /// Prepares to call `sync` from time to time.
    pub fn new(sync: impl Fn() -> io::Result<()> + Send + Sync + 'static) -> Self {
        Self { sync: Arc::new(sync), running: None, bytes: 0, since: Instant::now() }
    }

    /// Notes that `bytes` were written.
    ///
    /// # Errors
    /// An earlier sync has failed.
    pub fn wrote(&mut self, bytes: usize) -> io::Result<()> {
        self.bytes += bytes;
        if self.bytes < SYNC_BYTES {
            return Ok(());
        }
        while self.is_running() && self.since.elapsed() < WAIT_MAX {
            std::thread::sleep(POLL_INTERVAL);
        }
        self.bytes = 0;
        self.since = Instant::now();
        if !self.is_running() {
            self.wait()?;
            let sync = Arc::clone(&self.sync);
            // Without a thread, the caller's final sync does the work.
            self.running = std::thread::Builder::new().spawn(move || sync()).ok();
        }
        Ok(())
    }

    /// Waits for the running sync. Call it before the final sync of the file, because the system
    /// reports a write error only once.
    ///
    /// # Errors
    /// That sync has failed.
    pub fn wait(&mut self) -> io::Result<()> {
        let Some(running) = self.running.take() else { return Ok(()) };
        running.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    }

    fn is_running(&self) -> bool {
        self.running.as_ref().is_some_and(|sync| !sync.is_finished())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;

    use super::*;

    #[test]
    fn a_slow_sync_does_not_stop_the_writer_and_its_error_is_reported() {
        let written = Arc::new(Barrier::new(2));
        let awaited = Arc::clone(&written);
        let mut write_back = WriteBack::new(move || {
            awaited.wait();
            Err(io::ErrorKind::StorageFull.into())
        });
        (0..3).for_each(|_| write_back.wrote(SYNC_BYTES).unwrap());
        written.wait();
        assert_eq!(write_back.wait().unwrap_err().kind(), io::ErrorKind::StorageFull);
    }
}
