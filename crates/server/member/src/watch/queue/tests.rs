//! Tests of the limits of a queue.

use bytes::Bytes;
use mvcc::kv::KvView;
use mvcc::watch::{Start, WatchSpec};
use mvcc::{EventKind, PairRef};
use types::{KeyRange, RevKey};

use super::*;
use crate::watch::Table;
use crate::watch::item::ITEM_BYTES;

fn hub() -> WatchHub {
    WatchHub::new(Revision(1), Tuning { watch_min_bytes: 500, ..Tuning::default() })
}

fn queue() -> Arc<Queue> {
    hub().open().1
}

fn event(bytes: usize) -> Event {
    let kv = vec![b'x'; bytes].into();
    Event { kind: EventKind::Put, key: Bytes::from("k"), kv, prev: None }
}

fn offer(queue: &Queue, bytes: usize) -> bool {
    let events = SharedEvents::new(&[&event(bytes)], false);
    let item = WatchItem::Events { id: 0, revision: Revision(2), events };
    queue.offer(item, || usize::MAX) != Offered::Refused
}

#[test]
fn watchers_share_a_cached_encoding_only_for_identical_events() {
    let (queues, hub) = (BTreeMap::from([(0, queue())]), hub());
    let (one, other) = (event(1), event(1));
    let one =
        Event { kind: EventKind::Delete, prev: Some(PairRef::InMemory(other.kv.clone())), ..one };
    let table: [(&[&Event], bool, bool); 7] = [
        (&[&one], false, true),
        (&[&one], true, true),
        (&[&one], false, false),
        (&[&one], true, false),
        (&[&one, &other], false, true),
        (&[&one, &other], false, false),
        (&[&other, &one], false, true),
    ];
    let mut sink = hub.sink(&queues, &|| usize::MAX);
    for (id, (wanted, prev_kv, is_new)) in (0..).zip(table) {
        assert!(sink.events(WatcherKey { stream: 0, id }, prev_kv, Revision(2), wanted));
        let Some(Taken::Items(items, _)) = queues[&0].take(true) else { panic!("{id}") };
        let [WatchItem::Events { events, .. }] = &items[..] else { panic!("{items:?}") };
        let as_sent = |event: &&Event| Event {
            prev: event.prev.clone().filter(|_| prev_kv),
            ..(*event).clone()
        };
        assert_eq!(**events, Vec::from_iter(wanted.iter().map(as_sent)), "{id}");
        assert_eq!(**events.encoded(|_| id.to_be_bytes().into()) == id.to_be_bytes(), is_new);
    }
    drop(sink);
    assert_eq!(hub.stats().events_sent, 10);
}

fn drain(queue: &Arc<Queue>) -> (usize, Option<usize>) {
    let (mut items, mut room_at) = (0, None);
    while let Some(taken) = queue.take(true) {
        match taken {
            Taken::Items(taken, _) => items += taken.len(),
            Taken::Large(_) => panic!("memory is reserved"),
            Taken::Room => assert_eq!(room_at.replace(items), None, "told twice"),
        }
    }
    (items, room_at)
}

#[test]
fn a_full_queue_refuses_events_until_it_is_half_drained() {
    let queue = queue();
    for _ in 0..limits::WATCH_STREAM_RESPONSES {
        assert!(offer(&queue, 1));
    }
    assert!(!offer(&queue, 1) && !queue.has_room());
    // The response to a client's request is never refused.
    queue.push(WatchItem::Canceled { id: 0, revision: Revision(1) });
    let items = limits::WATCH_STREAM_RESPONSES + 1;
    let (drained, room_at) = drain(&queue);
    assert_eq!(drained, items);
    // The queue reports room between taking two chunks. So by then it has shrunk at most one
    // chunk below half of its limit.
    let chunk = TAKEN_BYTES / ITEM_BYTES;
    let half = items / 2 + 1..items / 2 + 1 + chunk;
    assert!(room_at.is_some_and(|at| half.contains(&at)), "{room_at:?}");
    assert_eq!(queue.lock().bytes, 0);
}

#[test]
fn the_fixed_limit_exempts_short_queues_and_the_largest_response() {
    let (queue, limit) = (queue(), limits::WATCH_STREAM_BYTES);
    for (small, sizes, accepted) in [
        (0, [limit / 2; 3], [true; 3]),
        (GO_RESPONSES, [limit, 1, limit], [true, true, false]),
        (GO_RESPONSES, [limit / 2; 3], [true, true, false]),
    ] {
        assert!((0..small).all(|_| offer(&queue, 1)));
        assert_eq!(sizes.map(|bytes| offer(&queue, bytes)), accepted, "{small}, then {sizes:?}");
        drain(&queue);
    }
}

#[test]
fn queued_events_are_dequeued_in_size_limited_chunks() {
    let queue = queue();
    let sizes = [1, 1, TAKEN_BYTES, TAKEN_BYTES / 2, 1, TAKEN_BYTES / 2];
    assert!(sizes.iter().all(|bytes| offer(&queue, *bytes)));
    assert_eq!(queue.events(), sizes.len());
    let mut chunks = Vec::new();
    while let Some(Taken::Items(items, _)) = queue.take(true) {
        chunks.push(items.len());
    }
    assert_eq!(chunks, [2, 1, 2, 1]);
    assert_eq!(queue.events(), 0);
    assert_eq!(queue.lock().bytes, 0);
}

#[tokio::test]
async fn a_reader_is_woken_when_the_sink_is_dropped() {
    let queue = queue();
    let queues = BTreeMap::from([(7, Arc::clone(&queue))]);
    let hub = hub();
    let event =
        Event { kind: EventKind::Put, key: Bytes::from("k"), kv: vec![b'x'].into(), prev: None };
    for round in 1..4 {
        let mut sink = hub.sink(&queues, &|| usize::MAX);
        for id in 0..3 {
            assert!(sink.events(WatcherKey { stream: 7, id }, false, Revision(2), &[&event]));
        }
        let reader = tokio::spawn({
            let queue = Arc::clone(&queue);
            async move { queue.changed.notified().await }
        });
        tokio::task::yield_now().await;
        assert!(!reader.is_finished());
        drop(sink);
        reader.await.unwrap();
        let Some(Taken::Items(items, _)) = queue.take(true) else { panic!() };
        assert_eq!((items.len(), hub.stats().events_sent), (3, 3 * round));
    }
}

#[test]
fn events_evicted_under_memory_pressure_still_arrive_once_and_in_order() {
    let mut taken_back = 0;
    for schedule in 0..5_usize.pow(6) {
        let (hub, ample) = (hub(), || usize::MAX);
        let (stream, queue) = hub.open();
        let start = Start { revision: Revision(0), current: Revision(1), compacted: Revision(0) };
        let range = KeyRange::One("k".into());
        let spec = WatchSpec {
            range,
            no_put: false,
            no_delete: false,
            prev_kv: false,
            progress_notify: true,
        };
        for _ in 0..2 {
            hub.lock_table().watchers.create(stream, 0, spec.clone(), start).unwrap();
        }
        let (mut newest, mut seen) =
            (Revision(1), BTreeMap::from([(0, Revision(1)), (1, Revision(1))]));
        let mut is_reserved = false;
        let steps = (0..6).map(|digit| schedule / 5_usize.pow(digit) % 5);
        for step in steps.chain([4; 20]) {
            if step == 3 {
                let before = queue.events();
                hub.reclaim(&|| 0);
                taken_back += before - queue.events();
                assert!(queue.events() <= 2 * usize::from(is_reserved));
                continue;
            }
            let Table { watchers, queues, .. } = &mut *hub.lock_table();
            let sink = &mut hub.sink(queues, if step == 0 { &|| 0 } else { &ample });
            match step {
                0 | 1 => {
                    newest += 1;
                    let pair = KvView {
                        key: b"k",
                        value: &[0; 600],
                        mod_revision: newest,
                        ..KvView::default()
                    };
                    watchers.publish(
                        newest,
                        [Event { kv: pair.encode_pair(), ..event(0) }].into(),
                        sink,
                    );
                }
                2 => (0..2).for_each(|_| watchers.notify_progress(stream, sink)),
                _ => match queue.take(is_reserved) {
                    Some(Taken::Large(_)) => is_reserved = true,
                    Some(Taken::Room) => watchers.unblock(stream),
                    Some(Taken::Items(items, _)) => {
                        items.iter().for_each(|it| follow(&mut seen, it))
                    }
                    None => _ = watchers.catch_up_recent(Revision(0), 1, sink),
                },
            }
        }
        assert_eq!((seen[&0], seen[&1], queue.lock().bytes), (newest, newest, 0), "{schedule}");
    }
    assert!(taken_back > 1_000);
}

fn follow(seen: &mut BTreeMap<i64, Revision>, item: &WatchItem) {
    match item {
        WatchItem::Events { id, events, .. } => {
            for event in events.iter() {
                let revision = KvView::parse(&event.kv).unwrap().mod_revision;
                assert_eq!(seen.insert(*id, revision), Some(revision - 1));
            }
        }
        WatchItem::Progress { id: Some(id), revision } => assert_eq!(seen[id], *revision),
        other => panic!("{other:?}"),
    }
}

/// Returns a response for a delete at `revision` whose previous pair is on disk.
fn deletion(id: i64, revision: i64, previous_bytes: u32) -> WatchItem {
    let (revision, bytes) = (Revision(revision), std::num::NonZeroU32::new(previous_bytes));
    let kv = KvView { key: b"k", mod_revision: revision, ..KvView::default() }.encode_pair();
    let prev = Some(PairRef::OnDisk { revision: RevKey::default(), bytes });
    let event = Event { kind: EventKind::Delete, key: "k".into(), kv, prev };
    WatchItem::Events { id, revision, events: SharedEvents::new(&[&event], true) }
}

#[test]
fn previous_pairs_on_disk_take_no_room_in_the_queue_but_need_a_reservation() {
    let queue = queue();
    assert_ne!(queue.offer(deletion(0, 5, 1 << 30), || 0), Offered::Refused);
    assert!(queue.needs_rows_before(Revision(5)) && !queue.needs_rows_before(Revision(4)));
    assert!(matches!(queue.take(false), Some(Taken::Large(large)) if large.bytes > 1 << 30));

    assert!(matches!(queue.take(true), Some(Taken::Items(..))));
    assert!(!queue.needs_rows_before(Revision(5)));
}

#[test]
fn giving_up_a_response_ends_only_its_watcher() {
    let progress = |id| WatchItem::Progress { id, revision: Revision(6) };
    let (canceled, created) = (
        WatchItem::Canceled { id: 0, revision: Revision(6) },
        WatchItem::Created { id: 0, revision: Revision(6) },
    );
    let others = [deletion(1, 6, 9), progress(None)];
    let successor = [canceled, created, deletion(0, 7, 9)];

    for later in [&[][..], &successor] {
        let queue = queue();
        let own = [deletion(0, 5, 1 << 30), deletion(0, 6, 9), progress(Some(0))];
        own.iter().chain(&others).chain(later).for_each(|item| queue.push(item.clone()));
        let Some(Taken::Large(large)) = queue.take(false) else { panic!("no large response") };

        let mut has_ended = false;
        queue.give_up(large, || has_ended = true);
        assert_eq!(has_ended, later.is_empty());

        let notice = WatchItem::TooLarge { id: 0, revision: Revision(5), bytes: large.bytes };
        let Some(Taken::Items(items, _)) = queue.take(false) else { panic!("no responses") };
        assert_eq!(items, [&[notice][..], &others, later].concat());
        let items = queue.lock();
        assert_eq!((items.bytes, items.bytes_on_disk, items.events), (0, 0, 0));
    }
}
