//! Asks a member that serves no clients why it waits. This needs no login.

use diagnosis::Waiting;
use etch_client::Client;
use serde::Deserialize;

/// The body of `/etch/waiting`.
#[derive(Deserialize)]
struct Body {
    waiting: Waiting,
}

/// Returns why the only endpoint of `client` serves no clients, if it says so.
pub(crate) async fn ask_why(client: &Client) -> Option<Waiting> {
    let body = client.waiting_report().await?;
    serde_json::from_str::<Body>(&body).ok().map(|body| body.waiting)
}
