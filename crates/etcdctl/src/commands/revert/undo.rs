//! Finds out which keys the revisions of `--undo` have written.
//!
//! Other writers may have changed keys between those revisions. Only reads of earlier states tell
//! who deleted a key, because they work on Go's members too, and need no rights beyond the range.

use std::collections::BTreeMap;

use bytes::Bytes;
use cli::Stop;
use etch_client::etcdserverpb::RangeRequest;
use etch_client::mvccpb::KeyValue;

use super::plan::Pair;
use crate::shared::past::Source;
use crate::shared::writer::{Digest, Revisions};

pub(super) struct Undo<'a> {
    source: &'a Source,
    revisions: &'a Revisions,
    /// For each run, the revision before it and its last one. The interval up to a boundary with an
    /// odd index is a run; the others belong to other writers.
    boundaries: Vec<i64>,
}

impl<'a> Undo<'a> {
    pub(super) fn new(source: &'a Source, revisions: &'a Revisions) -> Self {
        let boundaries = revisions.runs().iter().flat_map(|run| [run.start() - 1, *run.end()]);
        Self { source, revisions, boundaries: boundaries.collect() }
    }

    /// Adds the keys in a range that the first and the last of the revisions have written. Checking
    /// all revisions would read the range again for each.
    pub(super) async fn add_to_digest(
        &self,
        range: &RangeRequest,
        digest: &mut Digest,
    ) -> Result<(), Stop> {
        let first = self.boundaries[0] + 1;
        self.add_keys_of(first, range, digest).await?;
        match self.revisions.last() {
            Some(last) if last > first => self.add_keys_of(last, range, digest).await,
            _ => Ok(()),
        }
    }

    async fn add_keys_of(
        &self,
        revision: i64,
        range: &RangeRequest,
        digest: &mut Digest,
    ) -> Result<(), Stop> {
        let keys_at = |revision| {
            self.source.keys(RangeRequest { revision, keys_only: true, ..range.clone() })
        };

        // A revision has written the earlier keys, without the untouched ones and with the new ones.
        let mut before = keys_at(revision - 1);
        while let Some(page) = before.next().await? {
            page.iter().for_each(|pair| digest.add(&pair.key));
        }
        let mut after = keys_at(revision);
        while let Some(page) = after.next().await? {
            for pair in page {
                if pair.mod_revision < revision {
                    digest.remove(&pair.key);
                } else if pair.create_revision == revision {
                    digest.add(&pair.key);
                }
            }
        }
        Ok(())
    }

    /// Returns for each pair the mod revision that the undone write gave its key, which is 0 after a
    /// delete; `None` if the key was not written. The pairs are sorted, and from one range.
    pub(super) async fn written(&self, pairs: &[Pair]) -> Result<Vec<Option<i64>>, Stop> {
        let mut written = vec![None; pairs.len()];
        let (mut existing, mut newer) = (Vec::new(), Vec::new());
        for (index, pair) in pairs.iter().enumerate() {
            match pair {
                [Some(before), _] => existing.push((index, before)),
                [None, Some(now)] if self.revisions.contains(now.create_revision) => {
                    written[index] = Some(now.create_revision);
                }
                [None, Some(now)] => newer.push((index, now)),
                [None, None] => {}
            }
        }

        // Others may have deleted a key that the command had created, and then created it again.
        if let Some(last) = self.revisions.last().filter(|_| !newer.is_empty()) {
            let state = self.mod_revisions(&newer, last).await?;
            for (index, now) in newer {
                let then = state.get(&now.key).copied();
                written[index] = then.filter(|then| self.revisions.contains(*then));
            }
        }

        // A command writes a key only if it is unchanged, so that write is the key's first change.
        // Bisection finds its interval. Commands write in the order of keys, so each step halves
        // the range to read as well.
        let mut pending = vec![(existing, 0, self.boundaries.len())];
        while let Some((keys, unchanged, changed)) = pending.pop() {
            if keys.is_empty() || changed - unchanged == 1 {
                continue;
            }

            let middle = unchanged.midpoint(changed);
            let state = self.mod_revisions(&keys, self.boundaries[middle]).await?;
            let (mut earlier, mut later) = (Vec::new(), Vec::new());
            for (index, before) in keys {
                let then = state.get(&before.key).copied().unwrap_or(0);
                if then == before.mod_revision {
                    later.push((index, before));
                } else {
                    // The last such step for a key reads the end of its interval.
                    written[index] = (middle % 2 == 1).then_some(then);
                    earlier.push((index, before));
                }
            }
            pending.extend([(earlier, unchanged, middle), (later, middle, changed)]);
        }
        Ok(written)
    }

    /// Reads the range from the first to the last of these keys.
    async fn mod_revisions(
        &self,
        keys: &[(usize, &KeyValue)],
        revision: i64,
    ) -> Result<BTreeMap<Bytes, i64>, Stop> {
        let (first, last) = (keys[0].1, keys[keys.len() - 1].1);
        let mut pages = self.source.keys(RangeRequest {
            key: first.key.clone(),
            range_end: if keys.len() == 1 {
                Bytes::new()
            } else {
                [&last.key[..], &[0]].concat().into()
            },
            revision,
            keys_only: true,
            ..RangeRequest::default()
        });

        let mut state = BTreeMap::new();
        while let Some(page) = pages.next().await? {
            state.extend(page.into_iter().map(|pair| (pair.key, pair.mod_revision)));
        }
        Ok(state)
    }
}
