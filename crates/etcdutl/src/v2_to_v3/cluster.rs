//! A running cluster to which v3 keys are written.
//!
//! Invariants: every request may be sent again, to any member. Reads change nothing. A lease
//!             request names the ID of the lease, so it cannot create a second one. A transaction
//!             that was already executed fails its comparisons the second time.

use std::future::Future;
use std::time::Duration;

use anyhow::{Context as _, Result};
use bytes::Bytes;
use etch_client::etcdserverpb::{
    AuthStatusRequest, AuthUserListRequest, LeaseGrantRequest, RangeRequest, RequestOp, TxnRequest,
    request_op,
};
use etch_client::{Client, Code, Config, Error, Reason, User, response_op};
use tls::ClientSettings;

use super::transfer::{Present, Target, TargetError};

/// Response timeout. It is longer than an election takes, and longer than a server waits for the
/// result of a request.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(20);
/// How many times a request is sent while its outcome is unknown.
const ATTEMPTS: usize = 8;
const PAUSE: Duration = Duration::from_millis(500);

/// gRPC status codes.
const CANCELLED: i32 = 1;
const DEADLINE_EXCEEDED: i32 = 4;
const UNAVAILABLE: i32 = 14;

/// A client of the cluster's members.
pub(super) struct Cluster {
    client: Client,
    anonymous: Client,
}

impl Cluster {
    pub(super) fn new(
        endpoints: Vec<String>,
        tls: ClientSettings,
        user: Option<&str>,
    ) -> Result<Self> {
        let mut config = Config::new(endpoints);
        config.request_max_bytes = usize::MAX;
        config.tls = tls;
        let anonymous = Client::new(config.clone())?.with_time_limit(Some(RESPONSE_TIMEOUT));
        if let Some(user) = user {
            let (name, password) =
                user.split_once(':').context("--target-user must be NAME:PASSWORD")?;
            let (name, password) = (name.to_owned(), password.to_owned());
            config.user = Some(User::Password { name, password });
        }
        let client = Client::new(config)?.with_time_limit(Some(RESPONSE_TIMEOUT));
        Ok(Self { client, anonymous })
    }
}

/// Repeats a request until its outcome is known.
async fn ask<A, F>(call: impl Fn() -> F) -> Result<A, Error>
where
    F: Future<Output = Result<A, Error>>,
{
    let mut attempt = 1;
    loop {
        match call().await {
            Err(error) if attempt < ATTEMPTS && is_open(&error) => attempt += 1,
            outcome => return outcome,
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// Whether the outcome is unknown, because the connection ended before the response or the server
/// stopped waiting for the result.
fn is_open(error: &Error) -> bool {
    let code = error.code().map(i32::from);
    code.is_some_and(|code| [CANCELLED, DEADLINE_EXCEEDED, UNAVAILABLE].contains(&code))
}

fn target_error(error: &Error) -> TargetError {
    TargetError { text: error.root_cause().text, reason: error.reason(), fault: error.fault() }
}

impl Target for Cluster {
    async fn is_auth_on(&self) -> Result<bool, TargetError> {
        match ask(|| self.client.auth_status(AuthStatusRequest {})).await {
            Ok(status) => Ok(status.enabled),
            // With auth on, some releases refuse this request from anybody but root.
            Err(error) if error.is(Reason::PermissionDenied) => Ok(true),
            // etcd 3.4 lacks that method, but with auth it refuses a client that has not logged in.
            Err(error) if error.code() == Some(Code::Unimplemented) => {
                match ask(|| self.anonymous.user_list(AuthUserListRequest {})).await {
                    Ok(_) => Ok(false),
                    Err(error)
                        if error.is(Reason::NoLogin) || error.is(Reason::PermissionDenied) =>
                    {
                        Ok(true)
                    }
                    Err(error) => Err(target_error(&error)),
                }
            }
            Err(error) => Err(target_error(&error)),
        }
    }

    async fn look(&self, keys: &[Bytes]) -> Result<Vec<Option<Present>>, TargetError> {
        let range = |key: &Bytes| {
            let range = RangeRequest { key: key.clone(), ..RangeRequest::default() };
            RequestOp { request: Some(request_op::Request::RequestRange(range)) }
        };
        let request =
            TxnRequest { success: keys.iter().map(range).collect(), ..TxnRequest::default() };
        let response = ask(|| self.client.txn(request.clone())).await;
        let responses = response.map_err(|error| target_error(&error))?.responses;
        if responses.len() != keys.len() {
            return Err(TargetError::new("a response is missing"));
        }
        let read = |response| match response {
            Some(response_op::Response::Range(range)) => {
                Ok(range.kvs.into_iter().next().map(Present::from))
            }
            _ => Err(TargetError::new("expected a range response")),
        };
        responses.into_iter().map(|response| read(response.response)).collect()
    }

    async fn grant(&self, lease: i64, ttl_seconds: i64) -> Result<(), TargetError> {
        let request = LeaseGrantRequest { id: lease, ttl: ttl_seconds };
        match ask(|| self.client.lease_grant(request)).await {
            Err(error) if !error.is(Reason::LeaseExists) => Err(target_error(&error)),
            Ok(_) | Err(_) => Ok(()),
        }
    }

    async fn commit(&self, request: TxnRequest) -> Result<bool, TargetError> {
        let response = ask(|| self.client.txn(request.clone())).await;
        response.map(|response| response.succeeded).map_err(|error| target_error(&error))
    }
}
