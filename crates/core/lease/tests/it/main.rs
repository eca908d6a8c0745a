//! Tests of leases through the public interface.

mod checkpoints;
mod deadlines;
mod renewal_queue;
mod table;
