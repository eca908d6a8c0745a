//! Encoding of a `message` stream: raft messages of any type, each preceded by its length.
//!
//! Owns:       the received bytes that are not a complete message yet.
//! Uses:       `proto::raftpb`.
//! Never:      I/O; allocation of memory for bytes that have not arrived.
//! Invariants: after an error the decoder must not be used again.
//! Source:     internals/peer-protocol.md.

use bytes::{Buf, Bytes, BytesMut};
use proto::raftpb::{DecodeError, Message, MessageType};

/// Why a stream can no longer be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StreamError {
    /// A length exceeds the limit.
    #[error("stream announces {announced} bytes or entries, the limit is {limit}")]
    TooLong {
        /// The length in the stream.
        announced: u64,
        /// The limit.
        limit: u64,
    },
    /// A record has an unknown type.
    #[error("stream record of unknown type {0}")]
    UnknownRecord(u8),
    /// A record of a `msgapp` stream contains a message of a different type than it announces.
    #[error("unexpected message type {0:?} on the append stream")]
    WrongMessage(MessageType),
    /// The index of an entry does not follow that of the previous entry.
    #[error("stream entry out of order: found {found}, expected {expected}")]
    EntryOutOfOrder {
        /// The expected index.
        expected: u64,
        /// The index that was found.
        found: u64,
    },
    /// An index exceeds 64 bits.
    #[error("stream entry index overflows 64 bits")]
    IndexOverflow,
    /// A message or entry is malformed.
    #[error("decode stream message")]
    Decode(#[from] DecodeError),
}

/// Returns whether a message is a link heartbeat, which keeps a stream open and has neither sender
/// nor receiver.
#[must_use]
pub fn is_link_heartbeat(message: &Message) -> bool {
    message.message_type == MessageType::Heartbeat && message.from == 0 && message.to == 0
}

/// Appends a message to `out`.
pub fn encode(message: &Message, out: &mut Vec<u8>) {
    put_len(out, message.encoded_len());
    message.encode_into(out);
}

/// Returns the same bytes as [`encode`], split into several buffers. The data of a snapshot can be
/// large, so it is one of these buffers and is not copied.
pub(crate) fn encode_parts(message: &Message) -> Vec<Bytes> {
    let mut length = Vec::new();
    put_len(&mut length, message.encoded_len());
    [vec![length.into()], message.encode_parts()].concat()
}

/// Appends a link heartbeat to `out`.
pub fn encode_heartbeat(out: &mut Vec<u8>) {
    // The default message is a raft heartbeat from 0 to 0.
    encode(&Message::default(), out);
}

pub(crate) fn put_len(out: &mut Vec<u8>, len: usize) {
    out.extend_from_slice(&(len as u64).to_be_bytes());
}

/// Decodes messages from chunks of a stream.
#[derive(Debug)]
pub struct Decoder {
    buffer: BytesMut,
    limit: usize,
}

impl Decoder {
    /// Creates a decoder for the start of a stream. It refuses messages of more than `limit` bytes.
    #[must_use]
    pub fn new(limit: usize) -> Self {
        Self { buffer: BytesMut::new(), limit }
    }

    /// Adds the next chunk of the stream.
    pub fn push(&mut self, chunk: &[u8]) {
        self.buffer.extend_from_slice(chunk);
    }

    /// Returns the next complete message, which may be a link heartbeat; `None` when more bytes are
    /// needed.
    ///
    /// # Errors
    /// A message is too long or malformed.
    pub fn next_message(&mut self) -> Result<Option<Message>, StreamError> {
        match take_sized(&mut self.buffer, self.limit)? {
            Some(bytes) => Ok(Some(Message::decode(bytes)?)),
            None => Ok(None),
        }
    }

    /// Returns whether the stream may end here, because no message is incomplete.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.buffer.is_empty()
    }

    /// Frees the buffer, unless it holds a part of a message.
    pub fn shrink(&mut self) {
        if self.is_empty() {
            self.buffer = BytesMut::new();
        }
    }
}

/// Removes an 8-byte number from the buffer.
pub(crate) fn take_u64(buffer: &mut BytesMut) -> Option<u64> {
    (buffer.len() >= 8).then(|| buffer.get_u64())
}

/// Removes a length field and the bytes it announces from the buffer. The bytes are copied, because
/// log entries must not keep the whole receive buffer in memory.
pub(crate) fn take_sized(
    buffer: &mut BytesMut,
    limit: usize,
) -> Result<Option<Bytes>, StreamError> {
    let Some(head) = buffer.first_chunk::<8>() else { return Ok(None) };

    // Check the length before the bytes have arrived, or the buffer could grow without limit.
    let announced = u64::from_be_bytes(*head);
    let len = match usize::try_from(announced) {
        Ok(len) if len <= limit => len,
        _ => return Err(StreamError::TooLong { announced, limit: limit as u64 }),
    };

    let Some(body) = buffer.get(8..8 + len) else { return Ok(None) };
    let bytes = Bytes::copy_from_slice(body);
    buffer.advance(8 + len);
    Ok(Some(bytes))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const HEARTBEAT_3_5: &[u8] = &[
        0, 0, 0, 0, 0, 0, 0, 0x1e, 0x08, 0x08, 0x10, 0x00, 0x18, 0x00, 0x20, 0x00, 0x28, 0x00,
        0x30, 0x00, 0x40, 0x00, 0x4a, 0x0a, 0x12, 0x08, 0x0a, 0x02, 0x28, 0x00, 0x10, 0x00, 0x18,
        0x00, 0x50, 0x00, 0x58, 0x00,
    ];
    const HEARTBEAT_3_7: &[u8] = &[0, 0, 0, 0, 0, 0, 0, 2, 0x08, 0x08];

    fn decode_all(chunks: &[&[u8]]) -> Result<Vec<Message>, StreamError> {
        let mut decoder = Decoder::new(1 << 20);
        let mut messages = Vec::new();
        for chunk in chunks {
            decoder.push(chunk);
            while let Some(message) = decoder.next_message()? {
                messages.push(message);
            }
        }
        Ok(messages)
    }

    #[test]
    fn link_heartbeats_from_etcd_3_5_and_3_7_are_recognised() {
        for bytes in [HEARTBEAT_3_5, HEARTBEAT_3_7] {
            let messages = decode_all(&[bytes]).unwrap();
            assert_eq!(messages.len(), 1);
            assert!(is_link_heartbeat(&messages[0]));
        }
        let mut ours = Vec::new();
        encode_heartbeat(&mut ours);
        assert!(is_link_heartbeat(&decode_all(&[&ours]).unwrap()[0]));
        assert_eq!(ours[..8], [0, 0, 0, 0, 0, 0, 0, 20]);
        let real = Message { from: 1, to: 2, ..Message::default() };
        assert!(!is_link_heartbeat(&real));
    }

    #[test]
    fn an_oversized_message_is_refused_by_its_length_prefix_alone() {
        let mut decoder = Decoder::new(100);
        decoder.push(&101_u64.to_be_bytes());
        let error = StreamError::TooLong { announced: 101, limit: 100 };
        assert_eq!(decoder.next_message(), Err(error));
        let mut decoder = Decoder::new(100);
        decoder.push(&u64::MAX.to_be_bytes());
        assert!(decoder.next_message().is_err());
    }

    fn any_message() -> impl Strategy<Value = Message> {
        let numbers = prop::array::uniform6(any::<u64>());
        (numbers, any::<bool>(), prop::collection::vec(any::<u8>(), 0..40)).prop_map(
            |(numbers, reject, context)| Message {
                message_type: MessageType::AppResp,
                to: numbers[0],
                from: numbers[1],
                term: numbers[2],
                log_term: numbers[3],
                index: numbers[4],
                commit: numbers[5],
                reject,
                context: context.into(),
                ..Message::default()
            },
        )
    }

    proptest! {
        #[test]
        fn messages_round_trip_at_any_chunk_size(
            messages in prop::collection::vec(any_message(), 0..8),
            chunk in 1_usize..50,
        ) {
            let mut bytes = Vec::new();
            for message in &messages {
                encode(message, &mut bytes);
            }
            let chunks: Vec<&[u8]> = bytes.chunks(chunk).collect();
            prop_assert_eq!(decode_all(&chunks).unwrap(), messages);
        }

        #[test]
        fn decoding_random_bytes_never_panics(
            bytes in prop::collection::vec(any::<u8>(), 0..200),
            prefix in 0_u64..64,
        ) {
            let mut framed = prefix.to_be_bytes().to_vec();
            framed.extend_from_slice(&bytes);
            let _outcome = decode_all(&[&framed]);
            let _outcome = decode_all(&[&bytes]);
        }
    }
}
