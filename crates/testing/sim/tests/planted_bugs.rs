//! Tests that the simulation finds each planted bug.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use planted::Bug;
use sim::known_bugs::KnownBug;
use sim::{Config, Shape, known_bugs, run};

const DOCUMENT: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/internals/simulation.md");
/// Number of seeds that are tried for each bug.
const SEEDS_MAX: u64 = 3_000;

/// Returns the lowest seed that finds a bug, searching on all cores.
fn first_seed(bug: &KnownBug) -> Option<u64> {
    let (next, found) = (AtomicU64::new(0), AtomicU64::new(SEEDS_MAX));
    std::thread::scope(|scope| {
        for _ in 0..std::thread::available_parallelism().map_or(1, usize::from) {
            scope.spawn(|| {
                let seeds = std::iter::repeat_with(|| next.fetch_add(1, Relaxed));
                let seed = seeds
                    .take_while(|seed| *seed < found.load(Relaxed))
                    .find(|seed| bug.is_found_by(*seed));
                found.fetch_min(seed.unwrap_or(SEEDS_MAX), Relaxed);
            });
        }
    });
    Some(found.into_inner()).filter(|seed| *seed < SEEDS_MAX)
}

#[test]
fn each_bug_is_found_by_its_documented_check() {
    let document = std::fs::read_to_string(DOCUMENT).unwrap();
    for bug in known_bugs::ALL {
        let row = bug.row();
        assert!(document.contains(&row), "simulation.md lacks {row}");
        println!("{row} seed {}", first_seed(bug).expect(&row));
    }
}

#[test]
fn the_planted_early_ack_bug_violates_state_machine_safety() {
    let is_lost = |seed| {
        let config = Config::new(seed, Shape::Single).with_plant(Bug::EarlyAck);
        let result = run(&Config { outside_only: true, ..config });
        result.is_err_and(|failure| failure.violation.invariant == "state machine safety")
    };
    assert!((0..20).any(is_lost));
}

#[test]
fn a_failure_is_reproducible_and_prints_the_command_to_rerun_it() {
    let config = Config::new(0, Shape::Single).with_plant(Bug::EarlyAck);
    let (first, again) = (run(&config).unwrap_err(), run(&config).unwrap_err());
    assert_eq!((first.at_us, &first.violation), (again.at_us, &again.violation));
    let command = ".ci/planted --seed 0 --trace --shape single --plant early-ack";
    assert!(first.to_string().ends_with(command), "{first}");
}
