//! Forwards a stream with one response for each request: lease renewals, or reflection. If a member
//! fails, the requests without a response go to another one.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use etch_client::{Error, Reason};
use futures_util::future::{OptionFuture, TryFutureExt as _};
use futures_util::stream::{self, FuturesUnordered, StreamExt as _};
use prost::Message as _;
use proto::etcdserverpb::{LeaseKeepAliveRequest, LeaseKeepAliveResponse};
use tokio::time::{Instant, sleep_until};
use tonic::Status;

use crate::calls::Responses;
use crate::messages::Incoming;
use crate::upstream::{Call, Caller, Mode, Upstream, asks_for_login};

const KEEP_ALIVE: &str = "/etcdserverpb.Lease/LeaseKeepAlive";
const HEALTH_CHECK: &str = "/grpc.health.v1.Health/Check";
/// After this time without any response, a member that passes a health check is tried too.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
/// From this many pending renewals on, further ones are read only once the oldest is overdue. Those
/// of the same lease are then merged, because clients repeat an overdue renewal.
const ORDERED_MAX: usize = 1_024;
/// Maximum number of pending renewals after merging. Further ones stay unread.
const RENEWALS_MAX: usize = 4_096;
/// Maximum number of calls that are being opened at once.
const OPENINGS_MAX: usize = 4;

pub(crate) fn serve(
    upstream: Arc<Upstream>,
    caller: Caller,
    path: &str,
    requests: Incoming,
) -> Responses {
    let dialogue = Dialogue {
        upstream,
        caller,
        path: path.to_owned(),
        requests,
        is_closed: false,
        pending: VecDeque::new(),
        call: None,
    };
    let responses = stream::try_unfold(dialogue, |mut dialogue| async {
        let Some(response) = dialogue.next_response().await? else { return Ok(None) };
        dialogue.settle(&response);
        Ok(Some((response, dialogue)))
    });
    responses.boxed()
}

struct Dialogue {
    upstream: Arc<Upstream>,
    caller: Caller,
    path: String,
    requests: Incoming,
    /// Whether the client has closed its sending side.
    is_closed: bool,
    pending: VecDeque<Pending>,
    call: Option<Call>,
}

/// A request without a response.
struct Pending {
    /// Set if it is a valid renewal.
    lease: Option<i64>,
    request: Bytes,
    overdue_at: Instant,
    /// The number of responses that the client expects.
    count: u64,
    /// How many of them the current call was asked for.
    sent: u64,
}

#[derive(Clone, Copy)]
enum Order {
    OldestFirst,
    NewestFirst,
}

impl Dialogue {
    async fn next_response(&mut self) -> Result<Option<Bytes>, Status> {
        self.wait_for_request().await?;
        if self.pending.is_empty() {
            return Ok(None);
        }
        let mut openings = FuturesUnordered::new();
        let mut retry_at = Instant::now() + RESPONSE_TIMEOUT;
        loop {
            if self.call.is_none() && openings.is_empty() {
                openings.push(self.open(Order::OldestFirst));
            }
            let overdue_at = self.pending[0].overdue_at;
            let is_paused = self.pending.len() >= ORDERED_MAX && Instant::now() < overdue_at;
            // Only renewals are known to be small.
            let has_room = !is_paused
                && self.pending.len() < RENEWALS_MAX
                && self.pending.back().is_some_and(|it| it.lease.is_some());
            let unsent = self.pending.iter().position(|it| it.sent < it.count);
            let sending = self.call.as_ref().zip(unsent).map(|(call, position)| {
                call.requests.clone().reserve_owned().map_ok(move |permit| (permit, position))
            });
            tokio::select! {
                biased;
                Some(Ok((permit, position))) = OptionFuture::from(sending) => {
                    permit.send(self.pending[position].request.clone());
                    self.pending[position].sent += 1;
                }
                request = self.requests.next(), if has_room && !self.is_closed => {
                    self.accept(request?);
                }
                Some(response) = OptionFuture::from(self.call.as_mut().map(Call::next)) => {
                    if let Ok(Some(_)) = response {
                        return response;
                    }
                    self.end_call(response.err())?;
                }
                Some(opened) = openings.next() => {
                    let (included, response, call) = opened?;
                    for (position, pending) in self.pending.iter_mut().enumerate() {
                        pending.sent = u64::from(position < included);
                    }
                    self.call = Some(call);
                    return Ok(response);
                }
                () = sleep_until(overdue_at), if is_paused => {}
                // The member may work, with the oldest renewal waiting for a revocation. So its call
                // stays. Go's etcd then reads no further renewal, so other orders are tried too.
                () = sleep_until(retry_at), if openings.len() < OPENINGS_MAX => {
                    retry_at = Instant::now() + RESPONSE_TIMEOUT;
                    if openings.is_empty() {
                        openings.push(self.open(Order::OldestFirst));
                    } else if self.pending.iter().any(|it| it.lease != self.pending[0].lease) {
                        openings.push(self.open(Order::NewestFirst));
                    }
                }
            }
        }
    }

    /// Also watches the idle call, because the member may end it.
    async fn wait_for_request(&mut self) -> Result<(), Status> {
        while self.pending.is_empty() && !self.is_closed {
            tokio::select! {
                request = self.requests.next() => self.accept(request?),
                Some(end) = OptionFuture::from(self.call.as_mut().map(Call::next)) => {
                    let has_lost_leader =
                        end.as_ref().is_err_and(|it| Error::Refused(it.clone()).is(Reason::NoLeader));
                    self.end_call(end.err())?;

                    // A client that requires a leader must learn at once that no member has one.
                    if has_lost_leader {
                        self.upstream.unary(&self.caller, HEALTH_CHECK, Mode::Read, &Bytes::new()).await?;
                    }
                }
            }
        }
        Ok(())
    }

    /// Fails if another call would not help.
    fn end_call(&mut self, error: Option<Status>) -> Result<(), Status> {
        self.call = None;
        error.filter(asks_for_login).map_or(Ok(()), Err)
    }

    /// Opens another call with each pending request. Yields their number and the first response.
    fn open(
        &self,
        order: Order,
    ) -> impl Future<Output = Result<(usize, Option<Bytes>, Call), Status>> + use<> {
        let (upstream, caller) = (Arc::clone(&self.upstream), self.caller.clone());
        let path = self.path.clone();
        let requests = self.pending.iter().map(|it| it.request.clone());
        let requests: Vec<_> = match order {
            Order::OldestFirst => requests.collect(),
            Order::NewestFirst => requests.rev().collect(),
        };
        async move {
            let (response, call) = upstream.open(&caller, &path, Mode::Dialogue, &requests).await?;
            Ok((requests.len(), response, call))
        }
    }

    fn accept(&mut self, request: Option<Bytes>) {
        let Some(request) = request else {
            self.is_closed = true;
            return;
        };
        let (lease, request) = match LeaseKeepAliveRequest::decode(request.clone()) {
            // Encoding it again drops unknown fields, and frees the receive buffer.
            Ok(renewal) if self.path == KEEP_ALIVE => {
                (Some(renewal.id), renewal.encode_to_vec().into())
            }
            _ => (None, request),
        };
        if self.pending.len() >= ORDERED_MAX
            && let Some(earlier) = self.pending.iter_mut().rfind(|it| it.lease == lease)
        {
            earlier.count += 1;
        } else {
            self.pending.push_back(Pending {
                lease,
                request,
                overdue_at: Instant::now() + RESPONSE_TIMEOUT,
                count: 1,
                sent: 0,
            });
        }
    }

    /// Removes the request of a response. Renewals of different leases can overtake each other.
    fn settle(&mut self, response: &Bytes) {
        let lease = LeaseKeepAliveResponse::decode(response.clone()).ok().map(|it| it.id);
        let matches = |it: &Pending| it.sent > 0 && (it.lease.is_none() || it.lease == lease);
        let Some(position) = self.pending.iter().position(matches) else { return };
        let pending = &mut self.pending[position];
        pending.sent -= 1;
        pending.count -= 1;
        if pending.count == 0 {
            self.pending.remove(position);
        }
    }
}
