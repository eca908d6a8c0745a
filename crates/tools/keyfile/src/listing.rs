//! Reads the listings of other commands, `etcdctl get -w json` and `consul kv export`, and
//! recognizes those of v2.

use std::rc::Rc;

use bytes::Bytes;
use yamltree::{Content, Node};

use crate::contents::{Collector, NameKind};
use crate::flatten::base64;
use crate::{Error, Location, Problem};

/// The fields of a response that has no keys.
const EMPTY_RESPONSE_FIELDS: [&str; 3] = ["header", "count", "more"];
/// The flags of Consul's locks and semaphores, which are their only trace in an export.
const CONSUL_LOCK_FLAGS: [&str; 2] = ["3304740253564472344", "16210313421097356768"];

/// Whether a document is a response of the v2 API, or a directory from one. Such a listing lacks
/// hidden names, and does not show whether it was recursive, so it cannot stand for the keys.
pub(crate) fn is_v2(document: &Node) -> bool {
    let has_index = |node: &Node| node.field("modifiedIndex").is_some();
    let is_node = |node: &Node| {
        let is_dir = node.field("dir").and_then(Node::text) == Some("true");
        match node.field("nodes").map(|nodes| &nodes.content) {
            Some(Content::List(nodes)) => is_dir || nodes.iter().any(|child| has_index(child)),
            _ => node.field("key").is_some() && (is_dir || has_index(node)),
        }
    };

    is_node(document) || document.field("node").is_some_and(is_node)
}

/// Whether a document is the output of `get -w json`, and not settings with a field `header`.
pub(crate) fn is_range_response(document: &Node) -> bool {
    let Some(header) = document.field("header") else {
        return false;
    };

    let has_pairs = matches!(header.content, Content::Map(_)) && pairs(document).is_some();
    let is_empty_response = header.field("cluster_id").is_some()
        && document
            .fields()
            .iter()
            .all(|field| EMPTY_RESPONSE_FIELDS.contains(&field.name.as_str()));
    has_pairs || is_empty_response
}

fn pairs(response: &Node) -> Option<&[Rc<Node>]> {
    if let Content::List(pairs) = &response.field("kvs")?.content { Some(pairs) } else { None }
}

pub(crate) fn add_range_response(
    response: &Node,
    collector: &mut Collector<'_>,
) -> Result<(), Error> {
    let pairs = pairs(response).unwrap_or_default();

    // A partial listing would prune the keys that it lacks, and one without values would empty all.
    if let Some(more) = response.field("more")
        && more.text() == Some("true")
    {
        return Err(Problem::CutOff.at(more.position));
    }
    if let Some(count) = response.field("count")
        && count.text().and_then(|text| text.parse().ok()) > Some(pairs.len())
    {
        return Err(Problem::CutOff.at(count.position));
    }
    if let Some(first) = pairs.first()
        && pairs.iter().all(|pair| pair.field("value").is_none())
    {
        return Err(Problem::NoValues.at(first.position));
    }

    for pair in pairs {
        let key = base64(pair.field("key").ok_or_else(|| Problem::NoObject.at(pair.position))?)?;
        let value = decode(pair.field("value"))?;

        if pair.field("lease").is_some_and(|lease| lease.text() != Some("0")) {
            collector.skip_leased(&key, NameKind::Full);
        } else {
            collector.add(&key, NameKind::Full, value, Location::At(pair.position))?;
        }
    }
    Ok(())
}

/// Consul's command writes the field names in lower case, and its HTTP API with capitals.
pub(crate) fn add_consul(entries: &[Rc<Node>], collector: &mut Collector<'_>) -> Result<(), Error> {
    for entry in entries {
        // The nodes of v2 have a key and a value too, but the value is not Base64.
        if entry.field("modifiedIndex").is_some() {
            return Err(Problem::V2Listing.at(entry.position));
        }

        let field = |lower, capital| entry.field(lower).or_else(|| entry.field(capital));
        let Some(name) = field("key", "Key").and_then(Node::text) else {
            return Err(Problem::NoObject.at(entry.position));
        };
        let session = field("session", "Session").and_then(Node::text).unwrap_or_default();
        if !session.is_empty() || field("flags", "Flags").and_then(Node::text).is_some_and(is_lock)
        {
            collector.skip_leased(name.as_bytes(), NameKind::Consul);
            continue;
        }

        let encoded = field("value", "Value");
        let value = decode(encoded)?;

        // Without flags, the list could be anybody's, and texts such as `/var/log` are valid Base64.
        if field("flags", "Flags").is_none() {
            let encoded = encoded.ok_or_else(|| Problem::NoObject.at(entry.position))?;
            let is_padded = encoded.text().is_some_and(|text| text.ends_with('='));
            if !is_padded && str::from_utf8(&value).is_err() {
                return Err(Problem::DoubtfulBase64.at(encoded.position));
            }
        }

        let is_folder = name.ends_with('/') && value.is_empty();
        if !is_folder {
            collector.add(
                name.as_bytes(),
                NameKind::Consul,
                value,
                Location::At(entry.position),
            )?;
        }
    }
    Ok(())
}

/// Compares as floating-point numbers, because `jq` and browsers round them.
fn is_lock(flags: &str) -> bool {
    let rounded = |text: &str| text.parse().ok().map(f64::to_bits);
    CONSUL_LOCK_FLAGS.into_iter().any(|lock| rounded(lock) == rounded(flags))
}

/// Both tools omit an empty value.
fn decode(value: Option<&Node>) -> Result<Bytes, Error> {
    value.map_or(Ok(Bytes::new()), base64)
}
