//! Checks a request that is not gRPC, and passes it to the console, the v2 API, the JSON gateway or
//! one of the small HTTP endpoints.

use ::http::request::Parts;
use ::http::{Method, Request, Response, StatusCode, header};
use api::audit::Audited;
use api::{Caller, Subjects};
use httpserver::reply::{self, Reply};
use httpserver::{DrainedBody, RequestBody};
use methods::{ROUTES, TARGETS_PATH};

use super::{ReplyBody, Router, Scope};
use crate::console::{self, Connection, ConsoleOptions, Route, Visitor};
use crate::http::{self, Preflight};
use crate::{json_gateway, v2http};

impl Router {
    /// Handles any request that is not gRPC.
    pub(super) async fn serve_http(&self, request: Request<RequestBody>) -> Response<ReplyBody> {
        let (parts, body) = request.into_parts();
        let body = DrainedBody::new(body, &parts.headers);

        if let Some(refusal) = http::refusal(&parts) {
            return refusal.map(ReplyBody::from);
        }
        if !self.scope.has_path(parts.uri.path()) {
            return reply::finish(&parts.method, reply::not_found()).map(ReplyBody::from);
        }
        if self.scope != Scope::Metrics
            && let Some(refusal) = self.unknown_host_refusal(&parts)
        {
            return refusal.map(ReplyBody::from);
        }

        // `--cors` does not apply to the console, which takes no API request from another site.
        if let Some(options) = &self.context.console {
            if let Some(reply) = console::welcome(&parts) {
                return reply.map(ReplyBody::from);
            }
            if console::has_path(parts.uri.path()) || self.scope.is_console() {
                let mut reply = Box::pin(self.serve_console(options, parts, body)).await;
                consolepage::confine(reply.headers_mut());
                return reply;
            }
        }

        if let Some(refusal) = self.context.access.foreign_write_refusal(&parts) {
            return refusal.map(ReplyBody::from);
        }
        if let Some(refusal) = self.foreign_page_refusal(&parts) {
            return refusal.map(ReplyBody::from);
        }

        // The handlers allow any origin in their CORS headers, so `--cors` is applied afterwards.
        let origin = parts.headers.get(header::ORIGIN).cloned();
        let mut reply = self.serve_by_path(parts, body).await;
        self.context.access.restrict(origin.as_ref(), reply.headers_mut());
        reply
    }

    /// Refuses a request that names a host outside `--host-whitelist`.
    pub(super) fn unknown_host_refusal(&self, parts: &Parts) -> Option<Reply> {
        // DNS rebinding works only without TLS, because this server has no certificate for the
        // attacker's host name.
        if !self.security.is_plain() {
            return None;
        }
        self.context.access.refusal(parts)
    }

    /// Refuses a request that another site's page sends over loopback, unless a login protects what
    /// the page asks for.
    pub(super) fn foreign_page_refusal(&self, parts: &Parts) -> Option<Reply> {
        if self.is_protected(parts) {
            return None;
        }

        let text =
            self.context.access.pages.refusal(parts, self.remote, self.security.is_plain())?;

        // A reply to HEAD has no body. `reply::finish` would drop the body too, but would add CORS
        // headers that let the other site's page read the reply.
        let mut refusal = reply::error(StatusCode::FORBIDDEN, text);
        if parts.method == Method::HEAD {
            refusal.body_mut().clear();
        }
        Some(refusal)
    }

    /// Whether auth or the console's own rules protect the target of this request from other sites.
    fn is_protected(&self, parts: &Parts) -> bool {
        let path = parts.uri.path();
        let has_v3_auth = self.handle.auth_revision().is_some();

        if !is_v2(path) {
            // The console has stricter rules of its own, but other sites may link to it.
            has_v3_auth || console::has_path(path)
        } else if self.handle.is_v2_auth_on() {
            // Without credentials the page would be a guest. A CORS preflight never has
            // credentials, so it must pass without them.
            parts.method == Method::OPTIONS || http::has_credentials(parts)
        } else {
            has_v3_auth && self.context.v2_needs_v3_root
        }
    }

    async fn serve_console(
        &self,
        options: &ConsoleOptions,
        mut parts: Parts,
        body: DrainedBody<RequestBody>,
    ) -> Response<ReplyBody> {
        // The visitor's rights depend on the credentials, so those are put in place first.
        let is_from_page = console::adopt_credentials(&mut parts.headers);
        let connection =
            Connection { scope: self.scope, security: &self.security, remote: self.remote };
        let visitor = Visitor::of(&self.handle, &self.context, options, connection, &parts);

        let mut reply = match console::route(options, &visitor, &mut parts) {
            Route::Done(reply) => {
                if reply.status() == StatusCode::FORBIDDEN {
                    self.audit_refusal(&parts, reply.status());
                }
                reply.map(ReplyBody::from)
            }
            Route::V2 => self.serve_by_path(parts, body).await,
            Route::V3 => {
                let accepts_certificates = true;
                let caller = Caller {
                    needs_login: visitor.closed.is_some(),
                    ..self.gateway_caller(&parts, accepts_certificates)
                };
                json_gateway::respond(&self.grpc, &self.context.access, caller, parts, body).await
            }
        };

        // After a 401, a browser discards the password that it has for a reverse proxy.
        if is_from_page && reply.status() == StatusCode::UNAUTHORIZED {
            *reply.status_mut() = StatusCode::FORBIDDEN;
        }
        reply
    }

    /// Adds a request that the console has refused to the audit log. Such a request never reaches
    /// the APIs, which record all other requests.
    fn audit_refusal(&self, parts: &Parts, status: StatusCode) {
        let Some(audit) = self.grpc.api.audit() else { return };
        audit.record(&Audited {
            author: self.caller().author(None),
            method: &format!("{} {}", parts.method, parts.uri.path()),
            subjects: &Subjects::default(),
            error: Some(&status.to_string()),
            is_read: parts.method.is_safe(),
        });
    }

    /// Passes a request that has passed the access checks to the handler for its path.
    async fn serve_by_path(
        &self,
        parts: Parts,
        body: DrainedBody<RequestBody>,
    ) -> Response<ReplyBody> {
        let path = parts.uri.path();
        if is_v2(path) {
            return v2http::respond(
                &self.grpc,
                &self.context,
                self.http_caller(&parts),
                parts,
                body,
            )
            .await;
        }

        // The tests that look for endpoints without a check of credentials rely on `ROUTES`. So a
        // path that is missing from `ROUTES` is not served.
        if let Preflight::Route(path) = http::preflight(&parts)
            && !ROUTES.iter().any(|route| path.starts_with(route))
        {
            return reply::finish(&parts.method, reply::not_found()).map(ReplyBody::from);
        }

        if self.context.gateway_enabled && json_gateway::method_path(path).is_some() {
            let caller = self.gateway_caller(&parts, self.context.gateway_cert_auth);
            let reply =
                json_gateway::respond(&self.grpc, &self.context.access, caller, parts, body);
            return Box::pin(reply).await;
        }

        // The remaining endpoints read no body. Dropping the body starts to drain its unread bytes.
        drop(body);

        if path == TARGETS_PATH {
            let reply =
                Box::pin(http::targets::respond(&self.grpc.api, self.http_caller(&parts), &parts))
                    .await;
            return reply::finish(&parts.method, reply).map(ReplyBody::from);
        }

        let reply = Box::pin(http::respond(&self.handle, &self.context, parts)).await;
        reply.map(ReplyBody::from)
    }

    /// Like [`Self::caller`], for a request that a proxy or a browser may have sent.
    fn http_caller(&self, parts: &Parts) -> Caller {
        let caller = self.caller();
        let is_relayed = caller.certificate_names.is_some()
            && (http::is_proxied(parts) || httpserver::is_from_other_origin(parts));
        Caller { is_relayed, ..caller }
    }

    /// Like [`Self::http_caller`], for a request to the JSON gateway.
    fn gateway_caller(&self, parts: &Parts, accepts_certificates: bool) -> Caller {
        let mut caller = self.http_caller(parts);

        // `is_relayed` only keeps a certificate from identifying a v3 user. In the gateway, a relayed
        // certificate must not identify a v2 user either.
        if caller.is_relayed || !accepts_certificates {
            caller.certificate_names = None;
        }
        caller
    }
}

fn is_v2(path: &str) -> bool {
    path == "/v2" || path.starts_with("/v2/")
}
