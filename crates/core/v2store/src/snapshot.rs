//! The whole store as the JSON that Go writes to `.snap` files and sends in MsgSnap.
//!
//! Owns:       the structure of that JSON (docs/format/v2-json.md).
//! Uses:       `gojson` for writing, `serde_json` for reading, `json` for events and counters.
//! Never:      accesses files.
//! Invariants: the output equals that of Go for the same store. `Events` always has 1000 slots,
//!             because a Go member panics at its next write if there are fewer.
//! Source:     internals/disk-formats.md, etcd 3.4's v2 API.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use gojson::Object;
use serde::Deserialize;

use crate::history::CAPACITY;
use crate::json::{self, Keys};
use crate::node::{Content, Node};
use crate::stats::ReadStats;
use crate::store::INDEX_MAX;
use crate::{Action, Event, History, NodeView, Stats, Store, path, time};

/// The format version that etcd has written since 2.0.
const FORMAT_VERSION: u64 = 2;
/// Once the buffered JSON has this size, it is written out. Long values are escaped in parts of
/// this size.
const CHUNK_BYTES: usize = 32 * 1024;
/// Maximum nesting depth of the JSON. Each level of the tree nests two objects: the node, and the
/// map of its children. The 16 extra levels leave room for the enclosing object and the history.
const NESTING_MAX: usize = 2 * path::DEPTH_MAX + 16;

/// The JSON does not describe a valid store.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotError {
    /// The text is not JSON, or has the wrong structure.
    #[error("parse v2 snapshot json")]
    Json(#[source] serde_json::Error),
    /// The nesting is deeper than the deepest permitted tree needs.
    #[error("v2 snapshot nests deeper than {NESTING_MAX} levels")]
    TooDeep,
    /// A node or an event is invalid.
    #[error("corrupt v2 snapshot at {at:?}: expected {expected}")]
    Corrupt {
        /// Where the error is: the path of a node, the name of an action, or a field of the JSON.
        at: String,
        /// What the failed check expected to find, such as "a directory".
        expected: &'static str,
    },
}

impl Store {
    /// Writes the store as JSON.
    #[must_use]
    pub fn to_json(&self) -> Vec<u8> {
        let mut json = Vec::new();
        self.write_json(&mut |chunk| json.extend_from_slice(chunk));
        json
    }

    /// Like [`Store::to_json`], but passes the JSON to `write` in chunks.
    pub fn write_json(&self, write: &mut dyn FnMut(&[u8])) {
        let mut out = String::new();
        let mut object = Object::open(&mut out);
        push_node(object.key("Root"), &self.root, "/", write);

        let mut hub = Object::open(object.key("WatcherHub"));
        push_history(hub.key("EventHistory"), &self.history, write);
        hub.finish();

        object.number("CurrentIndex", self.index);
        json::push_stats(object.key("Stats"), &self.stats());
        object.number("CurrentVersion", FORMAT_VERSION);
        object.finish();
        write(out.as_bytes());
    }

    /// Reads JSON written by [`Store::to_json`] or by any etcd since 2.0. A missing history starts
    /// empty, and missing counters start at 0.
    ///
    /// # Errors
    /// If the text is not a valid store or exceeds the limits of [`path`].
    pub fn from_json(text: &[u8]) -> Result<Self, SnapshotError> {
        // Like Go, replace invalid UTF-8 in keys and values instead of refusing the snapshot.
        let text = match std::str::from_utf8(text) {
            Ok(text) => Cow::Borrowed(text),
            Err(_) => Cow::Owned(gojson::replace_broken(text)),
        };

        // A valid tree can nest deeper than `serde_json` allows, so the parser's recursion limit is
        // replaced by `check_nesting`.
        check_nesting(text.as_bytes())?;
        let mut parser = serde_json::Deserializer::from_str(&text);
        parser.disable_recursion_limit();
        let parsed = StoreJson::deserialize(&mut parser).map_err(SnapshotError::Json)?;
        parser.end().map_err(SnapshotError::Json)?;

        let index = parsed.current_index;
        if index > INDEX_MAX {
            return Err(corrupt("CurrentIndex", "an index within the supported range"));
        }

        let root = parsed.root.into_node("/", index)?;
        if !root.is_directory() {
            return Err(corrupt("/", "a directory"));
        }

        // `/0` and `/1` must be directories. `from_root` creates them if they are missing, but
        // would not notice if the snapshot has a file at one of these paths.
        let mut store = Self::from_root(root, index);
        for space in [path::CLUSTER, path::KEYS] {
            if !store.root.find(space).is_ok_and(Node::is_directory) {
                return Err(corrupt(space, "a directory"));
            }
        }

        let history = parsed.watcher_hub.unwrap_or_default().event_history.unwrap_or_default();
        store.history = Arc::new(history.into_history(index)?);
        store.stats = parsed.stats.unwrap_or_default();
        store.reads = ReadStats::new(store.stats.gets_success, store.stats.gets_fail);
        Ok(store)
    }
}

/// Appends a value as a JSON string, and passes `out` to `write` whenever it is full. Escapes can make
/// one value several megabytes long, so that also happens within the value.
fn push_value(out: &mut String, value: &str, write: &mut dyn FnMut(&[u8])) {
    out.push('"');
    let mut rest = value;
    loop {
        if out.len() >= CHUNK_BYTES {
            write(out.as_bytes());
            out.clear();
        }
        if rest.is_empty() {
            break;
        }

        let (part, after) = rest.split_at(rest.floor_char_boundary(CHUNK_BYTES));
        gojson::push_string_part(out, part);
        rest = after;
    }
    out.push('"');
}

fn push_node(out: &mut String, node: &Node, here: &str, write: &mut dyn FnMut(&[u8])) {
    let mut object = Object::open(out);
    object.string("Path", here);
    object.number("CreatedIndex", node.created_index);
    object.number("ModifiedIndex", node.modified_index);
    let expiration = node.expiration.map(time::format);
    object.string("ExpireTime", expiration.as_deref().unwrap_or(time::GO_ZERO));
    push_value(object.key("Value"), node.value(), write);

    // `Children` is what tells a file from a directory: an empty directory has `{}`.
    let out = object.key("Children");
    match node.children() {
        None => out.push_str("null"),
        Some(children) => {
            let mut object = Object::open(out);
            for (name, child) in children {
                push_node(object.entry(name), child, &path::join(here, name), write);
            }
            object.finish();
        }
    }
    object.finish();
}

fn push_history(out: &mut String, history: &History, write: &mut dyn FnMut(&[u8])) {
    let mut object = Object::open(out);
    let (front, back) = history.ring();
    let size = history.events().len();

    // Go's ring buffer is written with all its slots, each event at its position in the ring.
    let mut slots: Vec<Option<&Event>> = vec![None; CAPACITY];
    for (position, event) in history.events().enumerate() {
        slots[(front + position) % CAPACITY] = Some(event);
    }

    let mut queue = Object::open(object.key("Queue"));
    let mut in_parts = |out: &mut String, value: &str| push_value(out, value, write);
    gojson::push_list(queue.key("Events"), slots, |out, slot| match slot {
        Some(event) => json::push_event(out, event, Keys::Full, None, &mut in_parts),
        None => out.push_str("null"),
    });
    for (name, value) in [("Size", size), ("Front", front), ("Back", back), ("Capacity", CAPACITY)]
    {
        queue.number(name, value as u64);
    }
    queue.finish();

    object.number("StartIndex", history.start_index());
    object.number("LastIndex", history.last_index());
    object.finish();
}

/// Checks the nesting depth before parsing, because the parser is recursive.
fn check_nesting(text: &[u8]) -> Result<(), SnapshotError> {
    let mut depth = 0_usize;
    let mut in_string = false;
    let mut escaped = false;

    // Brackets inside a string do not nest, and an escaped quote does not end the string.
    for byte in text {
        match byte {
            _ if escaped => escaped = false,
            b'\\' if in_string => escaped = true,
            b'"' => in_string = !in_string,
            b'{' | b'[' if !in_string => {
                depth += 1;
                if depth > NESTING_MAX {
                    return Err(SnapshotError::TooDeep);
                }
            }
            // Malformed text may close more brackets than it opens. The parser reports that later.
            b'}' | b']' if !in_string => depth = depth.saturating_sub(1),
            _ => {}
        }
    }

    Ok(())
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct StoreJson {
    root: NodeJson,
    watcher_hub: Option<HubJson>,
    current_index: u64,
    stats: Option<Stats>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct NodeJson {
    created_index: u64,
    modified_index: u64,
    expire_time: String,
    value: String,
    /// A map has room for at least eleven entries, so large entries would make small directories
    /// several times as large as in the tree.
    children: Option<BTreeMap<Box<str>, Box<NodeJson>>>,
}

impl NodeJson {
    /// Converts the node at the path `here`, with everything below it.
    fn into_node(self, here: &str, store_index: u64) -> Result<Node, SnapshotError> {
        // The 0 is a store index that appears only in the error, which is discarded here.
        path::check_limits(here, 0).map_err(|_| corrupt(here, "a path within the limits"))?;
        if self.created_index > self.modified_index || self.modified_index > store_index {
            return Err(corrupt(here, "indexes no higher than the store's"));
        }

        let content = match self.children {
            None => Content::File(self.value.into()),
            Some(children) => {
                let mut nodes = BTreeMap::new();
                for (name, child) in children {
                    // Paths are normalized before each lookup, so no request could reach a child
                    // whose name is empty, is `.` or `..`, or contains a slash.
                    if name.is_empty() || name.contains('/') || matches!(&*name, "." | "..") {
                        return Err(corrupt(here, "children with valid names"));
                    }

                    let child = child.into_node(&path::join(here, &name), store_index)?;
                    nodes.insert(name.into(), Arc::new(child));
                }
                Content::Directory(nodes)
            }
        };

        let expiration = match self.expire_time.as_str() {
            time::GO_ZERO => None,
            text => Some(time::parse(text).ok_or_else(|| corrupt(here, "a time as ExpireTime"))?),
        };
        // The root and the namespaces must always exist, so they must not expire.
        if expiration.is_some() && path::is_read_only(here) {
            return Err(corrupt(here, "a directory that never expires"));
        }

        Ok(Node {
            created_index: self.created_index,
            modified_index: self.modified_index,
            expiration,
            content,
        })
    }
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct HubJson {
    event_history: Option<HistoryJson>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct HistoryJson {
    queue: Option<QueueJson>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct QueueJson {
    events: Option<Vec<Option<EventJson>>>,
    size: usize,
    front: usize,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct EventJson {
    action: String,
    node: EventNodeJson,
    prev_node: Option<EventNodeJson>,
    #[serde(default)]
    refresh: bool,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct EventNodeJson {
    key: String,
    value: Option<String>,
    dir: bool,
    expiration: Option<String>,
    ttl: i64,
    modified_index: u64,
    created_index: u64,
}

impl HistoryJson {
    fn into_history(self, store_index: u64) -> Result<History, SnapshotError> {
        let queue = self.queue.unwrap_or_default();
        let mut slots = queue.events.unwrap_or_default();
        let capacity = slots.len();

        // Read the ring buffer from its oldest event. The buffer may have any number of slots.
        let mut events = Vec::new();
        // The loop does not run for a ring without slots, so `% capacity` cannot divide by zero.
        for position in 0..queue.size.min(capacity) {
            let slot = slots[(queue.front % capacity + position) % capacity].take();
            let event = slot.ok_or_else(|| corrupt("EventHistory", "as many events as Size"))?;
            events.push(Arc::new(event.into_event()?));
        }

        // `History::scan` uses a binary search, which needs the events in order.
        let ordered = events.is_sorted_by_key(|event| event.node.modified_index);
        let newest = events.last().map_or(0, |event| event.node.modified_index);
        if !ordered || newest > store_index {
            return Err(corrupt("EventHistory", "events in order, up to the index of the store"));
        }

        // `front` is the slot of the oldest event. If the snapshot's ring buffer does not have
        // `CAPACITY` slots, its slot numbers do not carry over, so start at slot 0.
        let front = if capacity == CAPACITY { queue.front } else { 0 };
        let mut history = History::resumed(front, store_index);
        events.into_iter().for_each(|event| history.push(event));
        Ok(history)
    }
}

impl EventJson {
    fn into_event(self) -> Result<Event, SnapshotError> {
        let action =
            Action::parse(&self.action).ok_or_else(|| corrupt(&self.action, "an action"))?;
        let node = self.node.into_view()?;
        let prev_node = self.prev_node.map(EventNodeJson::into_view).transpose()?;

        // The JSON has neither `index` nor `is_created`; both follow from the other fields.
        Ok(Event {
            action,
            index: node.modified_index,
            is_created: action == Action::Create || (action == Action::Set && prev_node.is_none()),
            refresh: self.refresh,
            node,
            prev_node,
        })
    }
}

impl EventNodeJson {
    fn into_view(self) -> Result<NodeView, SnapshotError> {
        let expiration = match self.expiration {
            None => None,
            Some(text) => {
                Some(time::parse(&text).ok_or_else(|| corrupt(&self.key, "a time as expiration"))?)
            }
        };

        Ok(NodeView {
            // The JSON omits a `ttl` of 0, so the expiration decides whether the node has a TTL.
            ttl: expiration.map(|_| self.ttl),
            key: self.key.into(),
            value: self.value.map(Arc::from),
            dir: self.dir,
            expiration,
            nodes: None,
            modified_index: self.modified_index,
            created_index: self.created_index,
        })
    }
}

fn corrupt(at: &str, expected: &'static str) -> SnapshotError {
    SnapshotError::Corrupt { at: at.to_owned(), expected }
}

#[cfg(test)]
mod tests;
