//! The v2 tree as JSON in a snapshot, and the rows of its events.

use std::sync::LazyLock;

use v2store::{EventHead, EventLog, HistoryLimits, Lifetime, Store, event_rows, json};

pub(super) const NOW_UNIX_NS: i64 = 1_700_000_000_123_000_000;
const EXPIRING: Lifetime = Lifetime { expiration: Some(NOW_UNIX_NS), refresh: false };

pub(super) static TREE: LazyLock<Store> = LazyLock::new(|| {
    let mut tree = Store::new();
    let _ = tree.set("/1/a", false, "v", Lifetime::default());
    let _ = tree.set("/1/d/b", false, "é", EXPIRING);
    let _ = tree.update("/1/d/b", "v", EXPIRING);
    tree
});

pub(super) fn snapshots() -> Vec<Vec<u8>> {
    // Most mutations would otherwise hit the empty slots of the history.
    let short = |tree: &Store| String::from_utf8_lossy(&tree.to_json()).replace(",null", "").into();
    vec![short(&TREE), short(&TREE.clone().without_history())]
}

pub(super) fn read_snapshot(input: &[u8]) -> Option<()> {
    let mut tree = Store::from_json(input).ok()?;
    assert_eq!(Store::from_json(&tree.to_json()).ok().as_ref(), Some(&tree));
    let from_rows = Store::from_rows(tree.rows(), tree.index()).expect("our own rows are valid");
    assert_eq!(from_rows.rows(), tree.rows());
    for event in tree.history().events() {
        let _ = json::event_body(event, NOW_UNIX_NS);
    }
    let _ = tree.create("/1/a/b", false, "v", EXPIRING);
    let _ = tree.set("/1/a", false, "v", EXPIRING);
    let _ = tree.expire(i64::MAX);
    let _ = tree.delete("/1/d", true, true);
    tree.check_invariants();
    Some(())
}

pub(super) fn event_rows() -> Vec<Vec<u8>> {
    let (mut log, mut ops) = (EventLog::new(HistoryLimits::UNLIMITED, 0, 0..0), Vec::new());
    for event in TREE.history().events() {
        log.push(event, &mut ops);
    }
    ops.into_iter().filter_map(|op| op.value.map(Vec::from)).collect()
}

pub(super) fn read_event_row(input: &[u8]) -> Option<()> {
    let head = EventHead::parse(input);
    let event = event_rows::decode(TREE.index(), input)?;
    assert_eq!(head.map(|head| head.path), Some(&*event.node.key));
    let _ = json::event_body(&event, NOW_UNIX_NS);
    Some(())
}
