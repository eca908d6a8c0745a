use proto::etcdserverpb::{PutRequest, RangeRequest, RangeResponse, ResponseHeader};

use super::*;

#[test]
fn requests_filled_from_a_template_equal_normally_encoded_requests() {
    let key = |index: u64| Bytes::from(format!("k064/{index:059}"));
    let value = keys::value(256);
    let put = |index, value| PutRequest { key: key(index), value, ..PutRequest::default() };
    let stamped = [&7_u64.to_le_bytes(), &value[STAMP_BYTES..]].concat();
    let template = Template::new(&put(0, value.clone()), &value);
    assert_eq!(template.fill(90_210, 0, 7), frame(&put(90_210, stamped.into())));

    let range = |from, to| RangeRequest { key: key(from), range_end: key(to), ..keys::all() };
    assert_eq!(Template::new(&range(0, 0), &value).fill(42, 1000, 7), frame(&range(42, 1042)));
}

#[test]
fn protobuf_fields_are_extracted_from_an_encoded_response() {
    let reply = RangeResponse {
        header: Some(ResponseHeader { revision: 77, ..ResponseHeader::default() }),
        count: 1_000_000,
        more: true,
        ..RangeResponse::default()
    };
    let bytes = reply.encode_to_vec();
    assert_eq!(number(&bytes, 4), Ok(1_000_000));
    assert_eq!(number(&bytes, 3), Ok(1));
    assert_eq!(number(&bytes, 9), Ok(0));
    assert_eq!(number(nested(&bytes, 1).unwrap(), 3), Ok(77));
    for end in 1..bytes.len() {
        // A truncated response may happen to be another valid message. The only requirement is that
        // it causes no panic.
        let _ = nested(&bytes[..end], 1);
    }
    assert!(fields(&[0x0a, 0x05, 1], |_, _| ()).is_err());
}

#[test]
fn complete_messages_are_removed_from_a_stream() {
    let message = PutRequest { key: Bytes::from_static(b"k"), ..PutRequest::default() };
    let two = [frame(&message), frame(&PutRequest::default())].concat();
    let mut buffer = BytesMut::new();
    let mut taken = Vec::new();
    for byte in two {
        buffer.extend([byte]);
        taken.extend(take_message(&mut buffer).unwrap());
    }
    assert_eq!(taken, [Bytes::from(message.encode_to_vec()), Bytes::new()]);
    assert!(take_message(&mut BytesMut::from(&[1_u8, 0, 0, 0, 0][..])).is_err());
}
