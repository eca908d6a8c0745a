//! Tests that the checks accept correct histories, and reject wrong ones by the right rule.

use sim::recorded::{Action, Call, Change, Found, Record, Reply, key_name};

use super::checker::{self, Event, Keys, Seen};

#[test]
fn a_lost_write_is_rejected() {
    let put_c = || sent(3, Action::Put("c".into()));
    assert_eq!(verdict([put_c(), wrote(3, 4), event(4, Some("c"), "b")]), Ok(()));
    assert_eq!(verdict([put_c(), wrote(3, 4)]), Err("acknowledged"));
    // The cluster has forgotten "b": with its revision, or only its value.
    assert_eq!(verdict([put_c(), wrote(3, 3)]), Err("acknowledged"));
    assert_eq!(verdict([put_c(), wrote(3, 4), event(4, Some("c"), "a")]), Err("watch"));
    assert_eq!(verdict([sent(3, Action::Read), saw(3, 3, ("a", 2))]), Err("model"));
}

#[test]
fn a_stale_read_is_rejected() {
    assert_eq!(verdict([sent(3, Action::Read), saw(3, 3, ("b", 3))]), Ok(()));
    assert_eq!(verdict([sent(3, Action::SerializableRead), saw(3, 2, ("a", 2))]), Ok(()));
    assert_eq!(verdict([sent(3, Action::Read), saw(3, 2, ("a", 2))]), Err("linearizability"));
}

#[test]
fn a_missing_or_repeated_event_is_rejected() {
    let again = |from| Record::Watching { watcher: 0, from };
    assert_eq!(verdict([again(3), event(3, Some("b"), "a")]), Ok(()));
    assert_eq!(verdict([again(2), event(3, Some("b"), "a")]), Err("watch"));
    assert_eq!(verdict([again(3)]), Err("watch progress"));
    assert_eq!(verdict([event(3, Some("b"), "a")]), Err("watch"));
}

#[test]
fn an_unacknowledged_write_may_take_effect_at_most_once() {
    let (put, received) = (|| sent(3, Action::Put("c".into())), || event(4, Some("c"), "b"));
    assert_eq!(verdict([put()]), Ok(()));
    assert_eq!(verdict([put(), received()]), Ok(()));
    assert_eq!(verdict([put(), received(), event(5, Some("c"), "c")]), Err("exactly once"));
    assert_eq!(verdict([put(), Record::Refused { id: 3 }, received()]), Err("refused requests"));
    assert_eq!(verdict([received(), put()]), Err("linearizability"));
    assert_eq!(verdict([received()]), Err("model"));
    assert_eq!(verdict([sent(3, Action::Delete), event(4, None, "b")]), Ok(()));
    assert_eq!(verdict([event(4, None, "b")]), Err("model"));
}

#[test]
fn a_compare_and_swap_with_the_wrong_outcome_is_rejected() {
    let swap = |from: &str| sent(3, Action::Swap { expected: from.into(), value: "c".into() });
    assert_eq!(verdict([swap("a"), saw(3, 3, ("b", 3))]), Ok(()));
    assert_eq!(verdict([swap("b"), saw(3, 3, ("b", 3))]), Err("model"));
    assert_eq!(verdict([swap("a"), wrote(3, 4), event(4, Some("c"), "b")]), Err("model"));
}

#[test]
fn a_lost_v2_write_is_rejected() {
    let then = |last| {
        let set = |id, value: &str| sent(id, Action::V2Set(value.into()));
        verdict([set(3, "x"), wrote(3, 9), set(4, "y"), sent(5, Action::V2Read), last])
    };
    let nothing = |revision| Record::Responded {
        id: 5,
        reply: Reply { revision, has_written: false, found: None },
    };
    assert_eq!(then(saw(5, 9, ("x", 9))), Ok(()));
    assert_eq!(then(saw(5, 10, ("y", 10))), Ok(()));
    assert_eq!(then(nothing(9)), Err("model"));
    assert_eq!(then(nothing(8)), Err("linearizability"));
    assert_eq!(then(wrote(4, 10)), Err("model"));
}

#[test]
fn different_hashes_are_rejected() {
    let hashed = |member, hash| Record::Hashed { member, revision: 3, hash };
    assert_eq!(verdict([hashed(1, 7), hashed(2, 7)]), Ok(()));
    assert_eq!(verdict([hashed(1, 7), hashed(2, 8)]), Err("state hash"));
}

#[test]
fn a_watcher_of_some_keys_must_get_exactly_their_events() {
    let seen = |key, events: &[(i64, &str)]| {
        let events = events.iter().map(|it| received(key_name(0), it)).collect();
        verdict_with([], &[Seen { keys: Keys::V3(key..key + 1), events }])
    };
    assert_eq!(seen(0, &[(2, "a"), (3, "b")]), Ok(()));
    assert_eq!(seen(1, &[]), Ok(()));
    assert_eq!(seen(0, &[(3, "b")]), Err("watch of some keys"));
    assert_eq!(seen(0, &[(3, "b"), (2, "a")]), Err("watch of some keys"));
    assert_eq!(seen(0, &[(2, "a"), (3, "b"), (3, "b")]), Err("watch of some keys"));
    assert_eq!(seen(1, &[(2, "a")]), Err("watch of some keys"));
}

#[test]
fn a_v2_watcher_must_get_each_acknowledged_write_once() {
    let seen = |key, events: &[(i64, &str)]| {
        let set = |id, value: &str| sent(id, Action::V2Set(value.into()));
        let events = events.iter().map(|it| received("/0".into(), it)).collect();
        let seen = Seen { keys: Keys::V2(key..key + 1), events };
        verdict_with([set(3, "x"), wrote(3, 9), set(4, "y")], &[seen])
    };
    assert_eq!(seen(0, &[(9, "x")]), Ok(()));
    assert_eq!(seen(0, &[(9, "x"), (10, "y")]), Ok(()));
    assert_eq!(seen(1, &[]), Ok(()));
    assert_eq!(seen(1, &[(9, "x")]), Err("v2 watch"));
    for wrong in [
        &[(10, "y")][..],
        &[(8, "x")],
        &[(10, "y"), (9, "x")],
        &[(9, "x"), (10, "y"), (11, "y")],
        &[(9, "x"), (10, "z")],
    ] {
        assert_eq!(seen(0, wrong), Err("v2 watch"), "{wrong:?}");
    }
}

fn verdict(rest: impl IntoIterator<Item = Record>) -> Result<(), &'static str> {
    verdict_with(rest, &[])
}

/// Returns the rule that `rest` violates after a key became "a" at revision 2 and "b" at 3.
fn verdict_with(rest: impl IntoIterator<Item = Record>, seen: &[Seen]) -> Result<(), &'static str> {
    let mut history = vec![Record::Watching { watcher: 0, from: 1 }];
    history.extend([sent(1, Action::Put("a".into())), wrote(1, 2), event(2, Some("a"), "")]);
    history.extend([sent(2, Action::Put("b".into())), event(3, Some("b"), "a"), wrote(2, 3)]);
    history.extend(rest);
    checker::check(&history, seen).map_err(|violation| violation.invariant)
}

fn received(key: bytes::Bytes, (revision, value): &(i64, &str)) -> Event {
    Event { revision: *revision, key, value: Some((*value).to_owned()) }
}

fn sent(id: u64, action: Action) -> Record {
    Record::Sent { id, call: Call { key: 0, action } }
}

fn wrote(id: u64, revision: i64) -> Record {
    Record::Responded { id, reply: Reply { revision, has_written: true, found: None } }
}

fn saw(id: u64, revision: i64, (value, written_at): (&str, i64)) -> Record {
    let found = Some(Found { value: value.into(), revision: written_at });
    Record::Responded { id, reply: Reply { revision, has_written: false, found } }
}

fn event(revision: i64, value: Option<&str>, previous: &str) -> Record {
    let previous = (!previous.is_empty()).then(|| previous.to_owned());
    let change = Change { revision, key: key_name(0), value: value.map(str::to_owned), previous };
    Record::Watched { watcher: 0, changes: vec![change] }
}
