//! What the console reads and does through `etch.Browse`, without a browser.
//!
//! Source:     docs/reference/console-api.md.

mod details;
mod events;
mod members;

use e2e::{Etcd, http};
use serde_json::Value;

/// Returns the entries of a list, which JSON leaves out if it is empty.
fn list(field: &Value) -> &[Value] {
    field.as_array().map_or(&[], Vec::as_slice)
}

fn unix_ms() -> u64 {
    let now = std::time::SystemTime::UNIX_EPOCH.elapsed().expect("a time after 1970");
    now.as_millis().try_into().expect("a time in 64 bits")
}

#[track_caller]
fn write_v2(member: &Etcd, method: &str, key: &str, form: &str) {
    let reply = http::form(member.client(), method, &format!("/v2/keys{key}"), form);
    assert!(reply.as_ref().is_ok_and(|it| it.status < 300), "{method} {key}: {reply:?}");
}
