//! Decodes messages of the v3 API with the help of our `.proto` files. This way, the tests compare
//! every field, even those that our generated Rust types do not have.

use std::collections::BTreeMap;

use prost::encoding::decode_varint;
use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor, MethodDescriptor};

use super::reply::{Reply, readable};

/// Fields with IDs of the cluster and the member. They differ between servers, so the tests only
/// compare whether they are present.
const IDS: [&str; 2] = ["cluster_id", "member_id"];
const TERM: &str = "raft_term";

/// Spells a name such as `grantedTTL` as the generated Rust types do.
fn snake_case(name: &str) -> String {
    let letters = name.chars().zip(" ".chars().chain(name.chars()));
    let spell = |(letter, before): (char, char)| {
        let gap = (letter.is_uppercase() && before.is_lowercase()).then_some('_');
        gap.into_iter().chain(letter.to_lowercase())
    };
    letters.flat_map(spell).collect()
}

/// Finds a method by its path, such as `/etcdserverpb.KV/Put`.
pub(super) fn method(path: &str) -> Option<MethodDescriptor> {
    let (service, name) = path.strip_prefix('/')?.split_once('/')?;
    methods::descriptors().get_service_by_name(service)?.methods().find(|it| it.name() == name)
}

/// Converts an encoded message of `etcdserverpb` to named fields. Malformed bytes become a single
/// field.
pub(super) fn to_fields(message: &str, bytes: &[u8]) -> Reply {
    let message = methods::descriptors().get_message_by_name(&format!("etcdserverpb.{message}"));
    let mut reply = Reply::default();
    if message.and_then(|message| walk(&message, bytes, "", &mut reply)).is_none() {
        reply.set("(not decoded)", readable(bytes));
    }
    reply
}

/// Formats an encoded request on one line, such as `Put{key:a,lease:7}`.
pub(super) fn line(path: &str, bytes: &[u8]) -> String {
    let Some(method) = method(path) else { return format!("{path}{{{}}}", readable(bytes)) };
    let fields = to_fields(method.input().name(), bytes).to_string();
    let fields: Vec<String> =
        fields.lines().map(|line| line.trim().replacen(": ", ":", 1)).collect();
    format!("{}{{{}}}", method.name(), fields.join(", "))
}

fn walk(message: &MessageDescriptor, mut rest: &[u8], path: &str, reply: &mut Reply) -> Option<()> {
    let mut counts: BTreeMap<u64, usize> = BTreeMap::new();
    while !rest.is_empty() {
        let (number, value) = read_field(&mut rest)?;
        let count = counts.entry(number).or_default();
        let field = message.get_field(number.try_into().ok()?);
        let at = match &field {
            Some(it) if it.is_list() => format!("{path}{}[{count:03}]", snake_case(it.name())),
            Some(it) => format!("{path}{}", snake_case(it.name())),
            None => format!("{path}#{number}[{count:03}]"),
        };
        *count += 1;
        match value {
            Value::Number(number) => {
                reply.set(at, field.map_or_else(|| number.to_string(), |it| shown(&it, number)));
            }
            Value::Bytes(bytes) => match field.map(|it| it.kind()) {
                Some(Kind::Message(inner)) => {
                    reply.set(at.clone(), "{}");
                    walk(&inner, bytes, &format!("{at}."), reply)?;
                }
                _ => reply.set(at, format!("\"{}\"", readable(bytes))),
            },
        }
    }
    Some(())
}

enum Value<'a> {
    Number(u64),
    Bytes(&'a [u8]),
}

fn read_field<'a>(rest: &mut &'a [u8]) -> Option<(u64, Value<'a>)> {
    let tag = decode_varint(rest).ok()?;
    let value = match tag & 7 {
        0 => Value::Number(decode_varint(rest).ok()?),
        2 => {
            let length = usize::try_from(decode_varint(rest).ok()?).ok()?;
            let (bytes, after) = rest.split_at_checked(length)?;
            *rest = after;
            Value::Bytes(bytes)
        }
        _ => return None,
    };
    Some((tag >> 3, value))
}

/// Formats a decoded number according to the type of its field.
fn shown(field: &FieldDescriptor, number: u64) -> String {
    if IDS.contains(&field.name()) || field.name() == TERM {
        return "(set)".to_owned();
    }
    match field.kind() {
        Kind::Uint64 | Kind::Uint32 | Kind::Bool => number.to_string(),
        _ => number.cast_signed().to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use prost::Message as _;
    use proto::etcdserverpb::{LeaseGrantRequest, PutRequest, RangeResponse, ResponseHeader};

    #[test]
    fn protobuf_messages_are_decoded_into_named_fields() {
        let put = PutRequest { key: "k\0".into(), lease: -7, ..PutRequest::default() };
        let put = line("/etcdserverpb.KV/Put", &put.encode_to_vec());
        assert_eq!(put, r#"Put{key:"k\x00", lease:-7}"#);
        let grant = LeaseGrantRequest { ttl: 5, id: 0 }.encode_to_vec();
        assert_eq!(line("/etcdserverpb.Lease/LeaseGrant", &grant), "LeaseGrant{ttl:5}");
        let header = ResponseHeader { cluster_id: 5, revision: 9, ..ResponseHeader::default() };
        let pair = proto::mvccpb::KeyValue { key: "a".into(), ..Default::default() };
        let kvs = vec![proto::StoredKeyValue(pair.encode_to_vec().into())];
        let reply = RangeResponse { header: Some(header), kvs, count: 1, more: true };
        let apart = to_fields("RangeResponse", &reply.encode_to_vec());
        assert_eq!(apart.get("header.cluster_id"), Some("(set)"));
        assert_eq!(apart.number("header.revision"), 9);
        assert_eq!(apart.get("kvs[000].key"), Some("\"a\""));
        assert_eq!(apart.get("more"), Some("1"));
        assert_eq!(line("/no/Method", b"\xff"), r"/no/Method{\xff}");
        assert!(to_fields("RangeResponse", b"\x0a\xff").get("(not decoded)").is_some());
    }
}
