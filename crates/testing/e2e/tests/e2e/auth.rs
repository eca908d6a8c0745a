//! Users, roles, passwords and tokens.

mod access;
mod access_files;
pub(crate) mod access_matrix;
mod client_logins;
mod key_permissions;
mod regrants;
#[cfg(feature = "slow")]
mod root_password;
mod tokens;
mod v2_and_v3;
#[cfg(feature = "slow")]
mod v2_bypass;
mod web_pages;

e2e::scripts!(V3: jwt, permissions, users);
e2e::scripts!(V3, ours only: revocation);

use methods::Method;
use serde_json::Value;

/// Returns the name of a method and a well-formed request for it that concerns the key `k`.
fn sample(method: &Method) -> (&'static str, &'static str) {
    let request = match method.name {
        "Range" | "RangeStream" | "Put" | "DeleteRange" | "Unlock" => r#"{"key":`k`}"#,
        "History" | "Decode" => r#"{"key":`k`}"#,
        "Find" => r#"{"with_values":true}"#,
        "Space" => r#"{"prefix":`k`}"#,
        // Past values are open to all while auth is off, as for a watch from an old revision.
        "Events" => r#"{"after":-1}"#,
        "Search" => r#"{"key":`k`,"text":`k`}"#,
        "Txn" => r#"{"success":[{"request_put":{"key":`k`}}]}"#,
        "Watch" => r#"{"create_request":{"key":`k`}}"#,
        "Lock" | "Campaign" => r#"{"name":`k`,"lease":1}"#,
        "Leader" | "Observe" => r#"{"name":`e`}"#,
        "Proclaim" | "Resign" => r#"{"leader":{"key":`k`,"rev":1}}"#,
        _ => "{}",
    };
    (method.gateway_paths.first().unwrap_or(&method.name), request)
}

/// Returns the text of an error or of a refused watcher, without its prefixes.
pub(crate) fn refusal(response: &Value) -> Option<&str> {
    let text = response["message"].as_str().or(response["cancel_reason"].as_str())?;
    text.rsplit(": ").next()
}
