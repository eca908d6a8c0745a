use backend::{Engine, MemoryEngine};
use parking_lot::Mutex;
use v2store::{Applied, EventLog, HistoryLimits, Lifetime};

use super::*;

/// A registry of v2 watchers, with its store, the rows of the store's events, and a record of the
/// connections that were closed.
struct Scene {
    store: Store,
    log: EventLog,
    overlay: Overlay,
    watchers: V2Watchers,
    left: Arc<Mutex<Vec<WatcherId>>>,
    closing: watch::Sender<bool>,
}

impl Scene {
    fn new() -> Self {
        let left: Arc<Mutex<Vec<WatcherId>>> = Arc::default();
        let leaving = Arc::clone(&left);
        let leave = Arc::new(move |id| leaving.lock().push(id));
        let closing = watch::Sender::new(false);
        let watchers = V2Watchers::new(leave, closing.subscribe(), &MemoryBudget::of(0));
        let log = EventLog::new(HistoryLimits { events: 1000, bytes: 1 << 20 }, 0, 0..0);
        Self { store: Store::new(), log, overlay: Overlay::new(), watchers, left, closing }
    }

    fn watch(&mut self, key: &str, stream: bool, since: u64) -> V2Watch {
        let watch = Watch { key: key.to_owned(), stream, since, ..Watch::default() };
        self.watchers.register(&self.store, self.log.first(), &watch).unwrap().watch
    }

    fn set(&mut self, key: &str) {
        let Applied { events, removed, .. } = self.set_quietly(key);
        self.watchers.notify(events.into_iter().zip(&removed));
    }

    fn set_quietly(&mut self, key: &str) -> Applied {
        let applied = self.store.set(key, false, "v", Lifetime::default());
        let mut ops = Vec::new();
        applied.events.iter().for_each(|event| self.log.push(event, &mut ops));
        self.overlay.extend(ops);
        applied
    }
}

async fn index_of(events: &mut V2Events) -> u64 {
    match events.next().await {
        V2Next::Event(V2Delivery::InMemory(notice)) => notice.event().node.modified_index,
        other => panic!("{other:?} instead of an event"),
    }
}

#[tokio::test]
async fn a_long_poll_gets_one_event_and_a_streaming_watch_continues() {
    let mut scene = Scene::new();
    let mut once = scene.watch("/1/k", false, 0);
    let mut stream = scene.watch("/1/k", true, 2);
    scene.set("/1/k");
    scene.set("/1/k");
    assert_eq!(once.index, 0);
    assert_eq!(index_of(&mut once.events).await, 1);
    assert!(matches!(once.events.next().await, V2Next::End));
    assert_eq!(index_of(&mut stream.events).await, 2);
    scene.set("/1/k");
    assert_eq!(index_of(&mut stream.events).await, 3);
    assert_eq!(scene.watchers.len(), 1);
}

#[tokio::test]
async fn an_event_is_serialized_once_for_all_watchers() {
    let mut scene = Scene::new();
    let mut watches = [scene.watch("/1/k", false, 0), scene.watch("/1/k", false, 0)];
    scene.set("/1/k");
    let mut bodies = Vec::new();
    for watch in &mut watches {
        let V2Next::Event(V2Delivery::InMemory(notice)) = watch.events.next().await else {
            panic!("no event")
        };
        bodies.push(notice.body());
    }
    assert_eq!(bodies[0].as_ptr(), bodies[1].as_ptr());
    assert!(bodies[0].starts_with(b"{\"action\":\"set\",\"node\":{\"key\":\"/k\","));
}

#[tokio::test]
async fn unread_events_stay_in_memory_only_up_to_the_limit_and_small_ones_always() {
    let mut scene = Scene::new();
    let half = "v".repeat(scene.watchers.backlog_bytes_max / 2);
    let mut stalled = scene.watch("/1/large", true, 0).events;
    let mut prompt = scene.watch("/1/small", true, 0).events;
    for _ in 0..2 {
        let Applied { events, removed, .. } =
            scene.store.set("/1/large", false, &half, Lifetime::default());
        scene.watchers.notify(events.into_iter().zip(&removed));
    }

    scene.watchers.backlog_bytes_max = 0;
    scene.set("/1/small");
    assert_eq!(index_of(&mut prompt).await, 3);
    assert_eq!(index_of(&mut stalled).await, 1);
    assert!(matches!(stalled.next().await, V2Next::Event(V2Delivery::OnDisk(_))));
    assert_eq!(scene.watchers.backlog.bytes(), 0);
}

#[tokio::test]
async fn an_overflowing_streaming_watch_gets_its_queued_events_and_is_closed() {
    let mut scene = Scene::new();
    let mut slow = scene.watch("/1/k", true, 0);
    for _ in 0..=limits::V2_WATCHER_EVENTS_MAX {
        scene.set("/1/k");
    }
    assert!(scene.watchers.is_empty());
    for index in 1..=limits::V2_WATCHER_EVENTS_MAX {
        assert_eq!(index_of(&mut slow.events).await, index as u64);
    }
    assert!(matches!(slow.events.next().await, V2Next::Cut));
    assert!(matches!(slow.events.next().await, V2Next::End));
}

#[tokio::test]
async fn a_streaming_watch_from_a_past_index_gets_one_event_then_idles() {
    let mut scene = Scene::new();
    scene.set("/1/k");
    let mut past = scene.watch("/1/k", true, 1);
    scene.set("/1/k");
    assert_eq!((past.index, index_of(&mut past.events).await), (1, 1));
    assert!(scene.watchers.is_empty());
    scene.closing.send_replace(true);
    assert!(matches!(past.events.next().await, V2Next::Cut));
}

#[tokio::test]
async fn a_closed_connection_removes_its_watcher() {
    let mut scene = Scene::new();
    let watch = scene.watch("/1/k", false, 0);
    drop(watch);
    let left = scene.left.lock().clone();
    assert_eq!(left.len(), 1);
    scene.watchers.leave(left[0]);
    assert!(scene.watchers.is_empty() && scene.watchers.lines.is_empty());
}

#[tokio::test]
async fn a_completed_watcher_is_removed_only_once() {
    let mut scene = Scene::new();
    let mut watch = scene.watch("/1/k", false, 0);
    scene.set("/1/k");
    assert_eq!(index_of(&mut watch.events).await, 1);
    drop(watch);
    assert_eq!(*scene.left.lock(), []);
}

#[tokio::test]
async fn an_event_burst_disconnects_only_watchers_that_were_already_behind() {
    let mut scene = Scene::new();
    let mut healthy = scene.watch("/1/k", true, 0).events;
    let mut behind = scene.watch("/1/k", true, 0).events;
    for _ in 0..limits::V2_WATCHER_EVENTS_MAX {
        scene.set("/1/k");
    }
    for index in 1..=limits::V2_WATCHER_EVENTS_MAX {
        assert_eq!(index_of(&mut healthy).await, index as u64);
    }
    let mut burst = Vec::new();
    for _ in 0..limits::V2_WATCHER_BURST_MAX {
        let Applied { events, .. } = scene.store.set("/1/k", false, "v", Lifetime::default());
        burst.extend(events.into_iter().map(|event| (event, Vec::new())));
    }
    scene.watchers.notify(burst);
    assert_eq!(scene.watchers.len(), 1, "a watcher that was behind is disconnected");
    let before = limits::V2_WATCHER_EVENTS_MAX;
    for index in before + 1..=before + limits::V2_WATCHER_BURST_MAX {
        assert_eq!(index_of(&mut healthy).await, index as u64);
    }
    for index in 1..=before {
        assert_eq!(index_of(&mut behind).await, index as u64);
    }
    assert!(matches!(behind.next().await, V2Next::Cut));
}

#[tokio::test]
async fn after_a_snapshot_watchers_get_the_skipped_events_or_are_closed() {
    for (changes, is_told) in [(1000, true), (1001, false)] {
        let mut scene = Scene::new();
        let mut watch = scene.watch("/1/k", false, 0);
        let mut stream = scene.watch("/1/k", true, 0);
        let mut later = scene.watch("/1/k", false, 5000);
        let earlier = (Shape::of(&scene.store), scene.store.index());
        for _ in 0..changes {
            let _ = scene.set_quietly("/1/k");
        }
        let view = MemoryEngine::new().view();
        scene.watchers.jumped(earlier, &scene.store, &scene.overlay, view).unwrap();
        if is_told {
            assert_eq!(index_of(&mut watch.events).await, 1);
            for index in 1..=changes {
                assert_eq!(index_of(&mut stream.events).await, index);
            }
        } else {
            assert!(matches!(watch.events.next().await, V2Next::Cut));
            assert!(matches!(stream.events.next().await, V2Next::Cut));
        }
        let waiting = 1 + usize::from(is_told);
        assert_eq!(scene.watchers.len(), waiting, "they wait for future events");
        scene.closing.send_replace(true);
        assert!(matches!(later.events.next().await, V2Next::Cut));
    }
}

#[tokio::test]
async fn an_event_found_in_the_history_completes_the_watcher() {
    let mut scene = Scene::new();
    for _ in 0..5 {
        scene.set("/1/k");
    }
    let watch = Watch { key: "/1/k".to_owned(), since: 2, ..Watch::default() };
    let store = scene.store.clone().without_history();
    let registered = scene.watchers.register(&store, 1, &watch).unwrap();
    let search = registered.search.expect("the events are no longer in memory");
    assert_eq!((search.from, search.until, scene.watchers.len()), (2, 5, 1));
    scene.set("/1/k");
    let event = Arc::clone(scene.store.history().events().nth(1).unwrap());
    let mut watch = registered.watch.responded(scene.watchers.offer(event).for_watcher(0));
    assert_eq!(index_of(&mut watch.events).await, 2);
    assert!(matches!(watch.events.next().await, V2Next::End));
}
