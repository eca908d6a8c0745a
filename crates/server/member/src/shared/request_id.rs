//! Request IDs, by which a member recognizes the log entries of its own proposals.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use types::{NodeId, RequestId};

/// Width of the part after the member ID: the start time and the counter.
const SUFFIX_BITS: u32 = 48;
/// Width of the counter.
const COUNTER_BITS: u32 = 8;
/// Selects the bits of the start time, in milliseconds, that fit into an ID.
const TIME_MASK: u64 = (1 << (SUFFIX_BITS - COUNTER_BITS)) - 1;

/// Generates request IDs. An ID combines the low 16 bits of the member ID, 40 bits of the start
/// time of the process and an 8-bit counter in one number (internals/peer-protocol.md).
/// Incrementing an ID counts through the lower 48 bits, so the counter may overflow into the start
/// time.
#[derive(Debug)]
pub(crate) struct RequestIds {
    prefix: u64,
    suffix: AtomicU64,
}

impl RequestIds {
    /// Creates the generator for a process that was started at `since_epoch` (time since the Unix
    /// epoch).
    pub(crate) fn new(member: NodeId, since_epoch: Duration) -> Self {
        let millis = u64::try_from(since_epoch.as_millis()).unwrap_or(u64::MAX);
        Self {
            prefix: member.0 << SUFFIX_BITS,
            suffix: AtomicU64::new((millis & TIME_MASK) << COUNTER_BITS),
        }
    }

    /// Returns the next request ID.
    #[inline]
    pub(crate) fn next(&self) -> RequestId {
        let suffix = self.suffix.fetch_add(1, Ordering::Relaxed) + 1;
        RequestId(self.prefix | (suffix & ((1 << SUFFIX_BITS) - 1)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_id_consists_of_member_id_timestamp_and_counter() {
        let ids = RequestIds::new(NodeId(0xabcd_1234), Duration::from_millis(0x1_02_03));
        assert_eq!(ids.next().0, 0x1234_0000_0102_0301);
        assert_eq!(ids.next().0, 0x1234_0000_0102_0302);
    }
}
