//! Parses a request for `/v2/keys` and checks its parameters in etcd's order.

use std::num::ParseIntError;

use ::http::Method;
use proto::v2_request::V2Request;
use types::{V2Code, V2Error};
use v2store::path;

use super::form::Form;

const NANOS_PER_SECOND: i64 = 1_000_000_000;

/// A valid request for a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct KeysRequest {
    /// The request as it is written to the log, but without a request ID.
    pub(crate) request: V2Request,
    /// Whether the reply to a successful write contains only the action.
    pub(super) no_value_on_success: bool,
}

/// Parses a request for a key that arrived at `now_unix_ns`, and checks its parameters. The key is
/// the part of the path after `/v2/keys`.
///
/// # Errors
/// The error of the first check that fails. Its index is 0.
pub(crate) fn parse(
    method: &Method,
    key: &str,
    form: &Form,
    now_unix_ns: i64,
) -> Result<KeysRequest, V2Error> {
    // A client sees only the first error, so the checks must keep etcd's order.
    let prev_index = index(form, "prevIndex")?;
    let since = index(form, "waitIndex")?;
    let recursive = flag(form, "recursive")?;
    let sorted = flag(form, "sorted")?;
    let wait = flag(form, "wait")?;
    let dir = flag(form, "dir")?;
    let quorum = flag(form, "quorum")?;
    let stream = flag(form, "stream")?;
    if wait && *method != Method::GET {
        let cause = "\"wait\" can only be used with GET requests";
        return Err(invalid(V2Code::InvalidField, cause));
    }

    // In a `V2Request`, an empty `prev_value` means that nothing is compared.
    let prev_value = form.value("prevValue").unwrap_or_default();
    if form.value("prevValue") == Some("") {
        return Err(invalid(V2Code::PrevValueRequired, "\"prevValue\" cannot be empty"));
    }

    let no_value_on_success = flag(form, "noValueOnSuccess")?;
    let ttl = ttl(form)?;
    let prev_exist = tri_state(form, "prevExist")?;
    let refresh = tri_state(form, "refresh")?;
    let value = form.value("value").unwrap_or_default();
    check_refresh(refresh, value, ttl)?;

    let request = V2Request {
        method: method.as_str().to_owned(),
        path: path::into_clean(format!("{}{key}", path::KEYS)),
        val: value.to_owned(),
        dir,
        prev_value: prev_value.to_owned(),
        prev_index,
        prev_exist,
        expiration: ttl.map_or(0, |ttl| expiration(now_unix_ns, ttl)),
        wait,
        since,
        recursive,
        sorted,
        quorum,
        stream,
        refresh,
        ..V2Request::default()
    };
    Ok(KeysRequest { request, no_value_on_success })
}

/// A refresh only renews the TTL of a key, so it needs a TTL and must have no value.
fn check_refresh(refresh: Option<bool>, value: &str, ttl: Option<u64>) -> Result<(), V2Error> {
    if refresh != Some(true) {
        return Ok(());
    }
    if !value.is_empty() {
        return Err(invalid(V2Code::RefreshValue, "A value was provided on a refresh"));
    }
    if ttl.is_none() {
        return Err(invalid(V2Code::RefreshTtlRequired, "No TTL value set"));
    }
    Ok(())
}

/// Parses an index parameter whose default is 0.
fn index(form: &Form, name: &str) -> Result<u64, V2Error> {
    let Some(text) = form.value(name) else { return Ok(0) };
    decimal(text).map_err(|_| invalid_value(V2Code::IndexNotNumber, name))
}

/// Parses the TTL in seconds. An empty parameter counts as absent.
fn ttl(form: &Form) -> Result<Option<u64>, V2Error> {
    match form.value("ttl") {
        None | Some("") => Ok(None),
        Some(text) => {
            let ttl = decimal(text).map_err(|_| invalid_value(V2Code::TtlNotNumber, "ttl"))?;
            Ok(Some(ttl))
        }
    }
}

/// Returns the time at which a key with this TTL in seconds expires. Times that do not fit into
/// 64-bit nanoseconds wrap around, as in Go. If the result is before the year 2000, the v2 store
/// treats it as no expiration.
fn expiration(now_unix_ns: i64, ttl: u64) -> i64 {
    now_unix_ns.wrapping_add(ttl.cast_signed().wrapping_mul(NANOS_PER_SECOND))
}

/// Parses a boolean parameter whose default is false.
fn flag(form: &Form, name: &str) -> Result<bool, V2Error> {
    let Some(text) = form.value(name) else { return Ok(false) };
    boolean(text).ok_or_else(|| invalid_value(V2Code::InvalidField, name))
}

/// Parses a boolean parameter that may be absent. In etcd's error message for such a parameter, its
/// name is not in quotes.
fn tri_state(form: &Form, name: &str) -> Result<Option<bool>, V2Error> {
    let Some(text) = form.value(name) else { return Ok(None) };
    let cause = || invalid(V2Code::InvalidField, format!("invalid value for {name}"));
    boolean(text).map(Some).ok_or_else(cause)
}

/// Parses a number like Go's `strconv.ParseUint`, which accepts no plus sign, unlike Rust's parser.
fn decimal(text: &str) -> Result<u64, ParseIntError> {
    // A `ParseIntError` has no constructor, but an empty string yields one.
    let digits = if text.starts_with('+') { "" } else { text };
    digits.parse()
}

/// Parses a boolean like Go's `strconv.ParseBool`.
fn boolean(text: &str) -> Option<bool> {
    match text {
        "1" | "t" | "T" | "true" | "TRUE" | "True" => Some(true),
        "0" | "f" | "F" | "false" | "FALSE" | "False" => Some(false),
        _ => None,
    }
}

fn invalid_value(code: V2Code, name: &str) -> V2Error {
    invalid(code, format!("invalid value for \"{name}\""))
}

fn invalid(code: V2Code, cause: impl Into<String>) -> V2Error {
    V2Error::new(code, cause, 0)
}

#[cfg(test)]
mod tests;
