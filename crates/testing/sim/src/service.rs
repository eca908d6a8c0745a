//! Serves the requests of simulated clients at one member. It stands in for the crates `api` and
//! `runtime`, which add encodings, timeouts and forwarding.

mod user;

use std::path::Path;
use std::sync::Arc;

use apply::Source as _;
use backend::{BoltEngine, Engine as _, View};
use bytes::Bytes;
use consensus::Input;
use lease::Renewal;
use member::message::{CaptureFor, Message, ToFlush};
use member::requests::{Proposal, register, renewals, watch_v2};
use member::shared::history::{OverlayHistory, ViewSource};
use member::v2_watch::{Slot, V2Watch};
use member::{Host as _, Shared, WatchItem, WatchStream};
use mvcc::kv::{KvView, Pair};
use mvcc::lock_queue::{self, Place};
use planted::Bug;
use proto::etcdserverpb::RangeRequest;
use proto::stamp::Author;
use simdisk::SimDisk;
use tokio::sync::oneshot;
use types::{EtcdError, LeaseId, RequestId, Revision};

use crate::host::SimHost;
use crate::requests::{self, ClientResponse, Request, text_of, value_of};
use crate::transfers::{read_image, write_image};

pub(crate) use user::UserWatch;

/// How a call ends.
pub(crate) type Ending = Result<ClientResponse, Failed>;

/// Why a call has no response.
#[derive(Debug)]
pub(crate) enum Failed {
    /// The error that the client gets.
    Error(EtcdError),
    /// The database could not be read.
    FatalError(String),
}

impl From<EtcdError> for Failed {
    fn from(error: EtcdError) -> Self {
        Self::Error(error)
    }
}

#[derive(Clone)]
pub(crate) struct Service {
    pub(crate) shared: Arc<Shared>,
    pub(crate) host: Arc<SimHost>,
}

impl Service {
    pub(crate) async fn serve(self, id: RequestId, request: Request) -> Ending {
        match request {
            Request::Read { key } => self.linearize().await.map(|()| self.read(key, 0))?,
            Request::ReadAt { key, at } => self.linearize().await.map(|()| self.read(key, at))?,
            Request::SerializableRead { key } => self.read(key, 0),
            Request::UserRead { key, is_serializable } => {
                self.read_as_user(key, is_serializable).await
            }
            Request::V2Read { key } => Ok(self.linearize().await.map(|()| self.v2_read(key))?),
            Request::BackupRead { key } => self.backup_read(key).await,
            Request::AwaitLock { key } => self.await_lock(key).await,
            Request::Renew { lease } => match self.renew(&[LeaseId(lease)]).await.as_deref() {
                Some([Renewal::Renewed(_)]) => Ok(ClientResponse::Done),
                Some([Renewal::NotFound]) => Ok(ClientResponse::Failed(EtcdError::LeaseNotFound)),
                _ => Err(EtcdError::NotLeader.into()),
            },
            Request::Defragment => {
                let (done, finished) = oneshot::channel();
                self.host.send(Message::Flush(ToFlush::Defragment(done)));
                finished.await.map(|_| ClientResponse::Done).map_err(fault)
            }
            _ => {
                let mut data = Vec::from(request.encode(id));
                self.shared.stamp(
                    &mut data,
                    &Author { name: &format!("c{}", id.0 % 3), ..Author::default() },
                );
                let data = Bytes::from(data);
                let mut response = self.propose(id, data.clone()).await;
                if Bug::RepeatedProposal.is_on() && response.is_err() {
                    response = self.propose(id, data).await;
                }
                match response? {
                    // The write has taken effect if it is the one that reached the quota, or if its
                    // reply could not be completed.
                    ClientResponse::Failed(error @ (EtcdError::NoSpace | EtcdError::Timeout)) => {
                        Err(error.into())
                    }
                    response => Ok(response),
                }
            }
        }
    }

    pub(crate) fn watch_stream(&self) -> WatchStream {
        WatchStream::open(&self.shared, Arc::clone(&self.host) as _)
    }

    /// Registers a v2 watcher; `None` if it is refused.
    pub(crate) async fn watch_v2(self, watch: v2store::Watch) -> Option<V2Watch> {
        let watcher = (watch, Slot::take(&Arc::default()));
        watch_v2(self.host.as_ref(), watcher).await.ok()?.ok()
    }

    /// Reads a key from the current state at `revision`; 0 means the latest revision.
    pub(crate) fn read(&self, key: u8, revision: i64) -> Ending {
        match self.range(&RangeRequest { revision, ..requests::range(key) }) {
            Ok((found, revision)) => Ok(ClientResponse::Read { revision, value: value_of(&found) }),
            Err(Failed::Error(error)) => Ok(ClientResponse::Failed(error)),
            Err(fault) => Err(fault),
        }
    }

    fn range(&self, request: &RangeRequest) -> Result<(Vec<Pair>, i64), Failed> {
        let (state, view) = (self.shared.state.blocking_read(), &self.shared.state.view());
        let (store, overlay) = (state.machine.store(), &state.overlay);
        let found = store.range(request, &OverlayHistory { overlay, view }).map_err(fault)??;
        Ok((found.kvs, store.current_revision().0))
    }

    fn v2_read(&self, key: u8) -> ClientResponse {
        match self.shared.state.blocking_read().machine.v2().get(
            &requests::v2_path(key),
            false,
            false,
        ) {
            Ok(event) => ClientResponse::V2Read { index: event.index, value: text_of(&event.node) },
            Err(error) => ClientResponse::V2Read { index: error.index, value: None },
        }
    }

    async fn propose(&self, id: RequestId, data: Bytes) -> Result<ClientResponse, EtcdError> {
        drop(self.shared.raft.subscribe().wait_for(|view| view.leader.is_some()).await);
        let (sender, outcome) = oneshot::channel();
        let proposal = Proposal { id, leader: self.shared.raft.view().leader, data, sender };
        let proposals =
            register(&self.shared.raft, &self.shared.waiters, std::iter::once(proposal));
        self.host.send(Input::Propose(proposals).into());
        let outcome = outcome.await.map_err(|_| EtcdError::Stopped)?;

        // Other steps may have run since the entry was applied. The outcome protects the rows.
        let (state, view) = (self.shared.state.blocking_read(), &self.shared.state.view());
        let rows = OverlayHistory { overlay: &state.overlay, view };
        let reply = outcome.reply.as_ref().map_err(|error| *error)?;
        Ok(requests::response_of(reply, state.machine.store(), &rows))
    }

    pub(crate) async fn linearize(&self) -> Result<(), EtcdError> {
        if self.shared.is_up_to_date() {
            return Ok(());
        }
        let (sender, result) = oneshot::channel();
        let id = self.shared.waiters.read(vec![sender]);
        self.host.send(Input::ReadIndex(id.into_iter().collect()).into());
        result.await.map_err(|_| EtcdError::Stopped)?
    }

    pub(crate) async fn renew(&self, leases: &[LeaseId]) -> Option<Vec<Renewal>> {
        renewals::renew(&self.shared, self.host.as_ref(), leases).await
    }

    async fn await_lock(&self, key: u8) -> Ending {
        const LOST: ClientResponse = ClientResponse::Failed(EtcdError::SessionExpired);
        self.linearize().await?;
        let own = requests::range(key);
        let Some(pair) = self.range(&own)?.0.pop() else { return Ok(LOST) };
        let token = KvView::parse(&pair).map_err(fault)?.create_revision;
        let queue = lock_queue::first_of(requests::LOCK_NAME.as_bytes());
        loop {
            let (found, revision) = self.range(&lock_queue::last_two(&queue, token))?;
            let watchers = match lock_queue::place(&own.key, &found) {
                Place::Lost => return Ok(LOST),
                Place::First => return Ok(ClientResponse::Locked { revision, token: token.0 }),
                Place::Behind(watchers) => watchers,
            };
            let stream = self.watch_stream();
            watchers.into_iter().for_each(|spec| stream.create(0, spec, Revision(revision + 1)));
            let is_creation = |item: &WatchItem| matches!(item, WatchItem::Created { .. });
            while stream.next().await.iter().all(is_creation) {}
            self.linearize().await?;
        }
    }

    /// Saves the database as a slow client does, while further commits happen, and reads a key from
    /// the saved file.
    async fn backup_read(&self, key: u8) -> Ending {
        self.linearize().await?;
        let view = self.capture().await?;
        for _ in 0..3 {
            self.capture().await?;
        }
        let (disk, path) = (SimDisk::new(0).disk(), Path::new("/backup"));
        let image = read_image(view.as_ref()).map_err(fault)?;
        write_image(disk.as_ref(), path, &image).map_err(fault)?;
        let view = &BoltEngine::open(disk.as_ref(), path, true).map_err(fault)?.view();
        let without_values = mvcc::Limits { memory_bytes: 0, ..mvcc::Limits::NONE };
        let keys = ViewSource { view: view.as_ref(), threads: 1 }.read_keys(without_values);
        let store = keys.map_err(fault)?.finish(None, None).map_err(fault)?.store;
        let history = OverlayHistory { overlay: &backend::Overlay::new(), view };
        let found = store.range(&requests::range(key), &history).map_err(fault)??;
        Ok(ClientResponse::Read {
            revision: store.current_revision().0,
            value: value_of(&found.kvs),
        })
    }

    async fn capture(&self) -> Result<Arc<dyn View>, Failed> {
        let (sender, view) = oneshot::channel();
        self.host.send(CaptureFor::Backup(sender).into());
        view.await.map_err(fault)
    }
}

fn fault(error: impl std::error::Error) -> Failed {
    Failed::FatalError(types::with_causes(&error))
}
