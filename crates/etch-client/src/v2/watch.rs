//! Watches a v2 key with long polling.
//!
//! Invariants: no event is missed between two responses, even if another member has to be asked, as
//!             long as the server's history reaches back far enough.
//! Source:     etcd 3.4's v2 API.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use http::{HeaderMap, Method};

use super::cluster::{Client, Repeat};
use super::error::Error;
use super::exchange::{Ask, Request};
use super::node::{self, Response};
use super::query::Pairs;
use crate::debug::debug_only;
use crate::owned_task::OwnedTask;

/// Maximum number of immediate empty responses before the watch fails. An etcd server sends an
/// empty response only after minutes, so a server that does it at once is not etcd.
const EMPTY_RESPONSES_MAX: u32 = 5;
/// An empty response that arrives sooner than this is an immediate one.
const EMPTY_RESPONSE_MIN: Duration = Duration::from_secs(1);

/// Options of a watch.
#[derive(Clone, Copy, Debug, Default)]
pub struct Watch {
    /// The watch returns changes after this index; 0 means changes from now on.
    pub after_index: u64,
    /// Whether to watch everything under the key, too.
    pub recursive: bool,
}

/// A watch of one key.
pub struct Watcher {
    client: Client,
    waiting: Arc<Waiting>,
    /// The long poll in progress, which outlives a cancelled call.
    poll: Option<OwnedTask<Result<Response, Error>>>,
}

debug_only!(Watcher, |it| { client: it.client });

struct Waiting {
    path: Vec<u8>,
    recursive: bool,
    /// The index from which the server has to search for a change; 0 for the next change.
    index: AtomicU64,
}

impl Ask for Waiting {
    fn request(&self) -> Request {
        let mut request = Request::new(Method::GET, &self.path);
        let mut query = Pairs::default();
        query.add("wait", "true");
        query.add("waitIndex", self.index.load(Ordering::Relaxed).to_string());
        query.add("recursive", self.recursive.to_string());
        request.query = query.encode();
        request.is_wait = true;
        request
    }

    fn on_head(&self, headers: &HeaderMap) {
        // A watch from "now" has no index yet, and the server reports the one at which the wait began. If the watch
        // moves to another member, it continues after this index, so that no change is missed.
        if let Some(index) = node::index(headers) {
            let next = index.saturating_add(1);
            let _ = self.index.compare_exchange(0, next, Ordering::Relaxed, Ordering::Relaxed);
        }
    }
}

impl Watcher {
    pub(crate) fn new(client: Client, path: Vec<u8>, how: Watch) -> Self {
        let index = if how.after_index == 0 { 0 } else { how.after_index.wrapping_add(1) };
        let waiting = Waiting { path, recursive: how.recursive, index: AtomicU64::new(index) };
        Self { client, waiting: Arc::new(waiting), poll: None }
    }

    /// Waits for the next change. After a cancellation, the next call continues the same request.
    ///
    /// # Errors
    /// See [`Error`]; code 401 if the server's history no longer contains the next event. Calling this again is
    /// allowed.
    pub async fn next(&mut self) -> Result<Response, Error> {
        loop {
            let start = || OwnedTask::spawn(poll(self.client.clone(), Arc::clone(&self.waiting)));
            let result = self.poll.get_or_insert_with(start).await;
            self.poll = None;

            // The task has no result if its runtime has shut down. Start another one then.
            let Some(result) = result else { continue };
            let response = result?;

            let next = response.node.modified_index.saturating_add(1);
            self.waiting.index.store(next, Ordering::Relaxed);
            return Ok(response);
        }
    }
}

/// Waits for one change. A server ends a long wait with an empty response, so that is no error.
async fn poll(client: Client, waiting: Arc<Waiting>) -> Result<Response, Error> {
    let mut immediate_in_a_row = 0;
    loop {
        let began = Instant::now();
        let reply = client.send(&*waiting, Repeat::Freely).await?;
        match node::read(&reply) {
            Err(Error::EmptyBody) if immediate_in_a_row < EMPTY_RESPONSES_MAX => {
                let is_immediate = began.elapsed() < EMPTY_RESPONSE_MIN;
                immediate_in_a_row = if is_immediate { immediate_in_a_row + 1 } else { 0 };
            }
            result => return result,
        }
    }
}
