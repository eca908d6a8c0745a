//! The server: listeners, bootstrap, the running member, its client APIs and the shutdown.
//!
//! Owns:       sockets, runtimes, signals; the order of start and stop.
//! Uses:       `runtime`, `frontend`, `dns`, `peers`, `config`; `v2proxy` and `etch-client` for the v2
//!             proxy and discovery.
//! Never:      takes part in the decisions of a protocol.
//! Invariants: every listener is bound before any file is opened; clients are served only after the
//!             member has published itself.
//! Source:     Go's etcd.

mod address;
mod api_options;
mod automatic;
mod bootstrap;
mod certificates;
mod check;
mod client_certificates;
mod clients;
mod descriptors;
mod dial;
mod dns_port;
mod early;
mod error;
mod force;
mod interim;
mod listeners;
mod member_options;
mod memory;
mod open;
mod original;
mod peer_tls;
mod port_zero;
mod ports;
mod proxy_mode;
mod ready;
mod renewal;
mod repair;
mod run;
mod secrets;
mod secure;
mod serving;
mod shutdown;
mod waiting;

pub use api::audit::{Audit, Audited};
pub use api::{KeySubject, Operation, Subjects};
pub use bootstrap::ServiceError;
pub use check::{check_cluster, check_listeners, check_revocations};
pub use error::StartError;
pub use ready::notify_ready;
pub use renewal::check_files;
pub use run::{Exit, run};
pub use runtime::{before_abort, count_panic};
