//! The keys and values of a load.

use std::cell::{Cell, OnceCell};
use std::rc::Rc;

use bytes::Bytes;
use proto::etcdserverpb::RangeRequest;
use rand::rngs::SmallRng;
use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use crate::numbers::size;

/// The key with index 0. Request templates contain it, and each request changes its last digits.
pub(super) const FIRST: [u8; 64] =
    *b"k064/00000000000000000000000000000000000000000000000000000000000";

/// Returns the key with this index. Keys sort like their indexes.
pub(crate) fn name(mut index: u64) -> [u8; 64] {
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

/// Returns the numbers below `count` in a random order, the same one in each run. Real keys are
/// written in no particular order, so neighbours are far apart in the database.
pub(crate) fn shuffled(count: u64) -> Vec<u64> {
    let mut numbers = Vec::from_iter(0..count);
    numbers.shuffle(&mut SmallRng::seed_from_u64(1));
    numbers
}

/// Selects the key indexes of one sender, the same ones in each run.
pub(super) struct Picker {
    keys: u64,
    rng: SmallRng,
    progress: Rc<Progress>,
}

/// What all senders have used.
#[derive(Default)]
struct Progress {
    used: Cell<u64>,
    /// The order of the sets of [`Picker::unfilled`].
    order: OnceCell<Vec<u64>>,
}

impl Picker {
    /// Returns a picker of indexes below `keys` for each sender.
    pub(super) fn for_senders(keys: u64) -> impl Iterator<Item = Self> {
        let progress = Rc::default();
        let generators = (1..).map(|sender| SmallRng::seed_from_u64(1 ^ (sender << 16)));
        generators.map(move |rng| Self { keys, rng, progress: Rc::clone(&progress) })
    }

    pub(super) fn random(&mut self) -> u64 {
        self.rng.random_range(0..self.keys)
    }

    /// Returns the first key that no sender has used, if any is left.
    pub(super) fn unused(&mut self) -> Option<u64> {
        let index = self.progress.used.replace(self.progress.used.get() + 1);
        (index < self.keys).then_some(index)
    }

    /// Returns a random set of `count` evenly spaced keys that no sender has used, as its first key
    /// and the distance between two keys. The last set may overlap others.
    pub(super) fn unfilled(&mut self, count: u64) -> Option<(u64, u64)> {
        let number = self.unused()?;
        let sets = self.keys / count;
        if let Some(first) = self.progress.order.get_or_init(|| shuffled(sets)).get(size(number)) {
            return Some((*first, sets));
        }

        let has_rest = number == sets && !self.keys.is_multiple_of(count);
        has_rest.then(|| (self.keys - count, 1))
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
    fn senders_fill_all_keys_together_but_draw_different_random_keys() {
        let mut pickers: Vec<_> = Picker::for_senders(2500).take(2).collect();
        let sets = (0..).map_while(|turn: usize| pickers[turn % 2].unfilled(1000));
        let keys = sets.flat_map(|(first, step)| (0..1000).map(move |it| first + it * step));
        assert!(std::collections::BTreeSet::from_iter(keys).into_iter().eq(0..2500));

        let first = |sender| Picker::for_senders(u64::MAX).nth(sender).unwrap().random();
        assert!(first(0) == first(0) && first(0) != first(1));
    }
}
