//! The client of Docker's HTTP API, which Podman serves too.
//!
//! Invariants: only GET is sent, so no container is changed. The API version is negotiated again
//!             with each stream of events, because an upgrade restarts the engine.

use std::io;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use http::{Request, Response, StatusCode, header};
use http_body_util::{BodyExt as _, Empty};
use hyper::body::Incoming;
use hyper_util::rt::TokioIo;
use serde::Deserialize;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::UnixStream;

use crate::container::Id;
use crate::event::{Decoder, Event};
use crate::socket::Socket;

/// Maximum size of the container list, which takes a few kilobytes per container.
const LIST_MAX_BYTES: usize = 64 << 20;
/// Maximum size of a container's description. A typical one is about 10 kilobytes.
const CONTAINER_MAX_BYTES: usize = 4 << 20;
/// Maximum size of an error message.
const REFUSAL_MAX_BYTES: usize = 4096;
/// The newest version 1.x of the API whose responses this crate is known to read.
const API_MINOR_MAX: u32 = 44;

/// Why a request to the engine failed.
#[derive(Debug, thiserror::Error)]
pub enum EngineError {
    /// There is no connection.
    #[error("{0}")]
    Connect(io::Error),
    /// The connection broke, or does not speak HTTP.
    #[error("{0}")]
    Http(#[from] hyper::Error),
    /// The response took longer than this.
    #[error("no response within {0:?}")]
    Late(Duration),
    /// The response has this status and text.
    #[error("it answers {0}: {1}")]
    Refused(StatusCode, String),
    /// The response has more bytes than this.
    #[error("its response exceeds {0} bytes")]
    Large(usize),
    /// The response is not from a container engine.
    #[error("its response is not from Docker or Podman: {0}")]
    Json(#[from] serde_json::Error),
    /// The stream of events has ended.
    #[error("it closed the event stream")]
    Ended,
}

/// A Docker or Podman engine. Each request has a connection of its own.
#[derive(Debug)]
pub struct Engine {
    /// Where it listens.
    pub socket: Socket,
    /// For an engine whose TCP port has TLS.
    pub tls: Option<tls::Connector>,
    /// Timeout for each request.
    pub timeout: Duration,
    /// The minor part of the negotiated API version 1.x; 0 if the engine reports no version.
    api_minor: AtomicU32,
}

/// The events of an engine, from shortly before the stream was opened.
pub(crate) struct Events {
    pub(crate) is_podman: bool,
    body: Incoming,
    decoder: Decoder,
}

trait Connection: AsyncRead + AsyncWrite + Unpin + Send {}
impl<T: AsyncRead + AsyncWrite + Unpin + Send> Connection for T {}

impl Engine {
    /// Describes an engine. Nothing is sent yet.
    #[must_use]
    pub fn new(socket: Socket, tls: Option<tls::Connector>, timeout: Duration) -> Self {
        Self { socket, tls, timeout, api_minor: AtomicU32::new(0) }
    }

    /// Checks that the engine is reachable and lets this user list containers.
    ///
    /// # Errors
    /// The engine cannot be reached, or refuses this user.
    pub async fn check(&self) -> Result<(), EngineError> {
        self.in_time(self.negotiate()).await?;
        self.list().await.map(drop)
    }

    /// Chooses the newest version that both sides know, or the engine's own if it has dropped ours.
    /// Returns the response to the ping.
    async fn negotiate(&self) -> Result<Response<Incoming>, EngineError> {
        let ping = self.get("/_ping").await?;
        let version = ping.headers().get("api-version").and_then(|it| it.to_str().ok());
        let theirs = version.and_then(|it| it.strip_prefix("1.")?.parse().ok()).unwrap_or(0);
        let is_dropped = theirs > API_MINOR_MAX
            && matches!(
                self.get(&format!("/v1.{API_MINOR_MAX}/_ping")).await,
                Err(EngineError::Refused(StatusCode::BAD_REQUEST, _))
            );
        self.api_minor.store(if is_dropped { theirs } else { API_MINOR_MAX.min(theirs) }, Relaxed);
        Ok(ping)
    }

    fn versioned(&self, path: &str) -> String {
        match self.api_minor.load(Relaxed) {
            0 => path.to_owned(),
            minor => format!("/v1.{minor}{path}"),
        }
    }

    pub(crate) async fn events(&self) -> Result<Events, EngineError> {
        let open = async {
            // Docker and Podman respond before the subscription is active, so an event could be
            // lost between the listing and the stream. Ask for a replay of recent events, using the
            // engine's clock.
            let ping = self.negotiate().await?;
            let date = ping.headers().get(header::DATE).and_then(|date| date.to_str().ok());
            let date = date.and_then(|date| httpdate::parse_http_date(date).ok());
            let since = date.unwrap_or_else(SystemTime::now).duration_since(SystemTime::UNIX_EPOCH);
            let path = format!("/events?since={}", since.unwrap_or_default().as_secs());
            Ok(Events {
                is_podman: ping.headers().contains_key("libpod-api-version"),
                body: self.get(&self.versioned(&path)).await?.into_body(),
                decoder: Decoder::default(),
            })
        };
        self.in_time(open).await
    }

    /// Lists the running containers.
    pub(crate) async fn list(&self) -> Result<Vec<Id>, EngineError> {
        #[derive(Deserialize)]
        struct Listed {
            #[serde(rename = "Id")]
            id: String,
        }
        let json = self.fetch("/containers/json", LIST_MAX_BYTES).await?;
        let listed: Option<Vec<Listed>> = serde_json::from_slice(&json)?;
        Ok(listed.iter().flatten().filter_map(|it| Id::new(&it.id)).collect())
    }

    /// The JSON that describes a container; `None` if the container does not exist.
    pub(crate) async fn inspect(&self, id: &Id) -> Result<Option<Vec<u8>>, EngineError> {
        match self.fetch(&format!("/containers/{id}/json"), CONTAINER_MAX_BYTES).await {
            Err(EngineError::Refused(StatusCode::NOT_FOUND, _)) => Ok(None),
            fetched => fetched.map(Some),
        }
    }

    async fn fetch(&self, path: &str, max_bytes: usize) -> Result<Vec<u8>, EngineError> {
        self.in_time(async {
            read(self.get(&self.versioned(path)).await?.into_body(), max_bytes).await
        })
        .await
    }

    async fn in_time<T>(
        &self,
        request: impl Future<Output = Result<T, EngineError>>,
    ) -> Result<T, EngineError> {
        let late = EngineError::Late(self.timeout);
        tokio::time::timeout(self.timeout, Box::pin(request)).await.unwrap_or(Err(late))
    }

    async fn get(&self, path: &str) -> Result<Response<Incoming>, EngineError> {
        let connection = TokioIo::new(self.connect().await.map_err(EngineError::Connect)?);
        let (mut sender, connection) = hyper::client::conn::http1::handshake(connection).await?;
        // The task ends when the response, or the wait for it, is dropped.
        tokio::spawn(connection);
        let host = match &self.socket {
            Socket::Unix(_) => "localhost".to_owned(),
            Socket::Tcp(address) => address.to_string(),
        };
        let request = Request::get(path).header(header::HOST, host).body(Empty::<Bytes>::new());
        let request = request.map_err(|error| EngineError::Connect(io::Error::other(error)))?;
        let response = sender.send_request(request).await?;
        let status = response.status();
        if status.is_success() {
            return Ok(response);
        }
        let text = read(response.into_body(), REFUSAL_MAX_BYTES).await.unwrap_or_default();
        Err(EngineError::Refused(status, String::from_utf8_lossy(&text).trim().to_owned()))
    }

    async fn connect(&self) -> io::Result<Box<dyn Connection>> {
        let address = match &self.socket {
            Socket::Unix(path) => return Ok(Box::new(UnixStream::connect(path).await?)),
            Socket::Tcp(address) => address,
        };
        let stream = gonet::Dialer::default().connect(address).await?;
        let Some(tls) = &self.tls else { return Ok(Box::new(stream)) };
        Ok(Box::new(tls.connect(address.server_name(), stream).await?))
    }
}

impl Events {
    /// Waits for the next chunk, and returns its events. Dropping the future loses none.
    pub(crate) async fn next(&mut self) -> Result<Vec<Event>, EngineError> {
        let frame = self.body.frame().await.and_then(Result::ok).ok_or(EngineError::Ended)?;
        Ok(frame.data_ref().map(|chunk| self.decoder.read(chunk)).unwrap_or_default())
    }
}

async fn read(mut body: Incoming, max_bytes: usize) -> Result<Vec<u8>, EngineError> {
    let mut bytes = Vec::new();
    while let Some(frame) = body.frame().await {
        let chunk = frame?.into_data().unwrap_or_default();
        if bytes.len() + chunk.len() > max_bytes {
            return Err(EngineError::Large(max_bytes));
        }
        bytes.extend_from_slice(&chunk);
    }
    Ok(bytes)
}
