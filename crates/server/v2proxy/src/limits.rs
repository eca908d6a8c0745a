//! Limits of the proxy, each with its unit, its reason and what happens above it.

use std::time::Duration;

/// Limit for idle connections to one member, as in etcd; further connections are closed after their
/// request.
pub const KEPT_CONNECTIONS_MAX: usize = 128;
/// Idle time after which a connection is not reused; members close idle connections when there are
/// too many.
pub const KEPT_IDLE_MAX: Duration = Duration::from_secs(60);
/// Size of a request body in bytes; it is kept in memory, so that it can be sent again. Members
/// refuse forms above 10 MiB with their own error message, so this limit is higher; larger bodies
/// are refused with status 413.
pub const BODY_BYTES_MAX: usize = 16 << 20;
/// Size in bytes up to which a request body does not count towards the memory limit; it is far
/// above the size of usual v2 values.
pub const BODY_SMALL_BYTES: usize = 16 << 10;
/// Total size of larger request bodies in memory for all clients, in KiB; further bodies wait.
pub const BODY_ROOM_KIB: usize = 256 << 10;
/// Timeout for receiving a request body; then the request fails with status 500.
pub const BODY_TIMEOUT: Duration = Duration::from_secs(300);
/// Timeout for receiving the headers of a request, from its first byte; then the connection is
/// closed.
pub const HEAD_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for requesting the member list from one peer URL; then the next peer URL is tried.
pub const MEMBERS_TIMEOUT: Duration = Duration::from_secs(3);
/// How long the first clients wait until the members are known; then they get an error.
pub const FIRST_LOOK_TIMEOUT: Duration = Duration::from_secs(5);
/// If the member list's refresh interval is at least this long, a failed refresh is retried before
/// the interval has passed (as in etcd).
pub const LONG_INTERVAL: Duration = Duration::from_secs(30);
/// Time after which a failed refresh of the member list is retried if the refresh interval is long.
pub const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// Timeout for requests in progress when the proxy stops.
pub const STOP_GRACE: Duration = Duration::from_secs(1);
/// Number of concurrent requests on one HTTP/2 connection; further ones wait in the client.
const STREAMS_MAX: u32 = 200;
/// Unread bytes on one HTTP/2 connection; then the client must wait.
const WINDOW_BYTES: u32 = 1 << 20;

/// Returns the limits of a client connection. gRPC's rules for pings do not apply.
pub(crate) fn of_connection() -> httpserver::Limits {
    httpserver::Limits {
        start_timeout: HEAD_TIMEOUT,
        streams: STREAMS_MAX,
        stream_window_bytes: WINDOW_BYTES,
        connection_window_bytes: WINDOW_BYTES,
        may_grow_window: |_| false,
        limits_pings: false,
        ping_interval: Duration::MAX,
        ..httpserver::Limits::default()
    }
}
