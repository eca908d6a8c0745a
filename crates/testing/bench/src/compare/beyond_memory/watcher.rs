//! Watches one resource with previous values, and verifies and times the responses.
//!
//! Owns:       one watch stream, and the task that reads it.
//! Invariants: each event continues the last known version of its key, and is newer than all
//!             earlier events and progress responses.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Instant;

use anyhow::{Context as _, Result, bail, ensure};
use bytes::Bytes;
use h2::SendStream;
use proto::etcdserverpb::watch_request::RequestUnion;
use proto::etcdserverpb::{WatchCreateRequest, WatchProgressRequest, WatchRequest, WatchResponse};
use proto::mvccpb::Event;
use tokio::sync::watch;

use super::objects::{Object, Objects};
use crate::load::channel::{Channel, Reply};
use crate::load::message::frame;
use crate::numbers::size;
use crate::sample::Latencies;

/// When the updates without an event so far were sent, by the index of their key and their version.
pub(super) type SendTimes = Rc<RefCell<BTreeMap<(u64, i64), Instant>>>;

pub(super) struct Watcher {
    requests: RefCell<SendStream<Bytes>>,
    state: watch::Sender<State>,
}

/// The measurements of watchers.
#[derive(Default)]
pub(super) struct Observed {
    /// The times from sending an update to receiving its event.
    pub(super) events: Latencies,
    pub(super) progress_responses: u64,
}

struct State {
    objects: Objects,
    /// The last version of each key that the watcher knows.
    known: Vec<Object>,
    sent: SendTimes,
    /// The revision of the last event or progress response.
    revision: i64,
    /// The number of events since the start.
    events: u64,
    observed: Observed,
    /// Why the stream has ended.
    error: Option<anyhow::Error>,
}

impl Watcher {
    /// Creates the watcher. `known` has the current version of each key.
    pub(super) async fn start(
        mut channel: Channel,
        objects: Objects,
        known: Vec<Object>,
        sent: SendTimes,
    ) -> Result<Self> {
        let create = WatchCreateRequest {
            key: objects.key(0),
            range_end: objects.range_end(),
            prev_kv: true,
            ..WatchCreateRequest::default()
        };
        let (mut reply, requests) = channel.watch(create, 1).await?;
        let created = reply.watch_response().await?;
        let revision = created.header.context("the watcher was not created")?.revision;

        let observed = Observed::default();
        let state = State { objects, known, sent, revision, events: 0, observed, error: None };
        let state = watch::Sender::new(state);
        tokio::task::spawn_local(follow(reply, state.clone()));
        Ok(Self { requests: RefCell::new(requests), state })
    }

    /// Sends a progress request, without waiting for its response.
    pub(super) fn request_progress(&self) -> Result<()> {
        let progress = RequestUnion::ProgressRequest(WatchProgressRequest {});
        let request = frame(&WatchRequest { request_union: Some(progress) });
        self.requests.borrow_mut().send_data(request.into(), false).context("request progress")
    }

    /// Returns the revision up to which the watcher has all events.
    pub(super) fn revision(&self) -> i64 {
        self.state.borrow().revision
    }

    /// Waits until `events` events have arrived since the start. Returns the measurements since the
    /// last call.
    pub(super) async fn take_after(&self, events: u64) -> Result<Observed> {
        let mut changes = self.state.subscribe();
        let has_ended = |state: &State| state.events >= events || state.error.is_some();
        if let Some(error) = &changes.wait_for(has_ended).await?.error {
            bail!("watch: {error:#}");
        }

        let mut observed = Observed::default();
        self.state.send_modify(|state| observed = std::mem::take(&mut state.observed));
        Ok(observed)
    }
}

/// Reads the stream until its first error.
async fn follow(mut reply: Reply, state: watch::Sender<State>) {
    while state.borrow().error.is_none() {
        let response = reply.watch_response().await;
        state.send_modify(|state| {
            state.error = response.and_then(|response| state.receive(&response)).err();
        });
    }
}

impl State {
    fn receive(&mut self, response: &WatchResponse) -> Result<()> {
        if !response.events.is_empty() {
            return response.events.iter().try_for_each(|event| self.receive_event(event));
        }

        let revision = response.header.as_ref().context("no header")?.revision;
        ensure!(revision >= self.revision, "progress to {revision} after {}", self.revision);
        self.revision = revision;
        self.observed.progress_responses += 1;
        Ok(())
    }

    fn receive_event(&mut self, event: &Event) -> Result<()> {
        let object = self.objects.verify(event.kv.as_ref())?;
        ensure!(object.revision > self.revision, "{object:?} after revision {}", self.revision);
        let sent = self.sent.borrow_mut().remove(&(object.index, object.version));
        let sent = sent.with_context(|| format!("no update has written {object:?}"))?;

        let previous = self.objects.verify(event.prev_kv.as_ref()).context("check prev_kv")?;
        let known = &mut self.known[size(object.index)];
        ensure!(previous == *known, "prev_kv is {previous:?} instead of {known:?}");

        *known = object;
        self.revision = object.revision;
        self.events += 1;
        self.observed.events.record(sent.elapsed());
        Ok(())
    }
}

impl Observed {
    pub(super) fn add(&mut self, other: &Self) {
        self.events.add(&other.events);
        self.progress_responses += other.progress_responses;
    }
}
