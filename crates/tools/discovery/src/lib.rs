//! The client's side of service discovery: checks and registers instances, lists them, and follows
//! changes. It also has the rule that chooses between v2 and v3.
//!
//! Owns:       the lease of a registration, and the keys under it; the processes of checks.
//! Uses:       `etch-client` for requests, `registry` for the layout of keys; `gonet`, `tls` and
//!             `supervisor` for checks.
//! Never:      reads the command line; prints; needs anything of a server that Go's etcd lacks.
//! Invariants: every key that is written has a lease or a TTL, except the marker of a service.
//! Source:     discovery.md.
//!
//! Reading order: `listing`, `changes`, `v2_keys`, `replay`, `which_api` (reading); `entry`,
//! `registrar` (writing); `address`, `check`, `health`, `roster` (what to register, and when).

mod address;
mod changes;
mod check;
mod entry;
mod health;
mod listing;
mod outage;
mod registrar;
mod replay;
mod roster;
mod v2_keys;
mod which_api;

pub use address::{OwnAddress, own_address};
pub use changes::Changes;
pub use check::{Check, CheckSettings, CheckSyntaxError};
pub use entry::{Entry, Store};
pub use health::{Checks, Thresholds};
pub use listing::{Change, Follower, Listing, Overview};
pub use outage::Symptom;
pub use registrar::{LimitError, RefusedError, Registrar, Timing};
pub use replay::{Finding, was_met};
pub use roster::{Candidate, Notice, Roster};
pub use which_api::{UnreadV2, V2Holds, Verdict, has_changes, is_refusal, v3_had, v3_has_keys};
