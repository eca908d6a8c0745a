//! Forwards a stream with one response for each request: lease renewals, or reflection. If a member
//! fails, the requests without a response go to another one.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::OptionFuture;
use futures_util::stream::{self, FuturesUnordered, StreamExt as _};
use prost::Message as _;
use proto::etcdserverpb::{LeaseKeepAliveRequest, LeaseKeepAliveResponse};
use tokio::time::{Instant, sleep_until};
use tonic::{Status, Streaming};

use crate::calls::{Answers, receive};
use crate::upstream::{Call, Caller, Mode, Upstream};

const KEEP_ALIVE: &str = "/etcdserverpb.Lease/LeaseKeepAlive";
/// After this time without any response, a member that passes a health check is tried too.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum number of renewals in flight. Further ones stay unread.
const RENEWALS_MAX: usize = 1_024;
/// Maximum number of calls that are being opened at once.
const OPENINGS_MAX: usize = 4;

pub(crate) fn serve(
    upstream: Arc<Upstream>,
    caller: Caller,
    path: &str,
    requests: Streaming<Bytes>,
) -> Answers {
    let dialogue = Dialogue {
        upstream,
        caller,
        path: path.to_owned(),
        requests,
        is_closed: false,
        pending: VecDeque::new(),
        sent: 0,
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
    requests: Streaming<Bytes>,
    /// Whether the client has closed its sending side.
    is_closed: bool,
    /// The requests without a response, each with its lease ID if it is a valid renewal.
    pending: VecDeque<(Option<i64>, Bytes)>,
    /// How many of them were sent on `call`.
    sent: usize,
    call: Option<Call>,
}

impl Dialogue {
    async fn next_response(&mut self) -> Result<Option<Bytes>, Status> {
        if self.pending.is_empty() && !self.is_closed {
            let request = receive(&mut self.requests).await?;
            self.accept(request);
        }
        if self.pending.is_empty() {
            return Ok(None);
        }
        let mut openings = FuturesUnordered::new();
        let mut retry_at = Instant::now() + RESPONSE_TIMEOUT;
        loop {
            if self.call.is_none() && openings.is_empty() {
                openings.push(self.open_with(0));
            }
            // Only renewals are known to be small.
            let has_room = self.pending.len() < RENEWALS_MAX
                && matches!(self.pending.back(), Some((Some(_), _)));
            let sending = self.call.as_ref().filter(|_| self.sent < self.pending.len());
            let sending = sending.map(|call| call.requests.clone().reserve_owned());
            tokio::select! {
                biased;
                Some(Ok(permit)) = OptionFuture::from(sending) => {
                    permit.send(self.pending[self.sent].1.clone());
                    self.sent += 1;
                }
                request = receive(&mut self.requests), if has_room && !self.is_closed => {
                    self.accept(request?);
                }
                Some(response) = OptionFuture::from(self.call.as_mut().map(Call::next)) => {
                    if let Ok(Some(_)) = response {
                        return response;
                    }
                    self.call = None;
                }
                Some(opened) = openings.next() => {
                    let (position, response, call) = opened?;
                    self.pending.make_contiguous()[..=position].rotate_right(1);
                    self.sent = 1;
                    self.call = Some(call);
                    return Ok(response);
                }
                // The member may work, with the oldest renewal waiting for a revocation. So its call
                // stays, and the new one begins with another request.
                () = sleep_until(retry_at), if openings.len() < OPENINGS_MAX => {
                    retry_at = Instant::now() + RESPONSE_TIMEOUT;
                    let other = self.pending.iter().rposition(|(id, _)| *id != self.pending[0].0);
                    if other.is_some() || openings.is_empty() {
                        openings.push(self.open_with(other.unwrap_or(0)));
                    }
                }
            }
        }
    }

    /// Opens another call with one pending request. Yields its position and its response.
    fn open_with(
        &self,
        position: usize,
    ) -> impl Future<Output = Result<(usize, Option<Bytes>, Call), Status>> + use<> {
        let (upstream, caller) = (Arc::clone(&self.upstream), self.caller.clone());
        let (path, request) = (self.path.clone(), self.pending[position].1.clone());
        async move {
            let (response, call) = upstream.open(&caller, &path, Mode::Dialogue, &request).await?;
            Ok((position, response, call))
        }
    }

    fn accept(&mut self, request: Option<Bytes>) {
        let Some(request) = request else {
            self.is_closed = true;
            return;
        };
        self.pending.push_back(match LeaseKeepAliveRequest::decode(request.clone()) {
            // Encoding it again drops unknown fields, and frees the receive buffer.
            Ok(renewal) if self.path == KEEP_ALIVE => {
                (Some(renewal.id), renewal.encode_to_vec().into())
            }
            _ => (None, request),
        });
    }

    /// Removes the request of a response. Renewals of different leases can overtake each other.
    fn settle(&mut self, response: &Bytes) {
        let lease = LeaseKeepAliveResponse::decode(response.clone()).ok().map(|it| it.id);
        let mut sent = self.pending.iter().take(self.sent);
        if let Some(position) = sent.position(|(id, _)| id.is_none() || *id == lease) {
            self.pending.remove(position);
            self.sent -= 1;
        }
    }
}
