//! The keys and values of a load.

use std::cell::Cell;
use std::rc::Rc;

use bytes::Bytes;
use proto::etcdserverpb::RangeRequest;
use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};

use crate::numbers::size;

/// The key with index 0. Request templates contain it, and each request changes its last digits.
pub(super) const FIRST: [u8; 64] =
    *b"k064/00000000000000000000000000000000000000000000000000000000000";

/// Returns the key with this index. Keys sort like their indexes.
pub(super) fn name(mut index: u64) -> [u8; 64] {
    let mut name = FIRST;
    for digit in name.iter_mut().rev() {
        if index == 0 {
            break;
        }
        *digit = b"0123456789"[size(index % 10)];
        index /= 10;
    }
    name
}

/// Returns a range request for all keys.
pub(super) fn all() -> RangeRequest {
    RangeRequest { key: "k064/".into(), range_end: "k0640".into(), ..RangeRequest::default() }
}

/// Returns the value for all puts, which needs no escaping in a form.
pub(super) fn value(bytes: u64) -> Bytes {
    let letters = b"abcdefghijklmnopqrstuvwxyz0123456789".iter().copied().cycle();
    letters.step_by(7).take(size(bytes)).collect()
}

/// Selects the key indexes of one sender, the same ones in each run.
pub(super) struct Picker {
    keys: u64,
    rng: SmallRng,
    /// All senders share it.
    first_unused: Rc<Cell<u64>>,
}

impl Picker {
    /// Returns a picker of indexes below `keys` for each sender.
    pub(super) fn for_senders(keys: u64) -> impl Iterator<Item = Self> {
        let first_unused = Rc::default();
        let generators = (1..).map(|sender| SmallRng::seed_from_u64(1 ^ (sender << 16)));
        generators.map(move |rng| Self { keys, rng, first_unused: Rc::clone(&first_unused) })
    }

    pub(super) fn random(&mut self) -> u64 {
        self.rng.random_range(0..self.keys)
    }

    /// Returns the first of `count` consecutive keys that no sender has used, if any is left. The
    /// last block may overlap the previous one.
    pub(super) fn unused(&mut self, count: u64) -> Option<u64> {
        let first = self.first_unused.replace(self.first_unused.get() + count);
        (first < self.keys).then(|| first.min(self.keys - count))
    }

    /// Returns true with the probability `share`.
    pub(super) fn chance(&mut self, share: f64) -> bool {
        self.rng.random::<f64>() < share
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn senders_share_one_sequential_key_counter_but_draw_different_random_keys() {
        let mut pickers: Vec<_> = Picker::for_senders(2500).take(2).collect();
        let blocks = [0, 1, 0, 1].map(|sender| pickers[sender].unused(1000));
        assert_eq!(blocks, [Some(0), Some(1000), Some(1500), None]);
        let first = |sender| Picker::for_senders(u64::MAX).nth(sender).unwrap().random();
        assert!(first(0) == first(0) && first(0) != first(1));
    }
}
