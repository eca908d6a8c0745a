//! Serves the watches of clients with few watches and streams at the members.
//!
//! ```text
//!   client stream --- session --+-- trunk: one upstream stream for many clients --+-- member
//!                               `-- the session's private upstream stream --------'
//! ```
//!
//! A watch normally lives on a trunk, where equal watches share one upstream watch. A trunk never
//! waits for a client, so it carries only watches that keep up with the member. A watch that starts
//! in the past, or whose client reads too slowly, uses the private stream of its session. That is read
//! only as fast as the client reads. Once the watch has caught up, it moves to a trunk.
//!
//! Invariants: a watcher gets each event once and in order. Each upstream watch that serves it starts
//!             at or before its position, and it drops the events that it already has.
//!
//! Reading order: `table` and `link` (one upstream stream), `trunk` and `hub`, `watcher`, `session`.

mod hub;
mod link;
mod mailbox;
mod queue;
mod reliability;
mod session;
mod table;
mod trunk;
mod watcher;

use etch_client::WatchResponse;

pub(crate) use hub::Hub;
pub(crate) use session::serve;

pub(crate) const PATH: &str = "/etcdserverpb.Watch/Watch";

/// The ID in responses that concern no single watch.
const NO_WATCH: i64 = -1;

/// Returns the member's revision in a response; 0 if it has none.
fn revision(response: &WatchResponse) -> i64 {
    response.header.map_or(0, |header| header.revision)
}
