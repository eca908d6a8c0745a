//! Loads for the v2 API and the JSON gateway over HTTP/1.1, with one request at a time per connection.

use std::rc::Rc;

use anyhow::{Context as _, Result};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::{Method, Request, Response};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::client::conn::http1::SendRequest;
use hyper_util::rt::TokioIo;
use tokio::task::JoinSet;

use super::channel::{self, RequestError};
use super::engine::Engine;
use super::fanout::FanOut;
use super::keys::{self, Picker};
use super::{Job, Kind};
use crate::sample::Sample;

/// The directory that has the keys of the loads.
pub(crate) const DIRECTORY: &str = "/v2/keys/k064";
const FORM: &str = "application/x-www-form-urlencoded";

/// An HTTP/1.1 connection.
#[derive(Debug)]
pub(crate) struct Session {
    send: SendRequest<Full<Bytes>>,
    host: String,
}

impl Session {
    pub(crate) async fn connect(endpoint: &str) -> Result<Self> {
        let stream = TokioIo::new(channel::connect(endpoint).await?);
        let (send, connection) = hyper::client::conn::http1::handshake(stream).await?;
        // The result of the connection task is ignored, because an error of the connection also
        // fails the requests on it.
        tokio::task::spawn_local(async move { drop(connection.await) });
        Ok(Self { send, host: endpoint.to_owned() })
    }

    /// Returns the body of a successful response.
    pub(crate) async fn request(
        &mut self,
        method: Method,
        path: &str,
        form: Bytes,
    ) -> Result<Bytes, RequestError> {
        let (head, body) = self.begin(method, path, form).await?.into_parts();
        let body = body.collect().await.map_err(lost)?.to_bytes();
        if !head.status.is_success() {
            return Err(RequestError::Response(format!("{}: {body:?}", head.status)));
        }
        Ok(body)
    }

    /// Sends a request, and returns the response with its body unread.
    pub(crate) async fn begin(
        &mut self,
        method: Method,
        path: &str,
        form: Bytes,
    ) -> Result<Response<Incoming>, RequestError> {
        self.send.ready().await.map_err(lost)?;
        let request = Request::builder().method(method).uri(path).header("host", &self.host);
        let request = if form.starts_with(b"value=") {
            request.header("content-type", FORM)
        } else {
            request
        };
        let request = request.body(Full::new(form));
        let request = request.map_err(|error| RequestError::Response(error.to_string()))?;
        self.send.send_request(request).await.map_err(lost)
    }
}

fn lost(error: hyper::Error) -> RequestError {
    RequestError::Connection(format!("http: {error}"))
}

/// The value of a load's writes, encoded for v2 and for the gateway.
struct Plan {
    form: Bytes,
    value_base64: String,
}

impl Plan {
    fn new(job: &Job) -> Self {
        let value = keys::value(job.load.value_bytes);
        let form = [b"value=".as_slice(), &value].concat().into();
        Self { form, value_base64: STANDARD.encode(value) }
    }

    async fn send(
        &self,
        session: &mut Session,
        kind: Kind,
        index: u64,
    ) -> Result<Bytes, RequestError> {
        if kind == Kind::V2Set {
            return session.request(Method::PUT, &path(index), self.form.clone()).await;
        }
        if kind == Kind::GatewayPut {
            let key = STANDARD.encode(keys::name(index));
            let put = format!(r#"{{"key":"{key}","value":"{}"}}"#, self.value_base64);
            return session.request(Method::POST, "/v3/kv/put", put.into()).await;
        }
        let quorum = if kind == Kind::V2QuorumGet { "?quorum=true" } else { "" };
        let body = session.request(Method::GET, &(path(index) + quorum), Bytes::new()).await?;
        memchr::memmem::find(&body, &keys::name(index)).ok_or("not the key asked for")?;
        Ok(body)
    }
}

fn path(index: u64) -> String {
    format!("/v2/keys/{}", String::from_utf8_lossy(&keys::name(index)))
}

/// Runs a load of sets, gets or gateway puts.
pub(super) async fn run(job: &Job) -> Result<Sample> {
    let plan = Rc::new(Plan::new(job));
    let kind = job.load.kind;
    let pickers = Picker::for_senders(job.load.keys);
    let mut clients: Vec<_> = sessions(job).await?.into_iter().zip(pickers).collect();
    if matches!(kind, Kind::V2Get | Kind::V2QuorumGet) {
        let fill = async |(session, picker): &mut (Session, Picker)| {
            while let Some((index, _)) = picker.unfilled(1) {
                plan.send(session, Kind::V2Set, index).await.context("set the keys")?;
            }
            anyhow::Ok(())
        };
        futures_util::future::try_join_all(clients.iter_mut().map(&fill)).await?;
    }
    let engine = Engine::start(job);
    let mut senders = JoinSet::new();
    for (mut session, mut picker) in clients {
        let engine = Rc::clone(&engine);
        let plan = Rc::clone(&plan);
        senders.spawn_local(async move {
            while let Some(due) = engine.next().await {
                engine
                    .record(due, plan.send(&mut session, kind, picker.random()).await.map(drop))?;
            }
            Ok(())
        });
    }
    engine.finish(senders).await
}

async fn sessions(job: &Job) -> Result<Vec<Session>> {
    let mut sessions = Vec::new();
    for (_, endpoint) in (0..job.load.connections).zip(job.endpoints.iter().cycle()) {
        sessions.push(Session::connect(endpoint).await?);
    }
    Ok(sessions)
}

/// Sets a key on one more connection, while the load's connections wait for its changes.
pub(super) async fn watch(job: &Job) -> Result<Sample> {
    let plan = Plan::new(job);
    let sessions = sessions(job).await?;
    let mut writer = Session::connect(&job.endpoints[0]).await?;
    let mut set = async move || anyhow::Ok(plan.send(&mut writer, Kind::V2Set, 0).await?);
    let seen = modified(&set().await?)?;
    let fan_out = FanOut::start(job);
    let mut readers = JoinSet::new();
    for session in sessions {
        readers.spawn_local(poll(Rc::clone(&fan_out), session, seen));
    }
    fan_out.run(job.load.connections, readers, async move || set().await.map(drop)).await
}

async fn poll(fan_out: Rc<FanOut>, mut session: Session, mut seen: u64) -> Result<()> {
    let path = path(0);
    loop {
        let path = format!("{path}?wait=true&waitIndex={}", seen + 1);
        seen = modified(&session.request(Method::GET, &path, Bytes::new()).await?)?;
        fan_out.delivered()?;
    }
}

/// Returns the index of an event, which is the first `modifiedIndex` in the response body.
fn modified(body: &[u8]) -> Result<u64, RequestError> {
    let text = String::from_utf8_lossy(body);
    let number = text.split_once("\"modifiedIndex\":").map(|(_, rest)| {
        rest.bytes()
            .take_while(u8::is_ascii_digit)
            .fold(0, |sum, digit| sum * 10 + u64::from(digit - b'0'))
    });
    number.ok_or_else(|| RequestError::Response(format!("no event: {text}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_modified_index_is_extracted_from_a_v2_event() {
        let body = br#"{"action":"set","node":{"key":"/a","modifiedIndex":12,"createdIndex":12},
            "prevNode":{"key":"/a","modifiedIndex":7,"createdIndex":7}}"#;
        assert_eq!(modified(body), Ok(12));
        assert!(modified(b"{}").is_err());
    }
}
