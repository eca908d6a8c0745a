//! Starts the threads on which commands run.

use std::future::Future;
use std::pin::Pin;

use cli::Stop;

/// A command's future. It is boxed so that the code which runs it is compiled only once.
pub(crate) type Work<'a> = Pin<Box<dyn Future<Output = Result<(), Stop>> + 'a>>;

/// Runs a command until it ends. Other threads do not handle signals, so that the thread that asks
/// for a password can restore the terminal.
pub(crate) fn run(work: impl Future<Output = Result<(), Stop>>) -> Result<(), Stop> {
    run_boxed(Box::pin(work))
}

fn run_boxed(work: Work<'_>) -> Result<(), Stop> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .on_thread_start(cli::leave_signals)
        .build();
    let runtime = runtime.map_err(|error| Stop::error(1, format!("start the runtime: {error}")))?;
    let outcome = runtime.block_on(work);
    // A thread that looks up a host name cannot be stopped, so the program does not wait for such
    // threads.
    runtime.shutdown_background();
    outcome
}
