//! Requests of the v3 API: gRPC frames, the messages in them, and the gateway's JSON.

use std::io::Write;

use api::{METHODS, Shape};
use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use frontend::decoders;
use prost::Message;
use prost_reflect::DynamicMessage;
use proto::etcdserverpb as pb;

use super::chunks;
use crate::fields::{part, parts};
use crate::samples;

const MESSAGE_MAX_BYTES: usize = 4096;
const TXN_OPS_MAX: usize = 8;

type Read = fn(&[u8]) -> Option<()>;

/// The requests that have nested messages or checks in `mvcc`.
const REQUESTS: [(&str, Read); 5] = [
    ("RangeRequest", |bytes| mvcc::check_range(&decode(bytes)?).ok()),
    ("PutRequest", |bytes| mvcc::check_put(&decode(bytes)?).ok()),
    ("DeleteRangeRequest", |bytes| mvcc::check_delete(&decode(bytes)?).ok()),
    ("TxnRequest", |bytes| mvcc::check_txn(&decode(bytes)?, TXN_OPS_MAX).ok()),
    ("WatchRequest", |bytes| decode::<pb::WatchRequest>(bytes).map(drop)),
];

pub(super) fn bodies() -> Vec<Vec<u8>> {
    let frame = |flag, message: &[u8]| {
        let len = u32::try_from(message.len()).expect("the messages are short");
        [&[flag][..], &len.to_be_bytes(), message].concat()
    };
    let mut gzip = GzEncoder::new(Vec::new(), Compression::default());
    let packed = gzip.write_all(&[7; 100]).and_then(|()| gzip.finish()).expect("a Vec has room");
    let (plain, empty) = (frame(0, b"message"), frame(0, b""));
    vec![[&plain[..], &empty, &plain].concat(), [frame(1, &packed), empty].concat(), plain]
}

pub(super) fn read_body(input: &[u8]) -> Option<()> {
    let shape = if input.len().is_multiple_of(4) { Shape::Unary } else { Shape::BidiStream };
    let read = |chunks| decoders::grpc_messages(chunks, shape, MESSAGE_MAX_BYTES);
    let messages = read(chunks(input));
    assert_eq!(messages, read(vec![Bytes::copy_from_slice(input)]), "chunks change the result");
    assert!(messages?.iter().all(|message| message.len() <= MESSAGE_MAX_BYTES));
    Some(())
}

pub(super) fn requests() -> Vec<Vec<u8>> {
    let mut requests = Vec::new();
    for (number, (name, _)) in (0..).zip(REQUESTS) {
        let messages = samples::messages(&samples::descriptor(name));
        requests.extend(messages.iter().map(|message| part(number, message)));
    }
    requests
}

/// The input is one field, whose number selects the type of the request.
pub(super) fn read_request(input: &[u8]) -> Option<()> {
    let (number, message) = parts(input).next()?;
    REQUESTS[number as usize % REQUESTS.len()].1(message)
}

fn decode<T: Message + Default + PartialEq>(bytes: &[u8]) -> Option<T> {
    let request = T::decode(bytes).ok()?;
    let again = T::decode(&*request.encode_to_vec());
    assert!(again.is_ok_and(|again| again == request), "the encoded request differs");
    Some(request)
}

pub(super) fn json_bodies() -> Vec<Vec<u8>> {
    let mut bodies = Vec::new();
    for (index, method) in (0..).zip(METHODS.iter()) {
        if method.gateway_paths.is_empty() {
            continue;
        }
        let service = methods::descriptors().get_service_by_name(method.service);
        let declared = service.and_then(|it| it.methods().find(|it| it.name() == method.name));
        let descriptor = declared.expect("the method is in a .proto file").input();
        for message in samples::messages(&descriptor) {
            let message = DynamicMessage::decode(descriptor.clone(), &*message);
            let mut body = vec![index];
            serde_json::to_writer(&mut body, &message.expect("samples are valid"))
                .expect("a Vec has room");
            bodies.push(body);
        }
    }
    bodies
}

/// The first byte of the input selects the method.
pub(super) fn read_json_body(input: &[u8]) -> Option<()> {
    let (method, body) = input.split_first()?;
    let method = usize::from(*method) % METHODS.len();
    decoders::gateway_messages(chunks(body), method, MESSAGE_MAX_BYTES).map(drop)
}
