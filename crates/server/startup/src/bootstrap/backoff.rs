//! Exponential backoff while the discovery service is unreachable: 2 s, 4 s, 8 s, up to 256 s.

use std::time::Duration;

use super::error::ServiceError;
use super::registry::Registry;

/// How many times the backoff between attempts can double.
const DOUBLINGS_MAX: u32 = 8;

/// The backoff between attempts to reach the discovery service. It grows with the number of
/// failures since the process started. As in etcd, it never becomes shorter again.
#[derive(Debug, Default)]
pub(super) struct Backoff {
    failures: u32,
}

impl Backoff {
    /// Logs that `step` has failed, and sleeps until its next attempt.
    pub(super) async fn after(&mut self, step: &str, registry: &Registry, error: &ServiceError) {
        let delay = self.next();
        let url = registry.endpoint();
        tracing::warn!(%error, "failed to get from discovery server");
        tracing::info!("{step}: error connecting to {url}, retrying in {delay:?}");
        tokio::time::sleep(delay).await;
    }

    fn next(&mut self) -> Duration {
        self.failures = (self.failures + 1).min(DOUBLINGS_MAX);
        Duration::from_secs(1 << self.failures)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_retry_backoff_doubles_up_to_256_seconds() {
        let mut backoff = Backoff::default();
        let seconds: Vec<u64> = (0..10).map(|_| backoff.next().as_secs()).collect();
        assert_eq!(seconds, [2, 4, 8, 16, 32, 64, 128, 256, 256, 256]);
    }
}
