//! Pings idle clients to find out whether they are still connected.

use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use h2::{Ping, PingPong};
use tokio::time::{Instant, Sleep};

/// Maximum ping interval and ping timeout. Longer settings are reduced to this duration, so that
/// adding them to a time cannot overflow.
const LONGEST: Duration = Duration::from_secs(100 * 365 * 24 * 3600);

/// Pings the client of one connection, to detect that it no longer responds.
pub(super) struct KeepAlive {
    interval: Duration,
    timeout: Duration,
    pings: Option<PingPong>,
    /// Runs until the next ping is due, or until the time to acknowledge the last ping is over.
    timer: Pin<Box<Sleep>>,
    /// The time at which the last ping was sent, or `None` if no response is awaited.
    pinged_at: Option<Instant>,
}

impl KeepAlive {
    /// Pings a client that has sent nothing for `interval`. The client must then send something
    /// within `timeout`.
    pub(super) fn new(interval: Duration, timeout: Duration) -> Self {
        let interval = interval.min(LONGEST);
        let timeout = timeout.min(LONGEST);
        let timer = Box::pin(tokio::time::sleep(interval));
        Self { interval, timeout, pings: None, timer, pinged_at: None }
    }

    /// Starts the pings once the connection is open.
    pub(super) fn begin(&mut self, pings: Option<PingPong>) {
        self.pings = pings;
    }

    /// Ready when the client has sent nothing within the timeout after a ping. `last_received` is
    /// the time at which data last arrived from the client.
    pub(super) fn poll_dead(
        &mut self,
        context: &mut Context<'_>,
        last_received: Instant,
    ) -> Poll<()> {
        loop {
            ready!(self.timer.as_mut().poll(context));

            let until = match self.pinged_at {
                Some(pinged_at) if last_received < pinged_at => return Poll::Ready(()),
                // Any data shows that the client is alive, not only the acknowledgement.
                Some(_) => {
                    self.pinged_at = None;
                    self.take_pong(context);
                    last_received + self.interval
                }
                // Received data does not reset the timer, so the ping may not be due yet.
                None if last_received.elapsed() < self.interval => last_received + self.interval,
                None => {
                    self.send_ping();
                    Instant::now() + self.timeout
                }
            };
            self.timer.as_mut().reset(until);
        }
    }

    fn send_ping(&mut self) {
        if let Some(pings) = &mut self.pings {
            // Sending fails if an earlier ping is still unacknowledged. The response to the earlier
            // ping then serves the same purpose.
            drop(pings.send_ping(Ping::opaque()));
        }
        self.pinged_at = Some(Instant::now());
    }

    /// Takes the response to the last ping from `h2`, so that the next ping can be sent.
    fn take_pong(&mut self, context: &mut Context<'_>) {
        if let Some(pings) = &mut self.pings {
            drop(pings.poll_pong(context));
        }
    }
}
