//! Translates the items of a watch stream to responses.

use mvcc::watch::Refusal;
use proto::etcdserverpb::WatchResponse;
use runtime::WatchItem;
use types::{EtcdError, Revision};

use super::event_memory::needed_bytes;
use super::events::Events;
use super::fragments::Fragments;
use crate::call::Call;
use crate::error::Result;
use crate::messages::Batch;

/// The watcher ID in responses that belong to no watcher.
const NO_WATCHER: i64 = -1;

/// Adds the response for an item without events to the batch. A response with events is returned
/// instead, because encoding it may need the database. Only [`WatchItem::Canceled`] uses
/// `cancel_reason`.
pub(super) fn translate(
    call: &Call,
    fragments: &mut Fragments,
    item: WatchItem,
    cancel_reason: String,
    batch: &mut Batch,
) -> Result<Option<Events>> {
    let plain = |revision: Revision, watch_id: i64| WatchResponse {
        header: Some(call.header(revision)),
        watch_id,
        ..WatchResponse::default()
    };

    let response = match item {
        WatchItem::Events { id, revision, events } => {
            let header = call.header(revision);
            let fragment_bytes = fragments.limit_bytes(id);
            return Ok(Some(Events { header, watch_id: id, events, fragment_bytes }));
        }
        WatchItem::Created { id, revision } => {
            WatchResponse { created: true, ..plain(revision, id) }
        }
        WatchItem::Refused { refusal, revision } => WatchResponse {
            created: true,
            canceled: true,
            cancel_reason: refusal_text(refusal),
            ..plain(revision, NO_WATCHER)
        },
        WatchItem::Canceled { id, revision } => {
            WatchResponse { canceled: true, cancel_reason, ..plain(revision, id) }
        }
        WatchItem::Compacted { id, compact_revision } => WatchResponse {
            canceled: true,
            compact_revision: compact_revision.0,
            ..plain(Revision::ZERO, id)
        },
        // Events that are too large are reported as a compaction, after which every client knows
        // that it must list again. A client that resumes at `compact_revision` instead skips the
        // revision that cannot be sent.
        WatchItem::TooLarge { id, revision, bytes } => WatchResponse {
            canceled: true,
            compact_revision: revision.0 + 1,
            cancel_reason: format!(
                "etcdserver: the events of revision {revision} take {} bytes, which do not \
                 fit into the member's memory; list the keys again",
                needed_bytes(&call.caller, fragments, id, bytes)
            ),
            ..plain(Revision::ZERO, id)
        },
        WatchItem::Progress { id, revision } => plain(revision, id.unwrap_or(NO_WATCHER)),
    };

    fragments.note_response(&response);
    batch.push_message(&response)?;
    Ok(None)
}

/// Returns the `cancel_reason` for a refusal.
pub(super) fn refusal_text(refusal: Refusal) -> String {
    match refusal {
        Refusal::EmptyRange => types::error::WATCH_EMPTY_RANGE.to_owned(),
        Refusal::DuplicateId => types::error::WATCH_DUPLICATE_ID.to_owned(),
        Refusal::NegativeStart => EtcdError::Compacted.to_string(),
        Refusal::TooMany => EtcdError::RequestTooManyRequests.to_string(),
        Refusal::Denied(error) => format!("rpc error: code = {:?} desc = {error}", error.code()),
    }
}
