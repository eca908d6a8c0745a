//! Formats key-value pairs, transactions and events.

use std::fmt::Write as _;

use etch_client::mvccpb::KeyValue;
use etch_client::mvccpb::event::EventType;
use etch_client::response_op::Response;
use etch_client::{
    DeleteRangeResponse, Event, PutResponse, RangeResponse, ResponseOp, TxnResponse, WatchResponse,
};
use gojson::{Object, push_quoted};
use prost::Message as _;

use super::{Show, header_fields, json};

/// Formats key-value pairs: the key in one line, the value in the next. With `--hex`, each byte is
/// escaped.
pub(crate) fn pairs<'a>(
    pairs: impl IntoIterator<Item = &'a KeyValue, IntoIter: Clone>,
    is_hex: bool,
) -> Vec<u8> {
    lines(pairs.into_iter().flat_map(|pair| [&pair.key[..], &pair.value[..]]), is_hex)
}

/// Returns each string with a newline. With `is_hex`, each byte is escaped.
pub(crate) fn lines<'a>(lines: impl Iterator<Item = &'a [u8]> + Clone, is_hex: bool) -> Vec<u8> {
    const DIGITS: &[u8; 16] = b"0123456789abcdef";
    let escape = |byte: &u8| {
        let byte = usize::from(*byte);
        [b'\\', b'x', DIGITS[byte >> 4], DIGITS[byte & 15]]
    };

    let width = if is_hex { escape(&0).len() } else { 1 };
    let mut out = Vec::with_capacity(lines.clone().map(|line| width * line.len() + 1).sum());
    for line in lines {
        if is_hex {
            out.extend(line.iter().flat_map(escape));
        } else {
            out.extend_from_slice(line);
        }
        out.push(b'\n');
    }
    out
}

/// Appends each field of some key-value pairs as one line. `prefix` is `Prev` for the pairs before
/// a change.
fn push_fields<'a>(out: &mut String, prefix: &str, pairs: impl IntoIterator<Item = &'a KeyValue>) {
    for KeyValue { key, create_revision, mod_revision, version, value, lease } in pairs {
        let _ = write!(out, "\"{prefix}Key\" : ");
        push_quoted(out, key);
        let _ = write!(
            out,
            "\n\"{prefix}CreateRevision\" : {create_revision}\n\
             \"{prefix}ModRevision\" : {mod_revision}\n\"{prefix}Version\" : {version}\n\
             \"{prefix}Value\" : "
        );
        push_quoted(out, value);
        let _ = writeln!(out, "\n\"{prefix}Lease\" : {lease}");
    }
}

impl Show for RangeResponse {
    fn simple(&self, is_hex: bool) -> Vec<u8> {
        pairs(&self.kvs, is_hex)
    }

    fn fields(&self) -> Option<String> {
        let mut out = header_fields(self.header.as_ref());
        push_fields(&mut out, "", &self.kvs);
        let _ = write!(out, "\"More\" : {}\n\"Count\" : {}\n", self.more, self.count);
        Some(out)
    }

    fn json(&self, _: bool) -> String {
        json::object(|object| range(object, self))
    }

    fn protobuf(&self) -> Option<Vec<u8>> {
        Some(self.encode_to_vec())
    }
}

fn range(object: &mut Object<'_>, response: &RangeResponse) {
    json::header(object, response.header.as_ref());
    json::list(object, "kvs", &response.kvs, json::pair);
    json::flag(object, "more", response.more);
    json::signed(object, "count", response.count);
}

impl Show for PutResponse {
    fn simple(&self, is_hex: bool) -> Vec<u8> {
        [b"OK\n", &pairs(&self.prev_kv, is_hex)[..]].concat()
    }

    fn fields(&self) -> Option<String> {
        let mut out = header_fields(self.header.as_ref());
        push_fields(&mut out, "Prev", &self.prev_kv);
        Some(out)
    }

    fn json(&self, _: bool) -> String {
        json::object(|object| put(object, self))
    }

    fn protobuf(&self) -> Option<Vec<u8>> {
        Some(self.encode_to_vec())
    }
}

fn put(object: &mut Object<'_>, response: &PutResponse) {
    json::header(object, response.header.as_ref());
    if let Some(prev) = &response.prev_kv {
        json::push_object(object.key("prev_kv"), |object| json::pair(object, prev));
    }
}

impl Show for DeleteRangeResponse {
    fn simple(&self, is_hex: bool) -> Vec<u8> {
        [format!("{}\n", self.deleted).into(), pairs(&self.prev_kvs, is_hex)].concat()
    }

    fn fields(&self) -> Option<String> {
        let mut out = header_fields(self.header.as_ref());
        let _ = writeln!(out, "\"Deleted\" : {}", self.deleted);
        push_fields(&mut out, "Prev", &self.prev_kvs);
        Some(out)
    }

    fn json(&self, _: bool) -> String {
        json::object(|object| delete(object, self))
    }

    fn protobuf(&self) -> Option<Vec<u8>> {
        Some(self.encode_to_vec())
    }
}

fn delete(object: &mut Object<'_>, response: &DeleteRangeResponse) {
    json::header(object, response.header.as_ref());
    json::signed(object, "deleted", response.deleted);
    json::list(object, "prev_kvs", &response.prev_kvs, json::pair);
}

impl Show for TxnResponse {
    fn simple(&self, is_hex: bool) -> Vec<u8> {
        let mut out = if self.succeeded { b"SUCCESS\n" } else { b"FAILURE\n" }.to_vec();
        for response in self.responses.iter().filter_map(part) {
            out.push(b'\n');
            out.extend(response.simple(is_hex));
        }
        out
    }

    fn fields(&self) -> Option<String> {
        let mut out = header_fields(self.header.as_ref());
        let _ = writeln!(out, "\"Succeeded\" : {}", self.succeeded);
        out.extend(self.responses.iter().filter_map(part).filter_map(|it| it.fields()));
        Some(out)
    }

    fn json(&self, _: bool) -> String {
        json::object(|object| txn(object, self))
    }

    fn protobuf(&self) -> Option<Vec<u8>> {
        Some(self.encode_to_vec())
    }
}

/// Returns the response to one operation of a transaction.
fn part(operation: &ResponseOp) -> Option<&dyn Show> {
    Some(match operation.response.as_ref()? {
        Response::Range(response) => response,
        Response::Put(response) => response,
        Response::DeleteRange(response) => response,
        Response::Txn(response) => response,
    })
}

fn txn(object: &mut Object<'_>, response: &TxnResponse) {
    json::header(object, response.header.as_ref());
    json::flag(object, "succeeded", response.succeeded);
    json::list(object, "responses", &response.responses, |object, operation| {
        json::push_object(object.key("Response"), |object| match &operation.response {
            Some(Response::Range(response)) => {
                json::push_object(object.key("response_range"), |object| range(object, response));
            }
            Some(Response::Put(response)) => {
                json::push_object(object.key("response_put"), |object| put(object, response));
            }
            Some(Response::DeleteRange(response)) => {
                let out = object.key("response_delete_range");
                json::push_object(out, |object| delete(object, response));
            }
            Some(Response::Txn(response)) => {
                json::push_object(object.key("response_txn"), |object| txn(object, response));
            }
            None => {}
        });
    });
}

impl Show for WatchResponse {
    fn simple(&self, is_hex: bool) -> Vec<u8> {
        let show = |event: &Event| {
            let pairs = pairs(event.prev_kv.iter().chain(&event.kv), is_hex);
            [format!("{}\n", kind(event)).into_bytes(), pairs].concat()
        };
        self.events.iter().map(show).collect::<Vec<_>>().concat()
    }

    fn fields(&self) -> Option<String> {
        let mut out = header_fields(self.header.as_ref());
        for event in &self.events {
            let _ = writeln!(out, "\"Type\" : {}", kind(event));
            push_fields(&mut out, "Prev", &event.prev_kv);
            push_fields(&mut out, "", &event.kv);
        }
        Some(out)
    }

    fn json(&self, _: bool) -> String {
        json::object(|object| {
            let header = self.header.unwrap_or_default();
            json::push_object(object.key("Header"), |object| json::header_fields(object, &header));
            gojson::push_list(object.key("Events"), &self.events, push_event);
            object.signed("CompactRevision", self.compact_revision);
            object.boolean("Canceled", self.canceled);
            object.boolean("Created", self.created);
        })
    }

    fn protobuf(&self) -> Option<Vec<u8>> {
        let watch_id = 0;
        let cancel_reason = String::new();
        Some(Self { watch_id, cancel_reason, ..self.clone() }.encode_to_vec())
    }
}

fn push_event(out: &mut String, event: &Event) {
    json::push_object(out, |object| {
        json::signed(object, "type", event.r#type.into());
        for (name, pair) in [("kv", &event.kv), ("prev_kv", &event.prev_kv)] {
            if let Some(pair) = pair {
                json::push_object(object.key(name), |object| json::pair(object, pair));
            }
        }
    });
}

/// Returns the kind of an event: `PUT` or `DELETE`.
pub(crate) fn kind(event: &Event) -> &'static str {
    match event.r#type() {
        EventType::Put => "PUT",
        EventType::Delete => "DELETE",
    }
}
