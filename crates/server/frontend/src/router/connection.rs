//! Sets up one client connection: its resource shares, its pings and its flow-control windows.

use std::pin::pin;
use std::time::Duration;

use httpserver::{ConnectionSlot, Limits};
use shares::{Client, Resource};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::watch;

use super::{Router, Scope};

/// Like [`httpserver::serve_connection`], but enforces the client's resource shares.
pub async fn serve_connection(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    router: Router,
    mut limits: Limits,
    slot: ConnectionSlot,
    stop: watch::Receiver<bool>,
) {
    let shares = router.handle.shares();
    let client = shares.connect(router.remote);
    client.set_user(router.caller().author(None).name);
    if let Some(socket) = router.socket {
        client.track_unsent(move || platform::unsent_bytes(socket));
    }

    if !uses_pings(&router) {
        limits.limits_pings = false;
        limits.ping_interval = Duration::MAX;
    }
    set_windows(&mut limits, &client, shares.limit(Resource::RequestMemory).queue_bytes);

    client.serve(pin!(httpserver::serve_connection(stream, router, limits, slot, stop))).await;
}

/// Whether to send pings and to limit the client's pings. Go's etcd does both only where grpc-go
/// serves the connection itself: on a gRPC-only port, or without TLS on a port with all APIs.
/// Elsewhere, TCP's keepalive finds a lost client.
fn uses_pings(router: &Router) -> bool {
    router.scope == Scope::Grpc || (router.scope == Scope::All && router.security.is_plain())
}

/// Sizes the HTTP/2 flow-control windows. While a request waits for memory, its client can send up
/// to one stream window of the body. All waiting requests together may buffer `queue_bytes`.
fn set_windows(limits: &mut Limits, client: &Client, queue_bytes: usize) {
    let window = |bytes| u32::try_from(bytes).expect("the queue has less than 1 GiB");

    // About a thousand requests with the initial window fit into the queue.
    let initial_bytes = (queue_bytes >> 10).clamp(32 << 10, 128 << 10);
    client.try_set_window(initial_bytes);
    limits.stream_window_bytes = window(initial_bytes);

    // A distant client needs a larger window for its throughput. The window may grow until only
    // about 128 requests with that window fit into the queue.
    limits.stream_window_max_bytes = window((queue_bytes >> 7).clamp(256 << 10, 2 << 20));
    limits.may_grow_window =
        |bytes| Client::current().is_some_and(|client| client.try_set_window(bytes as usize));

    // Waiting requests must leave enough of the connection's window for the requests being read.
    limits.connection_window_bytes += 2 * window(queue_bytes);
}
