//! Compares the earlier state of a range with the current one.
//!
//! Never:      keeps more than a page and a chunk of each state in memory. Steps go to a temporary file.

use std::cmp::Ordering;
use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read as _, Seek as _, Write as _};

use bytes::Bytes;
use cli::Stop;
use etch_client::mvccpb::KeyValue;
use offline::Scratch;
use prost::Message as _;

use super::undo::Undo;
use crate::shared::past::Keys;
use crate::shared::writer::{Leases, Step};

/// Keys are compared in chunks, which end at one of these limits.
const CHUNK_KEYS: usize = 4096;
const CHUNK_BYTES: usize = 16 << 20;

/// The earlier and the current state of a key.
pub(super) type Pair = [Option<KeyValue>; 2];

/// Why a step is shown but not applied.
#[derive(Clone, Copy)]
pub(super) enum Skip {
    /// Without its lease, the key would live forever.
    LeaseGone,
    /// The key is in active use by this lease's holder, for example as a lock.
    Leased(i64),
    /// Somebody has changed the key after the write that is being undone.
    Changed,
}

/// Decides which of the differing keys are written.
pub(super) struct Rules<'a> {
    pub(super) leases: Leases,
    pub(super) includes_leased: bool,
    pub(super) undo: Option<Undo<'a>>,
}

/// The steps, in the order of their keys.
pub(super) struct Plan {
    file: BufReader<File>,
    left: u64,
    /// The number of keys with [`Skip::Changed`].
    pub(super) changed: u64,
    /// The number of keys that are skipped for a lease, although they are or were permanent.
    pub(super) unrestored: u64,
}

/// Receives each step, its key's current value, and whether it is skipped.
type Visit<'a> = &'a mut dyn FnMut(&Step, Option<&[u8]>, Option<Skip>) -> Result<(), Stop>;

impl Plan {
    /// Builds the plan. Each item of `ranges` holds one range's keys as `[earlier, current]`.
    pub(super) async fn make(
        ranges: impl Iterator<Item = [Keys<'_>; 2]>,
        mut rules: Rules<'_>,
        visit: Visit<'_>,
    ) -> Result<Self, Stop> {
        let unusable = |error: io::Error| Scratch::failure(&error);
        let file = File::create_new(Scratch::new()?.path("plan")).map_err(unusable)?;
        let (mut file, mut left) = (BufWriter::new(file), 0);
        let (mut changed, mut unrestored) = (0, 0);

        for keys in ranges {
            let mut cursors = keys.map(|keys| Cursor { keys, page: VecDeque::new() });
            while let Some(pairs) = Cursor::next_differences(&mut cursors).await? {
                for ([before, now], is_changed) in rules.select(pairs).await? {
                    let is_permanent = before.iter().chain(&now).any(|pair| pair.lease == 0);
                    let Some((step, skip)) = rules.step(before, now.as_ref()).await? else {
                        continue;
                    };
                    let skip = if is_changed { Some(Skip::Changed) } else { skip };
                    visit(&step, now.as_ref().map(|pair| &pair.value[..]), skip)?;

                    match skip {
                        Some(Skip::Changed) => changed += 1,
                        // Locks and registrations come and go, so they are no part of the job.
                        Some(_) => unrestored += u64::from(is_permanent),
                        None => {
                            let bytes = step.encode_to_vec();
                            file.write_all(&bytes.len().to_le_bytes())
                                .and_then(|()| file.write_all(&bytes))
                                .map_err(unusable)?;
                            left += 1;
                        }
                    }
                }
            }
        }

        let mut file = file.into_inner().map_err(|error| unusable(error.into_error()))?;
        file.rewind().map_err(unusable)?;
        Ok(Self { file: BufReader::new(file), left, changed, unrestored })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.left == 0
    }

    /// Returns the number of remaining steps.
    pub(super) fn left(&self) -> u64 {
        self.left
    }

    /// Removes and returns the next step.
    pub(super) fn take(&mut self) -> Result<Option<Step>, Stop> {
        let Some(left) = self.left.checked_sub(1) else { return Ok(None) };
        let mut read = || {
            let mut length = 0_usize.to_le_bytes();
            self.file.read_exact(&mut length)?;
            let mut bytes = vec![0; usize::from_le_bytes(length)];
            self.file.read_exact(&mut bytes)?;
            Ok(Step::decode(Bytes::from(bytes))?)
        };
        let step = read().map_err(|error: io::Error| Scratch::failure(&error))?;
        self.left = left;
        Ok(Some(step))
    }
}

impl Rules<'_> {
    /// Returns the pairs to revert, each with whether its key has changed after the undone write.
    async fn select(&self, pairs: Vec<Pair>) -> Result<Vec<(Pair, bool)>, Stop> {
        let Some(undo) = &self.undo else {
            return Ok(pairs.into_iter().map(|pair| (pair, false)).collect());
        };

        let written = undo.written(&pairs).await?;
        let selected = pairs.into_iter().zip(written).filter_map(|(pair, written)| {
            let is_changed = written? != pair[1].as_ref().map_or(0, |now| now.mod_revision);
            Some((pair, is_changed))
        });
        Ok(selected.collect())
    }

    async fn step(
        &mut self,
        before: Option<KeyValue>,
        now: Option<&KeyValue>,
    ) -> Result<Option<(Step, Option<Skip>)>, Stop> {
        let seen = now.map_or(0, |now| now.mod_revision);
        let mut leases = now.into_iter().chain(&before).map(|pair| pair.lease);
        let leased = leases.find(|lease| *lease != 0 && !self.includes_leased).map(Skip::Leased);
        let Some(KeyValue { key, value, lease, .. }) = before else {
            return Ok(
                now.map(|now| (Step { key: now.key.clone(), seen, ..Step::default() }, leased))
            );
        };
        let same = now.filter(|now| now.value == value);
        let is_gone = self.leases.is_gone(lease).await?;
        // A client that has written the same value with a new lease has restored the key itself.
        if is_gone && same.is_some() {
            return Ok(None);
        }
        let skip = is_gone.then_some(Skip::LeaseGone).or(leased);
        Ok(Some((Step { key, value: Some(value), lease, seen }, skip)))
    }
}

struct Cursor<'a> {
    keys: Keys<'a>,
    page: VecDeque<KeyValue>,
}

impl Cursor<'_> {
    /// Returns the keys of the next chunk whose values or leases differ; `None` after the last one.
    async fn next_differences(cursors: &mut [Self; 2]) -> Result<Option<Vec<Pair>>, Stop> {
        let (mut pairs, mut count, mut bytes) = (Vec::new(), 0, 0);
        while count < CHUNK_KEYS
            && bytes < CHUNK_BYTES
            && let Some(pair) = Self::next_pair(cursors).await?
        {
            // Equal keys count too, because a key in the chunk keeps its whole page in memory.
            count += 1;
            bytes += pair.iter().flatten().map(|it| it.key.len() + it.value.len()).sum::<usize>();

            let [before, now] =
                pair.each_ref().map(|it| it.as_ref().map(|it| (&it.value, it.lease)));
            if before != now {
                pairs.push(pair);
            }
        }
        Ok((count > 0).then_some(pairs))
    }

    /// Takes the lowest key from each cursor that has it.
    async fn next_pair([old, present]: &mut [Self; 2]) -> Result<Option<Pair>, Stop> {
        let order = match (old.key().await?, present.key().await?) {
            (None, None) => return Ok(None),
            (Some(_), None) => Ordering::Less,
            (None, Some(_)) => Ordering::Greater,
            (Some(old), Some(present)) => old.cmp(present),
        };
        let before = order.is_le().then(|| old.page.pop_front()).flatten();
        let now = order.is_ge().then(|| present.page.pop_front()).flatten();
        Ok(Some([before, now]))
    }

    /// Returns the next key without consuming it.
    async fn key(&mut self) -> Result<Option<&Bytes>, Stop> {
        while self.page.is_empty()
            && let Some(page) = self.keys.next().await?
        {
            self.page = page.into();
        }
        Ok(self.page.front().map(|pair| &pair.key))
    }
}
