//! The sizes of the pools that clients share.
//!
//! Source:     docs/decisions/0071-fair-shares.md.

use std::sync::Arc;

use shares::{Limit, Memory, Resource, Shares};
use types::limits;

/// Limit for client proposals in flight. They are applied in order, so each new write waits for
/// this many bytes at worst.
const WRITES_BYTES: usize = 4 << 20;
/// Limit for each queue, which must fit into an HTTP/2 window.
const QUEUE_MAX_BYTES: usize = 512 << 20;
/// Limit for the console's searches and sums over keys, whether they are queued or running.
const SCANS_MAX: usize = 8;

/// Creates the pools of a process that may use `memory` bytes.
pub(crate) fn create(memory: usize, reclaim: impl Fn() + Send + Sync + 'static) -> Arc<Shares> {
    let limit = |resource| limit_of(resource, memory);
    Shares::new(Memory::new(memory, platform::resident_bytes), limit, reclaim)
}

/// Fits the pools to a new memory limit.
pub(crate) fn resize(shares: &Shares, memory: usize) {
    // The HTTP/2 windows were sized for this queue at startup, and a longer one would fill them.
    let queue_bytes = shares.limit(Resource::RequestMemory).queue_bytes;
    shares.resize(memory, |resource| match resource {
        Resource::RequestMemory => Limit { queue_bytes, ..limit_of(resource, memory) },
        _ => limit_of(resource, memory),
    });
}

fn limit_of(resource: Resource, memory: usize) -> Limit {
    let capacity = match resource {
        Resource::RequestMemory
        | Resource::ResponseMemory
        | Resource::EventMemory
        | Resource::WatchMemory => memory / 16,
        Resource::Writes => WRITES_BYTES,
        Resource::ShortReads | Resource::LongReads => {
            platform::cores() * limits::READ_THREADS_PER_CORE
        }
        Resource::Scans => SCANS_MAX,
    };
    Limit { capacity, queue_bytes: QUEUE_MAX_BYTES.min(memory / 8) }
}
