//! The archive of a run: its settings, the faults of its store, and restores from it at any moment.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use apply::{Machine, Settings, SnapshotBase, Source as _};
use archive::{History, Identities, Plan, Reader, Sealer, Span, Target};
use backend::{BoltEngine, Engine as _};
use datadir::from_archive::{self, Compacted};
use disk::Disk;
use member::shared::history::ViewSource;
use member::{ArchiveOptions, ArchivePace};
use membership::Membership;
use membership::json::conf_state_from_json;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};
use simdisk::SimDisk;
use types::{Bucket, LogIndex, NodeId, Term, with_causes};

use crate::notes::StateNote;
use crate::schedule::Event;
use crate::store::SimStore;
use crate::world::World;
use crate::{Config, Violation};

/// Longest pause between two looks at the archive, in microseconds.
const LOOK_US: u64 = 400_000;

pub(crate) struct Archives {
    store: Arc<SimStore>,
    options: ArchiveOptions,
    /// Whether some members have no archive, like those of Go.
    is_mixed: bool,
    /// How many of a hundred calls fail while the store is not away.
    failing: u32,
    rng: StdRng,
}

impl Archives {
    /// Every second seed has an archive, unless its run is long.
    pub(crate) fn of(config: &Config) -> Option<Self> {
        let mut rng = StdRng::seed_from_u64(config.seed ^ 0xa2c_417e);
        let (store, millis) = (Arc::new(SimStore::new(rng.random())), Duration::from_millis);
        let slowdown = if config.is_long { 6 } else { 1 };
        let pace = ArchivePace {
            pause: millis(rng.random_range(100..300) * slowdown),
            mark_pause: millis(400 * slowdown),
            object_bytes: [2_000, 50_000][rng.random_range(0..2)],
            waiting_bytes: [500, 1 << 20][rng.random_range(0..2)],
            group_segments: 8,
            base_period: millis(rng.random_range(500..5_000) * slowdown),
            base_bytes: 4_000,
        };
        // A clock that is ahead by more than the retention deletes too much.
        let expires = config.faults.clock_ms == 0 && rng.random_bool(0.6);
        let retention = expires.then(|| millis(rng.random_range(500..2_500) * slowdown));
        let (url, sealer) = ("file:///archive".to_owned(), Sealer::default());
        let options =
            ArchiveOptions { url, store: Arc::clone(&store) as _, sealer, retention, pace };
        let (is_mixed, failing) = (rng.random_ratio(1, 4), [0, 5, 30][rng.random_range(0..3)]);
        let is_wanted =
            config.seed.is_multiple_of(2) && config.repeated.is_none() && config.pause_factor == 1;
        is_wanted.then_some(Self { store, options, is_mixed, failing, rng })
    }

    fn reader(&self) -> Reader {
        Reader { store: Arc::clone(&self.store) as _, identities: Identities::default(), ahead: 0 }
    }
}

impl World {
    /// Returns the settings of a member's archive.
    pub(crate) fn archive_of(&self, id: NodeId) -> Option<&ArchiveOptions> {
        self.archives.as_ref().filter(|it| !it.is_mixed || id.0 % 5 < 3).map(|it| &it.options)
    }

    /// Checks the archive, and decides how its store behaves next.
    pub(crate) fn archive_turn(&mut self) -> Result<(), Violation> {
        let Some(archives) = &mut self.archives else { return Ok(()) };
        let was_away = archives.store.set_failing(0) == 100;
        let is_away = archives.rng.random_bool(if was_away { 0.7 } else { 0.05 });
        let (store, failing) =
            (Arc::clone(&archives.store), if is_away { 100 } else { archives.failing });
        let (pause_us, restores) =
            (archives.rng.random_range(1..LOOK_US), archives.rng.random_ratio(1, 8));
        self.judge_archive(restores)?;
        if self.faults_last {
            store.set_failing(failing);
            self.stats.add("fault: store away", u64::from(is_away && !was_away));
            self.schedule.after(pause_us, Event::Archive);
        }
        Ok(())
    }

    /// Whether a member should still bring entries into the archive.
    pub(crate) fn is_archive_behind(&self, membership: &Membership) -> bool {
        let is_written = membership.members.keys().any(|id| self.archive_of(*id).is_some());
        is_written && self.spans().iter().all(|span| span.end.index < self.oracles.archived.last())
    }

    /// Checks the promises of the members and of the names in the archive. The store must work.
    pub(crate) fn judge_archive(&mut self, restores: bool) -> Result<(), Violation> {
        let Some(archives) = &self.archives else { return Ok(()) };
        let (spans, has_true_clocks) = (self.spans(), self.config.faults.clock_ms == 0);
        let reached = spans.iter().map(|span| span.end.index).max().unwrap_or(0);
        for running in self.members.values().filter_map(|member| member.running.as_deref()) {
            let (id, safe) =
                (running.service.shared.local, running.service.shared.archiving.status().safe);
            if safe.index > reached {
                let detail =
                    format!("{id} calls entry {} safe, but the archive has {spans:?}", safe.index);
                return Err(Violation::new("archived entries", detail));
            }
        }
        let retention = archives
            .options
            .retention
            .map_or(u64::MAX, |it| it.as_millis().try_into().unwrap_or(u64::MAX));
        let cutoff_ms = (self.latest_wall_us / 1_000).saturating_sub(retention);
        for span in &spans {
            let bases = archive::bases(archives.store.as_ref(), &span.history).map_err(failed)?;
            self.oracles.archived.check_bases((span.history, &bases), &spans, cutoff_ms)?;
            if has_true_clocks {
                self.oracles.archived.check_mark(span.end)?;
            }
        }
        if restores { self.judge_restore(&spans) } else { Ok(()) }
    }

    /// Restores a random index, revision or time, and compares the result with the state that the
    /// cluster has had there.
    fn judge_restore(&mut self, spans: &[Span]) -> Result<(), Violation> {
        let has_true_clocks = self.config.faults.clock_ms == 0;
        let Some(Archives { rng, .. }) = &mut self.archives else { return Ok(()) };
        let Some(span @ &Span { base, end, .. }) = spans.choose(rng) else { return Ok(()) };
        let target = match rng.random_range(0..4) {
            0 if has_true_clocks && base.unix_ms <= end.until_ms => {
                Target::Time(rng.random_range(base.unix_ms..=end.until_ms))
            }
            1 => Target::Revision(rng.random_range(base.revision..=end.revision)),
            _ => Target::Index(rng.random_range(base.index..=end.index)),
        };
        let (disk, path) = (SimDisk::new(0).disk(), Path::new("/restored"));
        self.restore_from_archive((span, target), disk.as_ref(), path)?;
        let Some(settings) = self.settings.clone() else { return Ok(()) };
        let state = state_of(disk.as_ref(), path, settings)?;
        self.trace
            .line(self.schedule.now_us(), || format!("restored {target:?} of {span:?}: {state:?}"));
        match target {
            Target::Time(unix_ms) => self.oracles.archived.check_cut(unix_ms, state.index)?,
            Target::Index(index) if index == state.index => {}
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

    /// Writes the newest state in the archive as a snapshot file. Returns `false` if it is behind.
    pub(crate) fn restore_end_of_archive(
        &self,
        disk: &dyn Disk,
        path: &Path,
    ) -> Result<bool, Violation> {
        let newest =
            self.spans().into_iter().find(|span| span.end.index >= self.oracles.archived.last());
        let Some(span) = newest else { return Ok(false) };
        self.restore_from_archive((&span, Target::Index(span.end.index)), disk, path).map(|()| true)
    }

    fn restore_from_archive(
        &self,
        (span, target): (&Span, Target),
        disk: &dyn Disk,
        path: &Path,
    ) -> Result<(), Violation> {
        let Some(reader) = self.archives.as_ref().map(Archives::reader) else { return Ok(()) };
        let mut histories = History::all(reader.store.as_ref()).map_err(failed)?;
        histories.retain(|history| history.id == span.history);
        let plan = Plan::new(&reader, &histories, target).map_err(failed)?;
        from_archive::run(disk, (&plan, Compacted::Removed), path, &mut |_, _| {})
            .map(drop)
            .map_err(failed)
    }

    /// Returns what can be restored of the present cluster.
    pub(crate) fn spans(&self) -> Vec<Span> {
        let histories =
            self.archives.iter().flat_map(|it| History::all(it.store.as_ref()).unwrap_or_default());
        histories
            .filter(|history| history.id.cluster == self.admin.cluster_id)
            .flat_map(|history| history.spans())
            .collect()
    }
}

/// Returns the state in a snapshot file, as a member has it that starts there.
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
