//! The client's side of service discovery: registers instances, lists them, and follows changes.
//!
//! Owns:       the lease of a registration, and the keys under it.
//! Uses:       `client` for requests, `skydns` for the layout of keys.
//! Never:      reads the command line; needs anything of a server that Go's etcd lacks.
//! Invariants: every key that is written has a lease or a TTL.
//! Source:     discovery.md.

mod changes;
mod instance;
mod layout;
mod registrar;

pub use changes::Changes;
pub use instance::{Instance, Zone};
pub use layout::{Entry, Layout, Store};
pub use registrar::{Refused, Registrar, Timing, TooLarge};
