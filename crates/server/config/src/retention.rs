//! Reads the flags for automatic compaction.

use std::time::Duration;

use duties::Retention;
use goflag::duration::parse_nanos;

use crate::load::Note;

/// Returns how much history is kept, or `None` for all of it.
pub(crate) fn parse(
    mode: &str,
    amount: &str,
    notes: &mut Vec<Note>,
) -> Result<Option<Retention>, String> {
    let is_periodic = match mode {
        "periodic" | "" => true,
        "revision" => false,
        _ => {
            return Err(format!("unknown auto-compaction-mode {mode:?}; use periodic or revision"));
        }
    };
    // As in etcd, a duration in the mode `revision` counts as its number of nanoseconds.
    let number = match amount.parse::<i64>() {
        Ok(hours) if is_periodic => Some(hours.saturating_mul(3_600_000_000_000)),
        Ok(revisions) => Some(revisions),
        Err(_) if amount.is_empty() => Some(0),
        Err(_) => parse_nanos(amount),
    };
    match number {
        Some(0) => Ok(None),
        Some(nanos @ 1..) if is_periodic => {
            Ok(Some(Retention::Period(Duration::from_nanos(nanos.unsigned_abs()))))
        }
        Some(revisions @ 1..) => {
            if amount.parse::<i64>().is_err() {
                let message = "--auto-compaction-mode=revision keeps one revision for each \
                               nanosecond of a duration, so it may never compact; give a \
                               number of revisions, or use --auto-compaction-mode=periodic";
                let note = Note::warn(message).with("auto-compaction-retention", amount);
                notes.push(note.with("revisions-kept", revisions.to_string()));
            }
            Ok(Some(Retention::Revisions(revisions)))
        }
        _ => Err(format!(
            "error parsing CompactionRetention: time: invalid duration {amount:?}; \
             auto-compaction-retention takes a number, or a duration in h, m or s, such as 72h"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retention_parses_as_a_duration_or_revision_count_by_compaction_mode() {
        let period = |seconds| Some(Retention::Period(Duration::from_secs(seconds)));
        for (mode, amount, expected) in [
            ("periodic", "2", period(7200)),
            ("periodic", "90s", period(90)),
            ("periodic", "0s", None),
            ("periodic", "", None),
            ("revision", "1000", Some(Retention::Revisions(1000))),
            ("revision", "0", None),
            ("revision", "1h", Some(Retention::Revisions(3_600_000_000_000))),
        ] {
            let mut notes = Vec::new();
            assert_eq!(parse(mode, amount, &mut notes), Ok(expected), "{mode} {amount}");
            assert_eq!(notes.len(), usize::from(amount == "1h"), "{mode} {amount}");
        }
        for (mode, amount) in [("daily", "1"), ("periodic", "1d"), ("revision", "-1")] {
            assert!(parse(mode, amount, &mut Vec::new()).is_err(), "{mode} {amount}");
        }
    }
}
