//! Tests of the client against scripted servers.

#[cfg(feature = "v2")]
mod endpoints;
mod v3;
