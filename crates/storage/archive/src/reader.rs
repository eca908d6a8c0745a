//! Downloads and decodes the objects of an archive, several at a time.

use std::collections::VecDeque;
use std::ops::ControlFlow;
use std::sync::{Arc, mpsc};
use std::thread::Scope;

use types::LogIndex;

use crate::age::Identities;
use crate::content::Segment;
use crate::error::Error;
use crate::names::SegmentId;
use crate::object::Object;
use crate::store::{OBJECT_MAX_BYTES, Store};

/// How many objects are prefetched at the start, and again after each large object.
const AHEAD_MIN: usize = 8;
/// Each fetched object below this many bytes raises the number of prefetched objects by one,
/// because small objects cost round trips, not bandwidth or memory.
const SMALL_BYTES: usize = 256 << 10;

/// An archive, and the keys that open it.
#[derive(Clone)]
pub struct Reader {
    /// Where the objects are.
    pub store: Arc<dyn Store>,
    /// The secret keys, if the archive is encrypted.
    pub identities: Identities,
    /// How many objects may be fetched ahead, each on a thread. With 0, no thread is started.
    pub ahead: usize,
}

/// The channels to a thread that fetches one object at a time. The thread exits when the `Fetcher`
/// is dropped. It is reused for many objects, because starting a thread costs nearly as much as a
/// request.
struct Fetcher {
    names: mpsc::Sender<String>,
    objects: mpsc::Receiver<Result<Object, Error>>,
}

impl Reader {
    pub(crate) fn fetch(&self, name: String) -> Result<Object, Error> {
        Ok(Object { content: self.store.get(&name, OBJECT_MAX_BYTES)?, name })
    }

    /// Fetches the named objects concurrently, and passes them to `visit` in the order of `names`,
    /// until `visit` returns `ControlFlow::Break`. The value that comes with each name is passed to
    /// `visit` with the object.
    pub(crate) fn fetch_all<T, E>(
        &self,
        names: impl Iterator<Item = (String, T)>,
        mut visit: impl FnMut(Result<Object, Error>, T) -> Result<ControlFlow<()>, E>,
    ) -> Result<(), E> {
        std::thread::scope(|scope| {
            let mut names = names.fuse();
            let most = self.ahead.max(1);
            let mut ahead = AHEAD_MIN.min(most);
            let mut started = VecDeque::new();
            let mut idle = Vec::new();

            loop {
                for (name, value) in names.by_ref().take(ahead.saturating_sub(started.len())) {
                    let fetcher = idle.pop().or_else(|| self.spawn_fetcher(scope));
                    // This sends the request to the thread, and drops the thread if it has ended.
                    let fetcher = fetcher.filter(|it| it.names.send(name.clone()).is_ok());
                    started.push_back((name, value, fetcher));
                }

                // Take the oldest request, to keep the order. If it has no thread, or its thread
                // is gone, the calling thread fetches the object.
                let Some((name, value, fetcher)) = started.pop_front() else { return Ok(()) };
                let fetched = fetcher.as_ref().and_then(|it| it.objects.recv().ok());
                let object = fetched.unwrap_or_else(|| self.fetch(name));
                idle.extend(fetcher);

                let is_small = object.as_ref().is_ok_and(|it| it.content.len() < SMALL_BYTES);
                ahead = most.min(if is_small { ahead + 1 } else { AHEAD_MIN });

                if visit(object, value)?.is_break() {
                    return Ok(());
                }
            }
        })
    }

    /// Starts a thread that fetches objects. Returns `None` if `ahead` is 0, or if the system
    /// cannot start a thread.
    fn spawn_fetcher<'scope>(&'scope self, scope: &'scope Scope<'scope, '_>) -> Option<Fetcher> {
        if self.ahead == 0 {
            return None;
        }
        let (names, requested) = mpsc::channel();
        let (fetched, objects) = mpsc::channel();
        let work =
            move || requested.iter().try_for_each(|name| fetched.send(self.fetch(name)).ok());
        std::thread::Builder::new().spawn_scoped(scope, work).ok()?;
        Some(Fetcher { names, objects })
    }

    /// Opens a segment, and checks that its entries match its name.
    pub(crate) fn segment(&self, object: &Object, id: &SegmentId) -> Result<Segment, Error> {
        let segment: Segment = object.open(&self.identities)?;

        let link = segment.entries.last().map(|last| last.link(id.end.index));
        let has_all_entries = segment.entries.len() as u64 == id.end.index.0 + 1 - id.first.0;
        if !has_all_entries || link != Some(id.link) {
            return Err(Error::corrupt(&object.name, "its entries do not match its name"));
        }
        Ok(segment)
    }
}

impl Segment {
    /// Whether this segment, which begins at the index `first`, continues the same log as the
    /// preceding segment `before`.
    pub(crate) fn follows(&self, first: LogIndex, before: &SegmentId) -> bool {
        // If this segment begins after the end of `before`, its field `previous` must be the link
        // (hash) of the last entry of `before`.
        let Some(position) = before.end.index.0.checked_sub(first.0) else {
            return self.previous == before.link;
        };

        // If two members have archived the same indexes, their segments overlap. The last entry of
        // `before` must then be in this segment too, with the same hash.
        let shared = usize::try_from(position).ok().and_then(|position| self.entries.get(position));
        shared.is_some_and(|entry| entry.link(before.end.index) == before.link)
    }
}

/// The reason given for rejecting a segment when [`Segment::follows`] is false.
pub(crate) const FORKED: &str =
    "it does not continue the segment before it; have two copies of a member written here?";
