//! Tests of the driver through its inputs and effects, on a simulated network and disk.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod chaos;
mod costs;
mod election;
mod fetch;
mod flow;
mod hand_over;
mod harness;
mod members;
mod old_copy;
mod reads;
mod recovery;
mod single;
mod snapshot;
mod startup_messages;
mod transcripts;
mod upstream;
mod wire;
