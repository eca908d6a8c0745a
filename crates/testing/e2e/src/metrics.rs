//! Reads the Prometheus metrics of a server.

use std::net::SocketAddr;
use std::str::FromStr;

use crate::{TIMEOUT, eventually, http};

/// Returns the page `/metrics`.
#[track_caller]
pub fn page(server: SocketAddr) -> String {
    http::get(server, "/metrics").expect("metrics").body
}

/// Returns the value of a series that must exist. `name` includes its labels.
#[track_caller]
pub fn value<T: FromStr>(server: SocketAddr, name: &str) -> T {
    let page = page(server);
    let value = page.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok());
    value.unwrap_or_else(|| panic!("no {name} in {page}"))
}

/// Waits until the server is reachable and its page contains `text`.
#[track_caller]
pub fn wait_for(server: SocketAddr, text: &str) {
    eventually(text, TIMEOUT, || {
        http::get(server, "/metrics").ok()?.body.contains(text).then_some(())
    });
}
