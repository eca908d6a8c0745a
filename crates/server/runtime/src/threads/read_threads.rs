//! Runs reads that take long or use files. Their number is limited, so that raft and apply always
//! get processor time.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use shares::{Client, Resource};
use types::EtcdError;

/// Runs `work` when it is the client's turn for one of the `threads`. The flag passed to `work`
/// turns false when the client has disconnected, so that the read can stop early.
pub(crate) async fn run<R: Send + 'static>(
    client: &Client,
    threads: Resource,
    work: impl FnOnce(&AtomicBool) -> Result<R, EtcdError> + Send + 'static,
) -> Result<R, EtcdError> {
    let thread = client.acquire(threads, 1).await?;
    let wanted = Wanted(Arc::new(AtomicBool::new(true)));
    let flag = Arc::clone(&wanted.0);

    // The grant moves into the task, because the work continues if this future is dropped.
    let done = tokio::task::spawn_blocking(move || {
        let _thread = thread;
        work(&flag)
    });
    done.await.map_err(|_| EtcdError::Stopped)?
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

    use parking_lot::{Condvar, Mutex};

    use super::*;

    fn client_with_threads(capacity: usize) -> Client {
        let limit = shares::Limit { capacity, queue_bytes: usize::MAX };
        shares::Shares::new(shares::Memory::new(0, || None), |_| limit, || {}).connect(None)
    }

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
            self.opened.wait_while(&mut self.is_open.lock(), |open| !*open);
            self.inside.fetch_sub(1, Ordering::SeqCst);
        }

        fn open(&self) {
            *self.is_open.lock() = true;
            self.opened.notify_all();
        }
    }

    #[tokio::test]
    async fn concurrent_reads_are_limited_and_all_finish() {
        let (threads, gate) = (Arc::new(client_with_threads(2)), Arc::new(Gate::default()));
        let mut reads = tokio::task::JoinSet::new();
        for _ in 0..50 {
            let (threads, gate) = (Arc::clone(&threads), Arc::clone(&gate));
            reads.spawn(async move {
                let pass = move |_: &AtomicBool| {
                    gate.pass();
                    Ok(())
                };
                run(&threads, Resource::LongReads, pass).await
            });
        }
        while gate.inside.load(Ordering::SeqCst) < 2 {
            tokio::task::yield_now().await;
        }
        // At this point, all reads that are not in progress wait for a free thread.
        assert!(threads.try_acquire(Resource::LongReads, 1).is_none());
        gate.open();
        while let Some(read) = reads.join_next().await {
            assert_eq!(read.unwrap(), Ok(()));
        }
        assert_eq!(gate.most.load(Ordering::SeqCst), 2);
    }

    #[tokio::test]
    async fn an_abandoned_read_keeps_its_thread_until_it_ends() {
        let (threads, gate) = (Arc::new(client_with_threads(1)), Arc::new(Gate::default()));
        let (told, unwanted) = std::sync::mpsc::channel();
        let left = {
            let (threads, gate) = (Arc::clone(&threads), Arc::clone(&gate));
            tokio::spawn(async move {
                let read = move |wanted: &AtomicBool| {
                    gate.pass();
                    told.send(wanted.load(Ordering::Relaxed)).unwrap();
                    Ok(())
                };
                run(&threads, Resource::LongReads, read).await
            })
        };
        while gate.inside.load(Ordering::SeqCst) < 1 {
            tokio::task::yield_now().await;
        }
        left.abort();
        assert!(left.await.is_err());
        assert!(threads.try_acquire(Resource::LongReads, 1).is_none());
        gate.open();
        assert_eq!(run(&threads, Resource::LongReads, |_| Ok(7)).await, Ok(7));
        assert!(!unwanted.recv().unwrap());
    }
}
