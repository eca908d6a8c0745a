//! Restores from the archive at random moments. Each restore must be exact, or fail for a valid
//! reason.

use std::path::Path;

use apply::{Machine, Settings, SnapshotBase, Source as _};
use archive::{Error, History, Plan, Reader, RestorableRange, Target};
use backend::{BoltEngine, Engine as _};
use datadir::from_archive::{self, Compacted, Options};
use disk::Disk;
use member::shared::history::ViewSource;
use membership::json::conf_state_from_json;
use rand::RngExt;
use rand::seq::IndexedRandom;
use simdisk::SimDisk;
use types::{Bucket, LogIndex, Term, with_causes};

use super::Archives;
use crate::Violation;
use crate::notes::StateNote;
use crate::world::World;

const PATH: &str = "/restored";

impl World {
    /// Restores a random index, revision or time, and compares the result with the state that the
    /// cluster has had there.
    pub(super) fn check_restore(&mut self, histories: &[History]) -> Result<(), Violation> {
        let has_true_clocks = self.config.faults.clock_ms == 0;
        let Some(archives) = &mut self.archives else { return Ok(()) };
        let Some(history) = histories.choose(&mut archives.rng) else { return Ok(()) };
        // Whatever keys the members have had, a single one opens a whole history.
        let reader = archives.reader_of(history);
        let Archives { rng, is_lossy, .. } = archives;
        let Some(&RestorableRange { base, end, .. }) = history.spans().choose(rng) else {
            return Ok(());
        };
        let index = rng.random_range(base.index.0..=end.index.0);
        let target = match rng.random_range(0..5) {
            0 | 1 if !has_true_clocks => Target::Time(self.oracles.archived.true_time(index)),
            0 if base.unix_ms <= end.until_ms => {
                Target::Time(rng.random_range(base.unix_ms..=end.until_ms))
            }
            2 => Target::Revision(rng.random_range(base.revision..=end.revision)),
            3 => return self.check_drill(&reader, history),
            _ => Target::Index(LogIndex(index)),
        };
        let mut plan = match Plan::new(&reader, std::slice::from_ref(history), target) {
            Err(Error::NotCovered | Error::UnclearTime(..))
                if matches!(target, Target::Time(_)) && (!has_true_clocks || *is_lossy) =>
            {
                self.stats.add("restores to a time rejected", 1);
                return Ok(());
            }
            plan => plan.map_err(failed)?,
        };
        let (disk, path) = (SimDisk::new(0).disk(), Path::new(PATH));
        restore(disk.as_ref(), &mut plan, path)?;
        let Some(settings) = self.settings.clone() else { return Ok(()) };
        let state = state_of(disk.as_ref(), path, settings)?;
        self.trace.line(self.schedule.now_us(), || {
            format!("restored {target:?} of {:?}: {state:?}", plan.span)
        });
        match target {
            Target::Time(unix_ms) if has_true_clocks => {
                self.oracles.archived.check_cut(unix_ms, state.index)?
            }
            Target::Time(unix_ms) => {
                self.stats.add("restores to a time despite wrong clocks", 1);
                self.oracles.archived.check_cut_by_stamps(unix_ms, &plan)?;
            }
            Target::Index(index) if index.0 == state.index => {}
            Target::Revision(revision) if revision == state.revision.cast_unsigned() => {}
            _ => {
                return Err(Violation::new(
                    "restored state",
                    format!("{target:?} has led to {state:?}"),
                ));
            }
        }
        self.stats.add("restores from the archive", 1);
        self.oracles.restored_from_archive(state)
    }

    /// Checks that `verify --restore` raises no false alarm.
    fn check_drill(&mut self, reader: &Reader, history: &History) -> Result<(), Violation> {
        let mut plan =
            Plan::new(reader, std::slice::from_ref(history), Target::End).map_err(failed)?;
        let Some((index, recorded)) = plan.digest().map_err(failed)? else { return Ok(()) };
        plan.last = index;
        plan.choose_base(|_| false);
        let (disk, path) = (SimDisk::new(0).disk(), Path::new(PATH));
        restore(disk.as_ref(), &mut plan, path)?;
        self.stats.add("restore drills", 1);
        if from_archive::digest(disk.as_ref(), path).map_err(failed)? == recorded {
            return Ok(());
        }
        Err(Violation::new(
            "restored state",
            format!("entry {index} has another digest from {:?}", plan.start()),
        ))
    }

    /// Writes the newest archived state as a snapshot file. Returns `false` if the archive lags.
    pub(crate) fn restore_end_of_archive(
        &self,
        disk: &dyn Disk,
        path: &Path,
    ) -> Result<bool, Violation> {
        let is_current = |span: &RestorableRange| span.end.index.0 >= self.oracles.archived.last();
        let newest = self.histories().into_iter().find(|it| it.spans().iter().any(is_current));
        let Some((archives, history)) = self.archives.as_ref().zip(newest) else {
            return Ok(false);
        };
        let reader = archives.reader_of(&history);
        let mut plan =
            Plan::new(&reader, std::slice::from_ref(&history), Target::End).map_err(failed)?;
        restore(disk, &mut plan, path).map(|()| true)
    }
}

fn restore(disk: &dyn Disk, plan: &mut Plan<'_>, path: &Path) -> Result<(), Violation> {
    let options = Options { compacted: Compacted::Removed, revision_seen: 0 };
    from_archive::run(disk, plan, options, path, &mut |_| {}).map(drop).map_err(failed)
}

/// Returns the state that a member would have after starting from a snapshot file.
fn state_of(disk: &dyn Disk, path: &Path, settings: Settings) -> Result<StateNote, Violation> {
    let view = BoltEngine::open(disk, path, true).map_err(failed)?.view();
    let source = ViewSource { view: view.as_ref(), threads: 1 };
    let meta =
        |key: &[u8]| source.get(Bucket::Meta, key).map(Option::unwrap_or_default).map_err(failed);
    let number =
        |key| meta(key).map(|row| row.first_chunk().map_or(0, |it| u64::from_be_bytes(*it)));
    let base = SnapshotBase {
        index: LogIndex(number(b"consistent_index")?),
        term: Term(number(b"term")?),
        conf_state: conf_state_from_json(&meta(b"confState")?).map_err(failed)?,
        v2: None,
    };
    let state = StateNote::of(&Machine::restore(&source, settings, base).map_err(failed)?.0);
    assert!(state.hash.is_some(), "a restored state is complete");
    Ok(state)
}

fn failed(error: impl std::error::Error) -> Violation {
    Violation::new("restored state", with_causes(&error))
}
