//! Serves clients: gRPC, the JSON gateway, the v2 API, the console and the small HTTP endpoints,
//! all on one port.
//!
//! Owns:       decoding client requests, checking their form, and encoding the responses.
//! Uses:       `api` for v3 calls; `runtime::Handle` for everything else that has state.
//! Never:      has state of its own; accesses files.
//! Invariants: what a client sends can neither panic the server nor hold memory beyond the limits.
//! Source:     etcd 3.4's v2 API, etcd's v3 API; Go's etcd.

pub mod decoders;
pub mod grpc;
pub mod http;
pub mod traces;
pub mod v2http;

mod client_names;
mod console;
mod json_gateway;
mod router;
mod slow_request;
mod upload;
mod waiting;

pub use self::console::ConsoleOptions;
pub use client_names::ClientNames;
pub use httpserver::{Limits, RequestBody};
pub use router::{Router, Scope, Security, serve_connection};
pub use waiting::{Startup, waiting_reply};
