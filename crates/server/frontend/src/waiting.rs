//! How a client port responds before the member serves clients.
//!
//! Invariants: only the console and [`WAITING_PATH`] get a response, and only the files that the
//!             page loads get a successful one. No key, user or token is read.
//! Source:     docs/decisions/0074-findings.md.

use ::http::StatusCode;
use ::http::request::Parts;
use diagnosis::{WAITING_PATH, Waiting};
use httpserver::reply::{self, Reply};
use tokio::sync::watch;

use crate::console;
use crate::http::HttpContext;
use crate::router::Scope;

/// The progress of a member's start.
#[derive(Clone)]
pub struct Startup {
    /// Why the member serves no clients yet.
    pub waiting: watch::Receiver<Waiting>,
    /// `None` until it serves clients; then whether it serves v2. The sender is dropped early if the
    /// member stops.
    pub opened: watch::Receiver<Option<bool>>,
}

impl Startup {
    /// Returns the reply to a request that need not wait for the member to be ready.
    pub(crate) fn reply(
        &self,
        context: &HttpContext,
        scope: Scope,
        parts: &Parts,
    ) -> Option<Reply> {
        let path = parts.uri.path();
        if path == WAITING_PATH && !scope.is_console() {
            return Some(reply::finish(&parts.method, waiting_reply(&self.waiting.borrow())));
        }

        if context.console.is_none() || !scope.has_path(path) {
            return None;
        }
        if !console::has_path(path) {
            return console::welcome(parts);
        }

        let mut reply = consolepage::screen(parts).unwrap_or_else(|| self.api_reply(scope));
        // A load balancer would take status 200 for readiness. A browser shows the page with 503 too.
        if path == "/console/" && reply.status() == StatusCode::OK {
            *reply.status_mut() = StatusCode::SERVICE_UNAVAILABLE;
        }
        consolepage::confine(reply.headers_mut());
        Some(reply)
    }

    fn api_reply(&self, scope: Scope) -> Reply {
        let mut waiting = self.waiting.borrow().clone();
        // This listener shows the cluster only after a login, which needs a quorum.
        if scope == Scope::ConsoleForUsers {
            waiting.members.clear();
        }
        waiting_reply(&waiting)
    }
}

/// Returns the response with status 503 that says why a member serves no clients.
#[must_use]
pub fn waiting_reply(waiting: &Waiting) -> Reply {
    let message = format!("etch: the member serves no clients: {}", waiting.summary());
    let body = serde_json::json!({ "message": message, "waiting": waiting });
    reply::json(StatusCode::SERVICE_UNAVAILABLE, body.to_string())
}
