//! Checks that a lease never expires early, and late only within a bound.
//!
//! Source:     docs/decisions/0010-lease-expiry.md.

use std::collections::BTreeMap;
use std::ops::Range;

use types::Term;

use super::Verdict;
use crate::Violation;
use crate::requests::{STREAMED_LEASES, lease_ttl};

/// By how many microseconds rounding to milliseconds can shorten a lease.
const ROUNDING_US: u64 = 1_000;

#[derive(Default)]
pub(crate) struct LeaseLifetimes(BTreeMap<i64, Lifetime>);

#[derive(Default)]
struct Lifetime {
    /// The time until which grants and renewals promise the lease.
    promised_us: u64,
    /// When the last grant or renewal was acknowledged.
    acknowledged_us: u64,
    expired_us: Option<u64>,
    age: Age,
}

/// The time that has counted against a lease since its last renewal.
#[derive(Debug, Default)]
struct Age {
    term: Option<Term>,
    /// Whether the renewal was in an earlier term.
    is_inherited: bool,
    term_us: u64,
    /// The sum of the later terms that were long enough for a checkpoint.
    long_terms_us: u64,
    /// That sum without the current term.
    earlier_terms_us: u64,
}

impl LeaseLifetimes {
    /// Records that a grant or renewal that was sent at `sent_us` is acknowledged.
    pub(crate) fn renewed(&mut self, lease: i64, sent_us: u64, now_us: u64) -> Verdict {
        let lifetime = self.0.entry(lease).or_default();
        lifetime.promised_us = lifetime.promised_us.max(sent_us + ttl_us(lease));
        lifetime.acknowledged_us = now_us;
        lifetime.age = Age::default();
        lifetime.check(lease)
    }

    /// Records that a renewal has reached a member with a quorum. If it is in time, it counts from
    /// now, however long its response takes.
    pub(crate) fn reached_member(&mut self, lease: i64, now_us: u64) -> Verdict {
        let is_in_time = self.0.get(&lease).is_some_and(|it| now_us < it.promised_us);
        if is_in_time { self.renewed(lease, now_us, now_us) } else { Ok(()) }
    }

    /// Records a leader's revoke when it is first applied.
    pub(crate) fn expired(&mut self, lease: i64, now_us: u64) -> Verdict {
        let lifetime = self.0.entry(lease).or_default();
        lifetime.expired_us = Some(now_us);
        lifetime.check(lease)
    }

    pub(super) fn is_acknowledged(&self, lease: i64) -> bool {
        self.0.contains_key(&lease)
    }

    /// Checks a lease that still exists at the end of `calm_us`, a period with one leader and no
    /// faults. It may outlive its TTL by a new leader's extension, one check interval and one
    /// failed revoke.
    pub(crate) fn still_lives(&self, lease: i64, calm_us: Range<u64>, election_us: u64) -> Verdict {
        let slack_us = 3 * election_us + 1_000 * (lease::CHECK_INTERVAL_MS + lease::RETRY_MS + 400);
        let limit_us = calm_us.start.max(self.0[&lease].acknowledged_us) + ttl_us(lease) + slack_us;
        if calm_us.end <= limit_us || calm_us.end <= limit_us + self.spread_us() {
            return Ok(());
        }
        let detail = format!("lease {lease} should have ended before {limit_us} us");
        Err(Violation::new("lease ends", detail))
    }

    /// Records that `length_us` have passed under a leader that was not stalled, and checks the
    /// `live` leases against the bound of decision 0010.
    pub(crate) fn time_counted(
        &mut self,
        live: &[i64],
        term: Term,
        length_us: u64,
        election_us: u64,
    ) -> Verdict {
        let spread_us = self.spread_us();
        for lease in live {
            let Some(Lifetime { age, .. }) = self.0.get_mut(lease) else { continue };
            // No lease is shorter than two election timeouts here.
            let ttl_us = ttl_us(*lease).max(2 * election_us);
            let limit_us = ttl_us + 2 * election_us + spread_us + 1_000_000;
            let long_term_us = (ttl_us / 2).max(5_000_000) + 2_000_000;
            if age.term != Some(term) {
                age.is_inherited = age.term.replace(term).is_some();
                age.earlier_terms_us = age.long_terms_us;
                age.term_us = 0;
            }
            age.term_us += length_us;
            if age.is_inherited && age.term_us >= long_term_us {
                age.long_terms_us = age.earlier_terms_us + age.term_us;
            }
            // Time is sampled, so it may be off by one sample.
            if age.term_us > limit_us + length_us || age.long_terms_us > 3 * limit_us {
                let detail = format!("lease {lease} with L = {limit_us} us has reached {age:?}");
                return Err(Violation::new("bounded grace", detail));
            }
        }
        Ok(())
    }

    /// Returns the longest time by which a new leader spreads deadlines.
    fn spread_us(&self) -> u64 {
        self.0.range(STREAMED_LEASES..).count() as u64 * 1_000_000 / 750
    }

    /// Checks a lease whose holder renews it whenever the leader can be reached.
    pub(crate) fn is_held(&self, lease: i64) -> Verdict {
        let granted = self.0.get(&lease).filter(|it| it.acknowledged_us > 0);
        let Some(at_us) = granted.and_then(|it| it.expired_us) else { return Ok(()) };
        let detail = format!("lease {lease} is revoked at {at_us} us, while its holder renews it");
        Err(Violation::new("lease lives", detail))
    }
}

impl Lifetime {
    fn check(&self, lease: i64) -> Verdict {
        let until_us = self.promised_us;
        let Some(at_us) = self.expired_us.filter(|at_us| at_us + ROUNDING_US < until_us) else {
            return Ok(());
        };
        let detail = format!("lease {lease} is revoked at {at_us} us, but lasts until {until_us}");
        Err(Violation::new("lease lives", detail))
    }
}

fn ttl_us(lease: i64) -> u64 {
    lease_ttl(lease).unsigned_abs() * 1_000_000
}
