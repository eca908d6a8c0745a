//! Random election timeouts from a seed.
//!
//! Owns:       the sequence of election timeouts.
//! Uses:       nothing.
//! Never:      uses randomness from the system. raft-rs does so whenever it resets its timer, and
//!             the driver replaces each of these values.
//! Invariants: the same seed, member and number of calls give the same timeout.
//! Source:     raft thesis 3.4 and 9.3, internals/raft-library.md 2 (deterministic).

use types::NodeId;

/// The step by which SplitMix64 advances its state: 2^64 divided by the golden ratio.
const SPLITMIX_INCREMENT: u64 = 0x9e37_79b9_7f4a_7c15;

/// The election timeouts of one member.
pub(crate) struct Jitter {
    state: u64,
    election_ticks: usize,
}

impl Jitter {
    /// Starts the sequence of election timeouts of the member `id`.
    pub(crate) fn new(id: NodeId, seed: u64, election_ticks: usize) -> Self {
        Self { state: mix(seed ^ mix(id.0)), election_ticks }
    }

    /// Returns the next timeout, in `election_ticks..2 * election_ticks`.
    pub(crate) fn draw(&mut self) -> usize {
        self.state = self.state.wrapping_add(SPLITMIX_INCREMENT);
        let spread = self.election_ticks as u64;
        // `spread` is never 0, because `Node::new` has validated the options before the first draw.
        let extra = mix(self.state) % spread.max(1);
        self.election_ticks + usize::try_from(extra).unwrap_or(0)
    }
}

/// Mixes the bits of a number (the finaliser of SplitMix64).
pub(crate) fn mix(value: u64) -> u64 {
    let value = (value ^ (value >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let value = (value ^ (value >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    value ^ (value >> 31)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn random_election_timeouts_stay_in_range_and_are_reproducible_by_seed() {
        let draws = |id, seed| {
            let mut jitter = Jitter::new(NodeId(id), seed, 10);
            (0..100).map(|_| jitter.draw()).collect::<Vec<_>>()
        };
        assert!(draws(1, 1).iter().all(|ticks| (10..20).contains(ticks)));
        assert_eq!(draws(1, 1), draws(1, 1));
        assert_ne!(draws(1, 1), draws(2, 1));
        assert_ne!(draws(1, 1), draws(1, 2));
        for ticks in 10..20 {
            assert!(draws(3, 3).contains(&ticks), "{ticks} never occurs");
        }
    }
}
