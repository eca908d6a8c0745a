//! A thread that runs reads one at a time.
//!
//! Scans of keys run here and not on the member's threads for long reads, which stay free for the
//! ranges of applications. Always using the same thread also saves memory: the allocator reserves
//! some megabytes for each thread that allocates.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::OnceLock;
use std::sync::mpsc::{SyncSender, sync_channel};

use shares::{Client, Resource};
use tokio::sync::oneshot;
use types::EtcdError;

/// Number of reads that may wait; further ones are refused.
const WAITING_MAX: usize = 32;

type Job = Box<dyn FnOnce() + Send>;

/// The thread starts with the first read, and ends when this value is dropped.
#[derive(Debug, Default)]
pub(super) struct Worker(OnceLock<SyncSender<Job>>);

impl Worker {
    /// Runs a read, which must bound its own duration. Skips it if the caller leaves while it is
    /// queued.
    pub(super) async fn run<R: Send + 'static>(
        &self,
        read: impl FnOnce() -> R + Send + 'static,
    ) -> Result<R, EtcdError> {
        let (reply, result) = oneshot::channel();

        // The job holds the client's share, because it stays queued even if the caller leaves.
        let share = match Client::current() {
            Some(client) => Some(client.acquire(Resource::Scans, 1).await?),
            None => None,
        };
        let job = move || {
            let _share = share;
            if !reply.is_closed() {
                drop(reply.send(read()));
            }
        };

        self.queue()?.try_send(Box::new(job)).map_err(|_| EtcdError::RequestTooManyRequests)?;
        result.await.map_err(|_| EtcdError::Stopped)
    }

    /// Returns the thread's queue, and starts the thread if necessary.
    fn queue(&self) -> Result<&SyncSender<Job>, EtcdError> {
        if let Some(queue) = self.0.get() {
            return Ok(queue);
        }

        // If two callers race here, the loser's queue is dropped, which ends its thread.
        let (queue, jobs) = sync_channel::<Job>(WAITING_MAX);
        let thread = std::thread::Builder::new().name("browse".to_owned());
        let started = thread.spawn(move || {
            for job in jobs {
                // A panic fails only its own read, whose reply is dropped.
                drop(catch_unwind(AssertUnwindSafe(job)));
            }
        });
        started.map_err(|_| EtcdError::RequestTooManyRequests)?;
        Ok(self.0.get_or_init(|| queue))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::channel;

    use futures_util::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn a_panic_fails_only_its_own_read() {
        let worker = Worker::default();
        assert_eq!(worker.run(|| -> u8 { panic!("on purpose") }).await, Err(EtcdError::Stopped));
        assert_eq!(worker.run(|| 7).await, Ok(7));
    }

    #[tokio::test]
    async fn a_full_queue_refuses_new_reads_and_cancelled_reads_never_run() {
        let worker = Worker::default();
        let ((began, has_begun), (release, is_released)) = (channel(), channel::<()>());
        let mut first = Box::pin(worker.run(move || began.send(()).map(|()| is_released.recv())));
        assert!((&mut first).now_or_never().is_none());
        has_begun.recv().unwrap();
        let (ran, have_run) = channel();
        for ran in vec![ran; WAITING_MAX - 1] {
            assert!(worker.run(move || ran.send(())).now_or_never().is_none());
        }
        let mut last = Box::pin(worker.run(|| 7));
        assert!((&mut last).now_or_never().is_none());
        assert_eq!(worker.run(|| ()).await, Err(EtcdError::RequestTooManyRequests));
        drop(release);
        assert_eq!((last.await, have_run.iter().count()), (Ok(7), 0));
    }
}
