//! Tests of JSON bodies that the recorded replies in `tests/it/golden.rs` do not cover.

use types::V2Code;

use super::*;
use crate::{Lifetime, Store};

#[test]
fn errors_are_written_as_json_with_code_message_cause_and_index() {
    let cases = [
        (
            V2Error::new(V2Code::KeyNotFound, "/1/nope", 5),
            r#"{"errorCode":100,"message":"Key not found","cause":"/nope","index":5}"#,
        ),
        (
            V2Error::new(V2Code::NotFile, "/1", 53),
            r#"{"errorCode":102,"message":"Not a file","index":53}"#,
        ),
        (
            V2Error::new(V2Code::IndexNotNumber, "invalid value for \"prevIndex\"", 0),
            r#"{"errorCode":203,"message":"The given index in POST form is not a number","cause":"invalid value for \"prevIndex\"","index":0}"#,
        ),
    ];
    for (error, body) in cases {
        assert_eq!(error_body(&error), format!("{body}\n"));
    }
}

#[test]
fn the_ttl_in_a_reply_counts_down_unless_fixed_at_write_time() {
    let second = 1_000_000_000;
    let base = 1_000_000_000 * second;
    let lasting = Lifetime { expiration: Some(base + 10 * second), refresh: false };
    let mut store = Store::new();
    let event = store.set("/1/a", false, "v", lasting).result.unwrap();
    assert!(event_body(&event, base).contains(r#""ttl":10,"#));
    assert!(event_body(&event, base + second).contains(r#""ttl":9,"#));
    assert!(!event_body(&event, base + 10 * second).contains("ttl"));
    assert!(event_body(&event, base + 12 * second).contains(r#""ttl":-2,"#));

    store.observe_time(base);
    let event = store.set("/1/a", false, "v", lasting).result.unwrap();
    assert!(event_body(&event, base + 5 * second).contains(r#""ttl":10,"#));
    let read = store.get("/1/a", false, false).unwrap();
    assert!(event_body(&read, base + 5 * second).contains(r#""ttl":5,"#));
}

#[test]
fn action_body_has_only_the_action() {
    let mut store = Store::new();
    let event = store.set("/1/a", false, "v", Lifetime::default()).result.unwrap();
    assert_eq!(action_body(&event), "{\"action\":\"set\"}\n");
}

#[test]
fn chunks_add_up_to_the_whole_body() {
    let file = NodeView {
        key: "/1/\"".into(),
        value: Some("<]".into()),
        created_index: 3,
        ..NodeView::default()
    };
    let directory = |nodes| NodeView {
        dir: true,
        nodes: Some(nodes),
        expiration: Some(7),
        ..NodeView::default()
    };
    let inner = NodeView { modified_index: 4, ..directory(vec![file.clone(), file.clone()]) };
    let outer = directory(vec![inner.clone(), directory(vec![]), file.clone(), inner]);
    for node in [file, directory(vec![]), outer] {
        let action = crate::Action::Get;
        let event =
            Event { action, node, prev_node: None, index: 0, is_created: false, refresh: false };
        for chunk_bytes in 1..200 {
            let joined: String = Chunks::new(event.node.clone(), 5, chunk_bytes).collect();
            assert_eq!(joined, event_body(&event, 5));
        }
    }
}
