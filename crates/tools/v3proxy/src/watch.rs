//! The watch stream of a client.
//!
//! Each `watcher` starts with a `source`: a dedicated upstream watch, for which the member
//! validates and authorizes the request. Once caught up, the watcher switches to a feed in the
//! `hub`, shared with identical watchers. If it falls behind or the feed ends, it returns to a
//! dedicated source.
//!
//! Invariants: a watcher gets each event once and in order; a feed waits for no watcher.

mod hub;
mod queue;
mod source;
mod watcher;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use etch_client::WatchResponse;
use prost::Message as _;
use proto::etcdserverpb::watch_request::RequestUnion;
use proto::etcdserverpb::{ResponseHeader, WatchCreateRequest, WatchRequest};
use rpc::raw::{decode, encode};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio::task::JoinHandle;
use tonic::{Status, Streaming};

use crate::calls::{Responses, receive};
use crate::upstream::Caller;
pub(crate) use hub::Hub;
use queue::Queue;
use watcher::Watcher;

pub(crate) const PATH: &str = "/etcdserverpb.Watch/Watch";

/// The ID in responses that concern no single watch.
const NO_WATCH: i64 = -1;
/// Further watches on one stream are refused.
const WATCHERS_MAX: usize = 65_536;
/// Limit for the total size of the watch requests on one stream.
const REQUESTS_MAX_BYTES: usize = 16 << 20;
const TOO_MANY: &str = "too many watches on this stream; cancel some, or use another stream";

/// Serves a stream until the client leaves.
pub(crate) fn serve(hub: Arc<Hub>, caller: Caller, mut requests: Streaming<Bytes>) -> Responses {
    let (out, responses) = Queue::new();
    let mut session = Session {
        hub,
        caller,
        out: out.clone(),
        watchers: BTreeMap::new(),
        room: Arc::new(Semaphore::new(REQUESTS_MAX_BYTES)),
        next_id: 0,
        header: ResponseHeader::default(),
    };
    tokio::spawn(async move {
        // A client that has closed only its own side still gets events.
        tokio::select! {
            Err(status) = session.read(&mut requests) => out.fail(status).await,
            () = out.closed() => {}
        }
    });
    responses
}

struct Session {
    hub: Arc<Hub>,
    caller: Caller,
    out: Queue,
    watchers: BTreeMap<i64, Running>,
    /// The remaining budget for watch requests, one permit per byte.
    room: Arc<Semaphore>,
    next_id: i64,
    /// The header of the latest create response, reused in responses that the proxy generates.
    header: ResponseHeader,
}

struct Running {
    task: JoinHandle<()>,
    progress: Arc<Notify>,
}

impl Drop for Running {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Session {
    async fn read(&mut self, requests: &mut Streaming<Bytes>) -> Result<(), Status> {
        while let Some(request) = receive(requests).await? {
            match decode::<WatchRequest>(&request)?.request_union {
                Some(RequestUnion::CreateRequest(request)) => self.create(request).await?,
                Some(RequestUnion::CancelRequest(request)) => self.cancel(request.watch_id).await,
                Some(RequestUnion::ProgressRequest(_)) => {
                    self.watchers.values().for_each(|it| it.progress.notify_one())
                }
                None => {}
            }
        }
        Ok(())
    }

    async fn create(&mut self, mut request: WatchCreateRequest) -> Result<(), Status> {
        let room = match self.admit(&request) {
            Ok(room) => room,
            Err(reason) => {
                let (cancel_reason, canceled) = (reason.into(), self.canceled(NO_WATCH));
                self.send(WatchResponse { created: true, cancel_reason, ..canceled }).await;
                return Ok(());
            }
        };
        let mut source = self.hub.source(self.caller.clone(), &request);
        let created = source.open().await?;
        self.header = created.header.unwrap_or_default();
        if created.canceled {
            self.send(WatchResponse { watch_id: NO_WATCH, ..created }).await;
            return Ok(());
        }
        if request.watch_id == 0 {
            while self.watchers.contains_key(&self.next_id) {
                self.next_id += 1;
            }
            request.watch_id = self.next_id;
            self.next_id += 1;
        }
        let watch_id = request.watch_id;
        self.send(WatchResponse { watch_id, ..created }).await;
        let watcher = Watcher::new(Arc::clone(&self.hub), request, source, self.out.clone());
        let progress = Arc::new(Notify::new());
        let running = watcher.run(Arc::clone(&progress));
        let task = tokio::spawn(async move {
            running.await;
            drop(room);
        });
        self.watchers.insert(watch_id, Running { task, progress });
        Ok(())
    }

    /// Reserves budget for a new watch, or returns the reason for rejecting it.
    fn admit(&mut self, watch: &WatchCreateRequest) -> Result<OwnedSemaphorePermit, &'static str> {
        if watch.watch_id != 0 && self.watchers.contains_key(&watch.watch_id) {
            return Err(types::error::WATCH_DUPLICATE_ID);
        }
        if self.watchers.len() >= WATCHERS_MAX {
            self.watchers.retain(|_, it| !it.task.is_finished());
        }
        let bytes = u32::try_from(watch.encoded_len()).unwrap_or(u32::MAX);
        let room = Arc::clone(&self.room).try_acquire_many_owned(bytes).ok();
        room.filter(|_| self.watchers.len() < WATCHERS_MAX).ok_or(TOO_MANY)
    }

    async fn cancel(&mut self, id: i64) {
        let Some(mut running) = self.watchers.remove(&id) else { return };
        running.task.abort();
        // No event may follow the confirmation.
        let _ = (&mut running.task).await;
        self.send(self.canceled(id)).await;
    }

    fn canceled(&self, watch_id: i64) -> WatchResponse {
        WatchResponse { header: Some(self.header), watch_id, canceled: true, ..Default::default() }
    }

    async fn send(&self, response: WatchResponse) {
        let room = self.out.reserve(response.encoded_len()).await;
        self.out.send(room, vec![encode(&response)]);
    }
}
