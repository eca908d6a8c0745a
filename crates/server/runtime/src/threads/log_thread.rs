//! Runs the step `Log`: on its own thread or, for a member without peers, on that of raft.
//!
//! Invariants: whoever holds the lock leaves the step idle, or drops it after a failed write.
//! Source:     docs/decisions/0023.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};

use member::Host;
use member::message::{LogWrite, Message, ToLog};
use member::steps::{Fault, Log, Next, Step as _};

use crate::threads::router::Router;

pub(crate) struct LogThread {
    log: Mutex<Option<Log>>,
    router: Arc<Router>,
}

impl LogThread {
    pub(crate) fn new(log: Log, router: Arc<Router>) -> Self {
        Self { log: Mutex::new(Some(log)), router }
    }

    /// Writes until the member stops, including what was queued before that.
    pub(crate) fn run(&self) -> Result<(), Fault> {
        let (queue, mut jobs, mut is_open) = (&self.router.queues.log, VecDeque::new(), true);
        while is_open {
            queue.wait();
            // Jobs leave the queue only under the lock, so that `write_now` cannot overtake them.
            let mut locked = self.log.lock().unwrap_or_else(PoisonError::into_inner);
            let Some(mut log) = locked.take() else { break };
            is_open = queue.take(Next::Again, &mut jobs);
            jobs.drain(..).for_each(|job| log.receive(job));
            while log.run(self.router.as_ref())? != Next::Idle {}
            *locked = Some(log);
        }
        Ok(())
    }
}

/// The host of the step `Raft`.
impl Host for LogThread {
    fn send(&self, message: Message) {
        self.router.send(message);
    }

    fn write_now(&self, write: LogWrite) -> Option<u64> {
        let queue = &self.router.queues.log;
        if let Ok(mut locked) = self.log.try_lock()
            && queue.is_quiet()
        {
            return locked.as_mut()?.write_now(write, self.router.as_ref()).unwrap_or_else(
                |fault| {
                    *locked = None;
                    self.router.stop.fail(fault);
                    None
                },
            );
        }
        queue.push(ToLog::Write(write));
        None
    }
}
