//! The methods that a read-only console allows.

/// The gateway methods outside `etch/` that a read-only console allows.
const V3_READS: &[&str] = &[
    "auth/authenticate",
    "auth/role/get",
    "auth/role/list",
    "auth/status",
    "auth/user/get",
    "auth/user/list",
    "cluster/member/list",
    "kv/range",
    "lease/timetolive",
    "maintenance/snapshot",
    "watch",
];
/// The methods under `etch/` that write. All others there are read-only.
const OWN_WRITES: &[&str] =
    &["etch/archive/base", "etch/change-password", "etch/make-leader", "etch/raise-version"];

/// Whether the gateway method with this path after `/v3/` changes nothing.
#[must_use]
pub fn is_read(method: &str) -> bool {
    (method.starts_with("etch/") && !OWN_WRITES.contains(&method)) || V3_READS.contains(&method)
}
