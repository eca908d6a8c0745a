//! Forwards a stream with one response for each request: lease renewals, or reflection. If a member
//! fails, the requests without a response go to another one.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream::{self, StreamExt as _};
use prost::Message as _;
use proto::etcdserverpb::{LeaseKeepAliveRequest, LeaseKeepAliveResponse};
use tokio::time::{Instant, sleep_until};
use tonic::{Status, Streaming};

use crate::calls::{Answers, receive};
use crate::upstream::{Call, Caller, Mode, Upstream};

const KEEP_ALIVE: &str = "/etcdserverpb.Lease/LeaseKeepAlive";
/// After this time without any response, the requests go to a member that passes a health check.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum number of renewals in flight. Further ones stay unread.
const RENEWALS_MAX: usize = 1_024;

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
        let Some((_, oldest)) = self.pending.front().cloned() else { return Ok(None) };
        if let Some(mut call) = self.call.take()
            && let Some(response) = self.exchange(&mut call).await?
        {
            self.call = Some(call);
            return Ok(Some(response));
        }
        let (response, call) =
            self.upstream.open(&self.caller, &self.path, Mode::Dialogue, &oldest).await?;
        self.call = Some(call);
        self.sent = 1;
        Ok(response)
    }

    /// Forwards requests until a response arrives. Returns `None` if the member fails.
    async fn exchange(&mut self, call: &mut Call) -> Result<Option<Bytes>, Status> {
        let deadline = Instant::now() + RESPONSE_TIMEOUT;
        let sender = call.requests.clone();
        loop {
            // Only renewals are known to be small.
            let has_room = self.pending.len() < RENEWALS_MAX
                && matches!(self.pending.back(), Some((Some(_), _)));
            tokio::select! {
                biased;
                Ok(permit) = sender.reserve(), if self.sent < self.pending.len() => {
                    permit.send(self.pending[self.sent].1.clone());
                    self.sent += 1;
                }
                request = receive(&mut self.requests), if has_room && !self.is_closed => {
                    self.accept(request?);
                }
                response = call.next() => return Ok(response.ok().flatten()),
                () = sleep_until(deadline) => return Ok(None),
            }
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
