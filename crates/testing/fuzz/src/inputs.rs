//! Generates the inputs of one target.

use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};

use crate::Target;
use crate::mutate::{Syntax, mutate, pick};

/// Accepted inputs that are kept for further mutation. One more replaces a random one.
const KEPT_MAX: usize = 256;
/// How much longer than the longest valid input a kept input may be. Long inputs slow the run down.
const KEPT_GROWTH_MAX_BYTES: usize = 64;

/// An endless, repeatable sequence of inputs.
pub struct Inputs {
    syntax: Syntax,
    rng: SmallRng,
    valid: Vec<Vec<u8>>,
    kept: Vec<Vec<u8>>,
    kept_max_bytes: usize,
    current: Vec<u8>,
}

impl Inputs {
    /// Starts the sequence that belongs to `seed`.
    #[must_use]
    pub fn new(target: &Target, seed: u64) -> Self {
        let valid = (target.valid)();
        Self {
            syntax: target.syntax,
            rng: SmallRng::seed_from_u64(seed),
            kept: valid.iter().cycle().take(KEPT_MAX).cloned().collect(),
            kept_max_bytes: valid.iter().map(Vec::len).max().unwrap_or(0) + KEPT_GROWTH_MAX_BYTES,
            valid,
            current: Vec::new(),
        }
    }

    /// Returns the next input: a valid or kept one, changed by a few mutations.
    pub fn generate(&mut self) -> &[u8] {
        let rng = &mut self.rng;
        let parents = if rng.random_ratio(1, 3) { &self.valid } else { &self.kept };
        let parent = pick(rng, parents);
        self.current.clone_from(parent);
        while self.current == *parent {
            for _ in 0..*pick(rng, &[1, 1, 1, 1, 2, 2, 4]) {
                let donor = pick(rng, &self.valid);
                mutate(rng, self.syntax, &mut self.current, donor);
            }
        }
        &self.current
    }

    /// Keeps the last input, so that the mutations that a decoder accepts add up.
    pub fn keep(&mut self) {
        if self.current.len() <= self.kept_max_bytes {
            self.kept[self.rng.random_range(0..KEPT_MAX)].clone_from(&self.current);
        }
    }
}
