//! The clients that members have held back lately. A healthy member does that under load, so these
//! are notes, not findings.

use std::cmp::Reverse;
use std::time::Duration;

use etch_client::history::{HeldBackClient, TopRequest};
use futures_util::future::join_all;
use serde_json::{Value, json};

use super::NOTES_TIMEOUT_MIN;
use super::route::Route;

/// Further clients of a member are listed only in JSON.
const PRINTED_MAX: usize = 5;

/// One member's response.
pub(super) struct HeldBack {
    endpoint: String,
    /// The most frequent first; `None` if unknown.
    clients: Option<Vec<HeldBackClient>>,
}

impl HeldBack {
    pub(super) async fn collect(members: &[Route], timeout: Duration) -> Vec<Self> {
        let ask = async |route: &Route| {
            let reached = tokio::time::timeout(timeout + NOTES_TIMEOUT_MIN, route.reach()).await;
            let Ok(Ok(member)) = reached else {
                return Self { endpoint: route.address(), clients: None };
            };

            let response = tokio::time::timeout(timeout, member.held_back(TopRequest::default()));
            let mut clients = response.await.ok().and_then(|it| Some(it.ok()??.clients));
            if let Some(clients) = &mut clients {
                clients.sort_by_key(|it| Reverse(it.count));
            }
            Self { endpoint: member.endpoints().join(", "), clients }
        };
        join_all(members.iter().map(ask)).await
    }

    pub(super) fn lines(&self) -> Vec<String> {
        let Some(clients @ [_, ..]) = self.clients.as_deref() else { return Vec::new() };
        let title =
            format!("note [held-back]: {} held back clients in the last 15 s", self.endpoint);
        let mut lines = vec![String::new(), title];
        let (printed, rest) = clients.split_at(clients.len().min(PRINTED_MAX));
        for HeldBackClient { address, user, resource, outcome, .. } in printed {
            let address = if address.is_empty() { "(local)" } else { address };
            lines.push(format!("  {outcome} ({resource}): {address} {user}"));
        }
        lines.extend((!rest.is_empty()).then(|| format!("  and {} more; see -w json", rest.len())));
        for line in printed.iter().map(|it| format!("  remedy: {}", remedy(it))) {
            if !lines.contains(&line) {
                lines.push(line);
            }
        }
        lines
    }

    pub(super) fn json(&self) -> Value {
        let row = |it: &HeldBackClient| {
            json!({
                "address": it.address,
                "user": it.user,
                "resource": it.resource,
                "outcome": it.outcome,
                "count": it.count,
                "remedy": remedy(it),
            })
        };
        let clients = self.clients.as_ref().map(|it| Vec::from_iter(it.iter().map(row)));
        json!({"endpoint": self.endpoint, "clients": clients})
    }
}

fn remedy(client: &HeldBackClient) -> &'static str {
    match (&*client.outcome, &*client.resource) {
        ("disconnected", _) => "Find out why the client stalls, or give the member more memory.",
        (_, "watch-memory") => "Cancel unused watches, or give the member more memory.",
        (_, "event-memory") => "Read watch events promptly, or give the member more memory.",
        (_, "response-memory") => "List in pages, or give the member more memory.",
        (_, "request-memory") => "Send fewer large requests at once, or add memory.",
        _ => "Lower the concurrency of the busiest clients; `etcdctl top` shows them.",
    }
}
