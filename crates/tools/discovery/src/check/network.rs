//! Checks over TCP, HTTP and gRPC. Each has a connection of its own, as a new client would.

use bytes::Bytes;
use gonet::{Address, Dialer};
use http::header::{CONNECTION, CONTENT_TYPE, HOST, TE, USER_AGENT};
use http::{Request, Uri};
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::client::conn::{http1, http2};
use hyper_util::rt::{TokioExecutor, TokioIo};
use proto::health::health_check_response::ServingStatus;
use proto::health::{HealthCheckRequest, HealthCheckResponse};
use rpc::raw;
use tokio::io::{AsyncRead, AsyncWrite};
use tonic::{Code, Status};

/// Maximum number of body bytes to read. Some servers log an error if the body is left unread.
const BODY_MAX_BYTES: usize = 64 << 10;
/// The flag and the length before a gRPC message.
const GRPC_PREFIX_BYTES: usize = 5;
const AGENT: &str = "etcdctl-check";

#[derive(Debug)]
pub(super) enum Protocol {
    Tcp,
    /// With the path and query.
    Http(Uri),
    /// With the name of the service; empty for the whole server.
    Grpc(String),
}

/// The protocol and target of a check. The host and port default to the instance's.
pub(super) struct Target {
    pub(super) protocol: Protocol,
    pub(super) host: Option<String>,
    pub(super) port: Option<u16>,
    pub(super) tls: Option<tls::Connector>,
}

trait Duplex: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Duplex for T {}
type Stream = TokioIo<Box<dyn Duplex>>;
type Failure = Box<dyn std::error::Error + Send + Sync>;

impl Target {
    pub(super) fn address(&self, instance: &Address) -> Address {
        let host = self.host.as_ref().unwrap_or(&instance.host);
        Address::new(host, self.port.unwrap_or(instance.port))
    }

    pub(super) async fn check(&self, instance: &Address) -> Result<(), String> {
        self.ask(&self.address(instance)).await.map_err(|error| match error.source() {
            Some(cause) if error.is::<hyper::Error>() => format!("{error}: {cause}"),
            _ => error.to_string(),
        })
    }

    async fn ask(&self, address: &Address) -> Result<(), Failure> {
        let plain = Dialer::default().connect(address).await?;
        // Linux may connect a socket to itself if nothing listens on a local port.
        if plain.local_addr().is_ok_and(|local| plain.peer_addr().ok() == Some(local)) {
            return Err(format!("nothing is listening on {address}").into());
        }
        let stream: Box<dyn Duplex> = match &self.tls {
            None => Box::new(plain),
            Some(tls) => Box::new(tls.connect(address.server_name(), plain).await?),
        };
        match &self.protocol {
            Protocol::Tcp => Ok(()),
            Protocol::Http(path) => ask_http(TokioIo::new(stream), address, path).await,
            Protocol::Grpc(service) => {
                let scheme = if self.tls.is_some() { "https" } else { "http" };
                ask_grpc(TokioIo::new(stream), &format!("{scheme}://{address}"), service).await
            }
        }
    }
}

/// Passes with a status from 200 to 399. A redirect is not followed.
async fn ask_http(stream: Stream, address: &Address, path: &Uri) -> Result<(), Failure> {
    let request = Request::get(path).header(HOST, address.to_string());
    let request = request.header(USER_AGENT, AGENT).header(CONNECTION, "close");
    let request = request.body(Full::<Bytes>::default())?;
    let (mut sender, connection) = http1::handshake(stream).await?;
    let exchange = async {
        let response = sender.send_request(request).await?;
        let status = response.status();
        let _ = Limited::new(response.into_body(), BODY_MAX_BYTES).collect().await;
        let has_passed = status.is_success() || status.is_redirection();
        if has_passed { Ok(()) } else { Err(format!("GET {path}: {status}").into()) }
    };
    beside(connection, exchange).await
}

/// Passes if `grpc.health.v1.Health/Check` answers `SERVING`.
async fn ask_grpc(stream: Stream, origin: &str, service: &str) -> Result<(), Failure> {
    let message = raw::encode(&HealthCheckRequest { service: service.to_owned() });
    let body = [&[0][..], &u32::try_from(message.len())?.to_be_bytes(), &message].concat();
    let request = Request::post(format!("{origin}/grpc.health.v1.Health/Check"));
    let request = request.header(CONTENT_TYPE, "application/grpc").header(TE, "trailers");
    let request = request.header(USER_AGENT, AGENT).body(Full::new(Bytes::from(body)))?;
    let (mut sender, connection) = http2::handshake(TokioExecutor::new(), stream).await?;
    let exchange = async {
        let (head, body) = sender.send_request(request).await?.into_parts();
        let body = Limited::new(body, BODY_MAX_BYTES).collect().await?;
        match Status::from_header_map(body.trailers().unwrap_or(&head.headers)) {
            Some(status) if status.code() == Code::Ok => {}
            Some(status) => {
                return Err(format!("gRPC {:?}: {}", status.code(), status.message()).into());
            }
            None => return Err(format!("HTTP {} is not a gRPC response", head.status).into()),
        }
        let body = body.to_bytes();
        let message = body.slice(GRPC_PREFIX_BYTES.min(body.len())..);
        match raw::decode::<HealthCheckResponse>(&message)?.status() {
            ServingStatus::Serving => Ok(()),
            status => Err(format!("gRPC health is {}", status.as_str_name()).into()),
        }
    };
    beside(connection, exchange).await
}

/// Drives a connection until its exchange has ended. If the connection fails, so does the exchange.
async fn beside<T>(connection: impl Future, exchange: impl Future<Output = T>) -> T {
    let driven = async {
        connection.await;
        std::future::pending().await
    };
    tokio::select! {
        outcome = exchange => outcome,
        never = driven => never,
    }
}
