//! `etcdctl console`: serves the console's page, and forwards its requests to a cluster over gRPC.
//!
//! Owns:       the access token; the choice of a member; the watches of open pages.
//! Uses:       `consolepage` for the page; `methods` for its JSON; `etch-client` for all requests.
//! Never:      gives credentials to the browser, or takes any from it; reads a range without a limit.
//! Invariants: a request without the token is rejected before its body is read.
//! Source:     docs/decisions/0049-console.md.

mod server;

mod calls;
mod gateway_method;
mod upstream;

mod emulation;

pub use server::{Console, Options};

type Result<T> = std::result::Result<T, etch_client::Error>;
