//! Tests that equal configurations give equal traces.

use sim::{Config, Shape, run};

#[test]
fn the_same_seed_gives_the_same_trace() {
    for seed in 0..8 {
        let config = Config::new(seed, Shape::Any);
        let first = run(&config).unwrap();
        assert_eq!(first, run(&config).unwrap(), "seed {seed}");
        let verbose = run(&Config { verbose: true, ..config }).unwrap();
        assert_eq!(first.trace, verbose.trace, "seed {seed}");
        assert!(!verbose.lines.is_empty());
    }
}

#[test]
fn different_seeds_give_different_traces() {
    let trace = |seed| run(&Config::new(seed, Shape::Three)).unwrap().trace;
    assert_ne!(trace(1), trace(2));
}
