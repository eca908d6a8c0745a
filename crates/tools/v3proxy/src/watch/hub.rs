//! All trunks, by the caller whose credentials they use.
//!
//! Invariants: a watcher subscribes and a trunk retires only under the hub's lock, so a retired
//!             trunk has no subscriber.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::Arc;

use parking_lot::Mutex;
use proto::etcdserverpb::WatchCreateRequest;
use tonic::Status;

use super::link::Link;
use super::mailbox::{Mailbox, Serial};
use super::reliability::Reliability;
use super::table::{Table, Topic};
use super::trunk::Trunk;
use crate::namespace::Namespace;
use crate::upstream::{Caller, Upstream};

/// A larger request stays on its client's private stream. It could exceed a limit of the member or
/// of a load balancer, which then ends the whole stream.
const SHARED_REQUEST_MAX_BYTES: usize = 16 << 10;

pub(crate) struct Hub {
    pub(super) upstream: Arc<Upstream>,
    reliability: Arc<Reliability>,
    pub(super) namespace: Namespace,
    trunks: Mutex<BTreeMap<Caller, Vec<Arc<Trunk>>>>,
}

impl Hub {
    pub(crate) fn new(upstream: Arc<Upstream>, namespace: Namespace) -> Self {
        Self { upstream, reliability: Arc::default(), namespace, trunks: Mutex::default() }
    }

    /// How many more watches the members would have if none were shared.
    pub(crate) fn watches_saved(&self) -> usize {
        self.trunks.lock().values().flatten().map(|trunk| trunk.watches_saved()).sum()
    }

    /// Waits until a member has created or refused an anonymous watch.
    pub(crate) async fn probe(&self, request: WatchCreateRequest) -> Result<(), Status> {
        let (mut link, mut table) = (self.link(Caller::default()), Table::default());
        table.add(self.topic(request), 0);
        poll_fn(|context| link.poll_next(context, &mut table)).await.map(drop)
    }

    /// Returns what the members must watch for the request of a client.
    pub(super) fn topic(&self, mut request: WatchCreateRequest) -> Topic {
        self.namespace.confine(&mut request.key, &mut request.range_end);
        Topic::of(request)
    }

    pub(super) fn link(&self, caller: Caller) -> Link {
        Link::new(Arc::clone(&self.upstream), Arc::clone(&self.reliability), caller)
    }

    /// Calls [`Trunk::subscribe`] on a trunk of the caller. Returns that trunk if it has accepted.
    pub(super) fn subscribe(
        self: &Arc<Self>,
        caller: &Caller,
        (mailbox, serial): (&Arc<Mailbox>, Serial),
        topic: &Topic,
        after: Option<i64>,
    ) -> Option<Arc<Trunk>> {
        if topic.request_bytes() > SHARED_REQUEST_MAX_BYTES {
            return None;
        }

        let mut trunks = self.trunks.lock();
        let own = trunks.entry(caller.clone()).or_default();
        let with_topic = own.iter().find(|trunk| trunk.has_topic(topic));
        let trunk = with_topic.or_else(|| own.iter().find(|trunk| trunk.has_room())).cloned();
        let trunk = trunk.unwrap_or_else(|| {
            let trunk = Arc::new(Trunk::new());
            own.push(Arc::clone(&trunk));
            tokio::spawn(Arc::clone(self).run(caller.clone(), Arc::clone(&trunk)));
            trunk
        });
        trunk.subscribe(mailbox, serial, topic, after).then_some(trunk)
    }

    async fn run(self: Arc<Self>, caller: Caller, trunk: Arc<Trunk>) {
        let mut link = self.link(caller.clone());
        loop {
            trunk.run(&mut link).await;
            if self.retire(&caller, &trunk) {
                return;
            }
        }
    }

    /// Returns false if the trunk has just got a new subscriber.
    fn retire(&self, caller: &Caller, trunk: &Trunk) -> bool {
        let mut trunks = self.trunks.lock();
        if !trunk.is_empty() {
            return false;
        }
        let own = trunks.get_mut(caller).expect("a running trunk is listed");
        own.retain(|other| other.id != trunk.id);
        if own.is_empty() {
            trunks.remove(caller);
        }
        true
    }
}
