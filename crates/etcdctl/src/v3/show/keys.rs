//! Formats key-value pairs, transactions and events.

use std::fmt::Write as _;

use etch_client::mvccpb::KeyValue;
use etch_client::mvccpb::event::EventType;
use etch_client::response_op::Response;
use etch_client::{
    DeleteRangeResponse, Event, PutResponse, RangeResponse, ResponseOp, TxnResponse, WatchResponse,
};
use gojson::{Object, quote};
use prost::Message as _;

use super::{Show, header_fields, json};

/// Formats a key-value pair: the key in one line, the value in the next. With `--hex`, each byte is
/// escaped.
fn pair(pair: &KeyValue, is_hex: bool) -> Vec<u8> {
    [line(&pair.key, is_hex), line(&pair.value, is_hex)].concat()
}

/// Returns the bytes with a newline. With `is_hex`, each byte is escaped.
pub(crate) fn line(bytes: &[u8], is_hex: bool) -> Vec<u8> {
    if is_hex {
        const DIGITS: &[u8; 16] = b"0123456789abcdef";
        let mut out = Vec::with_capacity(4 * bytes.len() + 1);
        for &byte in bytes {
            out.extend_from_slice(&[
                b'\\',
                b'x',
                DIGITS[byte as usize >> 4],
                DIGITS[byte as usize & 15],
            ]);
        }
        out.push(b'\n');
        return out;
    }
    [bytes, b"\n"].concat()
}

fn pairs(pairs: &[KeyValue], is_hex: bool) -> Vec<u8> {
    pairs.iter().map(|it| pair(it, is_hex)).collect::<Vec<_>>().concat()
}

/// Formats each field of a key-value pair as one line. `prefix` is `Prev` for the pair before a
/// change.
fn pair_fields(prefix: &str, pair: &KeyValue) -> String {
    let KeyValue { key, create_revision, mod_revision, version, value, lease } = pair;
    format!(
        "\"{prefix}Key\" : {}\n\"{prefix}CreateRevision\" : {create_revision}\n\
         \"{prefix}ModRevision\" : {mod_revision}\n\"{prefix}Version\" : {version}\n\
         \"{prefix}Value\" : {}\n\"{prefix}Lease\" : {lease}\n",
        quote(key),
        quote(value)
    )
}

impl Show for RangeResponse {
    fn simple(&self, is_hex: bool) -> Vec<u8> {
        pairs(&self.kvs, is_hex)
    }

    fn fields(&self) -> Option<String> {
        let mut out = header_fields(self.header.as_ref());
        out.extend(self.kvs.iter().map(|pair| pair_fields("", pair)));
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
        let prev = self.prev_kv.as_ref().map(|prev| pair(prev, is_hex));
        [b"OK\n", &prev.unwrap_or_default()[..]].concat()
    }

    fn fields(&self) -> Option<String> {
        let prev = self.prev_kv.as_ref().map(|prev| pair_fields("Prev", prev));
        Some(header_fields(self.header.as_ref()) + &prev.unwrap_or_default())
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
        out.extend(self.prev_kvs.iter().map(|pair| pair_fields("Prev", pair)));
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
            let pairs = [&event.prev_kv, &event.kv].into_iter().flatten();
            let pairs = pairs.map(|it| pair(it, is_hex)).collect::<Vec<_>>().concat();
            [format!("{}\n", kind(event)).into_bytes(), pairs].concat()
        };
        self.events.iter().map(show).collect::<Vec<_>>().concat()
    }

    fn fields(&self) -> Option<String> {
        let mut out = header_fields(self.header.as_ref());
        for event in &self.events {
            let _ = writeln!(out, "\"Type\" : {}", kind(event));
            out.extend(event.prev_kv.as_ref().map(|prev| pair_fields("Prev", prev)));
            out.extend(event.kv.as_ref().map(|kv| pair_fields("", kv)));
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
