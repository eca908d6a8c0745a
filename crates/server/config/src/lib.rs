//! Parses the command line and the environment of the `etcd` binary into a checked [`Config`].
//!
//! Owns:       the flag table, its defaults, and all error messages for wrong settings.
//! Uses:       `tls` for the names of TLS versions and cipher suites; `gonet` for hosts; `skydns`
//!             for zones.
//! Never:      logging (it returns the messages to log instead); opening sockets, or files except
//!             in [`datadir`], [`mod@file`] and [`secret`]; name resolution except through a
//!             function that the caller passes.
//! Invariants: a [`Config`] returned by [`parse`] has passed every check that needs neither the
//!             network nor existing data. The checks in [`bootstrap`] are separate, because they
//!             apply only to a member without a log.
//! Source:     messages compared with 3.4.23 and 3.5.1.

pub mod auth;
pub mod automatic;
pub mod file;
pub mod gates;
pub mod observability;
pub mod proxy;
pub mod secret;
pub mod settings;
pub mod url;
pub mod version;

pub mod archive;
pub mod bootstrap;
pub mod check;
pub mod console;
pub mod datadir;
pub mod dns;
pub mod flags;
pub mod load;

mod args;
mod build;
mod environment;
mod log_choice;
mod old_names;
mod origins;
mod retention;
mod security;
mod serving;
mod storage;
mod unused;
mod usage;

pub use args::loggable;
pub use bootstrap::services::{Fallback, SrvBootstrap, V2Bootstrap, V3Bootstrap};
pub use load::{ConfigError, Note, NoteLevel, Outcome, parse};
pub use log_choice::chooses_log;
pub use proxy::{ProxyMode, ProxySettings};
pub use security::{Security, SelfSigned};
pub use settings::{ClusterState, Config, LogFormat, LogLevel, LogOutput, QuotaAlarm};
pub use url::{EndpointUrl, Scheme, without_password};
