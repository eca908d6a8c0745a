//! Describes what a client port serves, for the server and for the tools and tests that call it.
//!
//! Owns:       the table of v3 methods, the JSON form of their messages, and the list of HTTP routes.
//! Uses:       the descriptors of `proto`.
//! Never:      handles a call, or depends on a crate that does.
//! Invariants: every method in the `.proto` files has a row in the table.
//! Source:     etcd's v3 API; ARCHITECTURE.md.

#[macro_use]
mod table;

pub mod json;
mod method;
mod routes;

pub use method::{METHODS, Method, Shape, descriptors};
pub use routes::{ROUTES, TARGETS_PATH};
