//! What several commands use. No module here is a command.
//!
//! Reading order:
//! - To run a command: `session` (reads the flags and creates the client), `runtime`, `signals`.
//! - To read its arguments: `range`, `number`, `words`.
//! - To read from a cluster: `each_member`, `past`, `v2_keys`, `waiting`.
//! - To write a plan of `apply` or `revert`: `consent`, `writer`, `rerun`, `isolated`.
//! - To print: `show`, `stored`; and for hints and warnings `advice`, `lone_member`, `open_access`.

pub(crate) mod advice;
pub(crate) mod consent;
pub(crate) mod each_member;
pub(crate) mod isolated;
pub(crate) mod lone_member;
pub(crate) mod number;
pub(crate) mod open_access;
pub(crate) mod past;
pub(crate) mod range;
pub(crate) mod rerun;
pub(crate) mod runtime;
pub(crate) mod session;
pub(crate) mod show;
pub(crate) mod signals;
pub(crate) mod stored;
pub(crate) mod v2_keys;
pub(crate) mod waiting;
pub(crate) mod words;
pub(crate) mod writer;
