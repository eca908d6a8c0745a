//! One watch of a client: where its events come from, and which of them the client gets.

use std::sync::Arc;

use etch_client::WatchResponse;
use prost::Message as _;
use proto::etcdserverpb::WatchCreateRequest;

use super::revision;
use super::table::{Key, Topic, event_revision, position_after};
use super::trunk::Trunk;
use crate::namespace::Namespace;

/// Size of the events in a fragment, unless a single one is larger.
const FRAGMENT_MAX_BYTES: usize = 1 << 20;

/// While it moves to a trunk, it has both `private` and `trunk`.
pub(super) struct Watcher {
    /// The client's ID for it; 0 lets the session choose one when the member has created the watch.
    pub(super) id: i64,
    pub(super) topic: Topic,
    /// The first revision that the client does not have; 0 until a watch of future events is created.
    pub(super) next_revision: i64,
    /// Its watch on the session's private stream.
    pub(super) private: Option<Key>,
    /// The trunk to which it has subscribed.
    pub(super) trunk: Option<Arc<Trunk>>,
    /// False once a member has refused to watch for it again, for example with an expired token.
    pub(super) may_move: bool,
    /// Whether the client waits for the response to a progress request.
    pub(super) awaits_progress: bool,
    wants_notifications: bool,
    wants_fragments: bool,
}

impl Watcher {
    pub(super) fn new(request: &WatchCreateRequest, topic: Topic) -> Self {
        Self {
            id: request.watch_id,
            topic,
            next_revision: request.start_revision,
            private: None,
            trunk: None,
            may_move: true,
            awaits_progress: false,
            wants_notifications: request.progress_notify,
            wants_fragments: request.fragment,
        }
    }

    /// Moves past an upstream response. Returns what the client gets of it, which leaves out what
    /// it already has or does not want.
    pub(super) fn take(
        &mut self,
        response: &WatchResponse,
        namespace: &Namespace,
    ) -> Vec<WatchResponse> {
        let first = self.next_revision;
        let own = if response.is_progress() {
            self.progress(response).filter(|_| self.wants_notifications)
        } else {
            let mut own = WatchResponse { watch_id: self.id, ..response.clone() };
            own.events.retain(|event| event_revision(event) >= first);
            Some(own).filter(|own| own.canceled || !own.events.is_empty())
        };
        self.next_revision = position_after(first, response);

        let Some(mut own) = own else { return Vec::new() };
        let pairs = own.events.iter_mut().flat_map(|it| it.kv.iter_mut().chain(&mut it.prev_kv));
        namespace.strip_pairs(pairs);
        if self.wants_fragments { fragments(own) } else { vec![own] }
    }

    /// Records that it has no further events before this revision.
    pub(super) fn skip_to(&mut self, position: i64) {
        self.next_revision = self.next_revision.max(position);
    }

    /// Returns the client's copy of a progress response, unless the client is further already.
    pub(super) fn progress(&self, response: &WatchResponse) -> Option<WatchResponse> {
        let is_current = revision(response).saturating_add(1) >= self.next_revision;
        is_current.then(|| WatchResponse { watch_id: self.id, ..response.clone() })
    }
}

fn fragments(mut last: WatchResponse) -> Vec<WatchResponse> {
    let (mut parts, mut bytes) = (Vec::new(), 0);
    for event in std::mem::take(&mut last.events) {
        if bytes > 0 && bytes + event.encoded_len() > FRAGMENT_MAX_BYTES {
            let events = std::mem::take(&mut last.events);
            parts.push(WatchResponse { events, fragment: true, ..last.clone() });
            bytes = 0;
        }
        bytes += event.encoded_len();
        last.events.push(event);
    }
    parts.push(last);
    parts
}
