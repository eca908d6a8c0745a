//! What surrounds every v2 request: the check of v3 auth, the author, and the audit record.

use std::pin::pin;
use std::sync::Arc;

use ::http::request::Parts;
use ::http::{HeaderValue, Method, Request, Response, header};
use api::{Caller, V2Action, V2Admission};
use bytes::Bytes;
use httpserver::reply;
use httpserver::{DrainedBody, RequestBody};
use runtime::Handle;
use types::error::GrpcCode;
use types::{V2Code, V2Error};
use v2auth::KeyAccess;

use super::auth::{self, Auth, AuthPath, ClientAddress};
use super::counted::Counted;
use super::watch::Watched;
use super::{Resource, V2Response, keys, route};
use crate::ClientNames;
use crate::grpc::Grpc;
use crate::http::{HttpContext, Preflight, path, preflight};
use crate::router::ReplyBody;
use crate::slow_request::V2Write;

/// Responds to a request for `/v2` or a path under it.
pub(crate) async fn respond(
    grpc: &Grpc,
    context: &HttpContext,
    mut caller: Caller,
    mut parts: Parts,
    body: DrainedBody<RequestBody>,
) -> Response<ReplyBody> {
    let handle = grpc.api.handle();
    let action = action_of(&parts);
    caller.authorization = authorization_of(&parts);

    // v3 auth comes first. `Ok(true)` means that the client acts as v3's root, and `Ok(false)`
    // leaves the decision to v2's permissions. `OPTIONS` reaches no handler and needs no check.
    let mut admission = V2Admission::new(&grpc.api, caller.clone(), action);
    let is_checked = admission.applies() && parts.method != Method::OPTIONS;
    let verdict = if is_checked { Box::pin(admission.check()).await } else { Ok(false) };

    // A client can claim any user name. So the name is recorded as the request's author only if a
    // wrong password would fail the request.
    let needs_password = verdict != Ok(false) || (handle.is_v2_auth_on() && checks_v2_user(&parts));
    let user = if needs_password { claimed_user(&caller, &admission) } else { None };
    let author = caller.author(user.as_deref());
    let mut counted = Counted::begin(&grpc.api, author, &parts);

    // The handlers repeat the check of v3 auth with `admission`. Even if auth is off now, auth may
    // be enabled while a body arrives, or while a watch waits.
    let may_wait = !http_body::Body::is_end_stream(&body) || parts.uri.query().is_some();
    if is_checked || may_wait || handle.is_v2_auth_on() {
        attach(&mut parts, admission);
    }

    let response = if let Err(error) = verdict {
        let error = refusal(handle, action, &error);
        reply::finish(&parts.method, keys::error_reply(&error)).into()
    } else {
        let write = V2Write::begin(&parts, user.as_deref(), caller.address, grpc.observers.slow);
        let response = pin!(route(handle, context, (&parts, &author), body));
        match &write {
            Some(write) => write.trail.follow(response).await,
            None => response.await,
        }
    };
    let mut reply = match response {
        V2Response::Whole(reply) => reply.map(ReplyBody::from),
        V2Response::Streamed(reply) => reply,
    };

    guard_watch(handle, context, &mut parts, &mut reply);
    if let Some(counted) = &mut counted {
        counted.responded(&reply);
    }
    reply
}

/// Returns a copy of the `Authorization` header. An empty header counts as none.
fn authorization_of(parts: &Parts) -> Option<Bytes> {
    let value = parts.headers.get(header::AUTHORIZATION)?;
    if value.is_empty() {
        return None;
    }
    Some(Bytes::copy_from_slice(value.as_bytes()))
}

/// Returns the user that the `Authorization` header stands for. Its password may be wrong.
fn claimed_user(caller: &Caller, admission: &V2Admission) -> Option<String> {
    let authorization = caller.authorization.as_ref()?;
    match api::credentials::parse(authorization) {
        Some((name, _password)) => Some(path::text(name)),
        // The header may be a v3 token, whose user the admission has identified.
        None => admission.user().map(str::to_owned),
    }
}

/// If `reply` belongs to a watch, makes the watch end when its client loses the permission.
fn guard_watch(
    handle: &Handle,
    context: &HttpContext,
    parts: &mut Parts,
    reply: &mut Response<ReplyBody>,
) {
    let Some(watched) = reply.extensions_mut().remove::<Watched>() else { return };
    let ReplyBody::Watch(body) = reply.body_mut() else { return };
    let Some(admission) = parts.extensions.remove::<V2Admission>() else { return };

    let auth = Arc::clone(&context.v2_auth);
    let watch = Arc::new(OpenWatch { handle: handle.clone(), auth, admission, watched });
    body.guard(
        handle.auth_changes(),
        Box::new(move || Box::pin(Arc::clone(&watch).is_permitted())),
    );
}

/// Classifies a request for the check of v3 auth.
fn action_of(parts: &Parts) -> V2Action {
    // Most requests read, or are for keys. Their paths need not be decoded here.
    if parts.method.is_safe() || parts.uri.path().starts_with("/v2/keys") {
        return V2Action::Use;
    }

    let Preflight::Route(path) = preflight(parts) else { return V2Action::Use };
    match Resource::of(&path) {
        Some(Resource::Members(_)) => V2Action::ChangeMembers,
        Some(Resource::Auth(_)) => V2Action::ChangeAuth,
        _ => V2Action::Use,
    }
}

/// Whether the handler of this request checks the client's credentials while v2 auth is on.
fn checks_v2_user(parts: &Parts) -> bool {
    let Preflight::Route(path) = preflight(parts) else { return false };
    match Resource::of(&path) {
        Some(Resource::Members(_) | Resource::Auth(AuthPath::Enable)) => !parts.method.is_safe(),
        Some(Resource::Keys(_) | Resource::Auth(_)) => true,
        _ => false,
    }
}

/// Adds what the permission checks need to know about the client.
fn attach(parts: &mut Parts, admission: V2Admission) {
    let caller = admission.caller();
    if caller.authorization.is_some()
        && let Some(address) = caller.address
    {
        parts.extensions.insert(ClientAddress(address.ip()));
    }
    if let Some(names) = caller.certificate_names.clone() {
        parts.extensions.insert(ClientNames(names));
    }
    parts.extensions.insert(admission);
}

/// Converts an error of the v3 check to a v2 error that tells the client how to get access.
fn refusal(handle: &Handle, action: V2Action, error: &api::Error) -> V2Error {
    // These errors say nothing about the credentials, so the client may try again.
    if matches!(error.code, GrpcCode::Unavailable | GrpcCode::ResourceExhausted) {
        return V2Error::new(V2Code::RaftInternal, error.to_string(), 0);
    }

    let remedy = match action {
        V2Action::ChangeMembers if handle.is_v2_auth_on() => {
            "user with role root and the same password in both APIs to change the membership"
        }
        V2Action::ChangeMembers => "v3 user with role root to change the membership",
        _ if handle.is_v2_auth_on() => {
            "v2 user; guests are refused until write access to /* is revoked from their role"
        }
        V2Action::ChangeAuth => "v3 user with role root to set up v2 auth",
        V2Action::Use => {
            "v3 user with role root, or start with --enable-v2=true to open the v2 keys to everybody"
        }
    };
    let cause = format!("v3 auth is on: authenticate as a {remedy}");
    V2Error::new(V2Code::Unauthorized, cause, 0)
}

/// What a watch keeps of its request. The headers would pin the connection's read buffer.
struct OpenWatch {
    handle: Handle,
    auth: Arc<Auth>,
    admission: V2Admission,
    watched: Watched,
}

impl OpenWatch {
    async fn is_permitted(self: Arc<Self>) -> bool {
        // `check_key` reads the credentials from a request, so build one that has nothing else.
        let (mut parts, ()) = Request::new(()).into_parts();
        let authorization = self.admission.caller().authorization.clone();
        if let Some(Ok(value)) = authorization.map(HeaderValue::from_maybe_shared) {
            parts.headers.insert(header::AUTHORIZATION, value);
        }
        attach(&mut parts, self.admission.clone());

        let access =
            KeyAccess { key: &self.watched.key, writes: false, recursive: self.watched.recursive };
        auth::check_key(&self.handle, &self.auth, &parts, access).await.is_ok()
    }
}
