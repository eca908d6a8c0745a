//! Runs reads that take long or use files, on a limited number of threads per member.
//!
//! Owns:       the limit for the number of threads, and the queue of reads that wait for a thread.
//! Uses:       `tokio`'s blocking threads.
//! Never:      drops a read while its client still waits.
//! Invariants: the number of concurrent reads never exceeds the limit, so that raft and apply
//!             always get processor time; reads start in the order in which they were requested.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::sync::Semaphore;
use types::{EtcdError, limits};

/// Limits how many threads of a member run long reads at the same time.
pub(crate) struct ReadThreads {
    places: Arc<Semaphore>,
}

impl ReadThreads {
    /// Creates the limit, which depends on the number of processors.
    pub(crate) fn new() -> Self {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        Self::with_places(cores * limits::READ_THREADS_PER_CORE)
    }

    fn with_places(places: usize) -> Self {
        Self { places: Arc::new(Semaphore::new(places)) }
    }

    /// Runs the read `work` as soon as the limit allows another thread. The flag passed to `work`
    /// turns false when the client has disconnected, so that the read can stop early.
    pub(crate) async fn run<R: Send + 'static>(
        &self,
        work: impl FnOnce(&AtomicBool) -> Result<R, EtcdError> + Send + 'static,
    ) -> Result<R, EtcdError> {
        let place = Arc::clone(&self.places).acquire_owned().await;
        let place = place.map_err(|_| EtcdError::Stopped)?;
        let wanted = Wanted(Arc::new(AtomicBool::new(true)));
        let seen = Arc::clone(&wanted.0);
        let done = tokio::task::spawn_blocking(move || {
            let _place = place;
            work(&seen)
        });
        done.await.map_err(|_| EtcdError::Stopped)?
    }
}

/// Whether the client still waits for a read. Dropping this value sets it to false.
struct Wanted(Arc<AtomicBool>);

impl Drop for Wanted {
    fn drop(&mut self) {
        self.0.store(false, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicUsize;
    use std::sync::{Condvar, Mutex};

    use super::*;

    /// Blocks the reads of a test until the gate is opened, and counts the reads in progress.
    #[derive(Default)]
    struct Gate {
        is_open: Mutex<bool>,
        opened: Condvar,
        inside: AtomicUsize,
        most: AtomicUsize,
    }

    impl Gate {
        fn pass(&self) {
            let inside = self.inside.fetch_add(1, Ordering::SeqCst) + 1;
            self.most.fetch_max(inside, Ordering::SeqCst);
            let is_open = self.is_open.lock().unwrap();
            drop(self.opened.wait_while(is_open, |open| !*open).unwrap());
            self.inside.fetch_sub(1, Ordering::SeqCst);
        }

        fn open(&self) {
            *self.is_open.lock().unwrap() = true;
            self.opened.notify_all();
        }
    }

    #[tokio::test]
    async fn concurrent_reads_are_limited_and_all_finish() {
        let (threads, gate) = (Arc::new(ReadThreads::with_places(2)), Arc::new(Gate::default()));
        let mut reads = tokio::task::JoinSet::new();
        for _ in 0..50 {
            let (threads, gate) = (Arc::clone(&threads), Arc::clone(&gate));
            reads.spawn(async move {
                let pass = move |_: &AtomicBool| {
                    gate.pass();
                    Ok(())
                };
                threads.run(pass).await
            });
        }
        while gate.inside.load(Ordering::SeqCst) < 2 {
            tokio::task::yield_now().await;
        }
        // At this point, all reads that are not in progress wait for a free thread.
        assert_eq!(threads.places.available_permits(), 0);
        gate.open();
        while let Some(read) = reads.join_next().await {
            assert_eq!(read.unwrap(), Ok(()));
        }
        assert_eq!(gate.most.load(Ordering::SeqCst), 2);
    }

    #[tokio::test]
    async fn an_abandoned_read_keeps_its_thread_until_it_ends() {
        let (threads, gate) = (Arc::new(ReadThreads::with_places(1)), Arc::new(Gate::default()));
        let (told, unwanted) = std::sync::mpsc::channel();
        let left = {
            let (threads, gate) = (Arc::clone(&threads), Arc::clone(&gate));
            tokio::spawn(async move {
                let read = move |wanted: &AtomicBool| {
                    gate.pass();
                    told.send(wanted.load(Ordering::Relaxed)).unwrap();
                    Ok(())
                };
                threads.run(read).await
            })
        };
        while gate.inside.load(Ordering::SeqCst) < 1 {
            tokio::task::yield_now().await;
        }
        left.abort();
        assert!(left.await.is_err());
        assert_eq!(threads.places.available_permits(), 0);
        gate.open();
        assert_eq!(threads.run(|_| Ok(7)).await, Ok(7));
        assert!(!unwanted.recv().unwrap());
    }
}
