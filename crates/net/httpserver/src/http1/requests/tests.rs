use super::*;

/// Parses a stream of requests that arrives in chunks of `chunk` bytes, and returns the bytes that
/// hyper would get. `sizes` has the size of each request body in the stream, in order.
fn pass(
    stream: &[u8],
    chunk: usize,
    sizes: &[BodySize],
) -> Result<(Vec<u8>, Requests), UnknownStartError> {
    let mut requests = Requests::default();
    let mut sizes = sizes.iter().copied();
    let (mut held, mut out) = (Vec::new(), Vec::new());
    for chunk in stream.chunks(chunk) {
        held.extend_from_slice(chunk);
        loop {
            let taken = match requests.next(&held, || sizes.next())? {
                Step::Pass(count) => {
                    out.extend_from_slice(&held[..count]);
                    count
                }
                Step::Skip(count) => count,
                Step::Replace(count, line) => {
                    out.extend(line);
                    count
                }
                Step::More => break,
                Step::End => return Ok((out, requests)),
            };
            held.drain(..taken);
        }
    }
    Ok((out, requests))
}

#[test]
fn request_targets_are_escaped_but_headers_and_bodies_are_not() {
    let stream = "GET /a#b HTTP/1.1\r\nX: #\"\r\n\r\n\r\nPUT /<?x=` HTTP/1.1\nA: b\n\n#<> #GET /#c\
                  POST /d HTTP/1.1\r\n\r\n5\r\nGET #\r\n0\r\n\r\nDELETE /`` HTTP/1.0\r\n\r\n";
    let expected = "GET /a%23b HTTP/1.1\r\nX: #\"\r\n\r\nPUT /%3C?x=%60 HTTP/1.1\nA: b\n\n#<> #GET /#c\
                    POST /d HTTP/1.1\r\n\r\n5\r\nGET #\r\n0\r\n\r\nDELETE /%60%60 HTTP/1.0\r\n\r\n";
    let sizes = [BodySize::Bytes(0), BodySize::Bytes(12), BodySize::Chunked, BodySize::Bytes(0)];
    for chunk in [1, 2, 3, 5, 17, 1000] {
        let (passed, requests) = pass(stream.as_bytes(), chunk, &sizes).unwrap();
        assert_eq!(String::from_utf8(passed).unwrap(), expected, "chunks of {chunk}");
        assert!(matches!(requests, Requests::Line));
    }
}

#[test]
fn input_after_a_body_of_unknown_length_is_an_error() {
    let stream = b"GET / HTTP/1.1\r\n\r\nDELETE /a#b HTTP/1.1\r\n\r\n";
    assert_eq!(pass(stream, 1000, &[]).unwrap_err(), UnknownStartError);
    assert_eq!(
        pass(b"POST / HTTP/1.1\r\n\r\nx", 1000, &[BodySize::Chunked]).unwrap_err(),
        UnknownStartError
    );
}

#[test]
fn data_that_cannot_be_a_request_ends_the_connection() {
    let refused = |bytes: &[u8]| match pass(bytes, 1000, &[]).unwrap() {
        (passed, Requests::Refused) => passed == bytes,
        _ => false,
    };
    assert!(refused(b"\x00\x01"));
    assert!(refused(b" GET / HTTP/1.1"));
    let long = [&b"GET /"[..], &[b'a'; LINE_MAX_BYTES]].concat();
    assert!(refused(&long[..LINE_MAX_BYTES]));
    assert!(!refused(&long[..LINE_MAX_BYTES - 1]));
    assert!(!refused(b"GET /\x00"));
    let hello = b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03";
    for strange in [hello, &[b'a'; METHOD_MAX_BYTES][..]] {
        assert_eq!(Requests::default().next(strange, || None), Ok(Step::End));
    }
}
