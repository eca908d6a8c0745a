//! Raft messages, and the two kinds of streams that carry them.

use bytes::Bytes;
use peers::{message_codec, msgapp_codec};
use proto::raftpb::{ConfState, Entry, Message, MessageType, Snapshot, SnapshotMetadata};
use types::NodeId;

use super::chunks;

const MESSAGE_MAX_BYTES: usize = 4096;

pub(super) fn entry(index: u64) -> Entry {
    Entry { term: 2, index, data: "data".into(), ..Entry::default() }
}

pub(super) fn snapshot() -> Snapshot {
    let conf_state = ConfState { voters: vec![1, 2], learners: vec![3], ..ConfState::default() };
    Snapshot { data: "{}".into(), metadata: SnapshotMetadata { conf_state, index: 2, term: 2 } }
}

pub(super) fn encoded_messages() -> Vec<Vec<u8>> {
    messages().iter().map(|message| message.encode().into()).collect()
}

pub(super) fn read_message(input: &[u8]) -> Option<()> {
    let message = Message::decode(Bytes::copy_from_slice(input)).ok()?;
    let encoded = message.encode();
    assert_eq!(encoded.len(), message.encoded_len());
    assert_eq!(Message::decode(encoded), Ok(message));
    Some(())
}

pub(super) fn message_streams() -> Vec<Vec<u8>> {
    let stream = |message| {
        let mut out = Vec::new();
        message_codec::encode(&message, &mut out);
        message_codec::encode_heartbeat(&mut out);
        out
    };
    messages().map(stream).into()
}

pub(super) fn read_messages(input: &[u8]) -> Option<()> {
    let mut decoder = message_codec::Decoder::new(MESSAGE_MAX_BYTES);
    for chunk in chunks(input) {
        decoder.push(&chunk);
        while decoder.next_message().ok()?.is_some() {}
    }
    decoder.is_empty().then_some(())
}

pub(super) fn append_streams() -> Vec<Vec<u8>> {
    let stream = |index| {
        let (mut encoder, mut out) = (msgapp_codec::Encoder::default(), Vec::new());
        encoder.encode(&append(index), &mut out);
        encoder.encode_heartbeat(&mut out);
        encoder.encode(&append(index + 1), &mut out);
        out
    };
    [1, u64::MAX - 2].map(stream).into()
}

pub(super) fn read_appends(input: &[u8]) -> Option<()> {
    let mut decoder = msgapp_codec::Decoder::new(NodeId(1), NodeId(2), MESSAGE_MAX_BYTES);
    for chunk in chunks(input) {
        decoder.push(&chunk);
        while let Some(message) = decoder.next_message().ok()? {
            assert!(matches!(message.message_type, MessageType::App | MessageType::ReadIndexResp));
        }
    }
    decoder.is_empty().then_some(())
}

fn messages() -> [Message; 3] {
    [
        append(1),
        Message { snapshot: Some(snapshot()), ..message(MessageType::Snap) },
        Message { reject: true, context: "c".into(), ..message(MessageType::VoteResp) },
    ]
}

fn append(index: u64) -> Message {
    Message { index, entries: vec![entry(index + 1)], ..message(MessageType::App) }
}

fn message(message_type: MessageType) -> Message {
    Message { message_type, to: 1, from: 2, term: 2, log_term: 2, ..Message::default() }
}
