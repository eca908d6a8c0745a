//! The v2 API under `/v2`: keys and watches, members, machines, statistics, users and roles.
//!
//! Owns:       request parsing by Go's rules, the order of the checks, the text of each reply.
//! Uses:       `runtime::Handle` through `http::member::Member`; `v2store` for paths and JSON.
//! Never:      has state; makes decisions of the v2 store. The clock is read once per request to
//!             calculate when keys expire, and once per reply for the remaining TTLs.
//! Invariants: at most 10 MiB of a request body are held in memory, and of a form only the known
//!             parameters. Reads write nothing to the log.
//! Source:     etcd 3.4's v2 API.

mod auth;
mod counted;
mod entrance;
pub(crate) mod form;
mod keys;
mod members;
pub(crate) mod peer_urls;
pub(crate) mod request;
mod stats;
mod watch;

use ::http::Method;
use ::http::request::Parts;
use ::http::{HeaderMap, HeaderName, HeaderValue, Response};
use bytes::Bytes;
use http_body::Body;
use httpserver::reply::{self, Reply};
use proto::stamp::Author;
use types::ClusterId;

use crate::http::member::Member;
use crate::http::{HttpContext, Preflight, preflight};
use crate::router::ReplyBody;

use self::auth::check_root;
pub use self::auth::{Auth, ClientAddress};
pub(crate) use self::entrance::respond;
pub(crate) use self::stats::{FollowerStats, OwnStats};
pub use self::watch::{WatchAbortedError, WatchBody};

const CLUSTER_ID: HeaderName = HeaderName::from_static("x-etcd-cluster-id");
const ETCD_INDEX: HeaderName = HeaderName::from_static("x-etcd-index");
const RAFT_INDEX: HeaderName = HeaderName::from_static("x-raft-index");
const RAFT_TERM: HeaderName = HeaderName::from_static("x-raft-term");

/// A reply of the v2 API, which is complete, or sends a large listing or the events of a watch.
enum V2Response {
    Whole(Reply),
    Streamed(Response<ReplyBody>),
}

impl From<Reply> for V2Response {
    fn from(reply: Reply) -> Self {
        Self::Whole(reply)
    }
}

impl V2Response {
    fn headers_mut(&mut self) -> &mut HeaderMap {
        match self {
            Self::Whole(reply) => reply.headers_mut(),
            Self::Streamed(reply) => reply.headers_mut(),
        }
    }

    /// Adds the headers that every v2 reply has.
    fn finish(self, method: &Method) -> Self {
        match self {
            Self::Whole(reply) => Self::Whole(reply::finish(method, reply)),
            Self::Streamed(mut reply) => {
                reply::add_cors(reply.headers_mut());
                Self::Streamed(reply)
            }
        }
    }
}

/// Passes a request to the handler of the resource that its path names.
async fn route<M, B>(
    member: &M,
    context: &HttpContext,
    (parts, author): (&Parts, &Author<'_>),
    body: B,
) -> V2Response
where
    M: Member,
    B: Body<Data = Bytes> + Unpin + Send,
{
    let path = match preflight(parts) {
        Preflight::Route(path) => path,
        Preflight::Done(reply) => return reply.into(),
    };
    let resource = if context.v2_enabled { Resource::of(&path) } else { None };

    // The future of a request is copied several times, and is as large as its largest branch. So
    // the large futures for members and auth are boxed.
    let reply = match resource {
        Some(Resource::Keys(key)) => {
            keys::respond(member, context, (parts, author), key, body).await
        }
        Some(Resource::Members(name)) => {
            match Box::pin(may_change_members(member, context, parts)).await {
                Ok(()) => {
                    let auth = &context.v2_auth;
                    Box::pin(members::members(member, auth, parts, name, body)).await.into()
                }
                Err(refusal) => refusal.into(),
            }
        }
        Some(Resource::Machines) => members::machines(member, &parts.method).into(),
        Some(Resource::Auth(auth_path)) => {
            Box::pin(auth::respond(member, &context.v2_auth, parts, auth_path, body)).await.into()
        }
        Some(Resource::Leader) => members::leader_url(member, &parts.method).await.into(),
        Some(Resource::Stats(stats)) => stats::respond(member, &parts.method, stats).await.into(),
        None => reply::not_found().into(),
    };
    reply.finish(&parts.method)
}

/// Checks whether the client may send this request for the list of members. Everybody may read the
/// list; changes require the role `root`.
async fn may_change_members(
    member: &impl Member,
    context: &HttpContext,
    parts: &Parts,
) -> Result<(), Reply> {
    match parts.method {
        Method::POST | Method::PUT | Method::DELETE => {
            check_root(member, &context.v2_auth, parts).await
        }
        _ => Ok(()),
    }
}

/// The v2 resource that a clean path names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Resource<'a> {
    /// A key with its leading slash; for the root directory, the slash is optional.
    Keys(&'a str),
    /// The part of the path after `/v2/members/`.
    Members(&'a str),
    Machines,
    Auth(auth::AuthPath<'a>),
    /// The endpoint `/v2/leader`, which only etcd 0.4 has.
    Leader,
    Stats(stats::Stats),
}

impl<'a> Resource<'a> {
    fn of(path: &'a str) -> Option<Self> {
        let rest = path.strip_prefix("/v2")?;
        // A name must be a whole element of the path: `/keysx` is not under `/keys`.
        let under = |name: &str| {
            let rest = rest.strip_prefix(name)?;
            (rest.is_empty() || rest.starts_with('/')).then_some(rest)
        };

        if let Some(key) = under("/keys") {
            return Some(Self::Keys(key));
        }
        if let Some(name) = under("/members") {
            return Some(Self::Members(name.strip_prefix('/').unwrap_or(name)));
        }
        if let Some(auth_path) = under("/auth") {
            return auth::AuthPath::of(auth_path).map(Self::Auth);
        }
        if let Some(name) = rest.strip_prefix("/stats/") {
            return stats::Stats::of(name).map(Self::Stats);
        }
        match rest {
            "/machines" => Some(Self::Machines),
            "/leader" => Some(Self::Leader),
            _ => None,
        }
    }
}

fn set_cluster_id(headers: &mut HeaderMap, id: ClusterId) {
    let value = HeaderValue::try_from(id.to_string()).expect("hex digits are a header value");
    headers.insert(CLUSTER_ID, value);
}

#[cfg(test)]
mod tests;
