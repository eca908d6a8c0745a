//! The list of proxies, which clients get in place of the list of members.

use std::time::Duration;

use bytes::Bytes;
use etch_client::{Error, RangeResponse, Session, prefix_end};
use proto::etcdserverpb::{Member, MemberListResponse, PutRequest, RangeRequest};
use rpc::raw::{decode, encode};
use serde_json::{Value, json};
use tonic::Status;

use crate::StartError;
use crate::upstream::{Caller, Mode, Upstream};

/// Interval between attempts to register.
const REGISTER_BACKOFF: Duration = Duration::from_secs(1);
/// Timeout for removing the registration at shutdown. After that it is left to expire.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(2);

/// Where and under which name this proxy is listed.
pub(crate) struct Registry {
    /// What the keys of all proxies begin with, including the namespace.
    prefix: Option<Vec<u8>>,
    ttl_seconds: i64,
    address: String,
    host: String,
}

impl Registry {
    pub(crate) fn new(flags: &cli::Flags) -> Result<Self, StartError> {
        let (ttl_seconds, address) =
            (flags.number("resolver-ttl"), flags.string("advertise-client-url"));
        let invalid = |what: &str| Err(StartError::Setting(format!("invalid {what}")));
        let prefix = match flags.text("resolver-prefix") {
            None if ttl_seconds > 0 => return invalid("resolver-prefix \"\""),
            None => None,
            Some(_) if ttl_seconds < 1 => return invalid(&format!("resolver-ttl {ttl_seconds}")),
            Some(_) if address.is_empty() => return invalid("advertise-client-url \"\""),
            Some(prefix) => {
                Some([&flags.bytes("namespace"), prefix.as_encoded_bytes(), b"/"].concat())
            }
        };
        let host = nix::unistd::gethostname().unwrap_or_default().to_string_lossy().into_owned();
        Ok(Self { prefix, ttl_seconds, address, host })
    }

    pub(crate) fn hides_members(&self) -> bool {
        !self.address.is_empty()
    }

    /// Answers `MemberList`.
    pub(crate) async fn members(
        &self,
        upstream: &Upstream,
        caller: &Caller,
    ) -> Result<Bytes, Status> {
        let Some(prefix) = &self.prefix else {
            let members = vec![member(&self.host, &self.address)];
            return Ok(encode(&MemberListResponse { header: Some(Default::default()), members }));
        };
        let request = encode(&RangeRequest {
            key: prefix.clone().into(),
            range_end: prefix_end(prefix).into(),
            ..Default::default()
        });
        let found: RangeResponse =
            decode(&upstream.unary(caller, crate::kv::RANGE, Mode::Read, &request).await?)?;
        let members = found.kvs.iter().filter_map(|pair| parse(&pair.value)).collect();
        Ok(encode(&MemberListResponse { header: found.header, members }))
    }

    /// Keeps this proxy registered until `stop` ends.
    pub(crate) async fn stay_until(&self, upstream: &Upstream, stop: impl Future<Output = ()>) {
        let Some(prefix) = &self.prefix else { return stop.await };
        let mut session = None;
        let stay = async {
            loop {
                match self.register(upstream, prefix).await {
                    Ok(new) => {
                        session.insert(new).expired().await;
                        tracing::warn!("the registration has expired; registering again");
                    }
                    Err(error) => tracing::warn!(%error, "failed to create a session"),
                }
                tokio::time::sleep(REGISTER_BACKOFF).await;
            }
        };
        tokio::select! {
            () = stay => {}
            () = stop => {}
        }
        if let Some(session) = session {
            let _ = tokio::time::timeout(LEAVE_TIMEOUT, session.close()).await;
        }
    }

    async fn register(&self, upstream: &Upstream, prefix: &[u8]) -> Result<Session, Error> {
        let session = Session::new(&upstream.client(), self.ttl_seconds).await?;
        let (address, metadata) =
            (json!(self.address), json!(json!({ "name": self.host }).to_string()));
        let request = PutRequest {
            key: [prefix, self.address.as_bytes()].concat().into(),
            value: format!(r#"{{"Op":0,"Addr":{address},"Metadata":{metadata}}}"#).into(),
            lease: session.lease(),
            ..Default::default()
        };
        if let Err(error) = session.client().put(request).await {
            // A lease that cannot be revoked expires.
            let _ = session.close().await;
            return Err(error);
        }
        tracing::info!(
            addr = self.address,
            "lease-ttl" = self.ttl_seconds,
            "registered session with lease"
        );
        Ok(session)
    }
}

/// Returns `None` for a value that is not a registration.
fn parse(value: &[u8]) -> Option<Member> {
    let entry: Value = serde_json::from_slice(value).ok()?;
    let metadata: Value =
        serde_json::from_str(entry["Metadata"].as_str().unwrap_or_default()).unwrap_or_default();
    Some(member(metadata["name"].as_str().unwrap_or_default(), entry["Addr"].as_str()?))
}

fn member(name: &str, address: &str) -> Member {
    Member { name: name.to_owned(), client_urls: vec![address.to_owned()], ..Default::default() }
}
