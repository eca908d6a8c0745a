//! Signals: the first one stops the server gracefully. The process then terminates itself with the
//! same signal, like Go etcd.

use std::future::poll_fn;
use std::task::{Poll, ready};

use nix::sys::signal::Signal;
use tokio::signal::unix::{SignalKind, signal};

/// Waits for SIGINT or SIGTERM. Several phases of the server wait on the same future, so it may be
/// awaited again after it has completed, and then returns the same signal.
pub(crate) fn requested() -> impl Future<Output = Signal> {
    let mut first = Box::pin(first_signal());
    let mut received = None;
    poll_fn(move |context| {
        let signal = match received {
            Some(signal) => signal,
            None => ready!(first.as_mut().poll(context)),
        };
        received = Some(signal);
        Poll::Ready(signal)
    })
}

async fn first_signal() -> Signal {
    let (Ok(mut interrupt), Ok(mut terminate)) =
        (signal(SignalKind::interrupt()), signal(SignalKind::terminate()))
    else {
        // If the signal handlers cannot be installed, the signals keep their default action and end
        // the process at once.
        return std::future::pending().await;
    };

    let signal = tokio::select! {
        _ = interrupt.recv() => Signal::SIGINT,
        _ = terminate.recv() => Signal::SIGTERM,
    };
    tracing::info!(signal = %signal, "received signal; shutting down");
    signal
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures_util::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn a_received_signal_can_be_awaited_again() {
        // The first poll installs the handlers.
        let mut signal = pin!(requested());
        assert_eq!(signal.as_mut().now_or_never(), None);

        nix::sys::signal::raise(Signal::SIGTERM).unwrap();
        assert_eq!(signal.as_mut().await, Signal::SIGTERM);
        assert_eq!(signal.as_mut().await, Signal::SIGTERM);
    }
}
