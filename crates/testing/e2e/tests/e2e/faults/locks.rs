//! Go's `concurrency`, our client and `etcdctl lock` contend for the same locks, while they and the
//! members suffer faults. A cluster of etch and one of Go's etcd follow the same schedule.

mod bystanders;
mod contender;
mod history;
mod schedule;

use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

use e2e::slow_syncs::SlowSyncs;
use e2e::{Client, Program, SetAtEnd, TIMEOUT, eventually, namespace};
use nix::sys::signal::Signal;

use super::member::{Member, Storage};
use super::network::{self, Direction, Partition};
use super::{MEMBERS, first_seed, setting};
use bystanders::Bystanders;
use contender::{Contender, Kind};
use schedule::{HolderFault, MemberFault, Schedule, Step};

const LOCKS: usize = 2;

/// What happened in one cluster during one round.
#[derive(Debug)]
struct Outcome {
    tenures: usize,
    lost_leases: usize,
    violations: Vec<String>,
}

#[test]
fn locks_stay_exclusive_and_etch_loses_no_more_leases_than_go() {
    contender::run_if_child();
    let test = &std::thread::current().name().expect("the test's name").to_owned();
    let duration = Duration::from_secs(setting("ETCH_FAULTS_SECONDS").unwrap_or(0));
    let began = Instant::now();
    for seed in first_seed().. {
        println!("round with ETCH_FAULTS_SEED={seed} after {:.1?}", began.elapsed());
        let schedule = Schedule::new(seed);
        let run = |program| namespace::isolated(|| round(program, &schedule, test));
        let (ours, go) = std::thread::scope(|scope| {
            let go = scope.spawn(|| run(Program::GoEtcd37));
            (run(Program::Ours), go.join().expect("the round on Go's etcd"))
        });
        for (name, Outcome { tenures, lost_leases, violations }) in [("etch", &ours), ("Go", &go)] {
            println!(
                "{name}: {tenures} tenures, {lost_leases} leases lost, violations: {violations:#?}"
            );
        }
        // No client can keep its promise if Go's etcd revokes a lease early, so only etch must pass.
        assert!(ours.violations.is_empty(), "seed {seed}: {}", ours.violations[0]);
        assert!(ours.lost_leases <= go.lost_leases, "seed {seed}: etch {ours:?}, Go {go:?}");
        if began.elapsed() >= duration {
            break;
        }
    }
}

/// Runs a new cluster through the schedule. The calling thread must have its own namespaces.
fn round(program: Program, schedule: &Schedule, test: &str) -> Outcome {
    let spawn = |number| Member::spawn_program(program, number, Storage::MachineDisk, &[]);
    let mut members: Vec<_> = (0..MEMBERS).map(spawn).collect();
    members.iter_mut().for_each(|member| member.etcd.wait_ready(TIMEOUT));
    let mut locks: [_; LOCKS] =
        std::array::from_fn(|lock| Kind::ALL.map(|kind| Contender::spawn(kind, lock, test)));
    let client = Client::new(network::server(0));
    let bystanders = &Bystanders::default();
    let is_over = &AtomicBool::new(false);
    let began = Instant::now();
    let lost_leases = std::thread::scope(|scope| {
        let _end = SetAtEnd(is_over);
        for member in 0..MEMBERS {
            scope.spawn(move || bystanders.renew(member, is_over));
        }
        bystanders.grant(&client);
        let mut run = |step| {
            println!("  {program:?} at {:.1?}: {step:?}", began.elapsed());
            run_step(step, &mut members, &mut locks, bystanders);
        };
        schedule.connected.iter().for_each(&mut run);
        let lost_leases = bystanders.count_lost(&client);
        schedule.partitioned.iter().for_each(run);
        lost_leases
    });
    locks.iter_mut().flatten().for_each(Contender::kill);
    let histories =
        locks.each_ref().map(|lock| Vec::from_iter(lock.iter().flat_map(Contender::tenures)));
    let mut violations = Vec::from_iter(histories.iter().flat_map(|it| history::overlaps(it)));
    violations.extend(histories.iter().flatten().filter_map(|it| it.check_token(&client).err()));
    Outcome { tenures: histories.iter().map(Vec::len).sum(), lost_leases, violations }
}

/// Strikes the holder of each lock and the members at once, and waits until the locks have moved on.
fn run_step(
    step: &Step,
    members: &mut [Member],
    locks: &mut [[Contender; Kind::ALL.len()]],
    bystanders: &Bystanders,
) {
    let responses = std::thread::scope(|scope| {
        for (lock, (kind, _)) in locks.iter().zip(step.holders) {
            lock[kind as usize].keep_lock();
        }
        for (lock, (kind, _)) in locks.iter().zip(step.holders) {
            wait_for_claim(lock, |it| it == kind);
        }
        for (lock, (kind, fault)) in locks.iter_mut().zip(step.holders) {
            scope.spawn(move || strike_holder(lock, kind, fault, step.duration));
        }
        strike_members(members, step);
        bystanders.responses()
    });
    eventually("renewals through every member", TIMEOUT, || {
        members.iter_mut().for_each(Member::check_alive);
        bystanders.have_renewed_since(responses).then_some(())
    });
}

fn strike_holder(lock: &mut [Contender], kind: Kind, fault: HolderFault, duration: Duration) {
    let holder = kind as usize;
    let is_cut_off = matches!(fault, HolderFault::Partition | HolderFault::PauseAndPartition);
    let partition = is_cut_off.then(|| Partition::begin(lock[holder].host, Direction::Both));
    let wait_for_successor = |lock: &[Contender]| wait_for_claim(lock, |it| it != kind);
    match fault {
        HolderFault::None => std::thread::sleep(duration),
        HolderFault::Kill => {
            lock[holder].kill();
            wait_for_successor(lock);
            lock[holder].restart();
        }
        HolderFault::Partition => {
            wait_for_successor(lock);
            lock[holder].wait_until_silent();
        }
        HolderFault::Pause | HolderFault::PauseAndPartition => {
            lock[holder].pause();
            wait_for_successor(lock);
            lock[holder].resume();
            lock[holder].wait_until_silent();
        }
    }
    partition.into_iter().for_each(Partition::heal);
    lock[holder].yield_lock();
}

fn wait_for_claim(lock: &[Contender], is_wanted: impl Fn(Kind) -> bool) {
    let since = history::now();
    let wanted = Vec::from_iter(Kind::ALL.into_iter().filter(|kind| is_wanted(*kind)));
    let claim = e2e::poll_every(contender::CLAIM_INTERVAL, TIMEOUT, || {
        wanted.iter().find_map(|kind| {
            lock[*kind as usize].tenures().pop().filter(|it| it.last_claim > since)
        })
    });
    assert!(claim.is_some(), "none of {wanted:?} got the lock within {TIMEOUT:?}");
}

fn strike_members(members: &mut [Member], step: &Step) {
    let leader = eventually("a leader", TIMEOUT, || members.iter().position(Member::is_leader));
    let mut disks = Vec::new();
    let mut partitions = Vec::new();
    for victim in step.victims.offsets().map(|offset| (leader + offset) % MEMBERS) {
        let member = &mut members[victim];
        match step.fault {
            MemberFault::Kill => member.kill(),
            MemberFault::Pause => member.etcd.signal(Signal::SIGSTOP),
            MemberFault::SlowDisk { sync_ms } => {
                disks.push(SlowSyncs::begin(member.etcd.id(), sync_ms))
            }
            MemberFault::Partition(direction) => {
                partitions.push(Partition::begin(victim, direction))
            }
        }
    }
    // Both locks may stand still, so a slow disk needs another write to take effect.
    let _write = Client::new(network::server(leader)).open("kv/put", r#"{"key":`k`}"#);
    std::thread::sleep(step.duration);
    eventually("the fault's effect", TIMEOUT, || {
        let has_dropped = partitions.iter().all(|it| it.dropped_packets() > 0);
        (has_dropped && disks.iter().all(|it| it.delayed() > 0)).then_some(())
    });
    drop(disks);
    partitions.into_iter().for_each(Partition::heal);
    for member in members {
        member.etcd.signal(Signal::SIGCONT);
        member.restart_if_down();
    }
}
