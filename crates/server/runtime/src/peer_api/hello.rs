//! `/etch/hello` and `/etch/presence` on the peer port.
//!
//! Source:     docs/decisions/0072-automatic-membership.md.

use std::sync::Arc;
use std::time::Duration;

use aws_lc_rs::hmac;
use http::{Method, StatusCode};
use joining::{Ending, Hello, Plan, Presence, Reply, Resident, Running};
use member::requests::hello;
use parking_lot::{Mutex, MutexGuard};
use peers::PeerReply;
use peers::client::{Call, Client};
use serde::Serialize;

use crate::handle::Handle;
use crate::peer_api::replies;

/// The path for a [`Hello`].
pub const HELLO_PATH: &str = "/etch/hello";
/// The path for a [`Presence`].
pub const PRESENCE_PATH: &str = "/etch/presence";
/// Limit for the body of a hello.
pub const HELLO_MAX_BYTES: usize = 16 << 10;
/// Timeout for a reply at each URL.
const TIMEOUT: Duration = Duration::from_secs(3);
/// Size of the HMAC that precedes the JSON in the body of a hello.
const TAG_BYTES: usize = 32;

/// Proves that the sender of a hello has the cluster token and the secret, without revealing them.
#[derive(Clone)]
pub struct JoinKey(Arc<Mutex<hmac::Key>>);

impl JoinKey {
    /// The secret is empty if peer certificates authorise members.
    #[must_use]
    pub fn new(token: &str, secret: &str) -> Self {
        let key = hmac::Key::new(hmac::HMAC_SHA256, format!("{token}\0{secret}").as_bytes());
        Self(Arc::new(Mutex::new(key)))
    }

    /// Replaces the key in all clones. The old one is no longer accepted.
    pub fn renew(&self, new: &Self) {
        let key = new.current();
        *self.0.lock() = key;
    }

    fn current(&self) -> hmac::Key {
        self.0.lock().clone()
    }

    /// Sends a hello to the first of a member's URLs that responds.
    ///
    /// # Errors
    /// Why there is no reply.
    pub async fn send(
        &self,
        client: &Client,
        urls: &[String],
        hello: &Hello,
    ) -> Result<Reply, String> {
        let json = serde_json::to_vec(hello).map_err(|error| error.to_string())?;
        let body = [hmac::sign(&self.current(), &json).as_ref(), &json].concat().into();
        let call = Call { method: Method::POST, body, ..Call::get(HELLO_PATH) };

        // Only the failure at the last URL is reported.
        let mut failure = String::new();
        for url in urls {
            match client.call(url, call.clone(), TIMEOUT).await {
                Ok(response) if response.status == StatusCode::OK => {
                    return serde_json::from_slice(&response.body)
                        .map_err(|error| format!("invalid reply: {error}"));
                }
                Ok(response) => failure = explain_refusal(response.status),
                Err(error) => failure = error.to_string(),
            }
        }
        Err(failure)
    }

    /// Checks the body of a request, and responds with the result of `reply`.
    pub fn receive(&self, body: &[u8], reply: impl FnOnce(&Hello) -> Reply) -> PeerReply {
        let refuse = |status, text: &'static str| replies::reply(status, "text/plain", text);

        // Nothing is parsed until the sender has proved that it has the key.
        let signed = body
            .split_at_checked(TAG_BYTES)
            .filter(|(tag, json)| hmac::verify(&self.current(), json, tag).is_ok());
        let Some((_, json)) = signed else {
            return refuse(StatusCode::FORBIDDEN, "wrong token or secret");
        };

        match serde_json::from_slice(json) {
            Ok(hello) if body.len() <= HELLO_MAX_BYTES => json_reply(&reply(&hello)),
            _ => refuse(StatusCode::BAD_REQUEST, "invalid hello"),
        }
    }
}

/// Tells the operator why a member has responded to a hello with this status.
fn explain_refusal(status: StatusCode) -> String {
    match status {
        StatusCode::FORBIDDEN => {
            "it has a different --initial-cluster-token or --join-secret-file".to_owned()
        }
        StatusCode::NOT_FOUND => "it does not run with --initial-cluster-state=auto".to_owned(),
        status => format!("it returned status {status}"),
    }
}

/// Returns a successful response with a JSON body.
///
/// # Panics
/// If the value cannot be serialized to JSON.
pub fn json_reply(value: &impl Serialize) -> PeerReply {
    let json = serde_json::to_vec(value).expect("numbers and strings serialize to JSON");
    replies::reply(StatusCode::OK, "application/json", json)
}

/// What a running member needs to reply to a hello.
#[derive(Clone)]
pub struct Responder {
    /// Checks the senders.
    pub key: JoinKey,
    /// The member's identity, and the members to which it sends hellos.
    pub resident: Arc<Mutex<Resident>>,
    /// The plan by which it first started, for the members that have not started yet.
    pub plan: Option<Plan>,
}

impl Responder {
    /// Locks the field `resident`.
    pub fn resident(&self) -> MutexGuard<'_, Resident> {
        self.resident.lock()
    }

    /// Replies to an authorised sender.
    pub(crate) fn reply(&self, handle: &Handle, hello: &Hello) -> Reply {
        let reply = self.resident().reply(hello, &handle.membership(), describe(handle, hello));
        Reply { plan: self.plan.clone(), ..reply }
    }
}

/// Returns the ending of a member that has stopped because its log contradicts its leader's.
#[must_use]
pub fn divergence(handle: &Handle) -> Option<Ending> {
    hello::divergence(&handle.inner().shared)
}

/// Describes the cluster to the sender of a hello.
#[must_use]
pub fn describe(handle: &Handle, hello: &Hello) -> Running {
    hello::respond(&handle.inner().shared, &*handle.inner().router, hello)
}

pub(crate) fn presence(handle: &Handle) -> Presence {
    hello::presence(
        &handle.inner().shared,
        handle.transport().connected_peers().into_iter().collect(),
    )
}
