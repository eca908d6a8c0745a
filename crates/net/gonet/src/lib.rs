//! Reads addresses, resolves names, listens and connects as Go's package `net` does.
//!
//! Owns:       the lookups of names that are in progress.
//! Uses:       the system's resolver for addresses; `hickory-resolver` for other records.
//! Never:      caches an answer; speaks TLS or HTTP; opens unix sockets.
//! Invariants: a name or address that does not respond does not use up the others' timeouts.
//! Source:     docs/internals/differences.md.

mod address;
mod dial;
mod fault;
mod listen;
mod names;
#[cfg(feature = "records")]
mod records;

pub use address::{Address, AddressError, canonical};
pub use dial::{DialError, Dialer};
pub use fault::{Cause, Fault};
pub use listen::{ListenOptions, listen};
pub use names::{LookupError, leads_to, preferred};
#[cfg(feature = "records")]
pub use records::{Service, names_of, services};
