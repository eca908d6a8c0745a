//! One log output: its queue of lines, and the thread that writes them.
//!
//! Owns:       the stream, and the lines not written yet.
//! Uses:       nothing.
//! Never:      blocks the thread that logs; a line is queued at once or dropped.
//! Invariants: lines are written in order, each complete and after a line break. After dropped
//!             lines, the next line tells how many are missing.

use std::io::{self, ErrorKind, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex, MutexGuard};

/// Limit for queued lines; further ones are dropped. It is enough for several seconds with very
/// many events.
const LINES_MAX: usize = 16 * 1024;
/// Limit for the total size of the queued lines, in bytes. The writing thread may hold the same
/// amount in addition.
const BYTES_MAX: usize = 4 * 1024 * 1024;
/// Backoff before retrying a non-blocking stream that is full.
const BUSY_BACKOFF: Duration = Duration::from_millis(10);

/// Formats the line that tells how many lines are missing before it.
pub(super) type Missing = Box<dyn Fn(u64) -> String + Send>;

/// A log output. It is written to until the process exits.
pub(super) struct Output {
    queue: Arc<Queue>,
}

impl Output {
    /// Starts the thread that writes the lines.
    ///
    /// # Errors
    /// The system cannot start a thread.
    pub(super) fn start(stream: Box<dyn Write + Send>, missing: Missing) -> io::Result<Self> {
        let queue = Arc::new(Queue::default());
        let lines = Arc::clone(&queue);
        let work = move || Writer { stream, missing, missed: 0, is_torn: false }.run(&lines);
        std::thread::Builder::new().name("log".to_owned()).spawn(work)?;
        Ok(Self { queue })
    }

    /// Queues a line, which must end with a line break. It is dropped and counted when the queue is
    /// full.
    pub(super) fn push(&self, line: &Arc<str>) {
        let mut waiting = self.queue.lock();
        let was_empty = waiting.is_empty();
        // After a dropped line, all further ones are dropped until the writer has taken the queue.
        // So all missing lines are in one place, and the writer knows where.
        let is_full = waiting.dropped > 0
            || waiting.lines.len() >= LINES_MAX
            || waiting.bytes + line.len() > BYTES_MAX;
        if is_full {
            waiting.dropped += 1;
            self.queue.missed.fetch_add(1, Ordering::Relaxed);
        } else {
            waiting.bytes += line.len();
            waiting.lines.push(Arc::clone(line));
        }
        drop(waiting);
        if was_empty {
            self.queue.filled.notify_one();
        }
    }

    /// Returns the number of lines that were dropped or could not be written.
    pub(super) fn missed(&self) -> u64 {
        self.queue.missed.load(Ordering::Relaxed)
    }

    /// Waits until all queued lines are written, at most until `deadline`; returns whether they
    /// are.
    pub(super) fn flush(&self, deadline: Instant) -> bool {
        let mut waiting = self.queue.lock();
        while waiting.is_writing || !waiting.is_empty() {
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return false;
            }
            self.queue.emptied.wait_for(&mut waiting, left);
        }
        true
    }
}

#[derive(Default)]
struct Queue {
    waiting: Mutex<Waiting>,
    filled: Condvar,
    emptied: Condvar,
    missed: AtomicU64,
}

#[derive(Default)]
struct Waiting {
    lines: Vec<Arc<str>>,
    bytes: usize,
    /// Number of dropped lines. All of them were logged after those in `lines`.
    dropped: u64,
    /// Whether the writer has taken lines that are not written yet.
    is_writing: bool,
}

impl Waiting {
    fn is_empty(&self) -> bool {
        self.lines.is_empty() && self.dropped == 0
    }
}

impl Queue {
    fn lock(&self) -> MutexGuard<'_, Waiting> {
        self.waiting.lock()
    }

    /// Waits for lines, and returns all of them with the number of lines dropped after them.
    fn take(&self) -> (Vec<Arc<str>>, u64) {
        let mut waiting = self.lock();
        waiting.is_writing = false;
        while waiting.is_empty() {
            self.emptied.notify_all();
            self.filled.wait(&mut waiting);
        }
        waiting.is_writing = true;
        waiting.bytes = 0;
        (std::mem::take(&mut waiting.lines), std::mem::take(&mut waiting.dropped))
    }
}

/// The writing thread, which is the only one that may block on the stream.
struct Writer {
    stream: Box<dyn Write + Send>,
    missing: Missing,
    /// Number of lines lost since the last line that was written.
    missed: u64,
    /// Whether writing to the stream failed in the middle of a line.
    is_torn: bool,
}

impl Writer {
    fn run(mut self, queue: &Queue) {
        loop {
            let (lines, dropped) = queue.take();
            for line in lines {
                self.say_missed();
                if self.put(&line).is_err() {
                    self.missed += 1;
                    queue.missed.fetch_add(1, Ordering::Relaxed);
                }
            }
            self.missed += dropped;
            self.say_missed();
        }
    }

    fn say_missed(&mut self) {
        if self.missed > 0 {
            let line = (self.missing)(self.missed);
            if self.put(&line).is_ok() {
                self.missed = 0;
            }
        }
    }

    /// Writes a complete line. If that fails, the failure is reported in the same log, once it can
    /// be written again.
    fn put(&mut self, line: &str) -> io::Result<()> {
        if self.is_torn {
            self.write_all(b"\n")?;
            self.is_torn = false;
        }
        self.write_all(line.as_bytes())
    }

    fn write_all(&mut self, mut rest: &[u8]) -> io::Result<()> {
        let whole = rest.len();
        while !rest.is_empty() {
            match self.stream.write(rest) {
                Ok(count) if count > 0 => rest = rest.get(count..).unwrap_or_default(),
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                // Writing would block, because another process that uses the same pipe or terminal
                // has made it non-blocking.
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    std::thread::sleep(BUSY_BACKOFF);
                }
                failed => {
                    self.is_torn |= rest.len() < whole;
                    return failed.and(Err(ErrorKind::WriteZero.into()));
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
