//! What trunks tell a session. A trunk never waits for it.
//!
//! Invariants: the backlog of responses is limited in bytes. The other notices are limited by the
//!             number of the session's watchers.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use etch_client::WatchResponse;
use prost::Message as _;
use tokio::sync::mpsc;

/// A session gets no further response while this many bytes of them wait for it.
const BACKLOG_MAX_BYTES: usize = 4 << 20;
/// What a waiting response takes beyond its encoding.
const RESPONSE_OVERHEAD_BYTES: usize = 256;

/// Names a watcher in its session. Unlike the client's ID, it is never reused.
pub(super) type Serial = u64;
/// Names a session in this process.
pub(super) type SessionId = u64;
/// Names a trunk in this process.
pub(super) type TrunkId = u64;

pub(super) enum Notice {
    /// The member has created the watch that serves this watcher.
    Created(Serial, Arc<WatchResponse>),
    /// The member has refused that watch.
    Refused(Serial, Arc<WatchResponse>),
    /// A response for these watchers.
    Response(Vec<Serial>, Arc<WatchResponse>, Charge),
    /// The progress that the session has requested.
    Progress(TrunkId, Arc<WatchResponse>),
    /// The trunk no longer serves this watcher, which has been sent all its events before this revision.
    Dropped(Serial, i64),
}

/// Counts a response towards the backlog until it is dropped.
pub(super) struct Charge {
    backlog_bytes: Arc<AtomicUsize>,
    bytes: usize,
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.backlog_bytes.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

/// The sending end.
pub(super) struct Mailbox {
    pub(super) session: SessionId,
    notices: mpsc::UnboundedSender<Notice>,
    backlog_bytes: Arc<AtomicUsize>,
}

impl Mailbox {
    pub(super) fn open() -> (Arc<Self>, mpsc::UnboundedReceiver<Notice>) {
        static NEXT_SESSION: AtomicU64 = AtomicU64::new(0);
        let session = NEXT_SESSION.fetch_add(1, Ordering::Relaxed);
        let (notices, inbox) = mpsc::unbounded_channel();
        (Arc::new(Self { session, notices, backlog_bytes: Arc::default() }), inbox)
    }

    /// If the session has ended, the notice is dropped.
    pub(super) fn send(&self, notice: Notice) {
        let _ = self.notices.send(notice);
    }

    /// Adds a response to the backlog, unless that is full. One response of any size always fits.
    pub(super) fn charge(&self, response: &WatchResponse) -> Option<Charge> {
        if self.backlog_bytes.load(Ordering::Relaxed) >= BACKLOG_MAX_BYTES {
            return None;
        }
        let bytes = response.encoded_len() + RESPONSE_OVERHEAD_BYTES;
        self.backlog_bytes.fetch_add(bytes, Ordering::Relaxed);
        Some(Charge { backlog_bytes: Arc::clone(&self.backlog_bytes), bytes })
    }
}
