//! Error messages of grpc-go 1.82, the gRPC library of etcd 3.7.1, and messages of etcd's own
//! services that are not in the error table.

use std::fmt::Display;

/// Error text if the JSON gateway has too many open calls; gRPC code `RESOURCE_EXHAUSTED`.
pub const TOO_MANY_GATEWAY_CALLS: &str =
    "the gateway has as many open calls as --max-concurrent-streams allows";

/// Error text if `RangeStream` was called with a sort order other than ascending keys; gRPC code
/// `UNIMPLEMENTED`.
pub const RANGE_STREAM_SORT: &str = "RangeStream does not support custom sort orders";
/// Error text if `RangeStream` was called with limits for revisions; gRPC code `UNIMPLEMENTED`.
pub const RANGE_STREAM_FILTERS: &str = "RangeStream does not support revision filters";
/// Error text if `grpc.health.v1.Health` was called with an unknown service name; gRPC code
/// `NOT_FOUND`.
pub const UNKNOWN_SERVICE_HEALTH: &str = "unknown service";
/// Error text if the client's timeout has passed; gRPC code `DEADLINE_EXCEEDED`.
pub const DEADLINE_EXCEEDED: &str = "context deadline exceeded";
/// Error text if the client ended the request without a message. The gRPC code is `UNKNOWN` up to
/// grpc-go 1.76, and `INTERNAL` in later versions.
pub const NO_MESSAGE: &str = "EOF";
/// Error text if the client ended the request in the middle of a message; gRPC code `UNKNOWN`.
pub const CUT_MESSAGE: &str = "unexpected EOF";
/// Error text if a message is marked as compressed, but no header names the encoding; gRPC code
/// `INTERNAL`.
pub const COMPRESSED_WITHOUT_ENCODING: &str =
    "grpc: compressed flag set with identity or empty encoding";

/// Error text if the path does not consist of service and method; gRPC code `UNIMPLEMENTED`.
#[must_use]
pub fn malformed_method(path: &str) -> String {
    format!("malformed method name: {path:?}")
}

/// Error text if the service is unknown; gRPC code `UNIMPLEMENTED`.
#[must_use]
pub fn unknown_service(service: &str) -> String {
    format!("unknown service {service}")
}

/// Error text if the service does not have this method; gRPC code `UNIMPLEMENTED`.
#[must_use]
pub fn unknown_method(service: &str, method: &str) -> String {
    format!("unknown method {method} for service {service}")
}

/// Error text if the content type starts with gRPC's but is not a valid gRPC content type; gRPC
/// code `INVALID_ARGUMENT`, HTTP status 415.
#[must_use]
pub fn bad_content_type(content_type: &str) -> String {
    format!("invalid gRPC request content-type {content_type:?}")
}

/// Error text if the request method is not POST; gRPC code `INTERNAL`, HTTP status 405.
#[must_use]
pub fn not_post(method: &str) -> String {
    format!("Received a HEADERS frame with :method {method:?} which should be POST")
}

/// Error text if the `grpc-timeout` header is invalid; gRPC code `INTERNAL`, HTTP status 400.
#[must_use]
pub fn bad_timeout(reason: impl Display) -> String {
    format!("malformed grpc-timeout: {reason}")
}

/// Error text if a message exceeds the size limit; gRPC code `RESOURCE_EXHAUSTED`.
#[must_use]
pub fn too_large(length: usize, limit: usize) -> String {
    format!("grpc: received message larger than max ({length} vs. {limit})")
}

/// Error text if a message exceeds the size limit after decompression; gRPC code
/// `RESOURCE_EXHAUSTED`.
#[must_use]
pub fn too_large_decompressed(limit: usize) -> String {
    format!("grpc: received message after decompression larger than max {limit}")
}

/// Error text if a message is compressed with an unknown encoding; gRPC code `UNIMPLEMENTED`.
#[must_use]
pub fn no_decompressor(encoding: &str) -> String {
    format!("grpc: Decompressor is not installed for grpc-encoding {encoding:?}")
}

/// Error text if a message cannot be decompressed; gRPC code `INTERNAL`.
#[must_use]
pub fn bad_compression(reason: impl Display) -> String {
    format!("grpc: failed to decompress the message: {reason}")
}

/// Error text if the first byte of a message is neither 0 nor 1; gRPC code `INTERNAL`.
#[must_use]
pub fn bad_payload_format(flag: u8) -> String {
    format!("grpc: received unexpected payload format {flag}")
}

/// Error text if the request of a unary call cannot be decoded; gRPC code `INTERNAL`.
pub const BAD_MESSAGE: &str =
    "grpc: error unmarshalling request: proto: cannot parse invalid wire-format data";
/// Error text if a snapshot or a change of members is refused because of v2 auth; gRPC code
/// `PERMISSION_DENIED`.
pub const NEEDS_V2_ROOT: &str = "etcdserver: permission denied: v2 auth is on, and snapshots and \
    members hold the v2 keys; name a v2 user with role root, as etch's etcdctl does with --user; \
    if v3 auth is on too, that user needs role root and the same password in both APIs";
/// Error text if v2 keys are requested on a listener that does not serve the v2 API.
pub const V2_IS_OFF: &str = "etch: the v2 API is off; see --enable-v2";
/// Error text if the console is used at an address where it requires auth, but auth is disabled.
pub const NEEDS_LOGIN: &str = "etch: at this address the console needs auth; its page says why, \
    and etcdctl console works without";
