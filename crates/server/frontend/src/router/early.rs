//! Routing on a listener that is opened before the member is ready.

use std::convert::Infallible;
use std::sync::Arc;

use ::http::request::Parts;
use ::http::{Request, Response, StatusCode, Version};
use httpserver::reply::{self, Reply};
use httpserver::{Call as _, DrainedBody, Handler as _, PendingRequest, RequestBody};

use super::{ReplyBody, Router, Scope};
use crate::waiting::Startup;

impl Router {
    /// Returns an early router: a copy for a listener that is opened before the member is ready.
    /// Until the member is ready, the copy serves only the console and the report of what the
    /// member waits for. All other requests wait.
    #[must_use]
    pub fn for_early_listener(&self, scope: Scope, startup: Startup) -> Self {
        Self { scope, startup: Some(Arc::new(startup)), ..self.clone() }
    }

    /// Turns an early router into an ordinary one if the member is ready. Returns whether the
    /// member is ready.
    pub fn try_open(&mut self) -> bool {
        let Some(startup) = &self.startup else { return true };
        let Some(v2_enabled) = *startup.opened.borrow() else { return false };

        *self = self.for_listener(self.scope, v2_enabled);
        true
    }

    /// Like [`Self::try_open`], but waits for the member. Returns false if the member stops first.
    pub async fn open(&mut self) -> bool {
        if let Some(startup) = &self.startup {
            let mut opened = startup.opened.clone();
            drop(opened.wait_for(Option::is_some).await);
        }
        self.try_open()
    }

    /// Handles a request on a connection that was accepted before the member was ready.
    pub(super) async fn serve_early(
        mut self,
        request: Request<RequestBody>,
        pending: PendingRequest,
    ) -> Result<Response<ReplyBody>, Infallible> {
        let (parts, body) = request.into_parts();

        let is_ready = self.try_open();
        if !is_ready && let Some(reply) = self.early_reply(&parts) {
            drop(DrainedBody::new(body, &parts.headers));
            return Ok(reply.map(ReplyBody::from));
        }

        // Any other request waits for the member.
        let is_ready = self.open().await;
        if !is_ready {
            let reply = reply::error(StatusCode::SERVICE_UNAVAILABLE, "the member is stopping");
            return Ok(reply::closing(reply).map(ReplyBody::from));
        }

        // This router is an ordinary one now, so the request does not come back here.
        let request = Request::from_parts(parts, body);
        if request.version() == Version::HTTP_2 {
            return Ok(self.call(request, pending).respond().await);
        }
        self.respond(request, pending).await
    }

    /// Returns the reply to a request that need not wait for the member.
    fn early_reply(&self, parts: &Parts) -> Option<Reply> {
        let reply = self.startup.as_ref()?.reply(&self.context, self.scope, parts)?;

        // The reply describes the cluster, so the request must pass the same host and origin checks
        // as on a running member.
        let refusal = self.unknown_host_refusal(parts).or_else(|| self.foreign_page_refusal(parts));
        Some(refusal.unwrap_or(reply))
    }
}
