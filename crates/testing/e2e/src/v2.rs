//! Common requests of the v2 API.

use std::net::SocketAddr;

use crate::http;

/// Writes a key. Returns the store index of the write.
#[track_caller]
pub fn put(server: SocketAddr, key: &str, form: &str) -> u64 {
    try_put(server, key, form).expect("the write gets a response")
}

/// Writes a key. Returns the store index, or `None` if it is unknown whether the write succeeded.
pub fn try_put(server: SocketAddr, key: &str, form: &str) -> Option<u64> {
    let reply = http::form(server, "PUT", &format!("/v2/keys/{key}"), form).ok()?;
    let index = reply.header("X-Etcd-Index")?.parse().ok()?;
    matches!(reply.status, 200 | 201).then_some(index)
}

/// Returns the current index of a member's v2 store.
#[track_caller]
pub fn index_of(server: SocketAddr) -> u64 {
    let reply = http::get(server, "/v2/keys/").expect("a response");
    let index = reply.header("X-Etcd-Index").expect("an index");
    index.parse().expect("a number")
}

/// Returns whether a member has a key. The read must get a definite response.
#[track_caller]
pub fn exists(server: SocketAddr, key: &str) -> bool {
    let response = http::get(server, &format!("/v2/keys/{key}")).expect("a response");
    assert!(matches!(response.status, 200 | 404), "{response:?}");
    response.status == 200
}
