//! How often the duties of a lone member run, in virtual time.

use std::path::Path;
use std::sync::Mutex;

use consensus::Input;
use membership::{ClusterVersion, Member};
use proto::etcdserverpb::{InternalRaftRequest, LeaseGrantRequest};
use simdisk::SimDisk;
use types::{ClusterId, NodeId};

use super::*;
use crate::boot::{Founding, open};
use crate::clock::Clock;
use crate::message::Message;
use crate::options::Policies;
use crate::steps::{Setup, Steps};
use crate::{Options, Paths, Tuning};

const STEP: Duration = Duration::from_millis(50);

/// The clock and the mailbox of the member.
struct World {
    now: Mutex<Instant>,
    messages: Mutex<Vec<Message>>,
}

impl Clock for World {
    fn now(&self) -> Instant {
        *self.now.lock().unwrap()
    }

    fn since_epoch(&self) -> Duration {
        Duration::from_secs(1)
    }
}

impl Host for World {
    fn send(&self, message: Message) {
        self.messages.lock().unwrap().push(message);
    }
}

struct Lone {
    world: Arc<World>,
    steps: Steps,
    /// When the duties want to run.
    next: Next,
}

impl Lone {
    /// Starts a member, and lets it become the leader.
    fn start() -> Self {
        let paths = Paths::new(Path::new("/data"), None);
        let options = Options::alone(SimDisk::new(0).disk(), paths, ClusterVersion::V3_5);
        let policies = Policies {
            checkpoints_leases: true,
            clears_quota_alarm: true,
            promotes_learners: true,
            ..options.policies
        };
        let options = Options { policies, segment_bytes: 1 << 16, ..options };
        let members = vec![Member { id: NodeId(1), ..Member::default() }];
        let founding = Founding { local: NodeId(1), cluster_id: ClusterId(9), members };
        let booted = open(&options, Some(&founding)).unwrap();
        let world = Arc::new(World { now: Instant::now().into(), messages: Mutex::default() });
        let setup = Setup {
            options,
            tuning: Tuning::default(),
            duties: duties::Settings { v2_enabled: true, v2_expires: true },
            attributes: Attributes { name: "m".to_owned(), client_urls: Vec::new() },
            clock: Arc::clone(&world) as _,
        };
        let (steps, ()) = Steps::new(booted, setup, |_| (Arc::clone(&world) as _, ()));
        let mut lone = Self { world, steps, next: Next::Again };
        lone.pass(Duration::from_secs(3));
        assert!(*lone.steps.duties.published().borrow());
        lone
    }

    /// Lets time pass, and returns how often the duties have run.
    fn pass(&mut self, time: Duration) -> usize {
        let (world, steps) = (&*self.world, &mut self.steps);
        let (end, mut runs) = (world.now() + time, 0);
        while world.now() < end {
            steps.raft.run(world).unwrap();
            steps.log.run(world).unwrap();
            while steps.apply.run(world).unwrap() == Next::Again {}
            if self.next == Next::Again || matches!(self.next, Next::At(at) if at <= world.now()) {
                (self.next, runs) = (steps.duties.run(world).unwrap(), runs + 1);
            }
            let messages = std::mem::take(&mut *world.messages.lock().unwrap());
            if messages.is_empty() {
                *world.now.lock().unwrap() += STEP;
            }
            for message in messages {
                match message {
                    Message::Raft(message) => steps.raft.receive(message),
                    Message::Log(message) => steps.log.receive(message),
                    Message::Apply(message) => steps.apply.receive(message),
                    Message::Duties(message) => {
                        steps.duties.receive(message);
                        self.next = Next::Again;
                    }
                    _ => {}
                }
            }
        }
        runs
    }

    fn grant(&self, id: i64, ttl: i64) {
        let (shared, lease_grant) = (&self.steps.shared, Some(LeaseGrantRequest { id, ttl }));
        let id = shared.next_id();
        let data =
            shared.logins.encode_own(id, InternalRaftRequest { lease_grant, ..Default::default() });
        self.world.send(Input::Propose(vec![(id, data)]).into());
    }

    fn leases(&self) -> usize {
        self.steps.shared.state.read().machine.leases().ids().len()
    }
}

#[test]
fn the_duties_sleep_until_a_lease_ends_and_then_for_ever() {
    let mut lone = Lone::start();
    assert_eq!(lone.next, Next::Idle);
    lone.grant(1, 8);
    let runs = lone.pass(Duration::from_millis(7_900));
    assert!(runs <= 3 && lone.leases() == 1, "{runs}");
    lone.pass(Duration::from_millis(300));
    assert_eq!(lone.leases(), 0);
    lone.pass(Duration::from_secs(1));
    assert_eq!(lone.next, Next::Idle);
}

#[test]
fn a_stream_of_entries_does_not_wake_the_duties_for_each() {
    let mut lone = Lone::start();
    let mut runs = 0;
    for id in 1..=40 {
        lone.grant(id, 3_600);
        runs += lone.pass(STEP);
    }
    assert!(runs <= 5 && lone.leases() == 40, "{runs}");
    // The last change before a silence is not overlooked.
    lone.grant(41, 2);
    lone.pass(Duration::from_millis(2_500));
    assert_eq!(lone.leases(), 40);
}
