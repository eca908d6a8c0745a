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
const SCANS: usize = 8;

/// Creates the pools of a process that may use `memory` bytes.
pub(crate) fn create(memory: usize, reclaim: impl Fn() + Send + Sync + 'static) -> Arc<Shares> {
    let cores = platform::cores();
    let capacity = |resource| match resource {
        Resource::RequestMemory
        | Resource::ResponseMemory
        | Resource::EventMemory
        | Resource::WatchMemory => memory / 16,
        Resource::Writes => WRITES_BYTES,
        Resource::ShortReads | Resource::LongReads => cores * limits::READ_THREADS_PER_CORE,
        Resource::Scans => SCANS,
    };
    let queue_bytes = QUEUE_MAX_BYTES.min(memory / 8);
    let limit = |resource| Limit { capacity: capacity(resource), queue_bytes };
    Shares::new(Memory::new(memory, platform::resident_bytes), limit, reclaim)
}
