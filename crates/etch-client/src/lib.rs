//! A client of etcd's v3 API.
//!
//! <!--
//! Owns:       connections to several endpoints, retries, and error messages.
//! Uses:       `hyper`, `tonic`; `tls` for https; `gonet` for names and connections.
//! Never:      prints; interprets the command line.
//! Invariants: a request that may have been carried out is sent again only if repeating it is harmless.
//! Source:     etcd's v3 API, and etcd 3.4's v2 API.
//! -->
//!
#![doc = include_str!("../README.md")]

mod connect;
mod credentials;
mod debug;
mod endpoint;
mod escape;
mod failure;
mod http_proxy;
mod identity;
mod network_text;
mod owned_task;
mod reason;
#[cfg(feature = "srv")]
mod srv;
mod test_server;
#[cfg(feature = "v2")]
pub mod v2;
mod v3;

pub use credentials::{Credentials, PasswordSource};
pub use endpoint::{Endpoint, EndpointError};
pub use failure::Failure;
pub use gonet::{Cause, Fault};
pub use http_proxy::HttpProxy;
pub use reason::Reason;
#[cfg(feature = "srv")]
pub use srv::{SrvError, SrvRecord, discover, discover_records, discover_service};
pub use test_server::TestServer;
pub use v3::*;

// The crates whose types appear in public signatures, so that users need no matching versions.
#[cfg(feature = "tls")]
pub use tls::{self, ClientSettings, Pem};
pub use {bytes, futures_util, http, prost, rpc as proto, tonic};
