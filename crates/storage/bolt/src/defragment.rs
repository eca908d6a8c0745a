//! Defragments a database in bounded steps, between which other commits may follow.
//!
//! ```text
//! pack sparse leaves -> shrink -> if many gaps are left: slide pages down over them -> shrink
//!                                                                    -> erase the unused pages
//! ```
//!
//! Packing rewrites neighbouring leaves into fewer pages. Shrinking moves the last pages of the
//! file into gaps (runs of free pages), and truncates the file. Sliding moves the pages out of one
//! part of the file after the other, from the first gap on, so that small gaps merge into larger
//! gaps.
//!
//! Owns:       how far one defragmentation has got. That is kept only in memory.
//! Uses:       `pack`, `shrink`, `erase`, `engine` (commits).
//! Never:      changes a row; needs a second file.
//! Invariants: every step is at most one ordinary commit, so after a crash the data is intact and
//!             only the defragmentation must start again. Every stage ends, however much is
//!             written meanwhile.
//! Source:     docs/format/bolt.md 9.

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

/// A step that packs sparse leaves into fewer pages normally reads no more pages than are free. So
/// that it makes progress in a full file, it may read this many even if fewer are free. The file
/// may then grow by roughly this many pages.
const PACK_PAGES_MIN: u64 = 64;
/// The stage that joins small gaps of free pages ([`slide`]) runs only if more than 1/16 of the
/// pages are free. Each of its steps empties at most 1/16 of the file, which limits how much the
/// file grows in the meantime.
const GAPS_ONE_IN: u64 = 16;
/// [`slide`] does not run if at most this many pages are free, because later commits need those
/// pages anyway.
const GAP_PAGES_MIN: u64 = 32;
/// Other commits may use up the space as fast as shrinking gains it. So shrinking ends after this
/// many steps in which the database has not reached a new lowest size.
const VAIN_STEPS_MAX: u32 = 32;

/// The result of [`Defragmenter::advance`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// The defragmentation is not finished, and the next step can run at once.
    Made,
    /// The defragmentation cannot continue until views of earlier commits are dropped, because
    /// those views still need pages that it has to reuse or remove.
    Blocked,
    /// All stages have finished.
    Done,
    /// The database is as small as it gets, but its unused pages could not be erased. A
    /// copy-on-write file system needs free space even to overwrite a page.
    NoRoomToErase,
}

/// The progress of one defragmentation, which runs in steps so that other commits can run in
/// between.
#[derive(Debug)]
pub struct Defragmenter {
    step_bytes: u64,
    stage: Stage,
    /// Whether the most recent step of [`Stage::Pack`] or [`Stage::Slide`] was a commit without
    /// changes. Two such commits in a row are not allowed.
    made_empty_commit: bool,
    /// Whether the defragmentation ends once sparse leaves are packed into fewer pages, without
    /// shrinking the file.
    only_packs: bool,
}

#[derive(Debug)]
enum Stage {
    Pack(Packing),
    Shrink(Shrinking),
    /// Joins small gaps of free pages by moving the pages in use towards the start of the file. The
    /// range is the part of the file that is still to be processed.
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
    /// The number of steps that have done work since the database last reached a new lowest size
    /// (`lowest_high_water`, in pages).
    vain_steps: u32,
    /// Whether [`Stage::Slide`] has already run. It runs at most once, so that the defragmentation
    /// ends.
    has_slid: bool,
}

impl Defragmenter {
    /// Begins a defragmentation. Each step rewrites roughly `step_bytes` bytes, or a single row if
    /// that row is larger.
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
            // These stages write to the pages that their earlier steps have freed. While a view of
            // an earlier commit still needs those pages, they cannot be reused, and the file would
            // grow by a copy of the database. So the step waits if views hold more freed pages than
            // one step rewrites. With `only_packs`, the growth is accepted, because writes may be
            // waiting for the packing to finish.
            bolt.begin()?;
            if !self.only_packs && bolt.space.pinned_pages(&bolt.store.pins()) > pages {
                return Ok(Progress::Blocked);
            }

            // Freed pages also cannot be reused while the older of the two meta pages refers to
            // them. A commit without changes overwrites that meta page, so this step makes such a
            // commit instead of moving pages. But if other commits keep freeing pages, every step
            // would be an empty commit, and the stage would never advance. So two steps in a row
            // are never both empty commits.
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
    /// Rewrites the next sparse leaves into fewer pages. Returns the next stage once all buckets
    /// are finished, and `None` until then.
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

            // `next` is `None` if the bucket is finished. An inline bucket has no pages to pack,
            // and `take` marks it as finished too.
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
        // A view of an earlier commit may keep the step from gaining anything, and be dropped
        // before the step returns. Old views are looked for before the step, so that the step is
        // still reported as `Blocked` in that case.
        let had_old_views = bolt.has_old_views();
        let has_gained = bolt.shrink_step(self.pages)? > 0;

        if bolt.meta.high_water < self.lowest_high_water {
            self.lowest_high_water = bolt.meta.high_water;
            self.vain_steps = 0;
        }

        match (has_gained, had_old_views) {
            (false, true) => {
                // The file may grow until the view is dropped. Later steps would then need long to
                // get back to the lowest size so far, and would all count towards `VAIN_STEPS_MAX`.
                // So the lowest size is forgotten.
                self.lowest_high_water = PageId::MAX;
                return Ok(Progress::Blocked);
            }
            // An old view can keep the size from falling, so the step does not count towards
            // `VAIN_STEPS_MAX`.
            (true, true) => {}
            (true, false) => self.vain_steps += 1,
            // Nothing could be moved. The free pages may still suffice to move fewer pages at once.
            (false, false) => self.pages /= 2,
        }

        let is_done = self.pages == 0 || self.vain_steps >= VAIN_STEPS_MAX;
        Ok(if is_done { Progress::Done } else { Progress::Made })
    }

    /// Chooses the stage that follows shrinking. If the values at the end of the file are larger
    /// than each gap of free pages, shrinking cannot move them, and many gaps remain. [`slide`]
    /// then joins the gaps. Otherwise only the erasing of unused pages is left.
    fn next_stage(&self, bolt: &Bolt) -> Stage {
        let free = bolt.space.free();
        let end = bolt.space.high_water;
        let has_gaps = free.pages() > GAP_PAGES_MIN.max(end / GAPS_ONE_IN);
        match free.first() {
            Some(first) if has_gaps && !self.has_slid => Stage::Slide(first..end),
            // There are no free pages, or too few to be worth joining, or `slide` has already run.
            _ => Stage::Erase(Eraser::new(bolt)),
        }
    }
}

/// Joins small gaps of free pages. `rest` is the part of the file that is still to be processed,
/// and each call empties the first part of `rest` by moving its used pages elsewhere. The emptied
/// pages form one large gap, into which the next call can move its pages. Returns the next stage
/// once the end of the file is reached.
fn slide(
    bolt: &mut Bolt,
    rest: &mut Range<PageId>,
    pages: u64,
) -> Result<Option<Stage>, BoltError> {
    let start = bolt.space.free().skip_free(rest.start);

    // `rest.end` is the end of the database when the stage began. Free pages may have been removed
    // from that end since then.
    if start >= rest.end.min(bolt.space.high_water) {
        let has_slid = true;
        return Ok(Some(Shrinking::stage(pages, has_slid)));
    }

    rest.start = start + pages.min(rest.end.div_ceil(GAPS_ONE_IN));
    let region =
        Region::mark(&bolt.store, bolt.meta.root, bolt.meta.high_water, start..rest.start)?;
    if region.moves().pages.len() > 0 {
        // Moved pages go to the lowest free positions, which could be in the very region that is
        // being emptied. So the free pages of the region are made unavailable for this commit.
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
            // No page was written yet, so the transaction is cancelled just by undoing its
            // allocations.
            bolt.space = before;
            // The failed attempt to enlarge the file may have taken all remaining disk space.
            // Truncating the file to its old length gives that space back.
            bolt.store.io(bolt.store.file.set_len(bolt.file_bytes))
        }
        grown => grown.and_then(|()| bolt.publish(root, writes)),
    }
}
