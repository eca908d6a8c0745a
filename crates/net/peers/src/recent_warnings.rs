//! Limits how often the same warning is logged.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// Time after which the same warning may be logged again. Peers repeat a refused request ten times
/// per second.
const REPEAT_AFTER: Duration = Duration::from_secs(10);
/// Maximum number of distinct warnings within [`REPEAT_AFTER`]; further ones are not logged.
const WARNINGS_MAX: usize = 64;

/// The warnings that were logged during the last ten seconds, at most 64.
#[derive(Debug, Default)]
pub struct RecentWarnings(Mutex<BTreeMap<String, Instant>>);

impl RecentWarnings {
    /// Returns whether a warning with this text may be logged now. If so, it counts as logged.
    pub(crate) fn admit(&self, text: String) -> bool {
        self.admit_at(text, Instant::now())
    }

    /// Returns whether to log that a connection from `host` was refused for this reason. If so,
    /// that counts as logged.
    pub fn admit_refusal(&self, host: Option<IpAddr>, reason: &str) -> bool {
        // Digits are left out because some reasons contain the current time.
        let reason = reason.replace(|character: char| character.is_ascii_digit(), "");
        self.admit(format!("{host:?} {reason}"))
    }

    fn admit_at(&self, text: String, now: Instant) -> bool {
        let mut recent = self.0.lock();
        recent.retain(|_, logged| now.saturating_duration_since(*logged) < REPEAT_AFTER);

        if recent.len() >= WARNINGS_MAX || recent.contains_key(&text) {
            return false;
        }
        recent.insert(text, now);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeated_warning_is_suppressed_for_ten_seconds() {
        let (recent, start) = (RecentWarnings::default(), Instant::now());
        let admits = |text: &str, seconds| {
            recent.admit_at(text.to_owned(), start + Duration::from_secs(seconds))
        };
        assert!(admits("a", 0) && admits("b", 1));
        assert!(!admits("a", 9) && !admits("b", 10));
        assert!(admits("a", 10) && admits("b", 11));
    }

    #[test]
    fn the_number_of_different_warnings_is_limited() {
        let (recent, now) = (RecentWarnings::default(), Instant::now());
        let admitted = (0..1000).filter(|number| recent.admit_at(number.to_string(), now)).count();
        assert_eq!(admitted, WARNINGS_MAX);
        assert!(recent.admit_at("later".to_owned(), now + REPEAT_AFTER));
    }
}
