//! Opens streams.
//!
//! Invariants: a stream counts as open only when its first response has arrived. A refusal may
//!             follow the headers: Go's servers always send it that way if they use TLS.

use std::sync::Arc;
use std::time::Duration;

use http::uri::PathAndQuery;
use tokio::sync::mpsc;
use tonic::codegen::tokio_stream::wrappers::ReceiverStream;
use tonic::metadata::MetadataMap;
use tonic::{Extensions, Request, Status, Streaming};
use tonic_prost::ProstCodec;

use super::balance::{Member, StreamSlot};
use super::client::Client;
use super::error::Error;
use super::failover::Failover;
use super::login::Refusal;

/// Maximum number of requests of a stream that wait to be sent. All but the first are a few bytes.
const QUEUED_MAX: usize = 16;

/// How a stream is opened.
pub(super) struct Opening<Q, A> {
    pub(super) path: &'static str,
    /// The first request. It is sent at once, because Go's servers send nothing before it.
    pub(super) request: Q,
    /// Metadata besides the auth token.
    pub(super) metadata: Vec<(&'static str, String)>,
    /// Whether more requests follow the first one.
    pub(super) has_more_requests: bool,
    /// Recognises a first response which says that the member may have refused the auth token.
    pub(super) refusal: fn(&A) -> Option<Refusal>,
}

impl<Q, A> Opening<Q, A> {
    /// Describes a stream with a single request.
    pub(super) fn new(path: &'static str, request: Q) -> Self {
        let metadata = Vec::new();
        Self { path, request, metadata, has_more_requests: false, refusal: |_| None }
    }
}

/// An open stream.
pub(super) struct Stream<Q, A> {
    requests: Option<mpsc::Sender<Q>>,
    first: Option<A>,
    responses: Streaming<A>,
    _slot: Arc<StreamSlot>,
}

impl<Q, A> Stream<Q, A> {
    /// Returns the next response; `None` at the end of the stream.
    pub(super) async fn next(&mut self) -> Result<Option<A>, Error> {
        match self.first.take() {
            Some(first) => Ok(Some(first)),
            None => Ok(self.responses.message().await?),
        }
    }

    /// Queues a request. Returns `false` if the stream has ended or too many requests are waiting.
    pub(super) fn send(&self, request: Q) -> bool {
        self.requests.as_ref().is_some_and(|requests| requests.try_send(request).is_ok())
    }
}

/// The error for a stream that ended unexpectedly.
pub(super) fn ended() -> Error {
    Status::unavailable("the stream has ended").into()
}

impl Client {
    /// Opens a stream at the first member that responds. Returns that member, too. The stream may
    /// stay unread for any time.
    pub(super) async fn open<Q, A>(
        &self,
        opening: &Opening<Q, A>,
    ) -> Result<(Arc<Member>, Stream<Q, A>), Error>
    where
        Q: prost::Message + Clone + 'static,
        A: prost::Message + Default + 'static,
    {
        // The owner of a bidirectional stream reopens it and reports outages itself.
        let retry_time =
            if opening.has_more_requests { Duration::ZERO } else { self.dial_timeout() };
        let mut failover = Failover::for_time(retry_time);

        let attempts = failover.run(self, |member| {
            Box::pin(async move {
                let stream = self.open_on(&member, member.stream_slot().await, opening).await?;
                Ok((member, stream))
            })
        });
        attempts.await
    }

    /// Opens a stream on one of a member's connections.
    pub(super) async fn open_on<Q, A>(
        &self,
        member: &Member,
        slot: StreamSlot,
        opening: &Opening<Q, A>,
    ) -> Result<Stream<Q, A>, Error>
    where
        Q: prost::Message + Clone + 'static,
        A: prost::Message + Default + 'static,
    {
        let refusal = |stream: &Stream<Q, A>| stream.first.as_ref().and_then(opening.refusal);
        let slot = Arc::new(slot);
        self.signed(member, refusal, |metadata| self.open_with(&slot, opening, metadata)).await
    }

    /// Makes one attempt with the token in `metadata`, and waits for the first response.
    async fn open_with<Q, A>(
        &self,
        slot: &Arc<StreamSlot>,
        opening: &Opening<Q, A>,
        mut metadata: MetadataMap,
    ) -> Result<Stream<Q, A>, Error>
    where
        Q: prost::Message + Clone + 'static,
        A: prost::Message + Default + 'static,
    {
        for (name, value) in &opening.metadata {
            if let Ok(value) = value.parse() {
                metadata.insert(*name, value);
            }
        }

        let (requests, queue) = mpsc::channel(QUEUED_MAX);
        // Queueing the request cannot fail, because the queue of the new stream is empty.
        let _ = requests.try_send(opening.request.clone());
        // Dropping the sender tells the member that no further request follows.
        let requests = opening.has_more_requests.then_some(requests);
        let request = Request::from_parts(metadata, Extensions::new(), ReceiverStream::new(queue));

        let mut grpc = self.ready(slot.channel()).await?;
        let path = PathAndQuery::from_static(opening.path);
        let codec = ProstCodec::<Q, A>::default();
        let mut responses = grpc.streaming(request, path, codec).await?.into_inner();

        // A refusal may follow the headers, so only the first response shows that the stream works.
        let first = responses.message().await?;
        Ok(Stream { requests, first, responses, _slot: Arc::clone(slot) })
    }
}
