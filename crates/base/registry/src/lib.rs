//! How the instances of services are stored in keys: by etch, and by other registries.
//!
//! Owns:       nothing.
//! Uses:       `skydns` for records and names.
//! Never:      reads a store or a clock.
//! Invariants: an [`Instance`] that was read from a key is safe to write into a configuration file.
//! Source:     discovery.md; decision 0073.

mod instance;
mod layout;
mod status;
#[cfg(test)]
mod tests;

pub use instance::{Instance, Zone};
pub use layout::{Layout, Scheme, UnknownLayout};
pub use status::{DISABLED_PREFIX, STATUS_PREFIX, State, Status};
