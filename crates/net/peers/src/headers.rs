//! Creates the headers of raft requests, and checks those of received ones.
//!
//! Source: internals/peer-protocol.md.

use http::{HeaderMap, HeaderName, HeaderValue, StatusCode};
use membership::{Etch, Release};
use types::{ClusterId, NodeId};

use crate::api::Options;

pub(crate) const SERVER_FROM: HeaderName = HeaderName::from_static("x-server-from");
pub(crate) const SERVER_VERSION: HeaderName = HeaderName::from_static("x-server-version");
/// Only etch sends this header, with its version and features; see [`Etch`].
pub(crate) const ETCH_VERSION: HeaderName = HeaderName::from_static("x-etch-version");
/// A request for a `msgapp` stream sets this header to [`READ_INDEX`] if it accepts read indexes on
/// that stream.
pub(crate) const ETCH_ACCEPTS: HeaderName = HeaderName::from_static("x-etch-accepts");
pub(crate) const READ_INDEX: &str = "read-index";
pub(crate) const MIN_CLUSTER_VERSION: HeaderName = HeaderName::from_static("x-min-cluster-version");
pub(crate) const CLUSTER_ID: HeaderName = HeaderName::from_static("x-etcd-cluster-id");
/// Has [`Options::fingerprint`], if the sender has one.
const ETCH_FINGERPRINT: HeaderName = HeaderName::from_static("x-etch-fingerprint");
/// A request for a stream has the sender's encoded [`proto::history::Claim`] in this header.
pub(crate) const ETCH_HISTORY: HeaderName = HeaderName::from_static("x-etch-history");
pub(crate) const PEER_URLS: HeaderName = HeaderName::from_static("x-peerurls");
pub(crate) const RAFT_TO: HeaderName = HeaderName::from_static("x-raft-to");

pub(crate) const INCOMPATIBLE_VERSION: &str = "incompatible version";
pub(crate) const CLUSTER_ID_MISMATCH: &str = "cluster ID mismatch";

/// Value of the `X-Min-Cluster-Version` header, which is the same in every release since 3.0.
const LOCAL_MIN_CLUSTER_VERSION: &str = "3.0.0";
const VERSION_WHEN_ABSENT: &str = "2.0.0";

/// Converts a configured string to a header value, which is empty if the string is not valid there.
pub(crate) fn value(text: &str) -> HeaderValue {
    HeaderValue::from_str(text).unwrap_or(HeaderValue::from_static(""))
}

/// Returns the headers of a raft request.
pub(crate) fn request_headers(options: &Options) -> HeaderMap {
    let mut headers = HeaderMap::new();
    headers.insert(SERVER_FROM, value(&options.local_id.to_string()));
    name_release(options, &mut headers);
    headers.insert(MIN_CLUSTER_VERSION, HeaderValue::from_static(LOCAL_MIN_CLUSTER_VERSION));
    headers.insert(CLUSTER_ID, value(&options.cluster_id.to_string()));
    if let Some(fingerprint) = options.fingerprint {
        headers.insert(ETCH_FINGERPRINT, HeaderValue::from(fingerprint));
    }
    headers.insert(PEER_URLS, value(&options.local_peer_urls.join(",")));
    headers
}

/// Returns the head of a request or response: the lines of `start`, and then `headers` with their
/// names in Go's spelling.
pub(crate) fn head(start: &str, headers: &HeaderMap) -> Vec<u8> {
    let mut head = start.as_bytes().to_vec();
    for (name, value) in headers {
        // Go capitalises the first letter of the name, and each letter after a hyphen.
        let mut previous = b'-';
        for byte in name.as_str().bytes() {
            head.push(if previous == b'-' { byte.to_ascii_uppercase() } else { byte });
            previous = byte;
        }

        head.extend_from_slice(b": ");
        head.extend_from_slice(value.as_bytes());
        head.extend_from_slice(b"\r\n");
    }
    head.extend_from_slice(b"\r\n");
    head
}

/// Adds the headers that identify this member's release.
pub(crate) fn name_release(options: &Options, headers: &mut HeaderMap) {
    headers.insert(SERVER_VERSION, value(&options.version));
    headers.insert(ETCH_VERSION, value(&Etch::this(options.archives).to_string()));
}

/// Returns the release that a peer names in a request or in its response to a stream request.
pub(crate) fn release(headers: &HeaderMap) -> Option<Release> {
    if headers.contains_key(ETCH_VERSION) {
        return Some(Release::Etch(Etch::parse(&text(headers, &ETCH_VERSION))));
    }
    Release::parse_go(&text(headers, &SERVER_VERSION))
}

/// Returns whether a response with status 403 means that the sender of the request was removed from
/// the cluster. The same status with "mismatch" in the text means that the request went to the
/// wrong member.
pub(crate) fn tells_of_removal(status: StatusCode, text: &str) -> bool {
    status == StatusCode::FORBIDDEN && !text.contains("mismatch")
}

/// Returns the text of a header; empty when it is missing or not text, like Go's `Header.Get`.
pub(crate) fn text(headers: &HeaderMap, name: &HeaderName) -> String {
    headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default().to_owned()
}

/// Parses a member ID in a header or path, which is hexadecimal.
pub(crate) fn parse_id(text: &str) -> Option<NodeId> {
    // `from_str_radix` accepts a sign, Go does not.
    if !text.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return None;
    }
    u64::from_str_radix(text, 16).ok().map(NodeId)
}

/// The first two numbers of a version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct MajorMinor(u64, u64);

impl MajorMinor {
    /// Parses `MAJOR.MINOR.PATCH`, and ignores a pre-release or build suffix.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let release = text.split(['-', '+']).next().unwrap_or_default();
        let (major, rest) = release.split_once('.')?;
        let (minor, patch) = rest.split_once('.')?;

        // The patch number is not used, but it must be the last part, and a number.
        let _patch: u64 = patch.parse().ok()?;
        Some(Self(major.parse().ok()?, minor.parse().ok()?))
    }

    fn of_header(headers: &HeaderMap, name: &HeaderName) -> Option<Self> {
        let text = text(headers, name);
        Self::parse(if text.is_empty() { VERSION_WHEN_ABSENT } else { &text })
    }

    /// Returns whether a peer of this version supports streams. A version older than `local` must
    /// be in etcd's own table.
    pub(crate) fn supports_streams(self, local: Self) -> bool {
        let listed = matches!(self, Self(2, 1..=3) | Self(3, 0..=7));
        self >= local || listed
    }
}

/// Returns the version of the responding member.
pub(crate) fn peer_version(headers: &HeaderMap) -> Option<MajorMinor> {
    MajorMinor::of_header(headers, &SERVER_VERSION)
}

/// Checks the version and cluster of a request, in etcd's order. The error is the body of the
/// response with status 412.
pub(crate) fn check_compatible(
    headers: &HeaderMap,
    local_version: &str,
    cluster_id: ClusterId,
) -> Result<(), &'static str> {
    let local = MajorMinor::parse(local_version).ok_or(INCOMPATIBLE_VERSION)?;

    // Go etcd panics if `X-Server-Version` or `X-Min-Cluster-Version` is not a version; here such a
    // request only counts as incompatible.
    let server = MajorMinor::of_header(headers, &SERVER_VERSION).ok_or(INCOMPATIBLE_VERSION)?;
    let min = MajorMinor::of_header(headers, &MIN_CLUSTER_VERSION).ok_or(INCOMPATIBLE_VERSION)?;
    if server < MajorMinor(3, 0) || min > local {
        return Err(INCOMPATIBLE_VERSION);
    }

    if text(headers, &CLUSTER_ID) != cluster_id.to_string() {
        return Err(CLUSTER_ID_MISMATCH);
    }
    Ok(())
}

/// Checks that a request does not come from a member that was restored from another snapshot.
pub(crate) fn check_fingerprint(
    headers: &HeaderMap,
    local: Option<u64>,
) -> Result<(), &'static str> {
    match (headers.get(ETCH_FINGERPRINT), local) {
        (Some(theirs), Some(ours)) if theirs != HeaderValue::from(ours) => Err(CLUSTER_ID_MISMATCH),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_version_needs_exactly_three_numbers() {
        for (text, parsed) in [
            ("3.5.1", Some(MajorMinor(3, 5))),
            ("3.6.0-alpha.0+git", Some(MajorMinor(3, 6))),
            ("3.5", None),
            ("3.5.1.1", None),
            ("+3.5.1", None),
            ("", None),
        ] {
            assert_eq!(MajorMinor::parse(text), parsed, "{text:?}");
        }
        let local = MajorMinor(3, 5);
        for (version, supported) in [((2, 0), false), ((2, 3), true), ((3, 9), true)] {
            assert_eq!(MajorMinor(version.0, version.1).supports_streams(local), supported);
        }
    }

    #[test]
    fn incompatible_versions_and_cluster_ids_are_refused() {
        let check = |server: &str, min: &str, cluster: &str| {
            let mut headers = HeaderMap::new();
            for (name, text) in
                [(SERVER_VERSION, server), (MIN_CLUSTER_VERSION, min), (CLUSTER_ID, cluster)]
            {
                if !text.is_empty() {
                    headers.insert(name, value(text));
                }
            }
            check_compatible(&headers, "3.5.12", ClusterId(0xabc))
        };
        assert_eq!(check("3.5.1", "3.0.0", "abc"), Ok(()));
        assert_eq!(check("3.7.1", "3.0.0", "abc"), Ok(()));
        assert_eq!(check("3.4.23", "", "abc"), Ok(()));
        assert_eq!(check("", "3.0.0", "abc"), Err(INCOMPATIBLE_VERSION));
        assert_eq!(check("2.3.8", "2.1.0", "abc"), Err(INCOMPATIBLE_VERSION));
        assert_eq!(check("3.6.0", "3.6.0", "abc"), Err(INCOMPATIBLE_VERSION));
        assert_eq!(check("x", "3.0.0", "abc"), Err(INCOMPATIBLE_VERSION));
        assert_eq!(check("3.5.1", "3.0.0", "abd"), Err(CLUSTER_ID_MISMATCH));
        assert_eq!(check("3.5.1", "3.0.0", ""), Err(CLUSTER_ID_MISMATCH));
    }

    #[test]
    fn member_ids_are_parsed_as_hexadecimal() {
        assert_eq!(parse_id("8e9e05c52164694d"), Some(NodeId(0x8e9e_05c5_2164_694d)));
        assert_eq!(parse_id("FF"), Some(NodeId(0xff)));
        for bad in ["", "+1", "xyz", "11111111111111111"] {
            assert_eq!(parse_id(bad), None, "{bad:?}");
        }
    }
}
