//! Spreads long-lived streams over as many connections as a member requires.
//!
//! A server limits the streams of a connection; nginx allows 128. A further call waits until one
//! ends, which a watch or a lease's renewal never does.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tonic::transport::Channel;

use super::liveness::Activity;

/// A connection without streams gets no pings, so it is not trusted after this much silence.
const IDLE_MAX: Duration = Duration::from_secs(2);
/// The lowest limit that HTTP/2 recommends. It is assumed until the member has announced its own.
const ASSUMED_STREAM_LIMIT: usize = 100;

/// The number of streams that a member allows on one connection.
pub(super) struct StreamLimit {
    streams: AtomicUsize,
    /// Admits one stream at a time while the limit is unknown, and is then closed.
    first_stream: Arc<Semaphore>,
}

impl StreamLimit {
    pub(super) fn unknown() -> Self {
        Self { streams: ASSUMED_STREAM_LIMIT.into(), first_stream: Arc::new(Semaphore::new(1)) }
    }

    /// Records the limit of a new connection.
    pub(super) fn set(&self, streams: usize) {
        self.streams.store(streams.max(1), Ordering::Relaxed);
        self.first_stream.close();
    }

    pub(super) fn get(&self) -> usize {
        self.streams.load(Ordering::Relaxed)
    }

    /// Waits at most `timeout` until the limit is known. The one caller that gets a permit instead
    /// must connect, so that the others learn it.
    pub(super) async fn learn(&self, timeout: Duration) -> Option<OwnedSemaphorePermit> {
        let permit = Arc::clone(&self.first_stream).acquire_owned();
        tokio::time::timeout(timeout, permit).await.ok()?.ok()
    }
}

/// The right to keep one stream open on a connection, without making other calls wait. Hold it for
/// as long as the stream.
#[derive(Debug)]
pub struct StreamSlot {
    /// A connection has as many streams as there are further references to it.
    channel: Arc<Channel>,
    /// The permit from [`StreamLimit::learn`]. If this stream fails to connect, dropping its slot
    /// lets the next stream try.
    pub(super) first_stream: Option<OwnedSemaphorePermit>,
}

impl StreamSlot {
    /// Takes a slot on a connection, unless it already has `streams_max`.
    pub(super) fn on(channel: &Arc<Channel>, streams_max: usize) -> Option<Self> {
        if streams(channel) >= streams_max {
            return None;
        }
        Some(Self { channel: Arc::clone(channel), first_stream: None })
    }

    /// Returns the connection on which to open the stream.
    #[must_use]
    pub fn channel(&self) -> &Channel {
        &self.channel
    }
}

/// Connections to one member, which are opened when needed and closed when unused.
#[derive(Default)]
pub(super) struct Pool(Mutex<Vec<Connection>>);

struct Connection {
    channel: Arc<Channel>,
    activity: Activity,
    created_at: Instant,
}

impl Pool {
    /// Takes a slot on a connection with fewer than `streams_max` streams, which must have been
    /// created after `newer_than`. If there is none, `connect` creates one.
    pub(super) fn take(
        &self,
        streams_max: usize,
        newer_than: Option<Instant>,
        connect: impl FnOnce(Activity) -> Channel,
    ) -> StreamSlot {
        let mut connections = self.lock();
        connections.retain(|connection| {
            streams(&connection.channel) > 0 || connection.activity.silence() < IDLE_MAX
        });

        for connection in connections.iter() {
            let is_new_enough = newer_than.is_none_or(|time| connection.created_at > time);
            if is_new_enough && let Some(slot) = StreamSlot::on(&connection.channel, streams_max) {
                return slot;
            }
        }

        let activity = Activity::new();
        let channel = Arc::new(connect(activity.clone()));
        let slot = StreamSlot { channel: Arc::clone(&channel), first_stream: None };
        connections.push(Connection { channel, activity, created_at: Instant::now() });
        slot
    }

    pub(super) fn stream_count(&self) -> usize {
        self.lock().iter().map(|connection| streams(&connection.channel)).sum()
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Connection>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The connection's owner holds one reference, and each [`StreamSlot`] holds another.
fn streams(channel: &Arc<Channel>) -> usize {
    Arc::strong_count(channel) - 1
}
