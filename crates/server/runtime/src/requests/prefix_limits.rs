//! Delays or refuses the writes under a limited prefix, before they are proposed.
//!
//! Source:     docs/decisions/0084-limits-for-prefixes.md.

use std::time::Duration;

use member::shared::prefix_limits::{Claim, Pass, PrefixLimits, PrefixUsage, Refusal, Write};
use tokio::time::{Instant, sleep, timeout_at};
use types::EtcdError;

use crate::handle::Handle;

/// The longest sleep of a waiting write, so that the write notices a changed limit.
const POLL_MAX: Duration = Duration::from_millis(100);
/// A write that has waited for a prefix does not wait for it again, unless its debt exceeds this. Two
/// busy prefixes are rarely free of debt at the same moment, so a write to both would never pass.
const DEBT_TOLERATED: Duration = Duration::from_secs(1);
/// How often a write checks whether the writes in flight have left room for it.
const IN_FLIGHT_POLL: Duration = Duration::from_millis(5);
/// The writes that wait for one prefix may take this part of the memory limit, up to the size below.
/// That is a small part of the memory for requests, which other prefixes need too.
const WAITING_DIVISOR: usize = 128;
const WAITING_BYTES_MAX: usize = 4 << 20;

/// Why a write under a limited prefix has failed. Nothing of it was proposed.
#[derive(Debug)]
pub enum LimitError {
    /// A limit refuses it.
    Refused(Refusal),
    /// The member could not catch up, to tell whether the write fits.
    Failed(EtcdError),
}

impl Handle {
    /// Returns the use of each limited prefix.
    #[must_use]
    pub fn prefix_usage(&self) -> Vec<PrefixUsage> {
        self.limits().usage()
    }

    /// Lets a write pass if it need not wait, and no keys must be read to decide that.
    ///
    /// # Errors
    /// The claims for [`Handle::wait_for_limits`].
    #[inline]
    pub fn pass_limits(&self, write: Write<'_>) -> Result<Pass, Vec<Claim>> {
        let claims = self.limits().claims(write);
        if claims.is_empty() {
            return Ok(Pass::default());
        }

        let now = self.limits().now();
        if claims.iter().all(|claim| claim.is_free(now)) {
            Ok(Pass::new(claims))
        } else {
            Err(claims)
        }
    }

    /// Waits until all limits of a write let it pass. `writer` is the name under which it is reported.
    ///
    /// # Errors
    /// See [`LimitError`].
    pub async fn wait_for_limits(
        &self,
        write: Write<'_>,
        mut claims: Vec<Claim>,
        writer: &str,
        deadline: Option<Instant>,
    ) -> Result<Pass, LimitError> {
        // A client that times out cannot know whether its write happened. So a fifth of its time is
        // left for the write itself, or for the refusal.
        let began = Instant::now();
        let timeout = self.options().timing.request_timeout();
        let timeout = deadline.map_or(timeout, |deadline| timeout.min(deadline - began));
        let until = began + timeout / 5 * 4;

        // A write that cannot fit must not wait to learn that.
        self.check_sizes(write, &mut claims, writer, until).await?;

        // The write waits in one queue at a time, and holds nothing in the other accounts. So it
        // delays no writes that this limit does not cover, such as those of a parent prefix.
        let mut has_waited = vec![false; claims.len()];
        let mut passed = None;
        let mut held: Option<Pass> = None;
        while let Some((delay, next)) = self.slowest(&claims, &has_waited, passed) {
            drop(held.take());
            if delay > until - Instant::now() {
                return Err(self.refuse_for_rate(&claims[next], writer));
            }

            held = Some(self.wait_for_rate(&claims[next], writer, until).await?);
            passed = Some(next);
            has_waited[next] = true;
        }

        // The keys may have changed meanwhile.
        if passed.is_some() {
            self.check_sizes(write, &mut claims, writer, until).await?;
        }
        Ok(Pass::new(claims))
    }

    /// Returns the longest wait and the position of its claim, or `None` if no claim must wait.
    /// Skips the claim that has just `passed`.
    fn slowest(
        &self,
        claims: &[Claim],
        has_waited: &[bool],
        passed: Option<usize>,
    ) -> Option<(Duration, usize)> {
        let now = self.limits().now();
        let delay = |position: usize| {
            let account = &claims[position].account;
            if has_waited[position] {
                account.delay(now).saturating_sub(DEBT_TOLERATED)
            } else {
                account.delay_in_line(now)
            }
        };

        let others = (0..claims.len()).filter(|position| Some(*position) != passed);
        let (longest, position) = others.map(|position| (delay(position), position)).max()?;
        if longest.is_zero() { None } else { Some((longest, position)) }
    }

    /// Waits until the rate limit of one claim lets the write pass, and reserves its bytes.
    async fn wait_for_rate(
        &self,
        claim: &Claim,
        writer: &str,
        until: Instant,
    ) -> Result<Pass, LimitError> {
        let account = &claim.account;
        let now = self.limits().now();
        let refuse = || self.refuse_for_rate(claim, writer);

        // Waiting writes hold memory, so each prefix limits the total size of its waiting writes.
        let memory_bytes = (self.memory_limit_bytes() / WAITING_DIVISOR).min(WAITING_BYTES_MAX);
        let _waiter = claim.wait(writer, memory_bytes as u64, now).ok_or_else(refuse)?;

        // The lock is held until the bytes are reserved. Otherwise the next write would get them too.
        let in_turn = async {
            let _turn = account.turn.lock().await;
            loop {
                match account.delay(self.limits().now()) {
                    Duration::ZERO => return Pass::for_rate(claim),
                    delay => sleep(delay.min(POLL_MAX)).await,
                }
            }
        };
        timeout_at(until, in_turn).await.map_err(|_| refuse())
    }

    fn refuse_for_rate(&self, claim: &Claim, writer: &str) -> LimitError {
        LimitError::Refused(claim.account.refuse_for_rate(writer, self.limits().now()))
    }

    /// Measures each claim, and returns once all fit.
    async fn check_sizes(
        &self,
        write: Write<'_>,
        claims: &mut [Claim],
        writer: &str,
        until: Instant,
    ) -> Result<(), LimitError> {
        let mut has_caught_up = false;
        loop {
            let overfull = self.with_machine(|machine| {
                for claim in claims.iter_mut() {
                    claim.measure(write, machine.store());
                }
                claims.iter().position(|claim| !claim.fits())
            });
            let Some(position) = overfull.await else { return Ok(()) };
            let claim = &claims[position];

            if !has_caught_up {
                // Another member may have acknowledged a delete, or a higher limit.
                self.linearize().await.map_err(LimitError::Failed)?;
                has_caught_up = true;
            } else if claim.may_fit() && Instant::now() < until {
                // Only reservations are in the way. Their writes may fail, or be applied already, so wait.
                sleep(IN_FLIGHT_POLL).await;
            } else {
                let refusal = claim.refuse_for_size(writer, self.limits().now());
                return Err(LimitError::Refused(refusal));
            }
        }
    }

    #[inline]
    fn limits(&self) -> &PrefixLimits {
        &self.inner().shared.prefix_limits
    }
}
