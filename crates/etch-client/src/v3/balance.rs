//! Chooses the member for each request: round-robin, with recently failed members last.
//!
//! Source:     Go's client, which also uses its endpoints round-robin.

mod liveness;
mod pool;

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use http::Uri;
use hyper_util::rt::TokioIo;
use tonic::transport::{Channel, Endpoint as Target};

use super::config::Config;
use super::error::Error;
use super::health::Health;
use super::login::PendingLogin;
use crate::connect::{Dialer, Tls};
use crate::debug::debug_only;
use crate::endpoint::Endpoint;
use liveness::{Activity, Monitored, Pings};
pub use pool::StreamSlot;
use pool::{Pool, StreamLimit};

/// How long a failed member stays at the end of the order.
const FAILURE_BACKOFF: Duration = Duration::from_secs(10);

/// Shortest keepalive time, as in Go's client. Go's servers close a connection if the client pings more often than
/// every 5 seconds.
const KEEP_ALIVE_TIME_MIN: Duration = Duration::from_secs(10);

/// Disables hyper's ping timeout in favour of [`Monitored`].
const NEVER: Duration = Duration::from_secs(100 * 365 * 86_400);

/// How much a member may send on one stream before the application reads it.
const STREAM_WINDOW_MAX_BYTES: u32 = 1 << 20;
/// The largest window that HTTP/2 allows.
const WINDOW_MAX_BYTES: u32 = u32::MAX >> 1;
/// The most streams on one connection of the stream pool. Unread streams must not exhaust the
/// connection's flow-control window. This many streams cannot exhaust it, even though the HTTP/2
/// library charges each small frame 256 bytes against half of that window.
const CONNECTION_STREAMS_MAX: usize = 64;

/// A member and the connections to it.
pub struct Member {
    /// The endpoint as the user wrote it.
    pub(super) name: String,
    /// The connection for calls, opened lazily.
    pub channel: Channel,
    /// Counts the renewal streams on `channel`.
    renewals_on_channel: Mutex<Arc<Channel>>,
    /// The connections for further renewals, and for overdue ones.
    renewal_pool: Pool,
    /// The connections for other streams.
    stream_pool: Pool,
    stream_limit: Arc<StreamLimit>,
    dial_timeout: Duration,
    /// Creates a lazy connection with this flow-control window.
    new_channel: Box<dyn Fn(u32, Activity) -> Channel + Send + Sync>,
    /// The activity of `channel`.
    pub(super) activity: Activity,
    pub(super) login: PendingLogin,
    pub(super) health: Health,
    failed_at: Mutex<Option<Instant>>,
}

debug_only!(Member, |it| { endpoint: it.name });

impl Member {
    /// Records how a request went. A member that has failed is tried last for a while.
    pub fn set_healthy(&self, is_healthy: bool) {
        *self.failed_at.lock().unwrap_or_else(PoisonError::into_inner) =
            (!is_healthy).then(Instant::now);
        if !is_healthy {
            self.health.forget();
        }
    }

    /// Returns room for a stream that may stay open and unread without delaying anything else.
    pub async fn stream_slot(&self) -> StreamSlot {
        let first_stream = self.stream_limit.learn(self.dial_timeout).await;

        let streams_max = self.stream_limit.get().min(CONNECTION_STREAMS_MAX);
        let connect = |activity| self.connect_for_streams(activity);
        let mut slot = self.stream_pool.take(streams_max, None, connect);
        slot.first_stream = first_stream;
        slot
    }

    /// Returns room for a stream of lease renewals, which must not wait behind the events of watches.
    pub async fn renewal_slot(&self) -> StreamSlot {
        let first_stream = self.stream_limit.learn(self.dial_timeout).await;

        // The connection for calls is usually open already. Half of it stays free for calls.
        let on_channel = self.renewals_on_channel.lock().unwrap_or_else(PoisonError::into_inner);
        let slot = StreamSlot::on(&on_channel, self.stream_limit.get() / 2);
        let mut slot = slot.unwrap_or_else(|| self.pooled_renewal_slot(None));
        slot.first_stream = first_stream;
        slot
    }

    /// Returns room on a connection that carries only renewals. To avoid the connection on which a
    /// renewal is stuck, pass the time at which that renewal was sent as `newer_than`.
    pub(super) fn pooled_renewal_slot(&self, newer_than: Option<Instant>) -> StreamSlot {
        let connect = |activity| self.connect_for_streams(activity);
        self.renewal_pool.take(self.stream_limit.get(), newer_than, connect)
    }

    /// The number of open watches, snapshots and searches.
    pub(super) fn stream_count(&self) -> usize {
        self.stream_pool.stream_count()
    }

    fn connect_for_streams(&self, activity: Activity) -> Channel {
        (self.new_channel)(WINDOW_MAX_BYTES, activity)
    }

    fn has_failed_recently(&self) -> bool {
        let failed_at = *self.failed_at.lock().unwrap_or_else(PoisonError::into_inner);
        failed_at.is_some_and(|time| time.elapsed() < FAILURE_BACKOFF)
    }
}

/// All members that the client can ask.
pub(super) struct Members {
    all: Vec<Arc<Member>>,
    next: AtomicUsize,
}

impl Members {
    fn of(all: Vec<Arc<Member>>) -> Self {
        Self { all, next: AtomicUsize::new(0) }
    }

    /// Creates the members. Connections are opened later, when they are needed.
    pub(super) fn new(config: &Config, tls: Tls) -> Result<Self, Error> {
        if config.endpoints.is_empty() {
            return Err(Error::NoEndpoints);
        }

        let dialer = Arc::new(Dialer {
            timeout: config.dial_timeout,
            http_proxy: config.http_proxy.clone(),
            tls,
            is_http2: true,
        });
        let members = config.endpoints.iter().map(|name| member(name, config, &dialer));
        Ok(Self::of(members.collect::<Result<_, _>>()?))
    }

    /// Returns a list that contains only the member with this name. The member keeps its
    /// connection.
    pub(super) fn only(&self, name: &str) -> Self {
        Self::of(self.all.iter().filter(|member| member.name == name).cloned().collect())
    }

    pub(super) fn names(&self) -> Vec<String> {
        self.all.iter().map(|member| member.name.clone()).collect()
    }

    /// Returns all members, in the order in which they should be tried.
    pub(super) fn in_turn(&self) -> Vec<Arc<Member>> {
        if self.all.is_empty() {
            return Vec::new();
        }

        let first = self.next.fetch_add(1, Ordering::Relaxed) % self.all.len();
        let (before_first, from_first) = self.all.split_at(first);
        let rotated = from_first.iter().chain(before_first);

        let (failed, healthy): (Vec<_>, Vec<_>) =
            rotated.cloned().partition(|member| member.has_failed_recently());
        [healthy, failed].concat()
    }

    pub(super) fn all(&self) -> &[Arc<Member>] {
        &self.all
    }
}

/// Returns the URL for an endpoint, which may have been given without a scheme.
pub(super) fn url(name: &str, is_tls_default: bool) -> String {
    let url = gourl::Url::split(name.trim());
    match url.scheme() {
        Some(scheme @ ("unix" | "unixs")) => format!("{scheme}://{}", url.rest),
        None if is_tls_default => format!("https://{}", url.rest),
        _ => name.to_owned(),
    }
}

/// Creates the member for one endpoint, without connecting to it.
fn member(name: &str, config: &Config, dialer: &Arc<Dialer>) -> Result<Arc<Member>, Error> {
    let is_tls_default = config.is_tls_default || dialer.tls.is_configured();
    let endpoint = Endpoint::parse(&url(name, is_tls_default))?;
    dialer.check(std::slice::from_ref(&endpoint)).map_err(Error::Tls)?;
    let invalid = || crate::EndpointError::Host(name.to_owned());
    let uri = endpoint.uri("/").map_err(|_| invalid())?;

    // tonic always sees an http URL. TLS is added by the dialer, which v2 shares, so that both APIs
    // trust the same servers.
    let origin =
        Uri::builder().scheme("http").authority(endpoint.host_header()).path_and_query("/");
    let origin = origin.build().map_err(|_| invalid())?;

    let pings = Pings {
        interval: config.keep_alive_time.clamp(KEEP_ALIVE_TIME_MIN, NEVER),
        timeout: config.keep_alive_timeout.min(NEVER),
    };
    let target = Target::from(origin)
        .http2_keep_alive_interval(pings.interval)
        .keep_alive_timeout(NEVER)
        .initial_stream_window_size(STREAM_WINDOW_MAX_BYTES.min(config.unread_max_bytes))
        .keep_alive_while_idle(config.pings_while_idle)
        // Each late frame of a cancelled call counts as an error, and 1,024 of them in the life of
        // a connection would close it.
        .http2_max_local_error_reset_streams(None)
        .user_agent(concat!("etch/", env!("CARGO_PKG_VERSION")))
        .map_err(|_| invalid())?;

    // All connections to the member report to the same stream limit. tonic calls `connect` again
    // for each reconnect.
    let stream_limit = Arc::new(StreamLimit::unknown());
    let dialer = Arc::clone(dialer);
    let limit = Arc::clone(&stream_limit);
    let new_channel = move |window_bytes: u32, activity: Activity| {
        let dialer = Arc::clone(&dialer);
        let uri = uri.clone();
        let limit = Arc::clone(&limit);

        let connect = tower::service_fn(move |_: Uri| {
            let dialer = Arc::clone(&dialer);
            let uri = uri.clone();
            let activity = activity.clone();
            let limit = Arc::clone(&limit);
            let monitor =
                move |io| TokioIo::new(Monitored::new(TokioIo::new(io), activity, pings, limit));
            async move { dialer.connect(&uri).await.map(monitor) }
        });
        target
            .clone()
            .initial_connection_window_size(window_bytes)
            .connect_with_connector_lazy(connect)
    };

    let activity = Activity::new();
    let channel = new_channel(config.unread_max_bytes, activity.clone());
    Ok(Arc::new(Member {
        name: name.to_owned(),
        renewals_on_channel: Mutex::new(Arc::new(channel.clone())),
        channel,
        renewal_pool: Pool::default(),
        stream_pool: Pool::default(),
        stream_limit,
        dial_timeout: config.dial_timeout,
        new_channel: Box::new(new_channel),
        activity,
        login: PendingLogin::default(),
        health: Health::new(config.dial_timeout),
        failed_at: Mutex::new(None),
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unix_socket_endpoints_may_omit_the_double_slash() {
        for (name, expected) in [
            ("unix:etcd.sock", "unix://etcd.sock"),
            ("unixs:/run/etcd.sock", "unixs:///run/etcd.sock"),
            ("unix://localhost:2379", "unix://localhost:2379"),
            ("unix:2379", "unix:2379"),
        ] {
            assert_eq!(url(name, false), expected);
        }
    }
}
