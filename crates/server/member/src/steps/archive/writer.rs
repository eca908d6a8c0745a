//! The states of the member that writes the archive.
//!
//! The chain is what a restore needs: a base, which is a copy of the database, and all segments of
//! entries after it. A round brings the archive up to a goal, and is confirmed if a quorum has
//! vouched that the goal covers every acknowledged write.
//!
//! ```text
//! Surveying --> Choosing --> Labelling --> Appending
//!     ^                                        |
//!     '----------------------------------------'
//!       a gap in the log, a break in the chain, another writer, a new rival, or a long failure
//!
//! The chain, while appending:  NeedsBase <--> Scanning <--> Intact   (a new base starts a scan)
//!                              Refilling <-----'
//! ```
//!
//! Invariants: the status reports an index as safe, which means restorable, only after a confirmed
//!             round with an intact chain.

use std::sync::Arc;
use std::time::Instant;

use archive::{Break, Chain, Scan, Scanned, StoreError};
use bytes::Bytes;
use types::LogIndex;

use super::appender::{Appended, Appender};
use super::choice::{Candidate, Choice, Chooser};
use super::log::{Goal, Log};
use super::reporter::Reporter;
use crate::host::Host;
use crate::options::archive::ArchiveOptions;
use crate::steps::handles::ArchiveHandles;

pub(super) struct Writer {
    shared: ArchiveHandles,
    options: ArchiveOptions,
    pub(super) log: Log,
    pub(super) chooser: Chooser,
    pub(super) reporter: Reporter,
    state: State,
    /// How many surveys had been requested when the writer last listed the histories.
    surveys_requested: u64,
}

enum State {
    /// The writer must first list the histories in the store.
    Surveying,
    /// The histories are listed. To compare them with its log, the writer needs a [`Goal`] that a
    /// quorum has confirmed after the listing.
    Choosing(Vec<Candidate>),
    /// The writer has chosen a history, and stores its labels: empty objects whose names state
    /// facts such as the encryption keys. The labels are stored first, so that a history never has
    /// data without them.
    Labelling(Box<Choice>),
    Appending(Box<Open>),
}

/// The history that is being written.
struct Open {
    appender: Appender,
    chain: ChainState,
    /// Bases (copies of the database) before this index are not used, because they may be encrypted
    /// to other keys than the current ones.
    base_index_min: LogIndex,
    /// How many bases this member had written when it last began to scan the store for a usable
    /// base and the entries after it. If it has written more since, it scans again.
    bases_written: u64,
    /// Whether the history had no segment when the writer chose it.
    is_new: bool,
    /// Until this time, a history without a segment gets no base.
    segment_awaited_until: Instant,
    /// Whether entries that had vanished from the store were already uploaded a second time. If a
    /// later scan finds entries missing, a new base is written instead. The flag stays set until
    /// the writer lists the histories again.
    has_refilled: bool,
}

enum ChainState {
    Scanning(Scan),
    Intact {
        chain: Chain,
        check_at: Instant,
    },
    /// Entries have vanished from the store. The next round uploads them again from the log.
    Refilling,
    /// The newest entry cannot be restored until the `Bases` step has uploaded a new base.
    NeedsBase,
}

/// Tells the caller how to go on with its *round*, the pass that archives the entries applied so
/// far.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Then {
    Continue,
    /// The round is over.
    Rest,
    /// The round is over, and the next one is due at once.
    NewRound,
}

impl Writer {
    pub(super) fn new(
        shared: &ArchiveHandles,
        options: &ArchiveOptions,
        host: &Arc<dyn Host>,
    ) -> Self {
        Self {
            shared: shared.clone(),
            options: options.clone(),
            log: Log::new(shared, options.pace),
            chooser: Chooser::new(shared, options),
            reporter: Reporter::new(Arc::clone(&shared.archiving), Arc::clone(host)),
            state: State::Surveying,
            surveys_requested: 0,
        }
    }

    pub(super) fn is_appending(&self) -> bool {
        matches!(self.state, State::Appending(_))
    }

    /// Whether the writer appends to a history that has no segment yet.
    pub(super) fn lacks_segment(&self) -> bool {
        matches!(&self.state, State::Appending(open) if open.appender.group_len == 0)
    }

    /// Discards what the writer knows about the store, so that it lists the histories again. The
    /// caller must end the current round.
    pub(super) fn start_over(&mut self) -> Then {
        self.state = State::Surveying;
        Then::NewRound
    }

    /// Takes one step towards a goal. After an error, the step can be retried.
    pub(super) fn write(&mut self, goal: &Goal) -> Result<Then, StoreError> {
        let store = self.options.store.as_ref();
        match &mut self.state {
            // Without a quorum, this member's log may lag behind the archive. The cluster's own
            // history would then seem to come from another log, so the choice must wait.
            State::Surveying | State::Choosing(_) if goal.confirmed.is_none() => {
                self.state = State::Surveying;
                return Ok(Then::Rest);
            }
            // The choice assumes that this member has applied every entry that its cluster had
            // archived at the time of the listing. Only a linearizable read after the listing
            // guarantees this. Each round begins with such a read, so start a new round.
            State::Surveying => {
                self.surveys_requested = self.shared.archiving.surveys().requested;
                self.state = State::Choosing(self.chooser.survey(store)?);
                return Ok(Then::NewRound);
            }
            State::Choosing(candidates) => {
                self.state =
                    State::Labelling(self.chooser.choose(candidates, &mut self.log, goal)?.into());
            }
            State::Labelling(choice) => {
                // A label leaves the list only once it is stored, so a retry continues here.
                while let Some(label) = choice.new_labels.last() {
                    let stored = store.put(&choice.id.label(label), Bytes::new());
                    stored.inspect_err(|_| self.reporter.cannot_open(choice.continued()))?;
                    choice.new_labels.pop();
                }

                self.chooser.remember(choice.id);
                self.chooser.own = Some((choice.id, choice.labels.clone()));
                self.reporter.opened(choice.id, choice.end.index, self.surveys_requested);
                let open =
                    Open::new(&self.shared, &self.options, choice, self.reporter.bases_written);
                self.state = State::Appending(open.into());
            }
            State::Appending(open) => match open.appender.step(&mut self.log, goal)? {
                Appended::Nothing => {}
                Appended::Segment { entry_bytes } => {
                    self.reporter.appended(open.appender.end.index, entry_bytes);
                }
                Appended::Fully => {
                    // The next writer recognises a history only by its last segment. If the history
                    // had just a mark, a restore would take it for another cluster's. So the first
                    // mark waits for a segment, as the first base does in `check_due`.
                    let is_scanning = matches!(open.chain, ChainState::Scanning(_));
                    if open.appender.group_len > 0 || !is_scanning {
                        open.appender.store_mark(goal)?;
                    }
                    self.chooser.store_addresses(store)?;
                    open.claim_safe(&self.shared, goal);
                    return Ok(Then::Rest);
                }
                // The next entry cannot be read from the log, so continuing this history would
                // leave a gap. `lost_index` keeps the writer from choosing the history again.
                Appended::Lost(index) => {
                    self.chooser.lost_index = index;
                    return Ok(self.start_over());
                }
            },
        }
        Ok(Then::Continue)
    }

    /// Returns when [`Self::check`] has work.
    pub(super) fn check_due(&self, now: Instant) -> Option<Instant> {
        let State::Appending(open) = &self.state else { return None };
        match open.chain {
            _ if open.bases_written < self.reporter.bases_written => Some(now),
            // Only a segment tells the next writer that this history has its log. With a base alone,
            // the history would compete with that writer's for good. A new cluster has no request
            // to put into a segment yet, but its members are about to publish themselves.
            ChainState::Scanning(_) if self.lacks_segment() => Some(open.segment_awaited_until),
            ChainState::Scanning(_) | ChainState::Refilling => Some(now),
            ChainState::Intact { .. } if open.is_survey_due(&self.shared) => Some(now),
            ChainState::Intact { check_at, .. } => Some(check_at),
            ChainState::NeedsBase => None,
        }
    }

    /// Runs one step of checking that the store has the *chain*: a copy of the database (a *base*)
    /// and all entries after it. Call it only between rounds, when no failed upload awaits its
    /// retry.
    pub(super) fn check(&mut self) -> Result<Then, StoreError> {
        let State::Appending(open) = &mut self.state else { unreachable!("no check is due") };
        let store = self.options.store.as_ref();
        let now = self.shared.clock.now();
        let next_check = now + self.options.pace.idle_interval();
        let end = (open.appender.end.index, open.appender.group);
        let bases_written = self.reporter.bases_written;

        // A new base or rewritten entries change the chain, so it is scanned again.
        if open.bases_written < bases_written || matches!(open.chain, ChainState::Refilling) {
            open.bases_written = bases_written;
            open.chain =
                ChainState::Scanning(Scan::new(open.appender.history, open.base_index_min, end));
        }

        let is_survey_due = open.is_survey_due(&self.shared);
        match &mut open.chain {
            ChainState::Scanning(scan) => match scan.step(store)? {
                Scanned::Pending => {}
                // The status reports an index as restorable only at the end of a round, and only if
                // the chain is known to be intact by then. Start the next round at once, so that
                // the report is not delayed.
                Scanned::Intact(chain) => {
                    self.reporter.intact(chain.base);
                    open.chain = ChainState::Intact { chain, check_at: next_check };
                    return Ok(Then::NewRound);
                }
                Scanned::Broken(why) => {
                    // If `refill` returns true, it has moved the appender back to the gap, so the
                    // next round uploads the missing entries.
                    if open.refill(&mut self.log, &why) {
                        self.reporter.broken(why);
                        return Ok(Then::NewRound);
                    }
                    open.ask_for_base(&mut self.reporter, why);
                }
            },
            ChainState::Intact { chain, check_at } => match chain.check(store, end)? {
                Ok(group_len) => {
                    *check_at = next_check;

                    // If the current directory of segments has more segments than this member knows
                    // of, another member is writing to the same history.
                    let has_other_writer = group_len > open.appender.group_len;
                    if has_other_writer || is_survey_due {
                        return Ok(self.start_over());
                    }
                }
                // The base or some entries have vanished from the store. The whole store may have
                // been replaced, so the writer lists the histories and chooses again. It then scans
                // the chosen history, and repairs what is missing.
                Err(why) => {
                    self.reporter.broken(why);
                    return Ok(self.start_over());
                }
            },
            ChainState::NeedsBase | ChainState::Refilling => unreachable!("no check is due"),
        }
        Ok(Then::Rest)
    }
}

impl Open {
    fn new(
        shared: &ArchiveHandles,
        options: &ArchiveOptions,
        choice: &Choice,
        bases_written: u64,
    ) -> Self {
        assert!(choice.new_labels.is_empty(), "labels are stored first");
        let (_, base_index_min) = choice.labels.keys().expect("each choice names its keys");

        let appender = Appender::new(&shared.archiving, options, choice);
        let scan = Scan::new(choice.id, base_index_min, (choice.end.index, appender.group));
        Self {
            appender,
            chain: ChainState::Scanning(scan),
            base_index_min,
            has_refilled: false,
            bases_written,
            is_new: choice.tail.last.is_none(),
            segment_awaited_until: shared.clock.now() + options.pace.backoff,
        }
    }

    /// Whether a history has appeared that competes with this one, and may have the same log.
    fn is_survey_due(&self, shared: &ArchiveHandles) -> bool {
        // When the writer lists the histories again, it recognises its own history by the last
        // segment. So the listing must wait until there is a segment.
        self.appender.group_len > 0 && shared.archiving.surveys().is_due()
    }

    fn claim_safe(&self, shared: &ArchiveHandles, goal: &Goal) {
        // No index is reported as safe while the chain is being scanned or repaired, or if no
        // quorum has confirmed the goal.
        let (ChainState::Intact { .. }, Some(time)) = (&self.chain, goal.confirmed) else { return };
        assert_eq!(self.appender.end.until_ms, time.unix_ms, "an object names the goal's time");
        shared.archiving.note_safe(self.appender.end, time.instant);
    }

    /// If entries have vanished from the store, tries to upload them again from the log. A new base
    /// would also make the newest state restorable, but not the states within the gap. Returns
    /// whether the upload is possible and has been scheduled.
    fn refill(&mut self, log: &mut Log, why: &Break) -> bool {
        // The other kind of break is the lack of a base, which entries from the log cannot repair.
        let Break::Missing(index) = why else { return false };
        // If rewritten entries vanish again, a new base is written instead.
        if self.has_refilled {
            return false;
        }

        // Each segment contains the hash of the entry that precedes it. So the log must still have
        // the entry before the gap.
        let before = LogIndex(index.0 - 1);
        let Some(link) = log.link(before) else { return false };

        self.appender.rewind(before, link);
        self.chain = ChainState::Refilling;
        self.has_refilled = true;
        true
    }

    fn ask_for_base(&mut self, reporter: &mut Reporter, why: Break) {
        self.chain = ChainState::NeedsBase;

        // Two kinds of history are expected to have no usable base at first: a new history, and an
        // encrypted history from etch 0.3, whose old bases have unknown keys. For them, the lack of
        // a base is not reported as a failure.
        let is_first = self.is_new || self.base_index_min > LogIndex(0);
        let is_expected = why == Break::NoBase && is_first && !reporter.has_base();
        if !is_expected {
            reporter.broken(why);
        }
        reporter.request_base();
    }
}
