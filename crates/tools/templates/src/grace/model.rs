//! Compares the machine with a model that knows why each key is gone, which the machine must infer.

use std::time::Duration;

use bytes::Bytes;
use etch_client::mvccpb::KeyValue;
use proptest::prelude::*;

use super::machine::{Expiring, Input, Machine};
use crate::store::{Expiry, Found};

const SECOND: Duration = Duration::from_secs(1);
const PERIOD: Duration = Duration::from_secs(20);
/// Every outage endangers a lease with the short TTL, and none a lease with the long one.
const SHORT: Duration = Duration::from_secs(9);
const LONG: Duration = Duration::from_secs(48);
const KEY: Bytes = Bytes::from_static(b"instance");

/// What happens to one instance and two files. Times are in seconds.
#[derive(Clone, Debug)]
enum Step {
    Wait(u32),
    Outage(u32),
    Register(Duration),
    Crash,
    Stop,
    Read { file: usize },
    Release { file: usize },
    Remove { file: usize },
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        4 => (1..15_u32).prop_map(Step::Wait),
        4 => (3..16_u32).prop_map(Step::Outage),
        3 => Just(Step::Register(SHORT)),
        1 => Just(Step::Register(LONG)),
        1 => Just(Step::Crash),
        2 => Just(Step::Stop),
        12 => (0..2_usize).prop_map(|file| Step::Read { file }),
        1 => (0..2_usize).prop_map(|file| Step::Release { file }),
        1 => (0..2_usize).prop_map(|file| Step::Remove { file }),
    ]
}

#[derive(Clone, Copy, PartialEq)]
enum Instance {
    Running,
    Crashed,
    Expired,
    Stopped,
    /// The machine may be unable to tell this from an expiry.
    StoppedBeforeOutage,
}

#[derive(Clone, Copy, Default, PartialEq)]
enum Key {
    #[default]
    Absent,
    Present,
    Held {
        lease: i64,
        until: Duration,
    },
}

struct Model {
    machine: Machine,
    files: [(Expiring, Key); 2],
    now: Duration,
    contact_time: Duration,
    /// The contact time at which the grace period of the last outage ends.
    grace_until: Duration,
    instance: Instance,
    /// The instance's last lease. Its ID is also the revision.
    lease: i64,
    granted: Duration,
    expires_at: Duration,
}

impl Model {
    fn new() -> Self {
        Self {
            machine: Machine::new(PERIOD),
            files: Default::default(),
            now: Duration::ZERO,
            contact_time: Duration::ZERO,
            grace_until: Duration::ZERO,
            instance: Instance::Running,
            lease: 1,
            granted: SHORT,
            expires_at: SHORT,
        }
    }

    fn is_registered(&self) -> bool {
        matches!(self.instance, Instance::Running | Instance::Crashed)
    }

    fn run(&mut self, step: Step) {
        match step {
            Step::Wait(seconds) => (0..seconds).for_each(|_| self.respond_after(SECOND)),
            Step::Outage(seconds) => {
                self.respond_after(seconds * SECOND);
                self.grace_until = self.contact_time + PERIOD;
                if self.instance == Instance::Stopped {
                    self.instance = Instance::StoppedBeforeOutage;
                }
            }
            Step::Register(granted) => {
                self.instance = Instance::Running;
                self.lease += 1;
                self.granted = granted;
                self.expires_at = self.now + granted;
                let lease = self.lease;
                let pair = KeyValue { key: KEY, lease, mod_revision: lease, ..KeyValue::default() };
                self.machine.handle(self.now, Input::Put(&pair));
            }
            Step::Crash | Step::Stop if self.instance != Instance::Running => {}
            Step::Crash => self.instance = Instance::Crashed,
            Step::Stop => self.instance = Instance::Stopped,
            Step::Read { file } => self.read(file),
            Step::Release { file } => {
                let (file, key) = &mut self.files[file];
                file.release(&KEY);
                if *key != Key::Present {
                    *key = Key::Absent;
                }
            }
            Step::Remove { file } => self.files[file] = Default::default(),
        }
        self.report_leases();
    }

    fn respond_after(&mut self, gap: Duration) {
        self.now += gap;
        self.contact_time += gap.min(SECOND * 3 / 2);
        if self.is_registered() && self.expires_at <= self.now {
            self.instance = Instance::Expired;
        } else if self.instance == Instance::Running {
            self.expires_at = self.now + self.granted;
        }
        let has_keys = self.files.iter().any(|(_, key)| *key != Key::Absent);
        assert_eq!(self.machine.next_probe().is_some(), has_keys, "whether it probes");
        self.machine.handle(self.now, Input::Contact);
        self.report_leases();
    }

    fn report_leases(&mut self) {
        for id in self.machine.due_leases(self.now) {
            let input = if id == self.lease && self.is_registered() {
                Input::LeaseAlive { id, granted: self.granted, valid_until: self.expires_at }
            } else {
                Input::LeaseGone { id }
            };
            self.machine.handle(self.now, input);
        }
    }

    fn read(&mut self, file: usize) {
        let mut found = Found::default();
        found.revision = self.lease;
        if self.is_registered() {
            found.values.insert(KEY, KEY);
            found.expiries.insert(KEY, Expiry::Lease(self.lease));
        }
        let (file, key) = &mut self.files[file];
        let count = self.machine.read(self.now, file, &mut found);
        let is_rendered = found.values.contains_key(&KEY);

        let until = match *key {
            Key::Held { lease, until } if lease == self.lease => until,
            _ => self.grace_until,
        };
        let may_hold = *key != Key::Absent && self.granted == SHORT && self.contact_time < until;
        let held = Key::Held { lease: self.lease, until };
        let expected = match self.instance {
            Instance::Running | Instance::Crashed => Key::Present,
            Instance::Expired if may_hold => held,
            Instance::StoppedBeforeOutage if may_hold && is_rendered => held,
            _ => Key::Absent,
        };
        assert_eq!(is_rendered, expected != Key::Absent, "whether the key is rendered");
        assert_eq!(file.held_for().is_some(), expected == held, "whether a read is scheduled");
        assert_eq!(count, usize::from(*key == Key::Present && expected == held));
        *key = expected;
    }
}

proptest! {
    #[test]
    fn only_keys_possibly_expired_by_an_outage_stay_for_one_grace_period(
        steps in prop::collection::vec(step(), 0..300),
    ) {
        let mut model = Model::new();
        steps.into_iter().for_each(|step| model.run(step));
    }
}
