//! Calls members on behalf of a client.

use std::net::SocketAddr;
use std::slice;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use etch_client::{Client, Error, Member};
use futures_util::stream::{self, StreamExt as _};
use http::{HeaderMap, HeaderValue};
use parking_lot::Mutex;
use proto::etcdserverpb::MemberListRequest;
use rpc::raw::Raw;
use tokio::sync::mpsc;
use tonic::metadata::MetadataMap;
use tonic::{Code, Request, Status, Streaming};
use types::EtcdError;

/// Backoff before members are tried again.
pub(crate) const RETRY_BACKOFF: Duration = Duration::from_millis(100);
/// A call fails if no member could be reached for this long.
const REACH_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for a request that the proxy makes for itself.
const OWN_CALL_TIMEOUT: Duration = Duration::from_secs(5);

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

    fn metadata(&self) -> MetadataMap {
        let headers = self.0.iter().filter_map(|(name, value)| {
            Some((http::HeaderName::from_static(name), HeaderValue::from_bytes(value).ok()?))
        });
        MetadataMap::from_headers(headers.collect())
    }
}

/// How a method is called.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mode {
    /// One request, which must not be executed twice.
    Write,
    /// One request, which may be repeated.
    Read,
    /// A request that may be repeated, and further requests on the same stream.
    Dialogue,
}

/// An open call. Dropping it cancels the call.
pub(crate) struct Call {
    /// Further requests of a [`Mode::Dialogue`].
    pub(crate) requests: mpsc::Sender<Bytes>,
    responses: Streaming<Bytes>,
}

impl Call {
    /// Returns the next response. Nothing is lost if the future is dropped.
    pub(crate) async fn next(&mut self) -> Result<Option<Bytes>, Status> {
        self.responses.message().await.map_err(|error| status(error.into()))
    }
}

/// The members.
pub(crate) struct Upstream {
    client: Mutex<Client>,
    response_max_bytes: usize,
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
            for member in self.client().reachable_first().await {
                let error = match self.open_at(&member, caller, path, mode, requests.to_vec()).await
                {
                    Ok(opened) => {
                        member.set_healthy(true);
                        return Ok(opened);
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
                } else if mode == Mode::Write {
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

    async fn open_at(
        &self,
        member: &Member,
        caller: &Caller,
        path: &str,
        mode: Mode,
        first: Vec<Bytes>,
    ) -> Result<(Option<Bytes>, Call), Status> {
        let path = path.parse().map_err(|_| Status::unimplemented("malformed method name"))?;
        let (requests, mut rest) = mpsc::channel(1);
        if mode != Mode::Dialogue {
            rest.close();
        }
        let rest = stream::poll_fn(move |context| rest.poll_recv(context));
        let mut request = Request::new(stream::iter(first).chain(rest));
        *request.metadata_mut() = caller.metadata();
        let mut grpc = tonic::client::Grpc::new(member.channel.clone())
            .max_decoding_message_size(self.response_max_bytes);
        grpc.ready().await.map_err(|error| Status::from_error(Box::new(error)))?;
        let mut responses = grpc.streaming(request, path, Raw).await?.into_inner();
        Ok((responses.message().await?, Call { requests, responses }))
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
