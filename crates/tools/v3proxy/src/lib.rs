//! `etcd gateway`, which forwards TCP connections, and `etcd grpc-proxy`, which forwards v3 calls.
//!
//! Owns:       the listeners of both, a cache of ranges, and the watches that clients share.
//! Uses:       `etch-client` for connections to members; `httpserver` for those of clients; `cli` for
//!             flags; `tls`.
//! Never:      stores keys on disk; decides who may do what.
//! Invariants: a response is shared only among clients with the same auth token. A write that a
//!             member may have executed is not sent again.
//! Source:     Go's etcd.
//!
//! Reading order: `flags`, `tcp_proxy`; then `start`, `serve`, `calls`, `upstream`, `messages`, `kv`, `watch`.

mod cache;
mod calls;
mod dialogue;
mod endpoints;
mod error;
mod flags;
mod kv;
mod listen;
mod messages;
mod metrics;
mod namespace;
mod pages;
mod registry;
mod relay;
mod security;
mod serve;
mod start;
mod tcp_proxy;
mod upstream;
mod watch;

pub use error::StartError;
pub use flags::{GRPC_PROXY_FLAGS, TCP_PROXY_FLAGS};
pub use start::run as run_grpc_proxy;
pub use tcp_proxy::run as run_tcp_proxy;
