//! Encodes watch responses with events.

use mvcc::{Event, EventKind};
use prost::Message as _;
use proto::etcdserverpb::{ResponseHeader, WatchResponse};
use proto::{StoredKeyValue, mvccpb};
use runtime::SharedEvents;

use crate::error::Result;
use crate::messages::{Batch, PREFIX_BYTES};

/// Number of the field `watch_id` in a `WatchResponse`.
const WATCH_ID_FIELD: u32 = 2;
/// Larger events are encoded for each watcher, because a shared encoding would be a further copy.
const SHARED_MAX_BYTES: usize = 512 << 10;

/// Assembles each response from three parts: the header, which is encoded once for the responses of
/// one revision; the watcher's ID; and the events, which are encoded once for all their watchers.
#[derive(Default)]
pub(super) struct Encoder {
    header: Option<ResponseHeader>,
    encoded_header: Vec<u8>,
}

/// A response with events.
pub(super) struct Events<'a> {
    pub(super) header: ResponseHeader,
    pub(super) watch_id: i64,
    pub(super) prev_kv: bool,
    pub(super) events: &'a SharedEvents,
}

impl Encoder {
    /// Adds a response to the batch. A response of `fragment_bytes` or more is split into fragments.
    pub(super) fn push(
        &mut self,
        batch: &mut Batch,
        Events { header, watch_id, prev_kv, events }: Events<'_>,
        fragment_bytes: Option<usize>,
    ) -> Result<()> {
        let header = Some(header);
        let whole = || WatchResponse { header, watch_id, ..response(events, prev_kv) };
        if events.bytes() > SHARED_MAX_BYTES {
            return push_unshared(batch, whole(), fragment_bytes);
        }
        if self.header != header {
            self.header = header;
            self.encoded_header.clear();
            WatchResponse { header, ..WatchResponse::default() }
                .encode_raw(&mut self.encoded_header);
        }
        let encoded = events.encoded(prev_kv, |events| response(events, prev_kv).encode_to_vec());
        let id = (watch_id != 0).then_some(&watch_id);
        let id_len = id.map_or(0, |id| prost::encoding::int64::encoded_len(WATCH_ID_FIELD, id));
        let encoded_len = self.encoded_header.len() + id_len + encoded.len();
        if fragment_bytes.is_some_and(|max| encoded_len >= max) {
            return push_unshared(batch, whole(), fragment_bytes);
        }
        batch.push(encoded_len, |out| {
            out.extend_from_slice(&self.encoded_header);
            if let Some(id) = id {
                prost::encoding::int64::encode(WATCH_ID_FIELD, id, out);
            }
            out.extend_from_slice(encoded);
        })
    }
}

fn push_unshared(
    batch: &mut Batch,
    whole: WatchResponse,
    fragment_bytes: Option<usize>,
) -> Result<()> {
    let Some(bytes_max) = fragment_bytes.filter(|max| whole.encoded_len() >= *max) else {
        return batch.push_message(&whole);
    };
    let parts = fragments(whole, bytes_max);
    batch.reserve(parts.iter().map(|part| PREFIX_BYTES + part.encoded_len()).sum());
    parts.iter().try_for_each(|part| batch.push_message(part))
}

/// Returns a response that has nothing but events.
fn response(events: &[Event], prev_kv: bool) -> WatchResponse {
    let events = events.iter().map(|event| message(event, prev_kv)).collect();
    WatchResponse { events, ..WatchResponse::default() }
}

fn message(event: &Event, prev_kv: bool) -> mvccpb::Event {
    let kind = match event.kind {
        EventKind::Put => mvccpb::event::EventType::Put,
        EventKind::Delete => mvccpb::event::EventType::Delete,
    };
    let previous = prev_kv.then(|| event.previous().cloned()).flatten();
    mvccpb::Event {
        r#type: kind.into(),
        kv: Some(StoredKeyValue(event.kv.clone())),
        prev_kv: previous.map(StoredKeyValue),
    }
}

/// Splits a watch response into fragments of fewer than `bytes_max` bytes; a fragment with a single
/// event may be larger. All fragments but the last are marked as having more to follow.
fn fragments(response: WatchResponse, bytes_max: usize) -> Vec<WatchResponse> {
    let WatchResponse { events, .. } = response;
    let head = WatchResponse { fragment: true, events: Vec::new(), ..response };
    let head_bytes = head.encoded_len();
    let mut parts: Vec<WatchResponse> = Vec::new();
    let mut bytes = 0;
    for event in events {
        // In the encoding, the tag and the length of an event take up to ten more bytes.
        let event_bytes = event.encoded_len() + 10;
        match parts.last_mut() {
            Some(part) if bytes + event_bytes < bytes_max => {
                part.events.push(event);
                bytes += event_bytes;
            }
            _ => {
                parts.push(WatchResponse { events: vec![event], ..head.clone() });
                bytes = head_bytes + event_bytes;
            }
        }
    }
    if let Some(last) = parts.last_mut() {
        last.fragment = false;
    }
    parts
}

#[cfg(test)]
mod tests {
    use mvcc::kv::KvView;
    use types::Revision;

    use super::*;

    #[test]
    fn responses_built_from_shared_events_equal_the_plain_protobuf_encoding() {
        let pair = |mod_revision| {
            KvView { key: b"k", create_revision: Revision(2), mod_revision, ..KvView::default() }
                .encode_pair()
        };
        let change = |kind, revision| Event {
            kind,
            key: "k".into(),
            kv: pair(revision),
            prev: Some(pair(revision - 1)),
            lacks_prev: false,
        };
        let events = &SharedEvents::new(&[
            &change(EventKind::Put, Revision(3)),
            &change(EventKind::Delete, Revision(4)),
        ]);
        let (mut encoder, mut batch, mut expected) = (Encoder::default(), Batch::default(), vec![]);
        for (revision, watch_id, prev_kv) in
            [(4, 0, false), (4, 1, true), (300, i64::MAX, false), (4, -2, true)]
        {
            let header = ResponseHeader { cluster_id: u64::MAX, revision, ..Default::default() };
            encoder.push(&mut batch, Events { header, watch_id, prev_kv, events }, None).unwrap();
            let whole =
                WatchResponse { header: Some(header), watch_id, ..response(events, prev_kv) };
            expected.push(whole.encode_to_vec());
        }
        assert_eq!(Vec::from_iter(batch.into_messages()), expected);
    }

    #[test]
    fn the_encoding_of_large_events_is_not_cached() {
        let kv = vec![0; SHARED_MAX_BYTES].into();
        let large =
            Event { kind: EventKind::Put, key: "k".into(), kv, prev: None, lacks_prev: false };
        for (fragment_bytes, count) in [(None, 1), (Some(usize::MAX), 1), (Some(1000), 2)] {
            let (events, mut batch) = (&SharedEvents::new(&[&large, &large]), Batch::default());
            let response =
                Events { header: ResponseHeader::default(), watch_id: 0, prev_kv: false, events };
            Encoder::default().push(&mut batch, response, fragment_bytes).unwrap();
            assert_eq!((batch.count(), events.encoded(false, |_| Vec::new()).len()), (count, 0));
        }
    }

    fn event(bytes: usize) -> mvccpb::Event {
        let kv = Some(StoredKeyValue(vec![b'x'; bytes].into()));
        mvccpb::Event { kv, ..mvccpb::Event::default() }
    }

    #[test]
    fn fragments_stay_below_the_limit_and_all_but_the_last_are_marked() {
        let table: &[(&[usize], &[usize])] = &[
            (&[600, 600, 600, 600, 600], &[3, 2]),
            (&[5000, 1, 1], &[1, 2]),
            (&[1, 5000, 1], &[1, 1, 1]),
            (&[100, 100], &[2]),
        ];
        for (sizes, expected) in table {
            let events: Vec<_> = sizes.iter().map(|bytes| event(*bytes)).collect();
            let whole = WatchResponse { watch_id: 7, events: events.clone(), ..Default::default() };
            let parts = fragments(whole, 2000);
            let counts: Vec<usize> = parts.iter().map(|part| part.events.len()).collect();
            assert_eq!(counts, *expected, "{sizes:?}");
            let flags: Vec<bool> = parts.iter().map(|part| part.fragment).collect();
            assert_eq!(flags.iter().filter(|fragment| !**fragment).count(), 1);
            assert!(!flags[flags.len() - 1]);
            assert!(parts.iter().all(|part| part.events.len() == 1 || part.encoded_len() < 2000));
            let joined: Vec<_> = parts.into_iter().flat_map(|part| part.events).collect();
            assert_eq!(joined, events);
        }
    }
}
