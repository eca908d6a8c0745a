//! Finds the prefixes that cover a key.

/// Sorted prefixes, each with the longest other one that covers it.
#[derive(Clone, Debug, Default)]
pub struct Prefixes {
    prefixes: Vec<Vec<u8>>,
    parents: Vec<Option<usize>>,
}

impl Prefixes {
    /// Takes different prefixes in ascending order.
    #[must_use]
    pub fn new(sorted: impl IntoIterator<Item = Vec<u8>>) -> Self {
        let mut all = Self::default();
        for prefix in sorted {
            assert!(
                all.prefixes.last().is_none_or(|last| *last < prefix),
                "the prefixes are sorted"
            );
            let parent = all.covering(&prefix).next();
            all.parents.push(parent);
            all.prefixes.push(prefix);
        }
        all
    }

    /// Returns the positions of the prefixes of `key`, the longest first.
    pub fn covering(&self, key: &[u8]) -> impl Iterator<Item = usize> {
        // Whatever sorts between a prefix and one of its keys has that prefix too. So all prefixes of
        // the key are among the ancestors of its predecessor.
        let predecessor = self.prefixes.partition_point(|prefix| &prefix[..] <= key).checked_sub(1);
        let ancestors = std::iter::successors(predecessor, |&position| self.parents[position]);
        ancestors.skip_while(move |&position| !key.starts_with(&self.prefixes[position]))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_set_of_short_prefixes_agrees_with_a_plain_search() {
        let words = ["a", "aa", "aab", "ab", "aba", "b", "ba", "bab"];
        for set in 0..1_u32 << words.len() {
            let chosen = words.iter().enumerate().filter(|(bit, _)| (set >> bit) & 1 == 1);
            let chosen: Vec<&str> = chosen.map(|(_, word)| *word).collect();
            let prefixes = Prefixes::new(chosen.iter().map(|word| word.as_bytes().to_vec()));

            for key in words.into_iter().chain(["", "aac", "abb", "c"]) {
                let expected = (0..chosen.len()).rev().filter(|&it| key.starts_with(chosen[it]));
                assert!(prefixes.covering(key.as_bytes()).eq(expected), "{key} in {chosen:?}");
            }
        }
    }
}
