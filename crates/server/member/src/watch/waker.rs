//! Wakes all streams and v2 watchers of a runtime at once.
//!
//! Waking a task from another thread costs a system call. Also, the runtime would start to send
//! while more events are being queued, and would write each event separately. So the queues with
//! new responses are collected, and one task of each runtime wakes the tasks that read them.
//!
//! Owns:       the wakers of all runtimes, and the task that belongs to each waker.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::runtime::{Handle, Id};
use tokio::sync::Notify;
use tokio::task::JoinHandle;

/// A function that must run on the thread of a certain runtime, because it wakes a task there.
pub(crate) type RuntimeTask = Box<dyn FnOnce() + Send>;

/// Wakes the tasks of one runtime that wait for watch events.
#[derive(Default)]
pub(crate) struct RuntimeWaker {
    /// Without a runtime, as in the simulation, the functions are called directly.
    has_runtime: bool,
    tasks: Mutex<Vec<RuntimeTask>>,
    has_tasks: Notify,
}

impl RuntimeWaker {
    /// Calls the listed functions in order.
    async fn run(self: Arc<Self>) {
        loop {
            self.has_tasks.notified().await;
            let tasks = std::mem::take(&mut *self.lock_tasks());
            tasks.into_iter().for_each(|task| task());
        }
    }

    /// Makes the runtime call `task`. If the runtime ends first, `task` is dropped without a call.
    pub(crate) fn send(&self, task: RuntimeTask) {
        if !self.has_runtime {
            return task();
        }
        let mut tasks = self.lock_tasks();
        let is_first = tasks.is_empty();
        tasks.push(task);
        drop(tasks);
        if is_first {
            self.has_tasks.notify_one();
        }
    }

    fn lock_tasks(&self) -> MutexGuard<'_, Vec<RuntimeTask>> {
        self.tasks.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The wakers of all runtimes that have served watch streams.
#[derive(Default)]
pub(crate) struct RuntimeWakers {
    wakers: Mutex<Vec<OfRuntime>>,
}

struct OfRuntime {
    id: Id,
    waker: Arc<RuntimeWaker>,
    task: JoinHandle<()>,
}

impl RuntimeWakers {
    /// Returns the waker of the runtime that runs the caller. Wakers of ended runtimes are removed,
    /// because runtime IDs may be reused.
    pub(crate) fn of_current_runtime(&self) -> Arc<RuntimeWaker> {
        let Ok(id) = Handle::try_current().map(|runtime| runtime.id()) else {
            return Arc::default();
        };
        let mut wakers = self.wakers.lock().unwrap_or_else(PoisonError::into_inner);
        wakers.retain(|known| !known.task.is_finished());
        if let Some(known) = wakers.iter().find(|known| known.id == id) {
            return Arc::clone(&known.waker);
        }
        let waker = Arc::new(RuntimeWaker { has_runtime: true, ..RuntimeWaker::default() });
        let task = tokio::spawn(Arc::clone(&waker).run());
        wakers.push(OfRuntime { id, waker: Arc::clone(&waker), task });
        waker
    }
}

impl Drop for RuntimeWakers {
    fn drop(&mut self) {
        let wakers = self.wakers.get_mut().unwrap_or_else(PoisonError::into_inner);
        for of_runtime in wakers {
            of_runtime.task.abort();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_runtime_has_one_waker_until_it_ends() {
        let wakers = RuntimeWakers::default();
        let one = wakers.of_current_runtime();
        assert!(Arc::ptr_eq(&one, &wakers.of_current_runtime()));
        let in_another_runtime = || {
            let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
            runtime.block_on(async { wakers.of_current_runtime() })
        };
        std::thread::scope(|scope| {
            let first = scope.spawn(in_another_runtime).join().unwrap();
            let second = scope.spawn(in_another_runtime).join().unwrap();
            assert!(!Arc::ptr_eq(&first, &one) && !Arc::ptr_eq(&first, &second));
        });
        assert!(Arc::ptr_eq(&one, &wakers.of_current_runtime()));
    }
}
