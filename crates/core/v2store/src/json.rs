//! JSON bodies of v2 replies, byte for byte as Go writes them.

use gojson::Object;
use types::{V2Error, limits};

use crate::{Event, NodeView, Stats, path, time};

/// Bytes reserved for the JSON of an event, besides its keys and values. The buffer grows if the
/// event needs more.
const FRAME_BYTES: usize = 256;

/// Returns the JSON body of a successful reply, or of an event for a watcher. Keys are written
/// without the internal prefix `/1`, and the body ends with a newline. If a node expires but the
/// event has no `ttl` for it, the `ttl` is computed from `now_unix_ns`.
#[must_use]
pub fn event_body(event: &Event, now_unix_ns: i64) -> String {
    // Escapes would make the buffer grow several times, and each time leave a freed copy. For a
    // large event, the size is therefore computed first.
    let text_bytes = event.text_bytes();
    let is_large = text_bytes > limits::RESPONSE_CHUNK_BYTES;
    let capacity = if is_large { event_bytes_max(event) } else { text_bytes + FRAME_BYTES };

    let mut out = String::with_capacity(capacity);
    push_event(&mut out, event, Keys::Stripped, Some(now_unix_ns), &mut gojson::push_string);
    out.push('\n');
    out
}

/// Returns the most that the [`event_body`] of a change can need. Escapes can make it six times as
/// large as the keys and values.
#[must_use]
pub fn event_bytes_max(event: &Event) -> usize {
    event.strings().map(gojson::escaped_bytes_max).sum::<usize>() + 2 * FRAME_BYTES
}

/// Yields the [`event_body`] of a read in chunks, so that a large reply need not be held as one
/// string. A chunk never ends inside a key or a value.
pub struct Chunks {
    /// A stack with one entry for each list of nodes that is partly written, innermost last. An
    /// entry has the nodes that are still to be written, and the JSON that must follow them.
    lists: Vec<(std::vec::IntoIter<NodeView>, String)>,
    out: String,
    now_unix_ns: i64,
    chunk_bytes: usize,
}

impl Chunks {
    /// Starts the reply to a read of `node`. Each chunk but the last has at least `chunk_bytes`.
    #[must_use]
    pub fn new(node: NodeView, now_unix_ns: i64, chunk_bytes: usize) -> Self {
        let lists = vec![(vec![node].into_iter(), "}\n".to_owned())];
        Self { lists, out: r#"{"action":"get","node":"#.to_owned(), now_unix_ns, chunk_bytes }
    }
}

impl Iterator for Chunks {
    type Item = String;

    fn next(&mut self) -> Option<String> {
        while self.out.len() < self.chunk_bytes
            && let Some((nodes, end)) = self.lists.last_mut()
        {
            let Some(mut node) = nodes.next() else {
                // This list is complete, so continue with the list that contains it.
                self.out.push_str(end);
                self.lists.pop();
                continue;
            };

            // The children come in the middle of a node's JSON, but might not fit into this chunk.
            // So write the node with an empty list, and note the position between the brackets.
            let mut object = Object::open(&mut self.out);
            let now = Some(self.now_unix_ns);
            push_head(&mut object, &node, Keys::Stripped, now, &mut gojson::push_string);
            let children = node.nodes.take().filter(|nodes| !nodes.is_empty()).map(|children| {
                let out = object.key("nodes");
                out.push_str("[]");
                (children, out.len() - 1)
            });
            push_indexes(&mut object, &node);
            object.finish();
            self.out.extend((nodes.len() > 0).then_some(','));

            // Cut off the node's JSON from the closing bracket on. That part is appended again once
            // the children have been written.
            if let Some((children, position)) = children {
                self.lists.push((children.into_iter(), self.out.split_off(position)));
            }
        }

        Some(std::mem::take(&mut self.out)).filter(|chunk| !chunk.is_empty())
    }
}

/// The approximate size of a node's JSON, without escapes and TTLs.
#[must_use]
pub fn estimated_bytes(node: &NodeView) -> usize {
    let frame = r#"{"key":"","value":"","modifiedIndex":1000,"createdIndex":1000}"#.len();
    let children: usize = node.nodes.iter().flatten().map(estimated_bytes).sum();
    frame + node.key.len() + node.value.as_deref().map_or(0, str::len) + children
}

/// The body of a successful write with `noValueOnSuccess=true`.
#[must_use]
pub fn action_body(event: &Event) -> String {
    let mut out = String::new();
    let mut object = Object::open(&mut out);
    object.string("action", event.action.name());
    object.finish();
    out.push('\n');
    out
}

/// The body of a failed request.
#[must_use]
pub fn error_body(error: &V2Error) -> String {
    let mut out = String::new();
    let mut object = Object::open(&mut out);
    object.number("errorCode", error.code.number().into());
    object.string("message", error.code.message());

    let cause = strip(&error.cause);
    if !cause.is_empty() {
        object.string("cause", cause);
    }

    object.number("index", error.index);
    object.finish();
    out.push('\n');
    out
}

/// The body of `/v2/stats/store`, without a newline. The number of watchers comes from
/// [`crate::watch::Hub`].
#[must_use]
pub fn stats_body(stats: &Stats, watchers: u64) -> String {
    let mut out = String::new();
    push_stats(&mut out, &Stats { watchers, ..*stats });
    out
}

/// Whether keys are written with their internal prefix: a snapshot has `/1/foo` where a reply has
/// `/foo`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Keys {
    Full,
    Stripped,
}

/// Appends an event as JSON. If `now` is `None`, the field `ttl` appears only if the event already
/// has a value for it. `push_value` appends the value of a key as a JSON string.
pub(crate) fn push_event(
    out: &mut String,
    event: &Event,
    keys: Keys,
    now: Option<i64>,
    push_value: &mut impl FnMut(&mut String, &str),
) {
    let mut object = Object::open(out);
    object.string("action", event.action.name());
    push_node(object.key("node"), &event.node, keys, now, push_value);
    if let Some(prev_node) = &event.prev_node {
        push_node(object.key("prevNode"), prev_node, keys, now, push_value);
    }
    // Watchers must not see a write that only renewed a TTL (a *refresh*). Snapshots record the
    // flag so that this still holds after a restore. Replies do not have the field.
    if event.refresh && keys == Keys::Full {
        object.boolean("refresh", true);
    }
    object.finish();
}

pub(crate) fn push_stats(out: &mut String, stats: &Stats) {
    let mut object = Object::open(out);
    for (name, value) in stats.fields() {
        object.number(name, value);
    }
    object.finish();
}

fn push_node(
    out: &mut String,
    node: &NodeView,
    keys: Keys,
    now: Option<i64>,
    push_value: &mut impl FnMut(&mut String, &str),
) {
    let mut object = Object::open(out);
    push_head(&mut object, node, keys, now, push_value);
    if let Some(nodes) = node.nodes.as_ref().filter(|nodes| !nodes.is_empty()) {
        gojson::push_list(object.key("nodes"), nodes, |out, node| {
            push_node(out, node, keys, now, push_value)
        });
    }
    push_indexes(&mut object, node);
    object.finish();
}

/// Writes the fields that precede the children.
#[inline]
fn push_head(
    object: &mut Object<'_>,
    node: &NodeView,
    keys: Keys,
    now: Option<i64>,
    push_value: &mut impl FnMut(&mut String, &str),
) {
    let key = if keys == Keys::Stripped { strip(&node.key) } else { &node.key };
    // The key is empty for the directory `/1`, which clients see as the root.
    if !key.is_empty() {
        object.string("key", key);
    }

    if let Some(value) = &node.value {
        push_value(object.key("value"), value);
    }
    if node.dir {
        object.boolean("dir", true);
    }

    if let Some(expiration) = node.expiration {
        object.string("expiration", &time::format(expiration));
        let from_now = || now.map(|now| time::ttl_seconds(expiration, now));
        // As in Go, a `ttl` of 0 is omitted.
        if let Some(ttl) = node.ttl.or_else(from_now).filter(|ttl| *ttl != 0) {
            object.signed("ttl", ttl);
        }
    }
}

#[inline]
fn push_indexes(object: &mut Object<'_>, node: &NodeView) {
    // The indexes are 0 for the directories that a store has from the start, such as `/1`.
    if node.modified_index != 0 {
        object.number("modifiedIndex", node.modified_index);
    }
    if node.created_index != 0 {
        object.number("createdIndex", node.created_index);
    }
}

fn strip(key: &str) -> &str {
    key.strip_prefix(path::KEYS).unwrap_or(key)
}

#[cfg(test)]
mod tests;
