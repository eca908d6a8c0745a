//! Runs the steps of a member, as tasks and on threads.
//!
//! Invariants: if one step panics, the process aborts. Otherwise the other steps would continue
//!             with an inconsistent state, and would keep the ports and the leadership without
//!             doing their work. The next start recovers from the files. The steps of the archive are
//!             the exception, because no other step depends on them.

pub(crate) mod inbox;
pub(crate) mod mailbox;
pub(crate) mod memory_guard;
pub(crate) mod panics;
pub(crate) mod pinned_body;
pub(crate) mod queues;
pub(crate) mod read_threads;
pub(crate) mod removal;
pub(crate) mod router;
pub(crate) mod step_tasks;
pub(crate) mod step_threads;
pub(crate) mod stop;

use std::io;
use std::sync::OnceLock;
use std::thread::{Builder, JoinHandle};

/// The function set by [`before_abort`].
static BEFORE_ABORT: OnceLock<Box<dyn Fn() + Send + Sync>> = OnceLock::new();

/// Sets a function that runs when a panic ends the process, for example to write pending log
/// messages. The function must be short. Only the first call of `before_abort` has an effect.
pub fn before_abort(act: impl Fn() + Send + Sync + 'static) {
    drop(BEFORE_ABORT.set(Box::new(act)));
}

/// Starts a thread. If the thread panics, the process aborts.
///
/// # Errors
/// The system cannot start a thread.
fn spawn(name: &str, work: impl FnOnce() + Send + 'static) -> io::Result<JoinHandle<()>> {
    Builder::new().name(name.to_owned()).spawn(move || {
        let _end = AbortOnPanic;
        work();
    })
}

/// Aborts the process if dropped during a panic.
struct AbortOnPanic;

impl Drop for AbortOnPanic {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let name = std::thread::current().name().unwrap_or_default().to_owned();
            tracing::error!(thread = name, "a thread of this member panicked; exiting");
            if let Some(act) = BEFORE_ABORT.get() {
                act();
            }
            std::process::abort();
        }
    }
}
