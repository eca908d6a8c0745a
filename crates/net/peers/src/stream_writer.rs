//! The sending end of a stream: the endless body of the response to a peer's GET request.
//!
//! Whoever sends a message also writes it to the socket. The task of a stream only finishes writes
//! that did not fit, and notices the end of the connection.
//!
//! Owns:       the current stream of each type, with its connection and its task.
//! Uses:       `outlet`, `body_writer`.
//! Never:      makes the sender wait for a socket.
//! Invariants: there is at most one current stream of each type; a replaced stream sends no further
//!             messages.
//! Source:     internals/peer-protocol.md.

mod body_writer;
mod outlet;

use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Instant;

use executor::Timer;
use http::Version;
use parking_lot::Mutex;
use proto::raftpb::Message;

use crate::dial::BoxedIo;
use crate::headers;
use crate::peer::queue::Refused;
use crate::peer::{PeerCore, StreamKind};
use body_writer::{BodyWriter, Framing};
use outlet::{Outlet, Progress};

/// Holds the current stream of one type.
#[derive(Default)]
pub(crate) struct StreamSlot(Mutex<Slot>);

#[derive(Default)]
struct Slot {
    current: Option<Arc<Mutex<Outlet>>>,
    /// Whether the peer was removed, so that no stream may be attached any more.
    is_closed: bool,
}

impl StreamSlot {
    /// Queues a message until [`StreamSlot::flush`].
    pub(crate) fn push(&self, message: Message) -> Result<(), Refused> {
        match &self.0.lock().current {
            Some(outlet) => outlet.lock().push(message),
            None => Err(Refused::NotTaken(Box::new(message))),
        }
    }

    /// Writes the queued messages, as far as that is possible without waiting.
    pub(crate) fn flush(&self, core: &PeerCore) {
        if let Some(outlet) = &self.0.lock().current {
            outlet.lock().flush(core);
        }
    }

    /// Writes a link heartbeat, unless the stream has just carried data.
    pub(crate) fn keep_open(&self, core: &PeerCore, now: Instant) {
        if let Some(outlet) = &self.0.lock().current {
            outlet.lock().keep_open(core, now);
        }
    }

    pub(crate) fn is_attached(&self) -> bool {
        self.0.lock().current.is_some()
    }

    /// Ends the current stream, and any that is attached later.
    pub(crate) fn close(&self) {
        let mut slot = self.0.lock();
        slot.is_closed = true;
        if let Some(outlet) = slot.current.take() {
            outlet.lock().end();
        }
    }

    /// Makes `outlet` the current stream, and ends the stream that it replaces.
    fn attach(&self, outlet: &Arc<Mutex<Outlet>>) {
        let mut slot = self.0.lock();

        // The peer was removed after its request had been granted.
        if slot.is_closed {
            outlet.lock().end();
            return;
        }

        let replaced = slot.current.replace(Arc::clone(outlet));
        if let Some(replaced) = replaced {
            replaced.lock().end();
        }
    }

    /// Removes a stream, unless a newer one has replaced it. Returns whether it was still current.
    fn detach(&self, outlet: &Arc<Mutex<Outlet>>) -> bool {
        let mut slot = self.0.lock();
        let is_current = slot.current.as_ref().is_some_and(|current| Arc::ptr_eq(current, outlet));
        if is_current {
            slot.current = None;
        }
        is_current
    }
}

/// A request for a stream that has passed all checks.
#[derive(Clone)]
pub(crate) struct Granted {
    pub(crate) core: Arc<PeerCore>,
    pub(crate) kind: StreamKind,
    /// The request's HTTP version. Some proxies use HTTP/1.0, which has no chunks.
    pub(crate) version: Version,
    pub(crate) accepts_read_index: bool,
}

/// Responds to a request with a stream, which replaces an older one of its type. Returns when the
/// stream has ended.
pub(crate) async fn run(granted: Granted, headers: http::HeaderMap, io: BoxedIo) {
    let Granted { core, kind, version, accepts_read_index } = granted;

    // The connection was taken from hyper before hyper responded, so the stream must write the
    // response head itself.
    let (framing, start) = match version {
        Version::HTTP_10 => (Framing::Plain, "HTTP/1.0 200 OK\r\n"),
        _ => (Framing::Chunked, "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n"),
    };
    let date = httpdate::fmt_http_date(std::time::SystemTime::now());
    let head = headers::head(&format!("{start}Connection: close\r\nDate: {date}\r\n"), &headers);

    let outlet = Outlet::new(BodyWriter::new(io, framing, head), kind, accepts_read_index);
    let outlet = Arc::new(Mutex::new(outlet));
    core.slot(kind).attach(&outlet);
    tracing::info!(peer = %core.id, stream = kind.path(), "opened stream to peer");

    let stall = core.shared.executor.timer();
    let mut stream = Stream { core, kind, outlet, stall, is_stalled: false };
    if let Err(error) = poll_fn(|cx| stream.poll(cx)).await {
        tracing::debug!(%error, "peer connection ended");
    }
}

/// The task's handle to a stream. Dropping it detaches the stream.
struct Stream {
    core: Arc<PeerCore>,
    kind: StreamKind,
    outlet: Arc<Mutex<Outlet>>,
    /// Fires when the socket has accepted no data for the write timeout.
    stall: Timer,
    /// Whether `stall` is set.
    is_stalled: bool,
}

impl Stream {
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<std::io::Result<()>> {
        let progress = self.outlet.lock().drive(&self.core, cx)?;
        match progress {
            Progress::Ended => return Poll::Ready(Ok(())),
            Progress::Flowing => {
                if self.is_stalled {
                    self.is_stalled = false;
                    self.stall.clear();
                }
            }
            Progress::Blocked { has_moved } => {
                // A slow peer keeps its stream: the timeout starts again whenever the peer accepts
                // data.
                if has_moved || !self.is_stalled {
                    self.stall.set(Instant::now() + self.core.shared.options.network.write_timeout);
                    self.is_stalled = true;
                }
                if self.stall.poll_fired(cx).is_ready() {
                    return Poll::Ready(Err(std::io::ErrorKind::TimedOut.into()));
                }
            }
        }
        Poll::Pending
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        // A stream that was replaced or closed has left its slot. So a stream that is still current
        // was not ended on purpose.
        let broken = self.core.slot(self.kind).detach(&self.outlet);

        let undelivered = self.outlet.lock().queued();
        self.core.stats.send_failures.add(undelivered);
        if self.kind == StreamKind::Append {
            self.core.stats.follower.failed.add(undelivered);
            self.core.stats.follower.interrupted();
        }

        // If the connection broke, messages in the socket's buffer may be lost too. Then raft must
        // probe the peer again even if the queue was empty.
        if broken || undelivered > 0 {
            self.core.shared.api.unreachable(self.core.id);
        }
        tracing::info!(
            peer = %self.core.id, stream = self.kind.path(), broken, undelivered, "detached stream"
        );
    }
}
