//! Tries every short sequence of restores, drills, rollbacks and choices. A model knows which history
//! is in production, and whether the archive can know that.

use bytes::Bytes;
use types::{ClusterId, LogIndex};

use super::Archive;
use crate::{History, HistoryId, Label, Labels, Mark, Store as _, choose, rivals, tips};

const EVENTS_MAX: usize = 4;
/// The time between two events, in milliseconds. It exceeds every wait for a silent cluster.
const STEP_MS: u64 = 100_000;
/// Where every snapshot and every old volume ends.
const BACKUP_INDEX: u64 = 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Event {
    /// Production begins another history of its log, as after a gap.
    Continue,
    /// Production is replaced in place by a new cluster from an old snapshot.
    Restore,
    /// The last restore is repeated with the same flags.
    RestoreAgain,
    /// All volumes of production are put back to an old state.
    RollBack,
    /// Production is stopped, and recovered with all its writes at other addresses.
    Move,
    /// A snapshot is restored at other addresses, while production goes on.
    Drill,
    /// The operator chooses production.
    Choose,
}

const EVENTS: [Event; 7] = {
    use Event::*;
    [Continue, Restore, RestoreAgain, RollBack, Move, Drill, Choose]
};

/// A cluster and the history that it writes.
#[derive(Clone, Copy)]
struct Writer {
    history: HistoryId,
    address: u64,
    origin: Option<Label>,
    index: u64,
}

struct Model {
    archive: Archive,
    now_ms: u64,
    production: Writer,
    /// Whether the operator has chosen the log of production.
    is_chosen: bool,
    /// Whether something has happened since the last choice that only the operator can interpret.
    is_open: bool,
}

impl Model {
    fn new() -> Self {
        let history = HistoryId { unix_ms: STEP_MS * 10, cluster: ClusterId(1), random: 1 };
        let production = Writer { history, address: 1, origin: None, index: BACKUP_INDEX };
        let (archive, now_ms) = (Archive::default(), history.unix_ms);
        let mut model = Self { archive, now_ms, production, is_chosen: false, is_open: false };
        model.production = model.begin(production, &[]);
        model.production = model.write(model.production);
        model
    }

    fn fork(&self) -> Self {
        let archive = Archive::default();
        archive.store.objects.lock().clone_from(&self.archive.store.objects.lock());
        Self { archive, ..*self }
    }

    /// Begins a history now, with the labels that a member gives it.
    fn begin(&mut self, writer: Writer, labels: &[Label]) -> Writer {
        self.now_ms += 1_000;
        let history = HistoryId { unix_ms: self.now_ms, ..writer.history };
        let common = [Label::Began(writer.index), Label::Address(writer.address, 0)];
        for label in common.iter().chain(&writer.origin).chain(labels) {
            self.archive.label(&history, *label);
        }
        self.archive.base(&history, writer.index);
        Writer { history, ..writer }
    }

    /// Lets a cluster run for one step.
    fn write(&mut self, writer: Writer) -> Writer {
        let index = writer.index + 5;
        self.now_ms += STEP_MS;
        self.archive.segment(&writer.history, writer.index + 1..=index);

        let mark = Mark { index: LogIndex(index), until_ms: self.now_ms, revision: index };
        self.archive.store.put(&writer.history.mark(&mark), Bytes::new()).unwrap();
        Writer { index, ..writer }
    }

    fn new_cluster(&self, address: u64, origin: Label, index: u64) -> Writer {
        let history = HistoryId { cluster: ClusterId(self.now_ms), ..self.production.history };
        Writer { history, address, origin: Some(origin), index }
    }

    fn apply(&mut self, event: Event) {
        let (old, elsewhere) = (self.production, self.now_ms);
        let snapshot = Label::Restored(old.history.cluster, LogIndex(BACKUP_INDEX));
        let rewound = Writer { index: BACKUP_INDEX, ..old };

        match event {
            Event::Continue => {
                let labels = Labels::of(&*self.archive.store, &old.history).unwrap();
                let mut inherited = Vec::from_iter(labels.last_choice().map(|(_, label)| label));
                inherited.push(Label::Follows(old.history, LogIndex(old.index)));
                self.production = self.begin(old, &inherited);
            }
            Event::RestoreAgain if matches!(old.origin, Some(Label::Restored(..))) => {
                self.production = self.begin(rewound, &[Label::RestoredAgain]);
                self.is_chosen = false;
            }
            Event::Restore | Event::RestoreAgain => {
                let restored = self.new_cluster(old.address, snapshot, BACKUP_INDEX);
                self.production = self.begin(restored, &[]);
                self.is_chosen = false;
            }
            Event::RollBack => {
                self.production = self.begin(rewound, &[]);
                (self.is_chosen, self.is_open) = (false, true);
            }
            Event::Move => {
                let origin = Label::Recovered(old.history.cluster, LogIndex(old.index));
                self.production = self.begin(self.new_cluster(elsewhere, origin, old.index), &[]);
                self.is_open |= self.is_chosen;
                self.is_chosen = false;
            }
            Event::Drill => {
                let drill = self.begin(self.new_cluster(elsewhere, snapshot, BACKUP_INDEX), &[]);
                self.write(drill);
                self.is_open |= !self.is_chosen;
            }
            Event::Choose => {
                let all = History::all(&*self.archive.store).unwrap();
                let chosen = all.iter().find(|it| it.id == old.history).unwrap();
                choose(&*self.archive.store, chosen, &all).unwrap();
                (self.is_chosen, self.is_open) = (true, false);
            }
        }
        self.production = self.write(self.production);
    }

    fn check(&self) -> Result<(), String> {
        let all = History::all(&*self.archive.store).unwrap();
        let candidates = Vec::from_iter(tips(&all).iter().map(|it| it.id));
        let is_decided = candidates == [self.production.history];

        if !candidates.contains(&self.production.history) {
            return Err("production is not a candidate".to_owned());
        }
        if !is_decided && !self.is_open {
            return Err("the archive asks for a needless choice".to_owned());
        }
        if rivals(&*self.archive.store, self.production.history).unwrap().is_empty() != is_decided {
            return Err("the status differs from what a restore would do".to_owned());
        }
        Ok(())
    }
}

#[test]
fn a_restore_takes_production_or_asks_and_a_choice_settles_it() {
    explore(&Model::new(), &[]);
}

/// Applies each event to a copy of `model`, which has been through `events`.
fn explore(model: &Model, events: &[Event]) {
    for event in EVENTS {
        let (mut next, events) = (model.fork(), [events, &[event]].concat());
        next.apply(event);
        assert_eq!(next.check(), Ok(()), "{events:?}");
        if events.len() < EVENTS_MAX {
            explore(&next, &events);
        }
    }
}
