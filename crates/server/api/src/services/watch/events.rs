//! Encodes watch responses with events.

use mvcc::{Event, EventKind, History, HistoryError, NoHistory, PairRef};
use prost::Message as _;
use prost::encoding::{encoded_len_varint, message};
use proto::etcdserverpb::{ResponseHeader, WatchResponse};
use proto::{StoredKeyValue, mvccpb};
use runtime::SharedEvents;

use crate::error::Result;
use crate::messages::{Batch, PREFIX_BYTES};

/// Number of the field `events` in a `WatchResponse`. No other field follows it.
const EVENTS_FIELD: u32 = 11;
/// Number of the field `watch_id` in a `WatchResponse`.
const WATCH_ID_FIELD: u32 = 2;
/// Larger events are encoded for each watcher, because a shared encoding would be a further copy.
const SHARED_MAX_BYTES: usize = 512 << 10;

/// Assembles each response from three parts: the header, which is encoded once for the responses of
/// one revision; the watcher's ID; and the events, which are encoded once for all their watchers.
#[derive(Default)]
pub(super) struct Encoder {
    /// The header of the last response, which `encoded_header` is the encoding of.
    header: Option<ResponseHeader>,
    encoded_header: Vec<u8>,
}

/// A response with events.
#[derive(Clone)]
pub(super) struct Events {
    pub(super) header: ResponseHeader,
    pub(super) watch_id: i64,
    pub(super) events: SharedEvents,
    /// If set, a response of this many bytes or more is split into fragments.
    pub(super) fragment_bytes: Option<usize>,
}

impl Encoder {
    /// Adds a response whose previous pairs are all in memory to the batch.
    pub(super) fn push(&mut self, batch: &mut Batch, response: &Events) -> Result<()> {
        const IN_MEMORY: &str = "the database is not read";
        let Events { header, watch_id, ref events, fragment_bytes } = *response;
        debug_assert_eq!(events.bytes_on_disk(), 0);
        if events.bytes() > SHARED_MAX_BYTES {
            return response.push_unshared(batch, &NoHistory).expect(IN_MEMORY);
        }

        let header = Some(header);
        if self.header != header {
            self.header = header;
            self.encoded_header.clear();
            WatchResponse { header, ..WatchResponse::default() }
                .encode_raw(&mut self.encoded_header);
        }

        // Only the first watcher that sends these events runs the closure.
        let encoded = events.encoded(|events| {
            let mut out = Vec::with_capacity(events.iter().map(field_len).sum());
            encode_events(events, &NoHistory, &mut out).expect(IN_MEMORY);
            out
        });

        // Protobuf omits a field whose value is 0.
        let id = (watch_id != 0).then_some(&watch_id);
        let id_len = id.map_or(0, |id| prost::encoding::int64::encoded_len(WATCH_ID_FIELD, id));
        let encoded_len = self.encoded_header.len() + id_len + encoded.len();

        // Each fragment has only some of the events, so it cannot use the shared encoding.
        if fragment_bytes.is_some_and(|max| encoded_len >= max) {
            return response.push_unshared(batch, &NoHistory).expect(IN_MEMORY);
        }

        batch.push_shared(encoded_len, encoded, |out| {
            out.extend_from_slice(&self.encoded_header);
            if let Some(id) = id {
                prost::encoding::int64::encode(WATCH_ID_FIELD, id, out);
            }
        })
    }
}

impl Events {
    /// Adds the response to the batch. Each previous pair goes from the database straight into the
    /// encoding, so the response takes its size in memory only once. The outer error is a fault of
    /// this member.
    pub(super) fn push_unshared(
        &self,
        batch: &mut Batch,
        history: &dyn History,
    ) -> std::result::Result<Result<()>, HistoryError> {
        let header = Some(self.header);
        let watch_id = self.watch_id;
        let head = |fragment| WatchResponse { header, watch_id, fragment, ..Default::default() };

        let events_len: usize = self.events.iter().map(field_len).sum();
        let parts = match self.fragment_bytes {
            Some(bytes_max) if head(false).encoded_len() + events_len >= bytes_max => {
                fragments(&self.events, head(true).encoded_len(), bytes_max)
            }
            _ => vec![&self.events[..]],
        };

        // Reserve all room at once, because a buffer that has to grow is copied.
        batch.reserve(parts.len() * (PREFIX_BYTES + head(true).encoded_len()) + events_len);

        for (number, part) in (1..).zip(&parts) {
            // The flag `fragment` tells the client that more fragments follow.
            let has_more = number < parts.len();
            let pushed = batch.push_unmeasured(|out| {
                head(has_more).encode_raw(out);
                encode_events(part, history, out)
            })?;
            if pushed.is_err() {
                return Ok(pushed);
            }
        }
        Ok(Ok(()))
    }
}

/// Appends the events as fields of a response. As in etcd, a previous pair that a compaction has
/// deleted meanwhile is left out.
fn encode_events(
    events: &[Event],
    history: &dyn History,
    out: &mut Vec<u8>,
) -> std::result::Result<(), HistoryError> {
    for event in events {
        let kind = match event.kind {
            EventKind::Put => mvccpb::event::EventType::Put,
            EventKind::Delete => mvccpb::event::EventType::Delete,
        };
        let previous = event.prev.as_ref().map(|pair| pair.load(history)).transpose()?;
        let message = mvccpb::Event {
            r#type: kind.into(),
            kv: Some(StoredKeyValue(event.kv.clone())),
            prev_kv: previous.flatten().map(StoredKeyValue),
        };
        message::encode(EVENTS_FIELD, &message, out);
    }
    Ok(())
}

/// The length of an event's message, for which its previous pair need not be read.
fn message_len(event: &Event) -> usize {
    // The type of a put is the default, which is left out.
    let kind_len = if event.kind == EventKind::Delete { 2 } else { 0 };
    let previous_len = event.prev.as_ref().map(PairRef::size).map_or(0, with_tag_and_length);
    kind_len + with_tag_and_length(event.kv.len()) + previous_len
}

/// The length of an event as a field of a response.
fn field_len(event: &Event) -> usize {
    with_tag_and_length(message_len(event))
}

fn with_tag_and_length(len: usize) -> usize {
    1 + encoded_len_varint(len as u64) + len
}

/// Splits events into the fragments of a response, each of fewer than `bytes_max` bytes; a fragment
/// with a single event may be larger. `head_bytes` is the size of a fragment without events.
fn fragments(events: &[Event], head_bytes: usize, bytes_max: usize) -> Vec<&[Event]> {
    let mut parts = Vec::new();
    let mut start = 0;
    let mut bytes = head_bytes;
    for (position, event) in events.iter().enumerate() {
        // In the encoding, the tag and the length of an event take up to ten more bytes.
        let event_bytes = message_len(event) + 10;
        if position > start && bytes + event_bytes >= bytes_max {
            parts.push(&events[start..position]);
            start = position;
            bytes = head_bytes;
        }
        bytes += event_bytes;
    }

    parts.push(&events[start..]);
    parts
}

#[cfg(test)]
mod tests {
    use mvcc::kv::{KvView, Pair};
    use types::Revision;

    use super::*;

    fn pair(mod_revision: i64, value_bytes: usize) -> Pair {
        let (create_revision, mod_revision) = (Revision(2), Revision(mod_revision));
        let value = &vec![b'x'; value_bytes];
        KvView { key: b"k", create_revision, mod_revision, value, ..KvView::default() }
            .encode_pair()
    }

    fn change(kind: EventKind, revision: i64, value_bytes: usize) -> Event {
        let prev = Some(PairRef::InMemory(pair(revision - 1, 200)));
        Event { kind, key: "k".into(), kv: pair(revision, value_bytes), prev }
    }

    fn response(events: &[Event], prev_kv: bool, fragment_bytes: Option<usize>) -> Events {
        let events = SharedEvents::new(&Vec::from_iter(events), prev_kv);
        Events { header: ResponseHeader::default(), watch_id: 7, events, fragment_bytes }
    }

    /// The response as the generated code builds it.
    fn plain(response: &Events) -> WatchResponse {
        let message = |event: &Event| mvccpb::Event {
            r#type: i32::from(event.kind == EventKind::Delete),
            kv: Some(StoredKeyValue(event.kv.clone())),
            prev_kv: event.prev.as_ref().and_then(PairRef::in_memory).cloned().map(StoredKeyValue),
        };
        let (header, watch_id) = (Some(response.header), response.watch_id);
        let events = response.events.iter().map(message).collect();
        WatchResponse { header, watch_id, events, ..WatchResponse::default() }
    }

    #[test]
    fn shared_and_unshared_responses_equal_the_plain_protobuf_encoding() {
        let (mut encoder, mut batch, mut expected) = (Encoder::default(), Batch::default(), vec![]);
        for (revision, watch_id, prev_kv, value_bytes) in [
            (4, 0, false, 0),
            (4, 1, true, 0),
            (300, i64::MAX, false, 130),
            (4, 5, true, SHARED_MAX_BYTES / 2),
            (4, -2, true, SHARED_MAX_BYTES),
            (4, 6, false, SHARED_MAX_BYTES / 2),
        ] {
            let events = [change(EventKind::Put, 3, value_bytes), change(EventKind::Delete, 4, 0)];
            let header = ResponseHeader { cluster_id: u64::MAX, revision, ..Default::default() };
            let response = Events { header, watch_id, ..response(&events, prev_kv, None) };
            encoder.push(&mut batch, &response).unwrap();

            let whole = plain(&response);
            let lengths = whole.events.iter().map(prost::Message::encoded_len);
            assert!(response.events.iter().map(message_len).eq(lengths));
            expected.push(whole.encode_to_vec());
        }
        assert_eq!(Vec::from_iter(batch.into_messages()), expected);
    }

    #[test]
    fn the_encoding_of_large_events_is_not_cached() {
        let large = change(EventKind::Put, 3, SHARED_MAX_BYTES);
        for (fragment_bytes, count) in [(None, 1), (Some(usize::MAX), 1), (Some(1000), 2)] {
            let response = response(&[large.clone(), large.clone()], false, fragment_bytes);
            let mut batch = Batch::default();
            Encoder::default().push(&mut batch, &response).unwrap();
            assert_eq!((batch.count(), response.events.encoded(|_| Vec::new()).len()), (count, 0));
        }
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
            let events =
                Vec::from_iter(sizes.iter().map(|bytes| change(EventKind::Put, 3, *bytes)));
            let (response, mut batch) = (response(&events, false, Some(2000)), Batch::default());
            Encoder::default().push(&mut batch, &response).unwrap();
            let parts = batch.into_messages().map(|it| WatchResponse::decode(it).unwrap());
            let parts = Vec::from_iter(parts);

            let counts: Vec<usize> = parts.iter().map(|part| part.events.len()).collect();
            assert_eq!(counts, *expected, "{sizes:?}");
            let (last, others) = parts.split_last().unwrap();
            assert!(!last.fragment && others.iter().all(|part| part.fragment));
            assert!(parts.iter().all(|part| part.events.len() == 1 || part.encoded_len() < 2000));
            let joined: Vec<_> = parts.into_iter().flat_map(|part| part.events).collect();
            assert_eq!(joined, plain(&response).events);
        }
    }
}
