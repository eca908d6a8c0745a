//! Decides from the results of checks whether an instance is healthy.

/// How many checks in a row have to agree before the verdict changes. Both are at least 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Thresholds {
    /// Checks that have to pass before an instance is healthy.
    pub rise: u32,
    /// Checks that have to fail before it is no longer.
    pub fall: u32,
}

/// The verdict about an instance. It begins as unhealthy.
#[derive(Clone, Copy, Debug)]
pub struct Health {
    thresholds: Thresholds,
    is_healthy: bool,
    /// Checks in a row that have contradicted the verdict.
    against: u32,
}

impl Health {
    /// The verdict before the first check.
    #[must_use]
    pub fn new(thresholds: Thresholds) -> Self {
        Self { thresholds, is_healthy: false, against: 0 }
    }

    /// Takes the result of a check. Returns whether the verdict has changed to that result.
    pub fn record(&mut self, has_passed: bool) -> bool {
        self.against = if has_passed == self.is_healthy { 0 } else { self.against + 1 };
        let needed = if self.is_healthy { self.thresholds.fall } else { self.thresholds.rise };
        let has_changed = self.against >= needed.max(1);
        if has_changed {
            (self.is_healthy, self.against) = (has_passed, 0);
        }
        has_changed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_verdict_changes_only_after_enough_checks_in_a_row() {
        for (rise, fall, checks, changes) in [
            (1, 1, "+-++--", "^v^.v."),
            (2, 3, "-+-++--+---++", "....^.....v.^"),
            (2, 2, "+-+-+-++-+-+-+", ".......^......"),
            (3, 1, "+++-++-+++", "..^v.....^"),
        ] {
            let mut health = Health::new(Thresholds { rise, fall });
            let shown = checks.chars().map(|check| match (health.record(check == '+'), check) {
                (false, _) => '.',
                (true, '+') => '^',
                (true, _) => 'v',
            });
            assert_eq!(shown.collect::<String>(), changes, "{checks}");
        }
    }
}
