//! The handlers of all methods, one module for each service or large method.

pub(crate) mod archive;
pub(crate) mod browse;
pub(crate) mod cluster;
pub(crate) mod election;
pub(crate) mod health;
pub(crate) mod kv;
pub(crate) mod lease;
pub(crate) mod limits;
pub(crate) mod load;
pub(crate) mod lock;
pub(crate) mod login;
pub(crate) mod maintenance;
pub(crate) mod range_stream;
pub(crate) mod reflection;
pub(crate) mod search;
pub(crate) mod snapshot;
pub(crate) mod users;
pub(crate) mod version;
pub(crate) mod watch;

mod contenders;
