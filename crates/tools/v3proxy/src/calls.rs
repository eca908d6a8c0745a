//! Decides what happens to each gRPC method. Those that are not named here are passed through.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_util::stream::{self, BoxStream, StreamExt as _};
use http::{HeaderValue, Request, Response};
use httpserver::RequestBody;
use tokio::sync::mpsc;
use tonic::body::Body;
use tonic::{Code, Status};

use crate::dialogue;
use crate::kv::{self, Kv};
use crate::messages::{Incoming, Outgoing};
use crate::namespace::Namespace;
use crate::registry::Registry;
use crate::upstream::{Call, Caller, Mode, Upstream};
use crate::watch::{self, Hub};

/// A forwarded stream is ended if its client reads nothing for this long.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);

/// The messages for a client.
pub(crate) type Responses = BoxStream<'static, Result<Bytes, Status>>;

/// State shared by all client calls.
pub(crate) struct Proxy {
    pub(crate) upstream: Arc<Upstream>,
    pub(crate) namespace: Namespace,
    pub(crate) kv: Kv,
    pub(crate) hub: Arc<Hub>,
    pub(crate) registry: Registry,
    pub(crate) request_max_bytes: usize,
    pub(crate) logs_calls: bool,
}

impl Proxy {
    pub(crate) async fn respond(
        &self,
        request: Request<RequestBody>,
        remote: SocketAddr,
    ) -> Response<Body> {
        let ((head, body), began) = (request.into_parts(), Instant::now());
        let path = head.uri.path();
        let outcome = match head.headers.get("grpc-encoding").filter(|it| *it != "identity") {
            Some(encoding) => Err(Status::unimplemented(format!(
                "grpc: Decompressor is not installed for grpc-encoding {encoding:?}"
            ))),
            None => {
                let requests = Incoming::new(Body::new(body), self.request_max_bytes);
                self.dispatch(Caller::of(&head.headers), path, requests).await
            }
        };
        if self.logs_calls {
            let code = outcome.as_ref().map_or_else(Status::code, |_| Code::Ok);
            tracing::info!(method = path, %remote, ?code, took = ?began.elapsed(), "answered call");
        }

        outcome.map_or_else(Status::into_http, |responses| {
            let mut response = Response::new(Outgoing::response(responses));
            let content_type = HeaderValue::from_static("application/grpc");
            response.headers_mut().insert(http::header::CONTENT_TYPE, content_type);
            response
        })
    }

    async fn dispatch(
        &self,
        caller: Caller,
        path: &str,
        mut requests: Incoming,
    ) -> Result<Responses, Status> {
        let method = method(path).ok_or_else(|| Status::unimplemented("malformed method name"))?;
        if path == watch::PATH {
            return Ok(watch::serve(Arc::clone(&self.hub), caller, requests));
        }
        if matches!(method, "LeaseKeepAlive" | "ServerReflectionInfo") {
            return Ok(dialogue::serve(Arc::clone(&self.upstream), caller, path, requests));
        }
        let request =
            requests.next().await?.ok_or_else(|| Status::internal("the call has no request"))?;
        // A stream that is dropped before its end would be reset.
        if requests.next().await?.is_some() {
            return Err(Status::internal("the call has more than one request"));
        }
        let (request, mode) = (self.namespace.request(path, request)?, mode(method));
        let response = match path {
            kv::RANGE => self.kv.range(&self.upstream, caller, request).await?,
            "/etcdserverpb.Cluster/MemberList" if self.registry.hides_members() => {
                self.registry.members(&self.upstream, &caller).await?
            }
            _ if mode.may_repeat() => return self.forward(&caller, path, mode, &request).await,
            _ => match kv::changed_by(path, &request)? {
                Some(spans) => {
                    self.kv.write(&self.upstream, &caller, (path, mode), request, spans).await?
                }
                None => return self.forward(&caller, path, mode, &request).await,
            },
        };
        Ok(stream::iter([self.namespace.respond(path, response)]).boxed())
    }

    async fn forward(
        &self,
        caller: &Caller,
        path: &str,
        mode: Mode,
        request: &Bytes,
    ) -> Result<Responses, Status> {
        let (first, call) =
            self.upstream.open(caller, path, mode, std::slice::from_ref(request)).await?;
        let (out, mut rest) = mpsc::channel(1);
        tokio::spawn(async move {
            if let Err(status) = pump(call, &out).await {
                let _ = out.send(Err(status)).await;
            }
        });
        let responses = stream::iter(first.map(Ok))
            .chain(stream::poll_fn(move |context| rest.poll_recv(context)));
        let (namespace, path) = (self.namespace.clone(), path.to_owned());
        Ok(responses.map(move |response| namespace.respond(&path, response?)).boxed())
    }
}

/// Returns how a method with one request is called. An unknown one may have effects, and take long.
fn mode(method: &str) -> Mode {
    match method {
        "AuthStatus" | "Leader" | "LeaseLeases" | "LeaseTimeToLive" | "MemberList" | "RoleGet"
        | "RoleList" | "Status" | "UserGet" | "UserList" => Mode::Read,
        "RangeStream" | "Search" | "Snapshot" => Mode::Download,
        "Observe" => Mode::Observe,
        "Authenticate" | "Check" | "DeleteRange" | "LeaseGrant" | "LeaseRevoke" | "Proclaim"
        | "Put" | "Resign" | "Txn" | "Unlock" => Mode::Write,
        _ => Mode::LongWrite,
    }
}

/// Accepts only the canonical form of a path, because other forms might bypass the namespace.
fn method(path: &str) -> Option<&str> {
    let (service, method) = path.strip_prefix('/')?.split_once('/')?;
    let is_plain = |it: u8| it.is_ascii_alphanumeric() || b"._".contains(&it);
    service.bytes().chain(method.bytes()).all(is_plain).then_some(method)
}

async fn pump(mut call: Call, out: &mpsc::Sender<Result<Bytes, Status>>) -> Result<(), Status> {
    loop {
        let response = tokio::select! {
            response = call.next() => response?,
            () = out.closed() => None,
        };
        let Some(response) = response else { return Ok(()) };
        out.send_timeout(Ok(response), STALL_TIMEOUT)
            .await
            .map_err(|_| Status::unavailable("the client stopped reading"))?;
    }
}
