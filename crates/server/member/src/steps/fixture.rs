//! The steps of a new member, for tests that pass messages between them by hand.

pub(super) mod lone;

use std::sync::Arc;
use std::time::{Duration, Instant};

use membership::{ClusterVersion, Member};
use parking_lot::Mutex;
use prost::Message as _;
use proto::etcdserverpb::{InternalRaftRequest, RequestHeader};
use proto::raftpb::Entry;
use types::{ClusterId, NodeId};

use super::{Attributes, Setup, Steps};
use crate::boot::{self, BootstrapData};
use crate::clock::Clock;
use crate::host::Host;
use crate::message::{ApplyJob, Message, ToApply};
use crate::receipt::Receipt;
use crate::{Options, Tuning};

/// A host that collects messages, and a clock that the test moves.
pub(crate) struct Surroundings {
    pub(super) now: Mutex<Instant>,
    pub(super) sent: Mutex<Vec<Message>>,
}

impl Host for Surroundings {
    fn send(&self, message: Message) {
        self.sent.lock().push(message);
    }
}

impl Clock for Surroundings {
    fn now(&self) -> Instant {
        *self.now.lock()
    }

    fn since_epoch(&self) -> Duration {
        Duration::from_secs(1)
    }
}

/// Starts a member on a simulated disk. `change` adjusts its options.
pub(crate) fn start(
    tuning: Tuning,
    change: impl FnOnce(&mut Options),
) -> (Arc<Surroundings>, Steps) {
    start_with(tuning, duties::Settings { v2_enabled: false, v2_expires: false }, change)
}

fn start_with(
    tuning: Tuning,
    duties: duties::Settings,
    change: impl FnOnce(&mut Options),
) -> (Arc<Surroundings>, Steps) {
    let (disk, paths) = (simdisk::SimDisk::new(0).disk(), disk::Paths::new("/".as_ref(), None));
    let mut options = Options::alone(disk, paths, ClusterVersion::new(3, 5));
    change(&mut options);
    let members = vec![Member { id: NodeId(1), ..Member::default() }];
    let bootstrap = BootstrapData { local: NodeId(1), cluster_id: ClusterId(1), members };
    let booted = boot::open(&options, Some(&bootstrap)).unwrap();
    let host = Arc::new(Surroundings { now: Instant::now().into(), sent: Mutex::default() });
    let attributes = Attributes { name: "m".into(), client_urls: Vec::new() };
    let setup = Setup { options, tuning, duties, attributes, clock: Arc::clone(&host) as _ };
    let (steps, ()) = Steps::new(booted, setup, |_| (Arc::clone(&host) as _, ()));
    (host, steps)
}

/// Returns the job of applying `request` as the entry at `index`.
pub(super) fn entry(index: u64, request: InternalRaftRequest) -> ToApply {
    let header = Some(RequestHeader { id: index, ..RequestHeader::default() });
    let data = InternalRaftRequest { header, ..request }.encode_to_vec().into();
    let entry = Entry { index, term: 1, data, ..Entry::default() };
    ToApply::Job(ApplyJob::Entries(vec![entry].into_iter(), Receipt::UNLIMITED))
}
