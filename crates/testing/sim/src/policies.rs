//! The automatic maintenance policies of a run's members, derived from the seed.

use std::time::Duration;

use duties::Retention;
use member::Policies;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use crate::{Config, Shape};

/// Returns the policies of all members. A run has small quotas if its members disarm alarms.
pub(crate) fn of(config: &Config) -> Policies {
    if matches!(config.shape, Shape::Volumes | Shape::Reinstalled) {
        return Policies { is_automatic: config.shape == Shape::Volumes, ..Policies::default() };
    }
    let rng = &mut StdRng::seed_from_u64(config.seed ^ 0xd0_71e5);
    let mut interval = |one_in| {
        let interval = Duration::from_millis(rng.random_range(300..2_000) * config.pause_factor);
        rng.random_ratio(1, one_in).then_some(interval)
    };
    let (period, hash_check, compaction_hash_check) = (interval(3), interval(4), interval(2));
    // A loss of data is survived only if the voters stay the same and keep running.
    let keeps_data = config.faults.data_loss_ms == 0;
    let is_short = config.shape != Shape::Long && config.repeated.is_none();
    let policies = Policies {
        retention: match config.shape {
            // These compactions are five minutes apart. Clients' compactions leave them little to
            // remove.
            Shape::Long => Some(Retention::Revisions(3)),
            _ => period.map(Retention::Period),
        },
        clears_quota_alarm: keeps_data && is_short && rng.random_ratio(1, 4),
        promotes_learners: keeps_data && rng.random_bool(0.7) && config.shape != Shape::Auto,
        is_automatic: config.shape == Shape::Auto,
        lease_checkpoints: member::LeaseCheckpoints::HiddenFromGo,
        records_authors: true,
        scrub_interval: Some(Duration::from_millis(config.scrub_ms)),
        scrub_bytes_per_second: 200_000,
        hash_check,
        compaction_hash_check,
        ..Policies::default()
    };
    Policies {
        compacts_before_quota: policies.clears_quota_alarm && rng.random_bool(0.5),
        ..policies
    }
}
