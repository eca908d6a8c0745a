//! `watch --initial`: presents the current values as events.

use std::ffi::OsString;

use cli::Stop;
use etch_client::etcdserverpb::{RangeRequest, WatchCreateRequest};
use etch_client::{Error, Event, Listing, WatchResponse};
use futures_util::TryStreamExt as _;

use super::tell;
use crate::shared::session::{FAILED, INTERRUPTED, Session, stop};

/// Prints the watched keys in key order, and runs the command for each. Returns the listing
/// after which the watch continues.
pub(super) async fn tell_current(
    session: &Session,
    watch: &WatchCreateRequest,
    command: &[OsString],
) -> Result<Listing, Stop> {
    let range = RangeRequest {
        key: watch.key.clone(),
        range_end: watch.range_end.clone(),
        ..RangeRequest::default()
    };
    // Like the watch itself, the read waits for the end of an outage.
    let mut pages = session.client_without_timeout().pages(range);

    let mut listing = Listing::default();
    let mut first_header = None;
    while let Some(page) = pages.try_next().await.map_err(unread)? {
        listing.add(&page);

        // Later pages are read at the revision of the first, but their headers have the current one.
        let header = Some(*first_header.get_or_insert(page.header.unwrap_or_default()));
        if page.kvs.is_empty() {
            continue;
        }

        let events = page.kvs.into_iter().map(|pair| Event { kv: Some(pair), ..Event::default() });
        let response =
            WatchResponse { header, events: events.collect(), ..WatchResponse::default() };
        tell(response, session.format, command).await?;
    }
    Ok(listing)
}

/// A compaction ends the listing as it would end the watch.
fn unread(error: Error) -> Stop {
    stop(if error.is_compacted() { INTERRUPTED } else { FAILED }, error)
}
