//! Encodes events as database rows, so that the history can be longer than memory allows.
//!
//! Owns:       the encoding of event rows.
//! Uses:       `event`; varints of `proto`.
//! Never:      decides which events are kept; `event_log` does.
//! Invariants: [`decode`] returns the event that was encoded; no row can cause a panic.
//! Source:     docs/format/v2-events.md.

use std::sync::Arc;

use bytes::Bytes;
use proto::raftpb::wire::put_varint;

use crate::{Action, Event, NodeView};

// The first byte of a row: the action code in the low bits, and flags.
const ACTION_MASK: u8 = 0x0f;
const REFRESH: u8 = 0x10;
const REMOVES_DIRECTORY: u8 = 0x20;
const HAS_PREVIOUS: u8 = 0x40;

// The flags in the first byte of a node.
const HAS_VALUE: u8 = 1;
const DIRECTORY: u8 = 2;
const HAS_EXPIRATION: u8 = 4;
const HAS_TTL: u8 = 8;
const SAME_VALUE: u8 = 16;

/// Approximate space that a database page needs for a row besides its key and value.
const ROW_OVERHEAD_BYTES: u64 = 16;
/// Length of a row key.
const KEY_BYTES: u64 = 8;
/// Bytes reserved in a new row for its flags and numbers, besides the path and the values.
const FIELDS_RESERVED_BYTES: usize = 64;

/// The fields of an event that decide which watchers see it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EventHead<'a> {
    /// The full path of the node, including the namespace prefix, such as `/1` for user keys.
    pub path: &'a str,
    /// Whether this is a renewal of a TTL, which watchers do not see.
    pub refresh: bool,
    /// Whether the event removed a directory with its contents.
    pub removes_directory: bool,
}

impl<'a> EventHead<'a> {
    /// Extracts the fields from a decoded event.
    #[must_use]
    pub fn of(event: &'a Event) -> Self {
        let removes = matches!(event.action, Action::Delete | Action::Expire);
        Self {
            path: &event.node.key,
            refresh: event.refresh,
            removes_directory: removes && event.prev_node.as_ref().is_some_and(|node| node.dir),
        }
    }

    /// Reads the fields from the start of an event's database row, without decoding the rest.
    /// Returns `None` if the row is malformed.
    #[must_use]
    pub fn parse(row: &'a [u8]) -> Option<Self> {
        let mut reader = Reader(row);
        let kind = reader.byte()?;
        let _total = reader.fixed()?;
        let path = reader.text()?;

        let refresh = kind & REFRESH != 0;
        let removes_directory = kind & REMOVES_DIRECTORY != 0;
        Some(Self { path, refresh, removes_directory })
    }
}

/// The row key of an event.
#[must_use]
pub fn row_key(index: u64) -> [u8; 8] {
    index.to_be_bytes()
}

/// The index of the event with this row key.
#[must_use]
pub fn index_of(key: &[u8]) -> Option<u64> {
    Some(u64::from_be_bytes(key.try_into().ok()?))
}

/// The size of a row in the database.
pub(crate) fn cost(row: &[u8]) -> u64 {
    KEY_BYTES + ROW_OVERHEAD_BYTES + row.len() as u64
}

/// Reads the running total from an event's row: the total size of all event rows that were written
/// before it. The difference between two running totals is the size of the rows between the two
/// events. Returns `None` if the row is malformed.
#[must_use]
pub fn total_of(row: &[u8]) -> Option<u64> {
    let mut reader = Reader(row);
    let _kind = reader.byte()?;
    Some(u64::from_be_bytes(reader.fixed()?))
}

/// Encodes an event as a database row. `total` is the total size of all event rows that were
/// written before; see [`total_of`].
pub(crate) fn encode(event: &Event, total: u64) -> Bytes {
    let value = event.node.value.as_deref();
    let prev = event.prev_node.as_ref();
    let values = [value, prev.and_then(|node| node.value.as_deref())];
    let text_bytes: usize = values.into_iter().flatten().map(str::len).sum();
    let mut row = Vec::with_capacity(event.node.key.len() + text_bytes + FIELDS_RESERVED_BYTES);

    // The fields that decide which watchers see the event come first, so that a search for a
    // watcher's events can skip a row without decoding its nodes.
    let head = EventHead::of(event);
    let flags = [
        (head.refresh, REFRESH),
        (head.removes_directory, REMOVES_DIRECTORY),
        (prev.is_some(), HAS_PREVIOUS),
    ];
    row.push(action_code(event.action) | set_bits(&flags));
    row.extend(total.to_be_bytes());
    push_text(&mut row, head.path);

    push_node(&mut row, &event.node, None, None);
    if let Some(prev) = prev {
        push_node(&mut row, prev, Some(prev.modified_index), value);
    }
    row.into()
}

/// Decodes the event of a row, or returns `None` if the row is malformed.
#[must_use]
pub fn decode(index: u64, row: &[u8]) -> Option<Event> {
    let mut reader = Reader(row);
    let kind = reader.byte()?;
    let _total = reader.fixed()?;
    let key: Arc<str> = reader.text()?.into();
    // The action codes are 1 to 7. A row with any other code is malformed.
    let action = *ACTIONS.get(usize::from(kind & ACTION_MASK).checked_sub(1)?)?;

    // The modified index of the new node is the row key, so the row does not repeat it.
    let mut node = read_node(&mut reader, &key, Some(index), None)?;
    node.modified_index = index;
    let prev_node = if kind & HAS_PREVIOUS != 0 {
        Some(read_node(&mut reader, &key, None, node.value.as_ref())?)
    } else {
        None
    };

    // A row with bytes left over is malformed.
    let is_complete = reader.0.is_empty();
    is_complete.then_some(Event {
        action,
        index,
        is_created: action == Action::Create || (action == Action::Set && prev_node.is_none()),
        refresh: kind & REFRESH != 0,
        node,
        prev_node,
    })
}

/// The actions that change the tree; their codes start at 1.
const ACTIONS: [Action; 7] = [
    Action::Create,
    Action::Set,
    Action::Update,
    Action::Delete,
    Action::CompareAndSwap,
    Action::CompareAndDelete,
    Action::Expire,
];

fn action_code(action: Action) -> u8 {
    match action {
        Action::Create => 1,
        // A read is not recorded as an event, so it has no code of its own.
        Action::Set | Action::Get => 2,
        Action::Update => 3,
        Action::Delete => 4,
        Action::CompareAndSwap => 5,
        Action::CompareAndDelete => 6,
        Action::Expire => 7,
    }
}

fn set_bits(flags: &[(bool, u8)]) -> u8 {
    flags.iter().filter(|(is_set, _)| *is_set).fold(0, |bits, (_, bit)| bits | bit)
}

/// Appends an encoded node. For the node after the event, `modified_index` and `same_as` are
/// `None`; the row key already is that node's modified index. For the node before the event, the
/// caller passes its modified index, and as `same_as` the value after the event, so that an
/// unchanged value is not stored twice.
fn push_node(
    row: &mut Vec<u8>,
    node: &NodeView,
    modified_index: Option<u64>,
    same_as: Option<&str>,
) {
    let value = node.value.as_deref();
    let is_same = value.is_some() && value == same_as;
    let flags = [
        (value.is_some(), HAS_VALUE),
        (node.dir, DIRECTORY),
        (node.expiration.is_some(), HAS_EXPIRATION),
        (node.ttl.is_some(), HAS_TTL),
        (is_same, SAME_VALUE),
    ];
    row.push(set_bits(&flags));

    put_varint(row, node.created_index);
    if let Some(index) = modified_index {
        put_varint(row, index);
    }
    if let Some(expiration) = node.expiration {
        row.extend(expiration.to_be_bytes());
    }
    if let Some(ttl) = node.ttl {
        // A TTL can be negative. Zigzag encoding keeps the varint of a small negative number short.
        put_varint(row, ((ttl << 1) ^ (ttl >> 63)).cast_unsigned());
    }

    // A value that the event did not change is stored only once.
    if !is_same && let Some(value) = value {
        push_text(row, value);
    }
}

/// Decodes a node that [`push_node`] wrote. The row omits two things, which the caller supplies.
/// For the node after the event, `modified_index` is the index from the row key. For the node
/// before the event, `same_as` is the value after the event, which is used if the value did not
/// change.
fn read_node(
    reader: &mut Reader<'_>,
    key: &Arc<str>,
    modified_index: Option<u64>,
    same_as: Option<&Arc<str>>,
) -> Option<NodeView> {
    let bits = reader.byte()?;
    let has = |bit: u8| bits & bit != 0;

    let created_index = reader.varint()?;
    let modified_index = match modified_index {
        Some(index) => index,
        None => reader.varint()?,
    };

    let expiration =
        if has(HAS_EXPIRATION) { Some(i64::from_be_bytes(reader.fixed()?)) } else { None };
    let ttl = if has(HAS_TTL) {
        let zigzag = reader.varint()?;
        Some((zigzag >> 1).cast_signed() ^ -(zigzag & 1).cast_signed())
    } else {
        None
    };

    let value = match (has(HAS_VALUE), has(SAME_VALUE)) {
        (false, _) => None,
        (true, true) => Some(Arc::clone(same_as?)),
        (true, false) => Some(reader.text()?.into()),
    };

    Some(NodeView {
        key: Arc::clone(key),
        value,
        dir: has(DIRECTORY),
        expiration,
        ttl,
        nodes: None,
        modified_index,
        created_index,
    })
}

fn push_text(row: &mut Vec<u8>, text: &str) {
    put_varint(row, text.len() as u64);
    row.extend_from_slice(text.as_bytes());
}

/// The part of a row that is not decoded yet.
struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn byte(&mut self) -> Option<u8> {
        let (&byte, rest) = self.0.split_first()?;
        self.0 = rest;
        Some(byte)
    }

    fn fixed(&mut self) -> Option<[u8; 8]> {
        let (bytes, rest) = self.0.split_first_chunk()?;
        self.0 = rest;
        Some(*bytes)
    }

    fn varint(&mut self) -> Option<u64> {
        prost::encoding::decode_varint(&mut self.0).ok()
    }

    fn text(&mut self) -> Option<&'a str> {
        let length = usize::try_from(self.varint()?).ok()?;
        let (text, rest) = self.0.split_at_checked(length)?;
        self.0 = rest;
        std::str::from_utf8(text).ok()
    }
}

#[cfg(test)]
mod tests;
