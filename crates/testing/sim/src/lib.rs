//! A deterministic simulation of clusters with the production code: every member starts through
//! `member::boot::open` on a simulated disk. One seed determines time, network, disks, faults and
//! clients.
//!
//! Owns:       virtual time, the network, the order in which steps run, and the checks.
//! Uses:       `member`, `simdisk`.
//! Never:      uses the machine's clock, threads, sockets or the system's random numbers.
//! Invariants: equal configurations give equal traces; every step is a separate event, so that a
//!             crash can happen between any two steps.
//! Source:     docs/internals/simulation.md.

mod config;
pub mod known_bugs;
mod outcome;
mod trace;

mod host;
mod members;
mod network;
mod notes;
mod policies;
mod process;
mod schedule;
mod service;
mod store;

mod oracle;
pub mod recorded;
mod requests;

mod admin;
mod archives;
mod automation;
mod clients;
mod damage;
mod data_loss;
mod faults;
mod fed_keys;
mod lease_clients;
mod liveness;
mod lock_clients;
mod machines;
mod queries;
mod quotas;
mod renewal_streams;
mod repeated;
mod reports;
mod restore;
mod stalls;
mod transfers;
mod user_watcher;
mod v2_watch_clients;
mod volumes;
mod watch_clients;
mod world;

pub use config::{Config, Repeated, Shape};
pub use outcome::{Failure, Outcome, Stats, Violation};
pub use world::run;
