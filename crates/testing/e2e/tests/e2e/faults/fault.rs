//! The faults: how each begins, what shows its effect, and how it ends.

use e2e::{Exit, eventually};
use nix::sys::signal::Signal;
use rand::Rng;
use rand::rngs::StdRng;
use sim::recorded::{Action, Call};

use super::disk::SlowSyncs;
use super::load::{CLIENTS, Load};
use super::member::Member;
use super::network::{Direction, Partition};
use super::requests::Connection;
use super::{MEMBERS, PATIENCE, Tally};

/// Writes that a member acknowledges to show that it works: more than can have been under way.
const PROOF_WRITES: usize = CLIENTS.len() + 1;
/// Most writes that each other member acknowledges before a fault ends.
const MISSED_WRITES_MAX: usize = 100;
/// Number of syncs for which a disk stays slow.
const SLOW_SYNCS: usize = 8;
/// Delays of a sync, from below an election time-out to above it.
const SYNC_DELAYS_MS: std::ops::Range<u32> = 50..500;

/// Something bad that happens to a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    KillFollower,
    KillLeader,
    KillAll,
    PauseLeader,
    Partition,
    PartitionOutgoing,
    PartitionIncoming,
    FullDisk,
    SlowDisk,
}

impl Fault {
    pub(super) const KILLS: &[Self] = &[Self::KillFollower, Self::KillLeader, Self::KillAll];
    pub(super) const OTHERS: &[Self] = &[
        Self::PauseLeader,
        Self::Partition,
        Self::PartitionOutgoing,
        Self::PartitionIncoming,
        Self::FullDisk,
        Self::SlowDisk,
    ];
}

/// A cluster under load.
pub(super) struct Target<'a> {
    pub(super) members: &'a mut [Member],
    pub(super) load: &'a Load,
    pub(super) random: &'a mut StdRng,
    pub(super) tally: &'a mut Tally,
}

impl Target<'_> {
    /// Causes a fault, ends it, and waits until all members acknowledge writes again.
    pub(super) fn suffer(&mut self, fault: Fault) {
        let leader = self.wait("a leader", |members| members.iter().position(Member::is_leader));
        let follower = (leader + self.random.random_range(1..MEMBERS)) % MEMBERS;
        let victim = match fault {
            Fault::KillLeader | Fault::KillAll | Fault::PauseLeader => leader,
            Fault::KillFollower => follower,
            _ if self.random.random_bool(0.5) => leader,
            _ => follower,
        };
        if self.random.random_bool(0.3) {
            self.count("compactions", self.load.compact(leader).into());
        }
        println!("  {fault:?} at m{victim}, leader m{leader}");
        match fault {
            Fault::KillFollower | Fault::KillLeader => self.kill(victim),
            Fault::KillAll => self.kill_all(),
            Fault::PauseLeader => self.pause(victim),
            Fault::Partition => self.partition(victim, Direction::Both),
            Fault::PartitionOutgoing => self.partition(victim, Direction::Outgoing),
            Fault::PartitionIncoming => self.partition(victim, Direction::Incoming),
            Fault::FullDisk => self.fill_disk(victim),
            Fault::SlowDisk => self.slow_disk(victim),
        }
        self.members.iter_mut().for_each(Member::restart_if_down);
        self.wait_all_work();
        self.count(&format!("faults: {fault:?}"), 1);
    }

    /// Waits until every member has acknowledged new writes.
    pub(super) fn wait_all_work(&mut self) {
        self.wait_writes(&Vec::from_iter(0..MEMBERS), PROOF_WRITES);
    }

    fn kill(&mut self, victim: usize) {
        self.members[victim].kill();
        self.count("processes killed", 1);
        // Otherwise the member returns while the others still deal with its end.
        if self.random.random_bool(0.3) {
            self.continue_without(victim);
        }
    }

    fn kill_all(&mut self) {
        // No member gets time to finish its writes while the test waits for the end of another.
        self.members.iter_mut().for_each(|member| member.etcd.signal(Signal::SIGKILL));
        self.members.iter_mut().for_each(Member::kill);
        self.count("processes killed", MEMBERS);
    }

    fn pause(&mut self, victim: usize) {
        self.members[victim].etcd.signal(Signal::SIGSTOP);
        self.continue_without(victim);
        self.check_cannot_read(victim);
        self.members[victim].etcd.signal(Signal::SIGCONT);
    }

    fn partition(&mut self, victim: usize, direction: Direction) {
        let partition = Partition::begin(victim, direction);
        self.continue_without(victim);
        self.check_cannot_read(victim);
        let dropped = self.wait("dropped packets", |_| {
            Some(partition.dropped_packets()).filter(|count| *count > 0)
        });
        self.count("packets dropped", dropped);
        partition.heal();
    }

    fn fill_disk(&mut self, victim: usize) {
        let member = &mut self.members[victim];
        let disk = member.small_disk.as_ref().expect("a disk that can be filled");
        let exit = eventually("the member with the full disk to stop", PATIENCE, || {
            // The member makes room whenever it deletes an old file.
            disk.fill();
            member.etcd.exit()
        });
        assert_eq!(exit, Exit::Code(1));
        assert!(member.etcd.log().to_lowercase().contains("no space"), "the log names the cause");
        disk.make_room();
        member.is_down = true;
        self.continue_without(victim);
    }

    fn slow_disk(&mut self, victim: usize) {
        let delay_ms = self.random.random_range(SYNC_DELAYS_MS);
        let syncs = SlowSyncs::begin(self.members[victim].etcd.id(), delay_ms);
        self.wait("delayed syncs", |_| (syncs.delayed() >= SLOW_SYNCS).then_some(()));
        self.count("syncs delayed", syncs.delayed());
    }

    /// Waits until one of the other members leads, and both have acknowledged writes.
    fn continue_without(&mut self, victim: usize) {
        let others: Vec<usize> = (0..MEMBERS).filter(|member| *member != victim).collect();
        self.wait("a leader among the others", |members| {
            others.iter().any(|other| members[*other].is_leader()).then_some(())
        });
        let count = self.random.random_range(PROOF_WRITES..=MISSED_WRITES_MAX);
        self.wait_writes(&others, count);
    }

    fn check_cannot_read(&self, victim: usize) {
        let read = Call { key: 0, action: Action::Read };
        let reply = self.load.recorder.call(&Connection::new(victim), &read);
        assert!(reply.is_none(), "m{victim} answers without a quorum: {reply:?}");
    }

    fn wait_writes(&mut self, through: &[usize], count: usize) {
        let (load, before) = (self.load, self.load.acknowledged());
        self.wait(&format!("{count} writes through each of {through:?}"), |_| {
            let now = load.acknowledged();
            through.iter().all(|member| now[*member] >= before[*member] + count).then_some(())
        });
    }

    /// Waits for a value, and fails at once if a member ends by itself.
    fn wait<T>(&mut self, what: &str, probe: impl Fn(&[Member]) -> Option<T>) -> T {
        eventually(what, PATIENCE, || {
            self.members.iter_mut().for_each(Member::check_alive);
            probe(self.members)
        })
    }

    fn count(&mut self, name: &str, count: usize) {
        *self.tally.entry(name.to_owned()).or_default() += count;
    }
}
