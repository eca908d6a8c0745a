//! A client of both APIs: v2 over HTTP here, v3 over gRPC in [`v3`].
//!
//! Owns:       connections to several endpoints, retries, and error messages.
//! Uses:       `hyper`, `tonic`; `tls` for https; `gonet` for names and connections.
//! Never:      prints; interprets the command line.
//! Invariants: a request that may have been carried out is sent again only if repeating it is harmless.
//! Source:     etcd 3.4's v2 API.

mod auth;
mod cluster;
mod connect;
mod curl;
mod endpoint;
mod error;
mod escape;
mod exchange;
mod http_proxy;
mod keys;
mod members;
mod network_text;
mod node;
mod null;
mod owned_task;
mod srv;
mod status;
mod tree;
pub mod v3;
mod version;
mod watch;

pub use auth::{Access, Permissions, Role, User};
pub use cluster::{Client, Config, Credentials, PasswordSource, within};
pub use endpoint::{Endpoint, EndpointError};
pub use error::{Error, Failure, KeyError, Unavailable};
pub use escape::{canonical_path, unescape};
pub use http_proxy::HttpProxy;
pub use keys::{Delete, Get, Keys, PrevExist, Put};
pub use members::Member;
pub use node::{Node, Response};
pub use srv::{SrvError, discover, discover_service};
pub use status::Document;
pub use version::Versions;
pub use watch::{Watch, Watcher};

// The crates whose types appear in public signatures, so that users need no matching versions.
pub use tls::ClientSettings;
pub use {bytes, futures_util, http, prost, proto, tls, tonic};
