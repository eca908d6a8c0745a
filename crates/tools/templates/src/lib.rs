//! Renders files from keys and keeps them up to date, like confd and consul-template.
//!
//! Owns:       the destinations, their staged files and marks; the commands and the child that it starts.
//! Uses:       `gotemplate` for the language, `etch-client` for keys, `registry` and `discovery` for
//!             services, `cli` for flags, `supervisor` for processes.
//! Never:      writes a key; puts a value into a command.
//! Invariants: a destination changes only to a text that was rendered completely and has passed its
//!             check. A reload that a destination needs is repeated until it succeeds.
//! Source:     discovery.md; decision 0063.
//!
//! Reading order: `flags`, `settings`, `resource` and `catalog` say what is to be done. `schedule`
//! decides when, and `engine` carries that out: a `job` reads the `store` and writes a
//! `destination`, while `watches` report changes. `grace` bridges outages.

mod catalog;
mod child;
mod command;
mod destination;
mod engine;
mod fields;
mod flags;
mod grace;
mod job;
mod log;
mod mark;
mod preview;
mod resource;
mod schedule;
mod settings;
mod shell;
mod signals;
mod span;
mod store;
mod watches;

pub use engine::run;
pub use flags::{FLAGS, confd_flags};
pub use settings::{Caller, Settings};
