//! Tests of the client against scripted servers.

mod endpoints;
mod v3;
