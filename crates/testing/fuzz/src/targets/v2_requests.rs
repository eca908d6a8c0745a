//! Paths and forms of v2 requests.

use frontend::decoders;
use http::Method;
use proto::v2_request::V2Request;
use v2store::{json, path};

use super::texts;
use super::v2_tree::{NOW_UNIX_NS, TREE};

const METHODS: [Method; 4] = [Method::PUT, Method::POST, Method::DELETE, Method::GET];

pub(super) fn paths() -> Vec<Vec<u8>> {
    texts(&["/v2/keys/a/b", "/a//b/../%2e/c/", "/%C3%A9+%ff?a=é"])
}

pub(super) fn read_path(input: &[u8]) -> Option<()> {
    let (decoded, location) = decoders::path_and_location(&String::from_utf8_lossy(input))?;
    assert!(location.is_ascii() && !location.starts_with("//"), "redirect to {location}");
    let clean = path::clean(&decoded);
    assert!(path::elements(&clean).all(|name| !matches!(name, "" | "." | "..")), "{clean}");
    assert_eq!(path::clean(&clean), clean);
    Some(())
}

pub(super) fn forms() -> Vec<Vec<u8>> {
    texts(&[
        "0/a?value=b+%C3%A9&ttl=5&prevExist=true&",
        "0/a?value=w&prevValue=v&prevIndex=1&noValueOnSuccess=1&",
        "0/d?dir=true&refresh=true&ttl=9&prevExist=true&",
        "1/d?value=v&",
        "2/d?recursive=true&dir=true&",
        "2/d/b?prevValue=v&",
        "3/d?wait=true&waitIndex=2&stream=false&sorted=true&quorum=true&",
    ])
}

/// The input is a byte that selects the method, a key, `?` and the form.
pub(super) fn read_form(input: &[u8]) -> Option<()> {
    let (method, rest) = input.split_first()?;
    let method = &METHODS[usize::from(*method) % METHODS.len()];
    let mut halves = rest.splitn(2, |byte| *byte == b'?');
    let (key, form) = (String::from_utf8_lossy(halves.next()?), halves.next().unwrap_or_default());
    let request = decoders::v2_request(method, &key, form, NOW_UNIX_NS)?;
    let mut tree = TREE.clone();
    let _body = match tree.apply(&request).result {
        Ok(event) => json::event_body(&event, NOW_UNIX_NS),
        Err(error) => json::error_body(&error),
    };
    let _ = tree.expire(i64::MAX);
    tree.check_invariants();
    assert_eq!(V2Request::decode(request.encode()), Ok(request));
    Some(())
}
