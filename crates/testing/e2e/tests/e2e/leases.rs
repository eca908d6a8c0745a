//! Tests of leases through every member, across leader changes and restarts, and in large numbers.
//!
//! Owns:       nothing that outlives a single test.
//! Uses:       our server; the gRPC client of the harness; slow disks and partitions of `faults`.
//! Invariants: a lease lives at least for the TTL in the latest response to its holder, counted
//!             from the time at which the request was sent.
//! Source:     etcd's v3 API.

mod auth_tokens;
#[cfg(feature = "real")]
mod busy_streams;
mod checkpoints;
mod lifetime;
#[cfg(feature = "real")]
mod long_entries;
#[cfg(feature = "slow")]
mod mass_expiry;
mod members;
#[cfg(feature = "real")]
mod stale_leaders;
#[cfg(feature = "real")]
mod timed;
mod upstream_bugs;

e2e::scripts!(V3: grant_and_revoke, attached_keys, followers);

/// Paces a client whose timing is the input of a test. It is not a way to wait for a result.
#[cfg(feature = "real")]
fn idle_until(time: std::time::Instant) {
    e2e::simulate_latency(time.saturating_duration_since(std::time::Instant::now()));
}
