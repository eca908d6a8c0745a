//! Kills, pauses, partitions, and full and slow disks against three real members under load.
//!
//! Owns:       namespaces for networks and mounts, and the clusters in them. This needs root.
//! Uses:       `load` and its `checker`; the programs `ip`, `nft`, `mount` and `strace`.
//! Never:      changes the network or the mounts of the machine; demands speed of a member.
//! Invariants: a fault lasts until its effect was seen. Each round has a new cluster and a new
//!             history, so that a long run needs no more memory or disk than a short one.
//! Source:     docs/internals/fault-tests.md.

mod checker;
mod checker_tests;
mod fault;
mod first_start;
mod leases;
pub(crate) mod load;
mod locks;
pub(crate) mod member;
pub(crate) mod network;
mod poller;
mod recorder;
mod requests;
mod soak;
mod watcher;

use std::collections::BTreeMap;
use std::time::{Duration, Instant, SystemTime};

use e2e::namespace;
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};

use fault::{Fault, Target};
use member::{Member, Storage};

pub(crate) const MEMBERS: usize = 3;
/// Clients give up early, so that a member that is paused or cut off gets new requests after the
/// others have moved on.
const CALL_TIMEOUT: Duration = Duration::from_millis(400);
/// Number of faults in a round that has only kills.
const ROUND_KILLS_MAX: u64 = 50;

/// Event counts by name.
type Stats = BTreeMap<String, usize>;

#[test]
fn histories_stay_consistent_under_random_faults() {
    let seconds = setting("ETCH_FAULTS_SECONDS").unwrap_or(0);
    let mut kills_left = setting("ETCH_FAULTS_KILLS");
    let (began, mut total) = (Instant::now(), Stats::new());
    for seed in first_seed().. {
        println!("round with ETCH_FAULTS_SEED={seed} after {:.1?}", began.elapsed());
        let mut random = StdRng::seed_from_u64(seed);
        let faults = match &mut kills_left {
            Some(left) => take_kills(left, &mut random),
            None => every_fault(&mut random),
        };
        for (name, count) in namespace::isolated(|| round(&faults, &mut random)) {
            *total.entry(name).or_default() += count;
        }
        if kills_left.map_or(began.elapsed().as_secs() >= seconds, |left| left == 0) {
            break;
        }
    }
    println!("no violation in {:.1?}", began.elapsed());
    for (name, count) in total {
        println!("{count:>10} {name}");
    }
}

/// Runs a new cluster through some faults. The calling thread must have namespaces of its own.
fn round(faults: &[Fault], random: &mut StdRng) -> Stats {
    let storage =
        if faults.contains(&Fault::FullDisk) { Storage::SmallDisk } else { Storage::MachineDisk };
    let mut members: Vec<_> = (0..MEMBERS).map(|number| Member::spawn(number, storage)).collect();
    let servers = std::array::from_fn(network::server);
    let mut stats = load::run(servers, CALL_TIMEOUT, random.random(), |load| {
        let mut target = Target { members: &mut members, load, random };
        target.wait_all_work();
        faults.iter().for_each(|fault| target.suffer(*fault));
    });
    members.iter_mut().for_each(Member::check_alive);
    stats.insert("snapshots received".into(), members.iter().map(Member::received_snapshots).sum());
    stats
}

fn every_fault(random: &mut StdRng) -> Vec<Fault> {
    let mut faults = [Fault::KILLS, Fault::OTHERS].concat();
    faults.shuffle(random);
    faults
}

fn take_kills(left: &mut u64, random: &mut StdRng) -> Vec<Fault> {
    let count = ROUND_KILLS_MAX.min(*left);
    *left -= count;
    (0..count).filter_map(|_| Fault::KILLS.choose(random).copied()).collect()
}

fn first_seed() -> u64 {
    let now = SystemTime::UNIX_EPOCH.elapsed().expect("a time after 1970");
    setting("ETCH_FAULTS_SEED").unwrap_or(now.as_secs())
}

/// Returns the number in an environment variable.
pub(crate) fn setting(variable: &str) -> Option<u64> {
    let text = std::env::var(variable).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("{variable} is not a number: {text:?}")))
}
