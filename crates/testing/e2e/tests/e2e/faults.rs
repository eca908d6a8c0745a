//! Kills, pauses, partitions, and full and slow disks against three real members under load.
//!
//! Owns:       namespaces for networks and mounts, and the clusters in them. This needs root.
//! Uses:       `sim::recorded` to judge histories; the programs `ip`, `nft`, `mount` and `strace`.
//! Never:      changes the network or the mounts of the machine; demands speed of a member.
//! Invariants: a fault lasts until its effect was seen. Each round has a new cluster and a new
//!             history, so that a long run needs no more memory or disk than a short one.
//! Source:     docs/fault-tests.md.

mod disk;
mod falsified;
mod fault;
mod load;
mod lost_host;
mod member;
mod namespace;
mod network;
mod recorder;
mod requests;
mod round;
mod watcher;

use std::collections::BTreeMap;
use std::time::{Duration, Instant, SystemTime};

use rand::SeedableRng;
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};

use fault::Fault;

const MEMBERS: usize = 3;
/// Maximum time for anything that must happen, even on a busy machine.
const PATIENCE: Duration = Duration::from_secs(60);
/// Time after which no further round begins, unless `ETCH_FAULTS_SECONDS` is set.
const DEFAULT_SECONDS: u64 = 60;
/// Number of faults in a round that has only kills.
const ROUND_KILLS_MAX: u64 = 50;

/// What happened how often.
type Tally = BTreeMap<String, usize>;

#[test]
fn histories_under_faults_pass_the_checks_of_the_simulation() {
    let now = SystemTime::UNIX_EPOCH.elapsed().expect("a time after 1970");
    let first_seed = setting("ETCH_FAULTS_SEED").unwrap_or(now.as_secs());
    let seconds = setting("ETCH_FAULTS_SECONDS").unwrap_or(DEFAULT_SECONDS);
    let mut kills_left = setting("ETCH_FAULTS_KILLS");
    let (began, mut total) = (Instant::now(), Tally::new());
    for seed in first_seed.. {
        println!("round with ETCH_FAULTS_SEED={seed} after {:.1?}", began.elapsed());
        let mut random = StdRng::seed_from_u64(seed);
        let faults = match &mut kills_left {
            Some(left) => take_kills(left, &mut random),
            None => every_fault(&mut random),
        };
        for (name, count) in namespace::isolated(|| round::run(&faults, &mut random)) {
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

fn setting(variable: &str) -> Option<u64> {
    let text = std::env::var(variable).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("{variable} is not a number: {text:?}")))
}
