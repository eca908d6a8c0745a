//! Encoding of a `msgapp` stream (msgappv2): append messages without the information that both
//! sides already have.
//!
//! ```text
//! 00                                                     link heartbeat
//! 01 count (length entry)* commit                        entries that follow the last record
//! 02 length message                                      any other append message
//! 03 length message                                      a read index, only if the reader asks
//! ```
//!
//! Owns:       term and index after the last record of a connection, and the received bytes that
//!             are not a complete record yet.
//! Uses:       `proto::raftpb`.
//! Never:      I/O; allocation of memory for bytes or entries that have not arrived.
//! Invariants: both sides compute the same term and index from the same bytes; after an error the
//!             decoder must not be used again.
//! Source:     internals/peer-protocol.md.

use bytes::{Buf, BytesMut};
use proto::history::Claim;
use proto::raftpb::{Entry, Message, MessageType};
use types::NodeId;

use crate::limits::RECORD_ENTRIES_MAX;
use crate::message_codec::{StreamError, put_len, take_sized, take_u64};

const HEARTBEAT: u8 = 0;
const ENTRIES: u8 = 1;
const APPEND: u8 = 2;
const READ_INDEX: u8 = 3;

/// Term and index after the last record of the stream, and that record's claim, which sender and
/// receiver both know; zero at the start of a connection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Position {
    term: u64,
    index: u64,
    claim: Claim,
}

impl Position {
    fn after(message: &Message) -> Self {
        let index = message.entries.last().map_or(message.index, |entry| entry.index);
        Self { term: message.term, index, claim: message.claim }
    }
}

/// Encodes append messages for one connection.
#[derive(Debug, Default)]
pub struct Encoder {
    position: Position,
}

impl Encoder {
    /// Appends the record of a [`MessageType::App`] or [`MessageType::ReadIndexResp`] to `out`. Go's
    /// etcd cannot read the latter.
    pub fn encode(&mut self, message: &Message, out: &mut Vec<u8>) {
        if message.message_type == MessageType::ReadIndexResp {
            out.push(READ_INDEX);
            put_len(out, message.encoded_len());
            message.encode_into(out);
            return;
        }
        debug_assert_eq!(
            message.message_type,
            MessageType::App,
            "only append messages are allowed"
        );

        // The decoder can restore the other fields from its own position, if the message continues
        // the last record in the same term and with the same history claim.
        let continues = message.index == self.position.index
            && message.log_term == self.position.term
            && message.log_term == message.term
            && message.claim == self.position.claim;
        if continues {
            out.push(ENTRIES);
            put_len(out, message.entries.len());
            for entry in &message.entries {
                put_len(out, entry.encoded_len());
                entry.encode_into(out);
            }
            out.extend_from_slice(&message.commit.to_be_bytes());

            // The decoder adds the number of entries too. Entries are consecutive, so the result is
            // the index of the last entry.
            self.position.index = self.position.index.wrapping_add(message.entries.len() as u64);
        } else {
            out.push(APPEND);
            put_len(out, message.encoded_len());
            message.encode_into(out);
            self.position = Position::after(message);
        }
    }

    /// Appends a link heartbeat to `out`.
    pub fn encode_heartbeat(&self, out: &mut Vec<u8>) {
        out.push(HEARTBEAT);
    }
}

/// Decodes append messages from chunks of a stream.
#[derive(Debug)]
pub struct Decoder {
    local: NodeId,
    remote: NodeId,
    limit: usize,
    position: Position,
    buffer: BytesMut,
    state: State,
}

/// What the decoder expects next in the current record.
#[derive(Debug)]
enum State {
    /// The byte that gives the type of a record.
    Start,
    Count,
    Entries {
        /// Number of entries that are still to come.
        missing: u64,
        /// Encoded size of `entries`.
        bytes: usize,
        entries: Vec<Entry>,
    },
    Commit {
        entries: Vec<Entry>,
    },
    /// A whole message of this type.
    Whole(MessageType),
}

/// The result of one step of the decoder.
#[expect(clippy::large_enum_variant, reason = "moved once and dropped; a box would cost more")]
enum Step {
    NeedBytes,
    Continue(State),
    Found(Message),
}

impl Decoder {
    /// Creates a decoder for the start of a stream from `remote` to `local`. It refuses records of
    /// more than `limit` bytes.
    #[must_use]
    pub fn new(local: NodeId, remote: NodeId, limit: usize) -> Self {
        let position = Position::default();
        let buffer = BytesMut::new();
        Self { local, remote, limit, position, buffer, state: State::Start }
    }

    /// Adds the next chunk of the stream.
    pub fn push(&mut self, chunk: &[u8]) {
        self.buffer.extend_from_slice(chunk);
    }

    /// Returns the next message and skips link heartbeats; `None` when more bytes are
    /// needed.
    ///
    /// # Errors
    /// A record is too long, malformed, or holds a message of the wrong type.
    pub fn next_message(&mut self) -> Result<Option<Message>, StreamError> {
        loop {
            // The state is moved out, so that its entries are not copied. A step that lacks bytes
            // puts it back with `wait`.
            let step = match std::mem::replace(&mut self.state, State::Start) {
                State::Start => self.start(),
                State::Count => self.count(),
                State::Entries { missing, bytes, entries } => self.entries(missing, bytes, entries),
                State::Commit { entries } => self.commit(entries),
                State::Whole(expected) => self.whole(expected),
            }?;
            match step {
                Step::NeedBytes => return Ok(None),
                Step::Continue(state) => self.state = state,
                Step::Found(message) => return Ok(Some(message)),
            }
        }
    }

    /// Returns whether the stream may end here, because no record is incomplete.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.buffer.is_empty() && matches!(self.state, State::Start)
    }

    /// Frees the buffer, unless it holds a part of a record.
    pub fn shrink(&mut self) {
        if self.buffer.is_empty() {
            self.buffer = BytesMut::new();
        }
    }

    fn start(&mut self) -> Result<Step, StreamError> {
        let Some(kind) = self.buffer.first().copied() else { return Ok(Step::NeedBytes) };
        self.buffer.advance(1);
        match kind {
            HEARTBEAT => Ok(Step::Continue(State::Start)),
            ENTRIES => Ok(Step::Continue(State::Count)),
            APPEND => Ok(Step::Continue(State::Whole(MessageType::App))),
            READ_INDEX => Ok(Step::Continue(State::Whole(MessageType::ReadIndexResp))),
            other => Err(StreamError::UnknownRecord(other)),
        }
    }

    fn count(&mut self) -> Result<Step, StreamError> {
        let Some(missing) = take_u64(&mut self.buffer) else { return self.wait(State::Count) };
        if missing > RECORD_ENTRIES_MAX {
            return Err(StreamError::TooLong { announced: missing, limit: RECORD_ENTRIES_MAX });
        }

        // The later steps of this record add to the index without a check.
        if self.position.index.checked_add(missing).is_none() {
            return Err(StreamError::IndexOverflow);
        }
        Ok(Step::Continue(State::Entries { missing, bytes: 0, entries: Vec::new() }))
    }

    fn entries(
        &mut self,
        missing: u64,
        bytes: usize,
        mut entries: Vec<Entry>,
    ) -> Result<Step, StreamError> {
        if missing == 0 {
            return Ok(Step::Continue(State::Commit { entries }));
        }

        // The limit applies to all entries of the record together.
        let Some(encoded) = take_sized(&mut self.buffer, self.limit.saturating_sub(bytes))? else {
            return self.wait(State::Entries { missing, bytes, entries });
        };
        let bytes = bytes + encoded.len();
        let entry = Entry::decode(encoded)?;

        // Both sides advance their position by the number of entries, so there must be no gap.
        let expected = self.position.index + entries.len() as u64 + 1;
        if entry.index != expected {
            return Err(StreamError::EntryOutOfOrder { expected, found: entry.index });
        }

        entries.push(entry);
        Ok(Step::Continue(State::Entries { missing: missing - 1, bytes, entries }))
    }

    /// Reads the commit index that ends a record of entries, and restores the whole message.
    fn commit(&mut self, entries: Vec<Entry>) -> Result<Step, StreamError> {
        let Some(commit) = take_u64(&mut self.buffer) else {
            return self.wait(State::Commit { entries });
        };

        let message = Message {
            message_type: MessageType::App,
            to: self.local.0,
            from: self.remote.0,
            term: self.position.term,
            log_term: self.position.term,
            index: self.position.index,
            entries,
            commit,
            claim: self.position.claim,
            ..Message::default()
        };
        self.position.index += message.entries.len() as u64;
        Ok(Step::Found(message))
    }

    fn whole(&mut self, expected: MessageType) -> Result<Step, StreamError> {
        let Some(encoded) = take_sized(&mut self.buffer, self.limit)? else {
            return self.wait(State::Whole(expected));
        };
        let message = Message::decode(encoded)?;
        if message.message_type != expected {
            return Err(StreamError::WrongMessage(message.message_type));
        }

        // As in the encoder, a read index leaves the position unchanged.
        if expected == MessageType::App {
            self.position = Position::after(&message);
        }
        Ok(Step::Found(message))
    }

    /// Keeps the decoder's state until more bytes arrive.
    #[expect(
        clippy::unnecessary_wraps,
        reason = "the same type as in the callers, so that they \
        can return it"
    )]
    fn wait(&mut self, state: State) -> Result<Step, StreamError> {
        self.state = state;
        Ok(Step::NeedBytes)
    }
}

#[cfg(test)]
mod tests;
