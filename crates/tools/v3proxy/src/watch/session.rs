//! The watch stream of one client: its requests, and the way of each watcher to a member.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::Arc;

use etch_client::WatchResponse;
use prost::Message as _;
use proto::etcdserverpb::watch_request::RequestUnion;
use proto::etcdserverpb::{ResponseHeader, WatchCreateRequest, WatchRequest};
use rpc::raw::{decode, encode};
use tokio::sync::mpsc;
use tonic::Status;

use super::hub::Hub;
use super::link::Link;
use super::mailbox::{Mailbox, Notice, Serial};
use super::queue::Queue;
use super::table::{Key, Table, Update, position_after};
use super::watcher::Watcher;
use super::{NO_WATCH, revision};
use crate::calls::Responses;
use crate::messages::{Incoming, check_size};
use crate::upstream::Caller;

/// Further watches on one stream are refused.
const WATCHERS_MAX: usize = 65_536;
/// Limit for the total size of the watch requests on one stream.
const REQUESTS_MAX_BYTES: usize = 16 << 20;
const TOO_MANY: &str = "too many watches on this stream; cancel some, or use another stream";

/// Serves a stream until the client leaves.
pub(crate) fn serve(hub: Arc<Hub>, caller: Caller, requests: Incoming) -> Responses {
    let ((out, responses), (mailbox, inbox)) = (Queue::new(), Mailbox::open());
    let session = Session {
        link: hub.link(caller.clone()),
        hub,
        caller,
        out: out.clone(),
        mailbox,
        private: Table::default(),
        private_owners: BTreeMap::new(),
        watchers: BTreeMap::new(),
        serials: BTreeMap::new(),
        creating: None,
        request_bytes: 0,
        next_serial: 0,
        next_id: 0,
        header: ResponseHeader::default(),
    };
    tokio::spawn(async move {
        tokio::select! {
            Err(status) = session.run(requests, inbox) => out.fail(status).await,
            () = out.closed() => {}
        }
    });
    responses
}

struct Session {
    hub: Arc<Hub>,
    caller: Caller,
    out: Queue,
    mailbox: Arc<Mailbox>,

    /// The private stream, its watches, and the watcher that each of them serves.
    link: Link,
    private: Table,
    private_owners: BTreeMap<Key, Serial>,

    watchers: BTreeMap<Serial, Watcher>,
    /// By the client's ID. As at a member, a watcher that has ended keeps its ID until it is cancelled.
    serials: BTreeMap<i64, Serial>,
    /// The watcher whose request awaits its response. Clients match responses by their order, so no
    /// further request is read meanwhile.
    creating: Option<Serial>,
    /// The size of the requests of `watchers`.
    request_bytes: usize,
    next_serial: Serial,
    next_id: i64,
    /// The header of the latest create response, reused in responses that the proxy generates.
    header: ResponseHeader,
}

impl Session {
    /// Returns only with an error. A client that has closed its own side still gets events.
    async fn run(
        mut self,
        mut requests: Incoming,
        mut inbox: mpsc::UnboundedReceiver<Notice>,
    ) -> Result<(), Status> {
        let mut is_open = true;
        loop {
            tokio::select! {
                request = requests.next(), if is_open && self.creating.is_none() => match request? {
                    Some(request) => self.on_request(decode(&request)?).await,
                    None => is_open = false,
                },
                Some(notice) = inbox.recv() => self.on_notice(notice).await?,
                update = poll_fn(|context| self.link.poll_next(context, &mut self.private)) => {
                    self.on_private_update(update?).await?;
                }
            }
        }
    }

    async fn on_request(&mut self, request: WatchRequest) {
        match request.request_union {
            Some(RequestUnion::CreateRequest(request)) => self.create(request).await,
            Some(RequestUnion::CancelRequest(request)) => {
                if let Some(serial) = self.serials.remove(&request.watch_id) {
                    self.remove(serial);
                    self.send(vec![self.canceled(request.watch_id)]).await;
                }
            }
            Some(RequestUnion::ProgressRequest(_)) => self.request_progress(),
            None => {}
        }
    }

    async fn create(&mut self, request: WatchCreateRequest) {
        let watcher = Watcher::new(&request, self.hub.topic(request.clone()));
        if let Err(reason) = self.admit(&watcher) {
            let (cancel_reason, canceled) = (reason.into(), self.canceled(NO_WATCH));
            return self
                .send(vec![WatchResponse { created: true, cancel_reason, ..canceled }])
                .await;
        }

        let serial = self.next_serial;
        self.next_serial += 1;
        self.request_bytes += watcher.topic.request_bytes();
        self.watchers.insert(serial, watcher);
        self.creating = Some(serial);

        // Only the member knows whether a given revision is in the past.
        if request.start_revision != 0 || !self.subscribe(serial, None) {
            self.watch_privately(serial);
        }
    }

    /// Returns the reason for rejecting a new watcher, if there is one.
    fn admit(&mut self, watcher: &Watcher) -> Result<(), &'static str> {
        if watcher.id != 0 && self.serials.contains_key(&watcher.id) {
            return Err(types::error::WATCH_DUPLICATE_ID);
        }
        if self.watchers.len() >= WATCHERS_MAX
            || self.request_bytes + watcher.topic.request_bytes() > REQUESTS_MAX_BYTES
        {
            return Err(TOO_MANY);
        }

        // Some clients never cancel a watcher that has ended.
        if self.serials.len() >= 2 * WATCHERS_MAX {
            self.serials.retain(|_, serial| self.watchers.contains_key(serial));
        }
        Ok(())
    }

    fn request_progress(&mut self) {
        let mut trunks = BTreeMap::new();
        for watcher in self.watchers.values_mut() {
            watcher.awaits_progress = true;
            trunks.extend(watcher.trunk.iter().map(|trunk| (trunk.id, trunk)));
        }
        trunks.values().for_each(|trunk| trunk.request_progress(&self.mailbox));
        self.private.request_progress();
    }

    async fn on_notice(&mut self, notice: Notice) -> Result<(), Status> {
        match notice {
            Notice::Created(serial, response) => {
                self.confirm(serial, &response).await;
                self.finish_move(serial);
            }
            Notice::Refused(serial, response) if self.creating == Some(serial) => {
                self.refuse(serial, &response).await;
            }
            Notice::Refused(serial, _) => {
                self.watchers.entry(serial).and_modify(|watcher| watcher.may_move = false);
                self.watch_privately(serial);
            }
            Notice::Dropped(serial, position) => {
                self.watchers.entry(serial).and_modify(|watcher| watcher.skip_to(position));
                self.watch_privately(serial);
            }
            Notice::Response(serials, response, _charge) => {
                for serial in serials {
                    self.deliver(serial, &response).await?;
                }
            }
            Notice::Progress(id, response) => {
                let is_served = |watcher: &Watcher| {
                    watcher.private.is_none()
                        && watcher.trunk.as_ref().is_some_and(|it| it.id == id)
                };
                let progress =
                    progress_responses(&mut self.watchers, self.creating, &response, is_served);
                self.send(progress).await;
            }
        }
        Ok(())
    }

    async fn on_private_update(&mut self, update: Update) -> Result<(), Status> {
        match update {
            Update::Created(key, response) => {
                let serial = self.private_owners[&key];
                self.confirm(serial, &response).await;
                self.begin_move(serial, revision(&response));
            }
            Update::Refused(key, response) if self.creating == Some(self.private_owners[&key]) => {
                self.refuse(self.private_owners[&key], &response).await;
            }
            Update::Refused(_, response) => {
                // The token may have expired. This code makes the client watch again.
                let reason = response.cancel_reason.as_str();
                let message = reason.split_once(" desc = ").map_or(reason, |it| it.1);
                return Err(Status::unavailable(message));
            }
            Update::Response(key, response) => {
                let serial = self.private_owners[&key];
                self.deliver(serial, &response).await?;
                self.begin_move(serial, revision(&response));
            }
            Update::Progress { response, is_requested } => {
                if is_requested {
                    let is_served = |watcher: &Watcher| {
                        watcher.private.is_some_and(|key| self.private.position(key).is_some())
                    };
                    let progress =
                        progress_responses(&mut self.watchers, self.creating, &response, is_served);
                    self.send(progress).await;
                }

                // The table has moved the positions of the watches that have caught up.
                for (key, serial) in self.private_owners.clone() {
                    let position = self.private.position(key).unwrap_or(0);
                    self.watchers.entry(serial).and_modify(|watcher| watcher.skip_to(position));
                    self.begin_move(serial, revision(&response));
                }
            }
        }
        Ok(())
    }

    /// Tells the client that its watch exists, unless the member has merely created it again.
    async fn confirm(&mut self, serial: Serial, response: &WatchResponse) {
        if self.creating.take_if(|creating| *creating == serial).is_none() {
            return;
        }
        let watcher = self.watchers.get_mut(&serial).expect("no request can have removed it");
        watcher.next_revision = position_after(watcher.next_revision, response);

        if watcher.id == 0 {
            while self.serials.contains_key(&self.next_id) {
                self.next_id += 1;
            }
            watcher.id = self.next_id;
            self.next_id += 1;
        }
        let watch_id = watcher.id;
        self.serials.insert(watch_id, serial);
        self.header = response.header.unwrap_or_default();
        self.send(vec![WatchResponse { watch_id, ..response.clone() }]).await;
    }

    async fn refuse(&mut self, serial: Serial, response: &WatchResponse) {
        self.creating = None;
        self.remove(serial);
        self.send(vec![WatchResponse { watch_id: NO_WATCH, ..response.clone() }]).await;
    }

    async fn deliver(&mut self, serial: Serial, response: &WatchResponse) -> Result<(), Status> {
        let Some(watcher) = self.watchers.get_mut(&serial) else { return Ok(()) };
        check_size(response.encoded_len(), self.hub.upstream.response_max_bytes)?;

        let parts = watcher.take(response, &self.hub.namespace);
        if response.canceled {
            self.remove(serial);
        }
        self.send(parts).await;
        Ok(())
    }

    /// Subscribes a private watcher to a trunk if it has caught up with the member. It keeps its
    /// private watch until the member has accepted the other one.
    fn begin_move(&mut self, serial: Serial, member_revision: i64) {
        let may_move = |watcher: &Watcher| {
            watcher.may_move && watcher.trunk.is_none() && watcher.next_revision > member_revision
        };
        if self.creating != Some(serial) && self.watchers.get(&serial).is_some_and(may_move) {
            self.subscribe(serial, Some(member_revision));
        }
    }

    fn finish_move(&mut self, serial: Serial) {
        let Some(watcher) = self.watchers.get_mut(&serial) else { return };
        let Some(key) = watcher.private.take() else { return };
        self.private.remove(key);
        self.private_owners.remove(&key);
        if let Some(trunk) = watcher.trunk.as_ref().filter(|_| watcher.awaits_progress) {
            trunk.request_progress(&self.mailbox);
        }
    }

    /// Returns whether a trunk has accepted the watcher.
    fn subscribe(&mut self, serial: Serial, after: Option<i64>) -> bool {
        let Some(watcher) = self.watchers.get_mut(&serial) else { return false };
        let subscriber = (&self.mailbox, serial);
        watcher.trunk = self.hub.subscribe(&self.caller, subscriber, &watcher.topic, after);
        watcher.trunk.is_some()
    }

    /// Continues a watcher that no trunk serves on the private stream.
    fn watch_privately(&mut self, serial: Serial) {
        let Some(watcher) = self.watchers.get_mut(&serial) else { return };
        watcher.trunk = None;
        if watcher.private.is_none() {
            let key = self.private.add(watcher.topic.clone(), watcher.next_revision);
            watcher.private = Some(key);
            self.private_owners.insert(key, serial);
        }
        if watcher.awaits_progress {
            self.private.request_progress();
        }
    }

    fn remove(&mut self, serial: Serial) {
        let Some(watcher) = self.watchers.remove(&serial) else { return };
        self.request_bytes -= watcher.topic.request_bytes();
        if let Some(key) = watcher.private {
            self.private.remove(key);
            self.private_owners.remove(&key);
        }
        if let Some(trunk) = watcher.trunk {
            trunk.unsubscribe(self.mailbox.session, serial);
        }
    }

    fn canceled(&self, watch_id: i64) -> WatchResponse {
        WatchResponse { header: Some(self.header), watch_id, canceled: true, ..Default::default() }
    }

    /// Waits until the client has room for each response. Nothing else of the session runs meanwhile.
    async fn send(&mut self, responses: Vec<WatchResponse>) {
        for response in responses {
            let room = self.out.reserve(response.encoded_len()).await;
            self.out.send(room, encode(&response));
        }
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        for (serial, watcher) in &self.watchers {
            if let Some(trunk) = &watcher.trunk {
                trunk.unsubscribe(self.mailbox.session, *serial);
            }
        }
    }
}

/// Returns a copy of an upstream stream's progress for each watcher that the stream serves.
fn progress_responses(
    watchers: &mut BTreeMap<Serial, Watcher>,
    creating: Option<Serial>,
    response: &WatchResponse,
    is_served: impl Fn(&Watcher) -> bool,
) -> Vec<WatchResponse> {
    let mut responses = Vec::new();
    for (serial, watcher) in watchers {
        if creating != Some(*serial) && is_served(watcher) {
            watcher.awaits_progress = false;
            responses.extend(watcher.progress(response));
        }
    }
    responses
}
