//! The client's side of service discovery: checks and registers instances, lists them, and follows
//! changes.
//!
//! Owns:       the lease of a registration, and the keys under it; the processes of checks.
//! Uses:       `client` for requests, `skydns` for the layout of keys; `gonet` and `tls` for checks.
//! Never:      reads the command line; prints; needs anything of a server that Go's etcd lacks.
//! Invariants: every key that is written has a lease or a TTL.
//! Source:     discovery.md.
//!
//! Reading order: `instance`, `listing`, `changes` (reading); `layout`, `registrar` (writing);
//! `address`, `check`, `health` (what to register, and when).

mod address;
mod changes;
mod check;
mod health;
mod instance;
mod layout;
mod listing;
mod outage;
mod registrar;

pub use address::{OwnAddress, own_address};
pub use changes::Changes;
pub use check::{BadCheck, Check, CheckSettings};
pub use health::{Health, Thresholds};
pub use instance::{Instance, Zone};
pub use layout::{Entry, Layout, Store};
pub use listing::{Change, Follower, Listing};
pub use registrar::{Refused, Registrar, Timing, TooLarge};
