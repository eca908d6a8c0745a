//! Stops a member after its removal from the cluster.
//!
//! The member stops after both of these steps, or after a timeout if one of them is missing:
//! - Another member has refused its messages. Before that, this member may be the only one that
//!   knows of the removal, and the others could not elect a leader.
//! - It has applied the removal itself. Before that, a client that requested the removal through
//!   this member is still waiting for the reply.

use std::sync::atomic::{AtomicU8, Ordering};
use std::time::Duration;

use crate::threads::stop::{Stop, StopReason};

/// One of the two steps after which a removed member stops: the removal was applied, or another
/// member has refused its messages. The step that comes first decides how long the member waits for
/// the other one.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Step {
    /// This member has applied its removal, and the client that requested it has the reply.
    /// Normally another member refuses a message shortly after that (decision 0025). etcd does not
    /// wait for a refusal, but always for one second.
    Applied,
    /// Another member has refused a message of this member. If this member was disconnected at the
    /// time of its removal, it may never apply the removal.
    Refused,
}

impl Step {
    fn timeout(self) -> Duration {
        match self {
            Self::Applied => Duration::from_secs(60),
            Self::Refused => Duration::from_secs(1),
        }
    }

    /// Returns the log message for the case that this step happened but the other one did not
    /// follow in time.
    fn missing(self) -> &'static str {
        match self {
            Self::Applied => "no other member has confirmed the removal",
            Self::Refused => "the removal has not reached this member's log",
        }
    }
}

/// Which of the two steps of the removal have happened.
#[derive(Default)]
struct Progress(AtomicU8);

impl Progress {
    /// Records a step. Returns whether it happened for the first time, and whether both steps have
    /// now happened.
    fn take(&self, step: Step) -> (bool, bool) {
        let bit = 1 << step as u8;
        let before = self.0.fetch_or(bit, Ordering::AcqRel);
        (before & bit == 0, before | bit == 0b11)
    }
}

/// The removal of this member.
pub(crate) struct Removal {
    progress: Progress,
    stop: Stop,
    runtime: tokio::runtime::Handle,
}

impl Removal {
    pub(crate) fn new(stop: Stop, runtime: tokio::runtime::Handle) -> Self {
        Self { progress: Progress::default(), stop, runtime }
    }

    /// Records a step. The member stops after the second one, or after a timeout without it.
    pub(crate) fn record(&self, step: Step) {
        let (is_new, is_last) = self.progress.take(step);
        if is_last {
            return self.stop.begin(StopReason::Removed);
        }

        // Only the first report of a step starts the timeout.
        if is_new {
            tracing::warn!(?step, "the member has been permanently removed from the cluster");
            let stop = self.stop.clone();
            self.runtime.spawn(async move {
                if tokio::time::timeout(step.timeout(), stop.wait()).await.is_err() {
                    tracing::warn!("{}", step.missing());
                    stop.begin(StopReason::Removed);
                }
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn removal_completes_once_applied_and_refused_by_peers_in_either_order() {
        for (first, second) in [(Step::Applied, Step::Refused), (Step::Refused, Step::Applied)] {
            let removal = Progress::default();
            assert_eq!(removal.take(first), (true, false));
            assert_eq!(removal.take(first), (false, false));
            assert_eq!(removal.take(second), (true, true));
        }
    }
}
