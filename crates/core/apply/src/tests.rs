//! Tests of the whole state machine: they apply log entries and check the resulting rows and
//! replies.

mod harness;

mod auth;
mod cluster_entries;
mod go_logs;
mod kv_rules;
mod lease_rules;
mod limits;
mod malformed;
mod members;
mod restarts;
mod restoring;

/// Compiles only if the threads of a member can share values of type `T`.
const fn is_shared_between_threads<T: Send + Sync>() {}
const _: () = is_shared_between_threads::<crate::Machine>();
