//! Calls members on behalf of a client.

use std::future::poll_fn;
use std::net::SocketAddr;
use std::slice;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use bytes::Bytes;
use etch_client::{Client, Error, Member, StreamSlot};
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::{self, StreamExt as _};
use http::{HeaderMap, HeaderName, HeaderValue, Method, Request, StatusCode, Version, header};
use parking_lot::Mutex;
use proto::etcdserverpb::MemberListRequest;
use tokio::sync::mpsc;
use tonic::{Code, Status};
use tower::ServiceExt as _;
use types::EtcdError;

use crate::messages::{Incoming, Outgoing};

/// Backoff before members are tried again.
pub(crate) const RETRY_BACKOFF: Duration = Duration::from_millis(100);
/// A call fails if no member could be reached for this long.
const REACH_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for a request that the proxy makes for itself.
const OWN_CALL_TIMEOUT: Duration = Duration::from_secs(5);
/// How many requests of a watch stream may wait for the connection.
const WATCH_REQUESTS_MAX: usize = 64;

/// The headers that are passed on. Clients share responses only if all of them are equal.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Caller(Vec<(&'static str, Vec<u8>)>);

impl Caller {
    pub(crate) fn of(headers: &HeaderMap) -> Self {
        let names = ["token", "authorization", "hasleader", "client-api-version"].into_iter();
        Self(
            names.filter_map(|name| Some((name, headers.get(name)?.as_bytes().to_vec()))).collect(),
        )
    }

    pub(crate) fn size_bytes(&self) -> usize {
        self.0.iter().map(|(_, value)| value.len()).sum()
    }

    /// Returns the headers of a call on behalf of this caller.
    fn headers(&self) -> HeaderMap {
        let own = self.0.iter().filter_map(|(name, value)| {
            Some((HeaderName::from_static(name), HeaderValue::from_bytes(value).ok()?))
        });
        let grpc = [(header::CONTENT_TYPE, "application/grpc"), (header::TE, "trailers")];
        own.chain(grpc.map(|(name, value)| (name, HeaderValue::from_static(value)))).collect()
    }
}

/// How a method is called.
///
/// A member or a load balancer limits the streams of a connection, and further calls wait for one
/// to end. So the modes that can last take a [`StreamSlot`] on a connection with room.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mode {
    /// One request, which must not be executed twice.
    Write,
    /// Like `Write`, but the response may take any time, as for a lock.
    LongWrite,
    /// One request, which may be repeated.
    Read,
    /// Like `Read`, with many responses.
    Download,
    /// Like `Download`, but it can be quiet. So it fails if its member stops working and another works.
    Observe,
    /// Like `Observe`, with further requests on the same stream.
    Watch,
    /// Requests that may be repeated, each with one small response.
    Dialogue,
}

impl Mode {
    pub(crate) fn may_repeat(self) -> bool {
        !matches!(self, Self::Write | Self::LongWrite)
    }
}

/// An open call. Dropping it cancels the call.
pub(crate) struct Call {
    /// Further requests of a [`Mode::Watch`] or a [`Mode::Dialogue`].
    pub(crate) requests: mpsc::Sender<Bytes>,
    responses: Incoming,
    /// The member that serves it. Set by [`Upstream::open`].
    pub(crate) member: Option<Arc<Member>>,
    /// Completes when the call should move to another member.
    superseded: Option<BoxFuture<'static, Status>>,
    _slot: Option<StreamSlot>,
}

impl Call {
    /// Returns the next response. Nothing is lost if the future is dropped.
    pub(crate) async fn next(&mut self) -> Result<Option<Bytes>, Status> {
        poll_fn(|context| self.poll_next(context)).await
    }

    pub(crate) fn poll_next(
        &mut self,
        context: &mut Context<'_>,
    ) -> Poll<Result<Option<Bytes>, Status>> {
        if let Poll::Ready(response) = poll_response(&mut self.responses, context) {
            return Poll::Ready(response.map_err(|error| status(error.into())));
        }
        let Some(superseded) = &mut self.superseded else { return Poll::Pending };
        let status = ready!(superseded.poll_unpin(context));
        self.superseded = None;
        Poll::Ready(Err(status))
    }
}

/// The members.
pub(crate) struct Upstream {
    client: Mutex<Client>,
    /// `--max-recv-bytes`.
    pub(crate) response_max_bytes: usize,
}

impl Upstream {
    pub(crate) fn new(client: Client, response_max_bytes: usize) -> Self {
        Self {
            client: Mutex::new(client.with_time_limit(Some(OWN_CALL_TIMEOUT))),
            response_max_bytes,
        }
    }

    /// A client without a user, for the current endpoints.
    pub(crate) fn client(&self) -> Client {
        self.client.lock().clone()
    }

    /// Calls a method that has one response.
    pub(crate) async fn unary(
        &self,
        caller: &Caller,
        path: &str,
        mode: Mode,
        request: &Bytes,
    ) -> Result<Bytes, Status> {
        let (response, mut call) = self.open(caller, path, mode, slice::from_ref(request)).await?;
        call.next().await?;
        response.ok_or_else(|| Status::internal("the member sent no response"))
    }

    /// Tries one member after the other. Returns the first response, and the call for the rest.
    pub(crate) async fn open(
        &self,
        caller: &Caller,
        path: &str,
        mode: Mode,
        requests: &[Bytes],
    ) -> Result<(Option<Bytes>, Call), Status> {
        let (began, mut is_repeat) = (Instant::now(), false);
        loop {
            let (mut unsent, mut refused) = (Error::NoEndpoints, None);
            let client = self.client();
            for member in client.reachable_first().await {
                // Overdue renewals go to further members instead; see `dialogue`.
                let may_move = mode.may_repeat() && mode != Mode::Dialogue;
                let opened = tokio::select! {
                    biased;
                    opened = self.open_at(&member, caller, path, mode, requests.to_vec()) => opened,
                    status = superseded(&client, &member), if may_move => Err(status),
                };
                let error = match opened {
                    Ok((first, mut call)) => {
                        member.set_healthy(true);
                        call.member = Some(Arc::clone(&member));
                        if matches!(mode, Mode::Observe | Mode::Watch) {
                            let superseded = async move { superseded(&client, &member).await };
                            call.superseded = Some(superseded.boxed());
                        }
                        return Ok((first, call));
                    }
                    Err(error) if asks_for_login(&error) => return Err(status(error.into())),
                    Err(error) => Error::from(error),
                };
                tracing::debug!(path, %error, "call to a member failed");
                if !error.is_unsent() && error.code() != Some(Code::Unavailable) {
                    return Err(status(error));
                }
                member.set_healthy(false);
                if error.is_unsent() {
                    unsent = error;
                } else if !mode.may_repeat() {
                    return Err(status(error));
                } else {
                    refused = Some(error);
                }
            }
            // A member closes the shared connection if another client's streams have stalled.
            let is_final = refused.is_some() && std::mem::replace(&mut is_repeat, true);
            if is_final || began.elapsed() > REACH_TIMEOUT {
                return Err(status(refused.unwrap_or(unsent)));
            }
            tokio::time::sleep(RETRY_BACKOFF).await;
        }
    }

    /// Like [`Upstream::open`], at one member.
    pub(crate) async fn open_at(
        &self,
        member: &Member,
        caller: &Caller,
        path: &str,
        mode: Mode,
        first: Vec<Bytes>,
    ) -> Result<(Option<Bytes>, Call), Status> {
        let slot = match mode {
            Mode::Write | Mode::Read => None,
            Mode::Dialogue | Mode::LongWrite => Some(member.renewal_slot().await),
            Mode::Download | Mode::Observe | Mode::Watch => Some(member.stream_slot().await),
        };
        let channel = slot.as_ref().map_or(&member.channel, StreamSlot::channel).clone();

        let (requests, mut rest) =
            mpsc::channel(if mode == Mode::Watch { WATCH_REQUESTS_MAX } else { 1 });
        if !matches!(mode, Mode::Watch | Mode::Dialogue) {
            rest.close();
        }
        let rest = stream::poll_fn(move |context| rest.poll_recv(context));
        let mut request = Request::new(Outgoing::request(stream::iter(first).chain(rest).boxed()));
        *request.method_mut() = Method::POST;
        *request.version_mut() = Version::HTTP_2;
        *request.uri_mut() =
            path.parse().map_err(|_| Status::unimplemented("malformed method name"))?;
        *request.headers_mut() = caller.headers();

        let response = channel.oneshot(request).await;
        let (head, body) =
            response.map_err(|error| Status::from_error(Box::new(error)))?.into_parts();
        // On a shared stream, a response that is too large must fail only for the clients that get it.
        let response_max_bytes =
            if mode == Mode::Watch { usize::MAX } else { self.response_max_bytes };
        let mut responses = Incoming::new(body, response_max_bytes);
        responses.status = Status::from_header_map(&head.headers);
        if responses.status.is_none() && head.status != StatusCode::OK {
            return Err(http_error(head.status));
        }
        let first = poll_fn(|context| poll_response(&mut responses, context)).await?;
        Ok((first, Call { requests, responses, member: None, superseded: None, _slot: slot }))
    }

    /// Keeps the endpoints equal to the client URLs of the voting members.
    pub(crate) async fn follow_members(self: Arc<Self>, interval: Duration, own: SocketAddr) {
        loop {
            tokio::time::sleep(interval).await;
            if let Err(error) = self.sync(own).await {
                tracing::warn!(%error, "failed to sync endpoints");
            }
        }
    }

    async fn sync(&self, own: SocketAddr) -> Result<(), Error> {
        let client = self.client();
        let members = client.member_list(MemberListRequest { linearizable: true }).await?.members;
        let mut endpoints = Vec::new();
        for member in members {
            for url in member.client_urls {
                // A member may advertise the proxy in front of it.
                if !member.is_learner && !crate::endpoints::leads_to(&url, own).await {
                    endpoints.push(url);
                }
            }
        }
        endpoints.sort();
        if endpoints != client.endpoints() {
            let client = client.with_endpoints(endpoints.clone())?;
            *self.client.lock() = client;
            tracing::info!(?endpoints, "synced endpoints");
        }
        Ok(())
    }
}

/// Completes when `member` has stopped working and another one works.
async fn superseded(client: &Client, member: &Arc<Member>) -> Status {
    client.wait_for_failover(member).await;
    member.set_healthy(false);
    Status::unavailable("the member has stopped responding, or has no leader")
}

/// Returns the next response of a member, or how the call has ended.
fn poll_response(
    responses: &mut Incoming,
    context: &mut Context<'_>,
) -> Poll<Result<Option<Bytes>, Status>> {
    let response = ready!(responses.poll_next(context))?;
    Poll::Ready(match &responses.status {
        _ if response.is_some() => Ok(response),
        Some(status) if status.code() == Code::Ok => Ok(None),
        Some(status) => Err(status.clone()),
        None => Err(Status::unavailable("the call to the member ended without a status")),
    })
}

/// Translates the error page of a load balancer, as gRPC specifies.
fn http_error(status: StatusCode) -> Status {
    let code = match status.as_u16() {
        400 => Code::Internal,
        401 => Code::Unauthenticated,
        403 => Code::PermissionDenied,
        404 => Code::Unimplemented,
        429 | 502..=504 => Code::Unavailable,
        _ => Code::Unknown,
    };
    Status::new(code, format!("unexpected HTTP status from the member: {status}"))
}

/// Whether a member has ended a call because its credentials no longer count. Despite the code, the
/// member is healthy, and only the client can log in again.
pub(crate) fn asks_for_login(status: &Status) -> bool {
    let messages = [EtcdError::InvalidAuthToken, EtcdError::UserEmpty].map(EtcdError::text);
    status.code() == Code::Unavailable && messages.contains(&status.message())
}

/// What a client is told: the member's code and text, without the headers of its response.
fn status(error: Error) -> Status {
    match error {
        Error::Refused(status) => Status::new(status.code(), status.message()),
        other => Status::unavailable(other.to_string()),
    }
}
