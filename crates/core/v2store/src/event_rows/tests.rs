use proptest::prelude::*;

use super::*;
use crate::{Lifetime, Store};

/// The exact bytes are tested, because the format is on disk and must not change.
#[test]
fn rows_are_encoded_as_documented() {
    let mut store = Store::new();
    let set = |store: &mut Store, value| {
        store.set("/1/k", false, value, Lifetime::default()).events.remove(0)
    };
    let _ = set(&mut store, "first");
    let _ = set(&mut store, "v");
    let event = set(&mut store, "w");
    let expected =
        [&[0x42, 0, 0, 0, 0, 0, 0, 0, 100, 4][..], b"/1/k", &[1, 3, 1, b'w'], &[1, 2, 2, 1, b'v']]
            .concat();
    assert_eq!(encode(&event, 100), expected);
    assert_eq!((total_of(&expected), cost(&expected)), (Some(100), 24 + 23));
    assert_eq!(index_of(&row_key(3)), Some(3));
}

fn view() -> impl Strategy<Value = NodeView> {
    let value = proptest::option::of(prop_oneof![Just("same".to_owned()), ".{0,200}"]);
    let times = (proptest::option::of(any::<i64>()), proptest::option::of(any::<i64>()));
    (value, any::<bool>(), times, any::<u64>(), any::<u64>()).prop_map(
        |(value, dir, (expiration, ttl), modified_index, created_index)| NodeView {
            key: "".into(),
            value: value.map(Into::into),
            dir,
            expiration,
            ttl,
            nodes: None,
            modified_index,
            created_index,
        },
    )
}

fn event() -> impl Strategy<Value = Event> {
    let action = proptest::sample::select(&ACTIONS[..]);
    ("(/[a-z_é]{1,9}){1,4}", action, view(), proptest::option::of(view()), any::<bool>()).prop_map(
        |(key, action, mut node, mut prev_node, refresh)| {
            let key: Arc<str> = key.into();
            node.key.clone_from(&key);
            if let Some(node) = &mut prev_node {
                node.key = key;
            }
            let is_created =
                action == Action::Create || (action == Action::Set && prev_node.is_none());
            let index = node.modified_index;
            Event { action, node, prev_node, index, is_created, refresh }
        },
    )
}

proptest! {
    #[test]
    fn decoding_returns_the_encoded_event(event in event(), total in any::<u64>()) {
        let row = encode(&event, total);
        prop_assert_eq!(EventHead::parse(&row), Some(EventHead::of(&event)));
        prop_assert_eq!(total_of(&row), Some(total));
        for end in 0..row.len() {
            prop_assert_eq!(decode(event.index, &row[..end]), None);
        }
        prop_assert_eq!(decode(event.index, &row), Some(event));
    }

    #[test]
    fn malformed_rows_never_panic(row in proptest::collection::vec(any::<u8>(), 0..60)) {
        let _ = (decode(1, &row), EventHead::parse(&row), total_of(&row));
    }
}
