//! Runs each target on its saved inputs, its samples, and variations of the samples.

use std::cell::Cell;

use fuzz::{CORPUS, TARGETS};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::{Index, select};
use proptest::test_runner::TestRunner;

#[test]
fn saved_regression_inputs_cause_no_panic() {
    for directory in std::fs::read_dir(CORPUS).unwrap() {
        let name = directory.unwrap().file_name();
        let target = TARGETS.iter().find(|target| name == target.name);
        let target = target.expect("each directory is named after a target");
        for input in target.saved() {
            println!("{}: {} bytes", target.name, input.len());
            (target.run)(&input);
        }
    }
}

#[test]
fn each_target_accepts_some_of_its_samples() {
    for target in TARGETS {
        let accepted = (target.valid)().iter().filter_map(|input| (target.run)(input)).count();
        assert!(accepted > 0, "{}", target.name);
    }
}

#[test]
fn each_target_rejects_some_mutated_inputs_and_never_panics() {
    for target in TARGETS {
        let rejected = Cell::new(0);
        let config = ProptestConfig { failure_persistence: None, ..ProptestConfig::default() };
        let result = TestRunner::new(config).run(&variations((target.valid)()), |input| {
            rejected.update(|count| count + u32::from((target.run)(&input).is_none()));
            Ok(())
        });
        result.unwrap_or_else(|error| panic!("{}: {error}", target.name));
        assert!(rejected.get() > 0, "{} accepts everything", target.name);
    }
}

/// Replaces a few bytes of a sample, or its tail.
fn variations(samples: Vec<Vec<u8>>) -> impl Strategy<Value = Vec<u8>> {
    let byte = prop_oneof![any::<u8>(), 0..4_u8, b' '..=b'~', Just(u8::MAX)];
    // Most variations keep the length, so that the enclosing length fields stay valid.
    let removed = proptest::option::weighted(0.3, select(&[0, 1, 8, usize::MAX][..]));
    let parts = (select(samples), any::<Index>(), removed, vec(byte, 1..4));
    parts.prop_map(|(sample, position, removed, inserted)| {
        let (head, tail) = sample.split_at(position.index(sample.len() + 1));
        let tail = tail.get(removed.unwrap_or(inserted.len())..).unwrap_or_default();
        [head, &inserted, tail].concat()
    })
}
