//! The faults: how each begins, what shows its effect, and how it ends.

use std::time::Duration;

use e2e::etcd::peer_url;
use e2e::slow_syncs::SlowSyncs;
use e2e::{Client, Exit, TIMEOUT, eventually};
use nix::sys::signal::Signal;
use rand::RngExt;
use rand::rngs::StdRng;
use serde_json::json;
use sim::recorded::Action;

use super::load::{CLIENTS, Load};
use super::member::Member;
use super::network::{self, Direction, Partition};
use super::{CALL_TIMEOUT, MEMBERS};

/// Writes that a member must acknowledge to prove that it works: more than can have been in flight.
const PROOF_WRITES: usize = CLIENTS.len() + 1;
/// Maximum writes that each other member acknowledges before a fault ends. A member that misses
/// this many needs a snapshot.
const MISSED_WRITES_MAX: usize = 75;
/// Maximum lifetime, per attempt, of a member that is killed during startup.
const SHORT_LIVES_MS: [u64; 5] = [20, 50, 100, 200, 400];
/// Delay of a sync that keeps a member busy with a snapshot until it is killed.
const INSTALL_DELAY_MS: u32 = 50;
/// Number of syncs for which a disk stays slow.
const SLOW_SYNCS: usize = 8;
/// Delays of a sync, from below an election timeout to above it.
const SYNC_DELAYS_MS: std::ops::Range<u32> = 50..500;

/// Something bad that happens to a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    KillFollower,
    KillLeader,
    KillAll,
    KillWhileStarting,
    Replace,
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
        Self::KillWhileStarting,
        Self::Replace,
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
        println!("  {fault:?} at m{victim}, leader m{leader}");
        match fault {
            Fault::KillFollower | Fault::KillLeader => self.kill(victim),
            Fault::KillAll => self.kill_all(),
            Fault::KillWhileStarting => {
                self.members[victim].kill();
                self.kill_while_starting(victim);
            }
            Fault::Replace => self.replace(victim),
            Fault::PauseLeader => self.pause(victim),
            Fault::Partition => self.partition(victim, Direction::Both),
            Fault::PartitionOutgoing => self.partition(victim, Direction::Outgoing),
            Fault::PartitionIncoming => self.partition(victim, Direction::Incoming),
            Fault::FullDisk => self.fill_disk(victim),
            Fault::SlowDisk => self.slow_disk(victim),
        }
        self.members.iter_mut().for_each(Member::restart_if_down);
        self.wait_all_work();
        self.load.count(&format!("faults: {fault:?}"), 1);
    }

    /// Waits until every member has acknowledged new writes.
    pub(super) fn wait_all_work(&mut self) {
        self.wait_writes(&Vec::from_iter(0..MEMBERS), PROOF_WRITES);
    }

    fn kill(&mut self, victim: usize) {
        self.members[victim].kill();
        // Otherwise the member restarts while the others are still reacting to its crash.
        if self.random.random_bool(0.3) {
            self.continue_without(victim);
        }
    }

    fn kill_all(&mut self) {
        // No member gets time to finish its writes while the test waits for the end of another.
        self.members.iter_mut().for_each(|member| member.etcd.signal(Signal::SIGKILL));
        self.members.iter_mut().for_each(Member::kill);
    }

    /// Lets a member that is down fall behind. Then kills it several times during its start, and
    /// once when it begins to install a snapshot or has caught up without one.
    fn kill_while_starting(&mut self, victim: usize) {
        self.wait_writes(&others(victim), MISSED_WRITES_MAX);
        let member = &mut self.members[victim];
        let snapshots = member.received_snapshots();
        for longest in SHORT_LIVES_MS {
            member.restart_if_down();
            std::thread::sleep(Duration::from_millis(self.random.random_range(0..longest)));
            member.kill();
        }
        member.restart_if_down();
        let _syncs = SlowSyncs::begin(member.etcd.id(), INSTALL_DELAY_MS);
        // A leader that has just sent a snapshot keeps its log, so it may not need to send another.
        let (load, writes) = (self.load, self.load.acknowledged()[victim]);
        self.wait("a snapshot, or writes through the member", |members| {
            let has_caught_up = load.acknowledged()[victim] >= writes + PROOF_WRITES;
            (members[victim].received_snapshots() > snapshots || has_caught_up).then_some(())
        });
        self.members[victim].kill();
    }

    /// Kills a member, erases its data, and lets it join with a new ID.
    fn replace(&mut self, victim: usize) {
        self.members[victim].kill();
        self.members[victim].erase();
        let other = Client::new(network::server(others(victim)[0]));
        let urls = json!([peer_url(network::host(victim))]);
        // A change that returned an error may still have been applied, so check the member list.
        self.wait("a new ID", |_| {
            let list = other.call("cluster/member/list", r#"{"linearizable":true}"#);
            match list["members"].as_array()?.iter().find(|it| it["peerURLs"] == urls) {
                Some(new) if new["name"].is_null() => return Some(()),
                Some(old) => other.call("cluster/member/remove", json!({"ID": old["ID"]})),
                None => other.call("cluster/member/add", json!({ "peerURLs": urls })),
            };
            None
        });
        self.kill_while_starting(victim);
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
        self.load.count("packets dropped", dropped);
        partition.heal();
    }

    fn fill_disk(&mut self, victim: usize) {
        let member = &mut self.members[victim];
        let disk = member.small_disk.as_ref().expect("a disk that can be filled");
        let exit = eventually("the member with the full disk to stop", TIMEOUT, || {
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
        self.load.count("syncs delayed", syncs.delayed());
    }

    /// Waits until one of the other members leads, and both have acknowledged writes.
    fn continue_without(&mut self, victim: usize) {
        let others = others(victim);
        self.wait("a leader among the others", |members| {
            others.iter().any(|other| members[*other].is_leader()).then_some(())
        });
        let count = self.random.random_range(PROOF_WRITES..=MISSED_WRITES_MAX);
        self.wait_writes(&others, count);
    }

    fn check_cannot_read(&self, victim: usize) {
        let reply = self.load.call(victim, CALL_TIMEOUT, Action::Read);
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
        eventually(what, TIMEOUT, || {
            self.members.iter_mut().for_each(Member::check_alive);
            probe(self.members)
        })
    }
}

fn others(victim: usize) -> Vec<usize> {
    (0..MEMBERS).filter(|member| *member != victim).collect()
}
