//! One upstream stream for the watches of a table. If its member fails, it continues at another.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use etch_client::WatchResponse;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use rpc::raw::decode;
use tokio::sync::mpsc::OwnedPermit;
use tokio::sync::mpsc::error::TrySendError;
use tokio::time::{Instant, Sleep, sleep};
use tonic::{Code, Status};

use super::PATH;
use super::reliability::Reliability;
use super::table::{Table, Update};
use crate::upstream::{Call, Caller, Mode, RETRY_BACKOFF, Upstream, asks_for_login};

/// How long a stream without watches stays open for the next one.
const IDLE_TIMEOUT: Duration = Duration::from_secs(2);
/// How often the positions of the watches are refreshed. That also keeps nginx from ending a quiet
/// stream after 60 s.
const REFRESH_INTERVAL: Duration = Duration::from_secs(20);
/// A new watch gets its first refresh this soon, so that it can be shared.
const FIRST_REFRESH_DELAY: Duration = Duration::from_millis(500);
/// A member ignores a progress request while a watch is behind. After this time, another may follow.
const PROGRESS_TIMEOUT: Duration = Duration::from_millis(500);

pub(super) struct Link {
    upstream: Arc<Upstream>,
    reliability: Arc<Reliability>,
    caller: Caller,
    state: State,
}

enum State {
    Closed,
    /// The last stream has failed.
    Backoff(Pin<Box<Sleep>>),
    Opening(BoxFuture<'static, Result<Opened, Status>>),
    Open(Box<Stream>),
}

struct Opened {
    call: Call,
    first_response: Bytes,
    is_progress_reliable: bool,
}

struct Stream {
    call: Call,
    refresh: Pin<Box<Sleep>>,
    /// Runs while a progress request awaits its response.
    progress_timeout: Option<Pin<Box<Sleep>>>,
    /// Waits for room for the next request.
    reserving: Option<BoxFuture<'static, Option<OwnedPermit<Bytes>>>>,
    /// Runs while the table is empty.
    idle: Option<Pin<Box<Sleep>>>,
}

impl Link {
    pub(super) fn new(
        upstream: Arc<Upstream>,
        reliability: Arc<Reliability>,
        caller: Caller,
    ) -> Self {
        Self { upstream, reliability, caller, state: State::Closed }
    }

    pub(super) fn is_closed(&self) -> bool {
        matches!(self.state, State::Closed)
    }

    /// Ends the stream. The next poll opens another one, if the table has watches.
    fn close(&mut self, table: &mut Table) {
        self.state = State::Closed;
        table.start_over();
    }

    /// Sends the requests of the table, and returns its next update. It must be polled again after
    /// each change of the table. Fails if another stream would not help, and is then closed.
    pub(super) fn poll_next(
        &mut self,
        context: &mut Context<'_>,
        table: &mut Table,
    ) -> Poll<Result<Update, Status>> {
        loop {
            let response = ready!(self.poll_response(context, table));
            match response.and_then(|response| decode(&response)) {
                Ok(response) => {
                    let Some(update) = table.receive(response) else { continue };
                    if let State::Open(stream) = &mut self.state {
                        stream.note(&update);
                    }
                    return Poll::Ready(Ok(update));
                }
                Err(status) => {
                    self.close(table);
                    return Poll::Ready(Err(status));
                }
            }
        }
    }

    fn open(&self, request: Bytes) -> impl Future<Output = Result<Opened, Status>> + use<> {
        let (upstream, reliability) = (Arc::clone(&self.upstream), Arc::clone(&self.reliability));
        let caller = self.caller.clone();
        async move {
            let (first, call) = upstream.open(&caller, PATH, Mode::Watch, &[request]).await?;
            let first_response =
                first.ok_or_else(|| Status::unavailable("the member closed the watch"))?;

            let header = decode::<WatchResponse>(&first_response)?.header;
            let is_progress_reliable = match call.member.as_deref().zip(header) {
                Some((endpoint, header)) => {
                    reliability.of(&upstream, &caller, (endpoint, header.member_id)).await
                }
                None => false,
            };
            Ok(Opened { call, first_response, is_progress_reliable })
        }
    }

    fn poll_response(
        &mut self,
        context: &mut Context<'_>,
        table: &mut Table,
    ) -> Poll<Result<Bytes, Status>> {
        loop {
            match &mut self.state {
                State::Closed => {
                    let Some(request) = table.next_request() else { return Poll::Pending };
                    self.state = State::Opening(self.open(request).boxed());
                }
                State::Backoff(timer) => {
                    ready!(timer.poll_unpin(context));
                    self.state = State::Closed;
                }
                State::Opening(opening) => {
                    let opened = ready!(opening.poll_unpin(context))?;
                    table.is_progress_reliable = opened.is_progress_reliable;
                    self.state = State::Open(Box::new(Stream::new(opened.call)));
                    return Poll::Ready(Ok(opened.first_response));
                }
                State::Open(stream) => {
                    stream.send_requests(context, table);
                    if stream.run_timers(context, table) {
                        continue;
                    }
                    if stream.has_been_idle(context, table) {
                        self.close(table);
                        continue;
                    }
                    match ready!(stream.call.poll_next(context)) {
                        Ok(Some(response)) => return Poll::Ready(Ok(response)),
                        Err(status) if !is_transient(&status) => return Poll::Ready(Err(status)),
                        Ok(None) | Err(_) => {
                            table.start_over();
                            self.state = State::Backoff(Box::pin(sleep(RETRY_BACKOFF)));
                        }
                    }
                }
            }
        }
    }
}

impl Stream {
    fn new(call: Call) -> Self {
        let refresh = Box::pin(sleep(FIRST_REFRESH_DELAY));
        Self { call, refresh, progress_timeout: None, reserving: None, idle: None }
    }

    fn note(&mut self, update: &Update) {
        match update {
            Update::Created(..) => {
                let deadline = Instant::now() + FIRST_REFRESH_DELAY;
                if deadline < self.refresh.deadline() {
                    self.refresh.as_mut().reset(deadline);
                }
            }
            Update::Progress { .. } => self.progress_timeout = None,
            Update::Refused(..) | Update::Response(..) => {}
        }
    }

    /// Returns whether a timer has changed the table.
    fn run_timers(&mut self, context: &mut Context<'_>, table: &mut Table) -> bool {
        if self.refresh.poll_unpin(context).is_ready() {
            self.refresh.as_mut().reset(Instant::now() + REFRESH_INTERVAL);
            table.refresh();
            return true;
        }
        if !table.awaits_progress() {
            return false;
        }

        let timer = self.progress_timeout.get_or_insert_with(|| Box::pin(sleep(PROGRESS_TIMEOUT)));
        let is_over = timer.poll_unpin(context).is_ready();
        if is_over {
            self.progress_timeout = None;
            table.abandon_progress();
        }
        is_over
    }

    /// If the stream has ended, nothing is sent, and the next response tells why.
    fn send_requests(&mut self, context: &mut Context<'_>, table: &mut Table) {
        loop {
            let permit = match &mut self.reserving {
                Some(reserving) => {
                    let Poll::Ready(permit) = reserving.poll_unpin(context) else { return };
                    self.reserving = None;
                    permit
                }
                None => match self.call.requests.clone().try_reserve_owned() {
                    Ok(permit) => Some(permit),
                    Err(TrySendError::Closed(_)) => None,
                    Err(TrySendError::Full(requests)) => {
                        self.reserving = Some(requests.reserve_owned().map(Result::ok).boxed());
                        continue;
                    }
                },
            };
            let Some(permit) = permit else { return };
            let Some(request) = table.next_request() else { return };
            permit.send(request);
        }
    }

    fn has_been_idle(&mut self, context: &mut Context<'_>, table: &Table) -> bool {
        if !table.is_empty() {
            self.idle = None;
            return false;
        }
        let timer = self.idle.get_or_insert_with(|| Box::pin(sleep(IDLE_TIMEOUT)));
        timer.poll_unpin(context).is_ready()
    }
}

/// Whether another stream can continue after this end. A load balancer resets the streams that
/// exceed its limits of time or size, which arrives as `Internal` or `Unknown`.
fn is_transient(status: &Status) -> bool {
    let codes = [Code::Unavailable, Code::Cancelled, Code::Internal, Code::Unknown];
    codes.contains(&status.code()) && !asks_for_login(status)
}
