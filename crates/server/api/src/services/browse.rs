//! The services `etch.Browse` and `etch.History`: the reads on which the console is built.
//!
//! Owns:       the samples of the last hour; two threads for reads.
//! Uses:       `browse` for pages of keys, `kubernetes` for objects, `runtime::Handle`.
//! Never:      writes to a store; shows or counts a key that the user may not read.
//! Invariants: each response has a bounded size, and each scan a bounded time.
//! Source:     docs/reference/console-api.md.

mod changes;
mod details;
mod events;
mod instances;
mod keys;
mod leases;
mod members;
mod rights;
mod samples;
mod space;
mod v2_names;
mod values;
mod worker;

pub(crate) use changes::{changes, moment};
pub(crate) use events::events;
pub use instances::{InstanceCounts, instance_counts};
pub(crate) use keys::{children, find, summary};
pub(crate) use leases::{leases, locks};
pub(crate) use members::{make_leader, members};
pub(crate) use rights::{permitted, session};
pub use samples::SAMPLE_INTERVAL;
pub(crate) use samples::samples;
pub(crate) use space::space;
pub(crate) use values::{decode, history};

use crate::call::Call;
use crate::error::Result;

/// The state of this service.
#[derive(Debug, Default)]
pub(crate) struct Browsing {
    /// For reads that end with their page or value.
    pages: worker::Worker,
    /// For searches and sums.
    scans: worker::Worker,
    samples: samples::Samples,
}

/// Waits until this member has applied all acknowledged writes. Skips the wait if there is no
/// leader, so that an operator repairing the cluster can see this member's data.
pub(super) async fn catch_up(call: &Call) -> Result<()> {
    if call.handle().leader().is_some() {
        call.handle().linearize().await?;
    }
    Ok(())
}

/// Converts a size or a count for a message.
fn number(count: impl TryInto<i64>) -> i64 {
    count.try_into().unwrap_or(i64::MAX)
}
