//! Starts, signals and reaps every child process of `etcdctl`.
//!
//! Owns:       all calls of `waitpid`, on one thread. Other code must not wait for a child itself.
//! Uses:       `platform` for orphans and signal handlers; `cli` for messages.
//! Never:      decides when a process starts or stops.
//! Invariants: every child and every adopted orphan is reaped as soon as it has exited.
//! Source:     decision 0060.

mod process;

mod capture;
mod guard;
mod job;
mod reaper;
mod witness;

pub use capture::{Captured, Leftovers, capture};
pub use job::Job;
pub use process::{Process, Scope, exit_code, parse_signal, shell};
