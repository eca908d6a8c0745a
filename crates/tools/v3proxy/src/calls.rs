//! Decides what happens to each gRPC method. Those that are not named here are passed through.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_util::stream::{self, BoxStream, StreamExt as _};
use httpserver::RequestBody;
use rpc::raw::Raw;
use tokio::sync::mpsc;
use tonic::body::Body;
use tonic::{Code, Request, Response, Status, Streaming};

use crate::dialogue;
use crate::kv::{self, Kv};
use crate::namespace::Namespace;
use crate::registry::Registry;
use crate::upstream::{Call, Caller, Mode, Upstream};
use crate::watch::{self, Hub};

/// A forwarded stream is ended if its client reads nothing for this long.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);

/// Forwarded methods that may be retried on another member.
const READS: &[&str] = &[
    "AuthStatus",
    "Leader",
    "LeaseLeases",
    "LeaseTimeToLive",
    "MemberList",
    "Observe",
    "RangeStream",
    "RoleGet",
    "RoleList",
    "Search",
    "Snapshot",
    "Status",
    "UserGet",
    "UserList",
];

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
        self: &Arc<Self>,
        request: http::Request<RequestBody>,
        remote: SocketAddr,
    ) -> http::Response<Body> {
        let (path, caller) = (request.uri().path().to_owned(), Caller::of(request.headers()));
        let proxy = Arc::clone(self);
        let service = tower::service_fn(move |request: Request<Streaming<Bytes>>| {
            let (proxy, caller, path) = (Arc::clone(&proxy), caller.clone(), path.clone());
            async move {
                let began = Instant::now();
                let outcome = proxy.dispatch(caller, &path, request.into_inner()).await;
                if proxy.logs_calls {
                    let code = outcome.as_ref().map_or_else(Status::code, |_| Code::Ok);
                    tracing::info!(method = path, %remote, ?code, took = ?began.elapsed(), "answered call");
                }
                outcome.map(Response::new)
            }
        });
        let mut grpc =
            tonic::server::Grpc::new(Raw).max_decoding_message_size(self.request_max_bytes);
        grpc.streaming(service, request).await
    }

    async fn dispatch(
        &self,
        caller: Caller,
        path: &str,
        mut requests: Streaming<Bytes>,
    ) -> Result<Responses, Status> {
        let method = method(path).ok_or_else(|| Status::unimplemented("malformed method name"))?;
        if path == watch::PATH {
            return Ok(watch::serve(Arc::clone(&self.hub), caller, requests));
        }
        if matches!(method, "LeaseKeepAlive" | "ServerReflectionInfo") {
            return Ok(dialogue::serve(Arc::clone(&self.upstream), caller, path, requests));
        }
        let request = receive(&mut requests)
            .await?
            .ok_or_else(|| Status::internal("the call has no request"))?;
        // A stream that is dropped before its end would be reset.
        if receive(&mut requests).await?.is_some() {
            return Err(Status::internal("the call has more than one request"));
        }
        let request = self.namespace.request(path, request)?;
        let response = match path {
            kv::RANGE => self.kv.range(&self.upstream, caller, request).await?,
            "/etcdserverpb.Cluster/MemberList" if self.registry.hides_members() => {
                self.registry.members(&self.upstream, &caller).await?
            }
            _ if READS.contains(&method) => {
                return self.forward(&caller, path, Mode::Read, &request).await;
            }
            _ => match kv::changed_by(path, &request)? {
                Some(spans) => self.kv.write(&self.upstream, &caller, path, request, spans).await?,
                None => return self.forward(&caller, path, Mode::Write, &request).await,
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

/// Accepts only the canonical form of a path, because other forms might bypass the namespace.
fn method(path: &str) -> Option<&str> {
    let (service, method) = path.strip_prefix('/')?.split_once('/')?;
    let is_plain = |it: u8| it.is_ascii_alphanumeric() || b"._".contains(&it);
    service.bytes().chain(method.bytes()).all(is_plain).then_some(method)
}

/// Returns the next request. One that is too large gets the code that Go's clients know.
pub(crate) async fn receive(requests: &mut Streaming<Bytes>) -> Result<Option<Bytes>, Status> {
    requests.message().await.map_err(|status| match status.code() {
        Code::OutOfRange => Status::resource_exhausted(status.message()),
        _ => status,
    })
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
