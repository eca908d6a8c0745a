//! The service `etch.Browse`: the reads on which the console is built.
//!
//! Owns:       the samples of the last hour; the limit for scans that run at once.
//! Uses:       `browse` for pages of keys, `kubernetes` for objects, `node::Handle`.
//! Never:      writes; shows or counts a key that the user may not read.
//! Invariants: each response has a bounded size, and each scan a bounded time.
//! Source:     docs/reference/console-api.md.

mod keys;
mod leases;
mod members;
mod rights;
mod samples;
mod values;

pub(crate) use keys::{SCANS_MAX, children, find, summary};
pub(crate) use leases::{leases, locks};
pub(crate) use members::members;
pub(crate) use rights::{permitted, session};
pub use samples::SAMPLE_INTERVAL;
pub(crate) use samples::{Samples, samples};
pub(crate) use values::{decode, history};

use types::NodeId;

use crate::call::Call;
use crate::error::Result;

/// Waits for all acknowledged writes. Without a leader it does not: an operator who repairs a
/// cluster needs to see what this member has.
async fn catch_up(call: &Call) -> Result<()> {
    if call.handle().leader() != NodeId(0) {
        call.handle().linearize().await?;
    }
    Ok(())
}

/// Converts a size or a count for a message.
fn number(count: impl TryInto<i64>) -> i64 {
    count.try_into().unwrap_or(i64::MAX)
}
