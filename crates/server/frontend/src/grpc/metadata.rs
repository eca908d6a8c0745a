//! Reads the metadata of a gRPC call.

use ::http::{HeaderMap, HeaderValue};
use api::{Caller, Method, Shape};
use bytes::Bytes;
use types::EtcdError;

use super::stats::CallStats;

/// Adds all metadata to what is known about the client, and returns the client's API version.
pub(super) fn read_all<'a>(caller: &mut Caller, headers: &'a HeaderMap) -> Option<&'a HeaderValue> {
    let mut version = None;
    for (name, value) in headers {
        match name.as_str() {
            "client-api-version" => version = version.or(Some(value)),
            name => read(caller, name, value),
        }
    }
    version
}

/// Adds one item of metadata to what is known about the client. The first of several tokens counts.
pub(crate) fn read(caller: &mut Caller, name: &str, value: &HeaderValue) {
    let copy = || Bytes::copy_from_slice(value.as_bytes());
    match name {
        "token" if caller.token.is_none() => caller.token = Some(copy()),
        "authorization" if caller.authorization.is_none() => caller.authorization = Some(copy()),
        "etch-cause" => caller.is_revert = value == "revert",
        "hasleader" => caller.needs_leader = value == "true",
        // The certificate is that of a JSON gateway, not that of the gateway's client.
        "grpcgateway-accept" => caller.certificate_names = None,
        _ => {}
    }
}

/// Counts a call by the API version of its client.
pub(super) fn count_version(
    stats: &CallStats,
    method: &Method,
    version: Option<&HeaderValue>,
) -> Result<(), EtcdError> {
    let version = match version {
        None => "unknown",
        Some(value) => {
            std::str::from_utf8(value.as_bytes()).map_err(|_| EtcdError::InvalidClientAPIVersion)?
        }
    };

    let kind = if method.shape() == Shape::Unary { "unary" } else { "stream" };
    stats.version(kind, version);
    Ok(())
}

/// Whether the client knows the error codes of etcd 3.6 and later. A client that does not name its
/// version counts as older than 3.6.
pub(super) fn knows_3_6(version: Option<&HeaderValue>) -> bool {
    let Some(version) = version.and_then(|value| value.to_str().ok()) else { return false };
    let mut parts = version.split('.').map(str::parse::<u32>);
    match (parts.next(), parts.next()) {
        (Some(Ok(major)), Some(Ok(minor))) => (major, minor) >= (3, 6),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_or_invalid_client_version_counts_as_older_than_3_6() {
        let cases = [
            (None, false),
            (Some("3.4"), false),
            (Some("3.5"), false),
            (Some("3.6"), true),
            (Some("3.10"), true),
            (Some("4.0"), true),
            (Some("3"), false),
            (Some("new"), false),
        ];
        for (version, expected) in cases {
            let mut headers = HeaderMap::new();
            if let Some(version) = version {
                headers.insert("client-api-version", version.parse().unwrap());
            }
            assert_eq!(
                knows_3_6(read_all(&mut Caller::default(), &headers)),
                expected,
                "{version:?}"
            );
        }
    }
}
