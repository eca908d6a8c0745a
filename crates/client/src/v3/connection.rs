//! The connection to one member, which can be opened before a request needs it.
//!
//! tonic connects only when it has a request to send. A write may go to one member only, so several
//! members can be tried at once only by connecting without tonic.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant};

use http::Uri;

use crate::connect::{Dialer, Stream};
use crate::error::Failure;

/// How long the result of an early attempt waits for its request. An older connection may have been
/// closed meanwhile, and an older failure may be over.
const EARLY_RESULT_MAX_AGE: Duration = Duration::from_secs(1);

/// Opens the connections to one member.
pub(super) struct Connection {
    dialer: Arc<Dialer>,
    uri: Uri,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// Alive for as long as tonic has a connection.
    in_use: Weak<()>,
    early: Option<(Instant, Result<Stream, Failure>)>,
}

impl Connection {
    pub(super) fn new(dialer: Arc<Dialer>, uri: Uri) -> Self {
        Self { dialer, uri, state: Mutex::default() }
    }

    /// Whether a request can be sent without connecting first.
    pub(super) fn is_open(&self) -> bool {
        self.state().in_use.strong_count() > 0
    }

    /// Connects without a request. The result goes to [`Connection::keep`].
    pub(super) async fn open_early(&self) -> Result<Stream, Failure> {
        self.dialer.connect(&self.uri).await
    }

    /// Keeps the result of an attempt for the request that follows.
    pub(super) fn keep(&self, result: Result<Stream, Failure>) {
        self.state().early = Some((Instant::now(), result));
    }

    /// Returns a connection for tonic.
    pub(super) async fn open(self: Arc<Self>) -> Result<Stream, Failure> {
        let early = self.state().early.take();
        let stream = match early.filter(|(at, _)| at.elapsed() < EARLY_RESULT_MAX_AGE) {
            Some((_, result)) => result?,
            None => self.dialer.connect(&self.uri).await?,
        };
        self.state().in_use = Arc::downgrade(&stream.life);
        Ok(stream)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
