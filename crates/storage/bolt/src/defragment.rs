//! Defragments a database in bounded steps, between which other commits may follow.
//!
//! ```text
//! pack sparse leaves -> shrink -> if many gaps are left: slide pages down over them -> shrink
//!                                                                    -> erase the unused pages
//! ```
//!
//! Packing rewrites neighbouring leaves into fewer pages. Shrinking moves the last pages of the
//! file into gaps (runs of free pages), and truncates the file. Sliding empties one part of the
//! file after the other, from the first gap on, so that small gaps merge into larger ones.
//!
//! Owns:       the position of one defragmentation. It is not stored.
//! Uses:       `pack`, `shrink`, `erase`, `engine` (commits).
//! Never:      changes a row; needs a second file.
//! Invariants: every step is at most one ordinary commit, so a crash loses nothing but the
//!             position. Every stage ends, however much is written meanwhile.
//! Source:     docs/format/bolt.md 9; decision 0056.

use std::ops::Range;

use bytes::Bytes;

use crate::batch::Ops;
use crate::engine::Bolt;
use crate::erase::Eraser;
use crate::error::BoltError;
use crate::merge::Moves;
use crate::pack::Survey;
use crate::page::{BucketRoot, PageId};
use crate::shrink::Region;

/// A packing step may read this many pages even if fewer are free. The file may then grow by about
/// this many pages.
const PACK_PAGES_MIN: u64 = 64;
/// The sliding stage runs only if more than 1/16 of the pages are free. Each of its steps empties
/// at most 1/16 of the file, which limits how much the file grows in the meantime.
const GAPS_ONE_IN: u64 = 16;
/// Up to this many free pages are left alone, because later commits need them anyway.
const GAP_PAGES_MIN: u64 = 32;
/// Other commits may use up the space as fast as shrinking gains it. So shrinking ends after this
/// many steps in which the database has not reached a new lowest size.
const VAIN_STEPS_MAX: u32 = 32;

/// The result of [`Defragmenter::advance`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// Another step may gain more.
    Made,
    /// Nothing can be gained until the readers of older views have finished.
    Blocked,
    /// All stages have finished.
    Done,
    /// The database is as small as it gets, but its unused pages could not be erased. A
    /// copy-on-write file system needs free space even to overwrite a page.
    NoRoomToErase,
}

/// The position of one defragmentation.
#[derive(Debug)]
pub struct Defragmenter {
    step_bytes: u64,
    stage: Stage,
    /// Whether the last packing or sliding step was a commit without changes.
    made_empty_commit: bool,
    /// Whether the stages after packing are left out.
    only_packs: bool,
}

#[derive(Debug)]
enum Stage {
    Pack(Packing),
    Shrink(Shrinking),
    /// The pages that are still to be slid down.
    Slide(Range<PageId>),
    Erase(Eraser),
    Done,
}

#[derive(Debug, Default)]
struct Packing {
    bucket: Bytes,
    /// The key at which to continue; `None` at the end of the bucket.
    next: Option<Bytes>,
    /// Limit for the pages still to be read in this bucket, so that packing ends even if rows are
    /// appended faster than they are read.
    pages_left: u64,
}

#[derive(Debug)]
struct Shrinking {
    /// The number of pages that the next step tries to move.
    pages: usize,
    lowest_high_water: PageId,
    /// Steps since `lowest_high_water` last decreased.
    vain_steps: u32,
    /// Whether the sliding stage is over. It runs at most once, so that the defragmentation ends.
    has_slid: bool,
}

impl Defragmenter {
    /// Begins a defragmentation. Each step rewrites about `step_bytes`, or one larger value.
    #[must_use]
    pub fn new(step_bytes: u64) -> Self {
        let stage = Stage::Pack(Packing::default());
        Self { step_bytes, stage, made_empty_commit: false, only_packs: false }
    }

    /// Like [`Defragmenter::new`], but only reduces the number of pages in use. The file does not
    /// shrink, and grows while an older view exists.
    #[must_use]
    pub fn packing(step_bytes: u64) -> Self {
        Self { only_packs: true, ..Self::new(step_bytes) }
    }

    /// Runs the next step. The rows stay the same, but the caller should replace its view, because
    /// pages that an older view needs cannot be reused.
    ///
    /// # Errors
    /// Like [`Bolt::commit`]. A disk without room for a longer file is not an error: the step then
    /// gains nothing.
    pub fn advance(&mut self, bolt: &mut Bolt) -> Result<Progress, BoltError> {
        bolt.require_usable()?;
        bolt.attempt(|bolt| self.step(bolt))
    }

    fn step(&mut self, bolt: &mut Bolt) -> Result<Progress, BoltError> {
        let pages = (self.step_bytes / bolt.store.page_size as u64).max(1);

        if matches!(self.stage, Stage::Pack(_) | Stage::Slide(_)) {
            // These stages write to the pages that their earlier steps have freed. While a view
            // pins those pages, the file would grow by a copy of the database, so the step waits.
            // A defragmenter that only packs accepts the growth, because writes may be waiting for
            // it to finish.
            bolt.begin()?;
            if !self.only_packs && bolt.space.pinned_pages(&bolt.store.pins()) > pages {
                return Ok(Progress::Blocked);
            }

            // Freed pages also cannot be reused until the older meta page is replaced, so this step
            // may be an empty commit. If other commits keep freeing pages, every step would find
            // that necessary and the stage would never advance. So an empty commit never follows
            // another.
            self.made_empty_commit =
                !self.made_empty_commit && bolt.space.waits_for_commit(bolt.older_txid);
            if self.made_empty_commit {
                return bolt.commit_nothing().map(|()| Progress::Made);
            }
        }

        let next = match &mut self.stage {
            Stage::Pack(packing) => packing.step(bolt, pages)?,
            Stage::Slide(rest) => slide(bolt, rest, pages)?,
            Stage::Shrink(shrinking) => match shrinking.step(bolt)? {
                Progress::Done => Some(shrinking.next_stage(bolt)),
                progress => return Ok(progress),
            },
            Stage::Erase(eraser) => match eraser.step(bolt, pages)? {
                Progress::Done => Some(Stage::Done),
                progress => return Ok(progress),
            },
            Stage::Done => None,
        };

        if let Some(next) = next {
            self.stage = if self.only_packs { Stage::Done } else { next };
        }
        Ok(if matches!(self.stage, Stage::Done) { Progress::Done } else { Progress::Made })
    }
}

impl Packing {
    /// Packs the next leaves. Returns the next stage after the last bucket.
    fn step(&mut self, bolt: &mut Bolt, pages: u64) -> Result<Option<Stage>, BoltError> {
        let Some((root, from)) = self.position(bolt)? else {
            let has_slid = false;
            return Ok(Some(Shrinking::stage(pages, has_slid)));
        };

        // The packed leaves need free pages before the old leaves are released. So a step reads no
        // more pages than are free, or `PACK_PAGES_MIN` if fewer are, to keep the file from growing
        // much.
        let pages_max = pages.min(bolt.space.free().pages().max(PACK_PAGES_MIN));
        let survey = Survey::take(&bolt.store, (root, bolt.meta.high_water), &from, pages_max)?;
        self.pages_left = self.pages_left.saturating_sub(survey.pages);
        self.next = if self.pages_left > 0 { survey.next } else { None };

        if survey.sparse.len() > 0 {
            let moves = Moves { pages: &survey.sparse, packs: true };
            commit_moves(bolt, &[(self.bucket.clone(), Ops::new())], moves)?;
        }
        Ok(None)
    }

    /// Returns where packing continues: the root page of the bucket, and the key, which is taken
    /// out of `next`. Moves on to the next bucket if the current bucket is finished. Returns `None`
    /// after the last bucket.
    fn position(&mut self, bolt: &Bolt) -> Result<Option<(PageId, Bytes)>, BoltError> {
        let view = bolt.view();
        for bucket in view.buckets()? {
            // Buckets come in ascending order. Smaller names are finished, and a greater name is
            // reached only after the current bucket has nothing left.
            if bucket > self.bucket {
                *self = Self { bucket, next: Some(Bytes::new()), pages_left: bolt.meta.high_water };
            } else if bucket < self.bucket {
                continue;
            }

            // An inline bucket has no pages to pack.
            if let Some(from) = self.next.take()
                && let Some(BucketRoot::Tree { root, .. }) = view.bucket(&self.bucket)?
            {
                return Ok(Some((root, from)));
            }
        }
        Ok(None)
    }
}

impl Shrinking {
    fn stage(pages: u64, has_slid: bool) -> Stage {
        let pages = usize::try_from(pages).unwrap_or(usize::MAX);
        Stage::Shrink(Self { pages, lowest_high_water: PageId::MAX, vain_steps: 0, has_slid })
    }

    fn step(&mut self, bolt: &mut Bolt) -> Result<Progress, BoltError> {
        // A view may block the step and be dropped before the step returns. The views are checked
        // first, so that such a step still counts as blocked.
        let had_old_views = bolt.has_old_views();
        let has_gained = bolt.shrink_step(self.pages)? > 0;

        if bolt.meta.high_water < self.lowest_high_water {
            self.lowest_high_water = bolt.meta.high_water;
            self.vain_steps = 0;
        }

        match (has_gained, had_old_views) {
            (false, true) => {
                // The file may grow until the view is dropped, so the lowest size so far is no fair
                // measure for the steps after that.
                self.lowest_high_water = PageId::MAX;
                return Ok(Progress::Blocked);
            }
            // An old view can keep the size from falling, so the step is not counted as vain.
            (true, true) => {}
            (true, false) => self.vain_steps += 1,
            // The remaining free pages may suffice for a smaller move.
            (false, false) => self.pages /= 2,
        }

        let is_done = self.pages == 0 || self.vain_steps >= VAIN_STEPS_MAX;
        Ok(if is_done { Progress::Done } else { Progress::Made })
    }

    /// Chooses between sliding and erasing. Shrinking leaves many gaps if the values at the end of
    /// the file are larger than each gap. Sliding joins these gaps.
    fn next_stage(&self, bolt: &Bolt) -> Stage {
        let free = bolt.space.free();
        let end = bolt.space.high_water;
        let has_gaps = free.pages() > GAP_PAGES_MIN.max(end / GAPS_ONE_IN);
        match free.first() {
            Some(first) if has_gaps && !self.has_slid => Stage::Slide(first..end),
            _ => Stage::Erase(Eraser::new(bolt)),
        }
    }
}

/// Moves the pages in use out of the first part of `rest`. That part then forms one large gap, into
/// which the next step can move its pages. Returns the next stage at the end of the file.
fn slide(
    bolt: &mut Bolt,
    rest: &mut Range<PageId>,
    pages: u64,
) -> Result<Option<Stage>, BoltError> {
    let start = bolt.space.free().skip_free(rest.start);
    if start >= rest.end.min(bolt.space.high_water) {
        let has_slid = true;
        return Ok(Some(Shrinking::stage(pages, has_slid)));
    }

    rest.start = start + pages.min(rest.end.div_ceil(GAPS_ONE_IN));
    let region =
        Region::mark(&bolt.store, bolt.meta.root, bolt.meta.high_water, start..rest.start)?;
    if region.moves().pages.len() > 0 {
        // Moved pages go to the lowest free positions. Without this, they could land in the gaps of
        // the very region that is being emptied.
        bolt.space.withhold(start..rest.start, bolt.next_txid());
        commit_moves(bolt, &region.buckets, region.moves())?;
    }
    Ok(None)
}

/// Rewrites pages, unless the file would have to grow and the disk has no room for that.
fn commit_moves(
    bolt: &mut Bolt,
    buckets: &[(Bytes, Ops)],
    moves: Moves<'_>,
) -> Result<(), BoltError> {
    let before = bolt.space.clone();
    let (root, writes) = bolt.merge_moves(buckets, moves)?;

    match bolt.grow() {
        Err(error) if error.is_disk_full() => {
            // No page was written yet, so restoring the free space cancels the transaction.
            bolt.space = before;
            // The failed attempt to enlarge the file may have taken all remaining disk space.
            // Truncating the file to its old length gives that space back.
            bolt.store.io(bolt.store.file.set_len(bolt.file_bytes))
        }
        grown => grown.and_then(|()| bolt.publish(root, writes)),
    }
}
