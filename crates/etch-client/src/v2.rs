//! A client of the v2 API, over HTTP.

mod auth;
mod cluster;
mod curl;
mod error;
mod exchange;
mod keys;
mod member_health;
mod members;
mod node;
mod null;
mod query;
mod status;
mod tree;
mod version;
mod watch;

pub use crate::escape::unescape;
pub use crate::{Credentials, Endpoint, EndpointError, Failure, HttpProxy, PasswordSource};
pub use auth::{Access, Permissions, Role, User};
pub use cluster::{Client, Config, within};
pub use error::{Error, KeyError, Unavailable};
pub use keys::{Delete, Get, Keys, PrevExist, Put};
pub use member_health::MemberHealth;
pub use members::Member;
pub use node::{Node, Response};
pub use query::canonical_path;
pub use status::Document;
pub use version::Versions;
pub use watch::{Watch, Watcher};
