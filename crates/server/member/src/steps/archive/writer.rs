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
//!       a gap in the log, a break in the chain, another writer, or a long failure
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
}

enum State {
    /// Must list the histories.
    Surveying,
    /// Has listed them, and needs a confirmed goal to compare them with the log.
    Choosing(Vec<Candidate>),
    /// Stores the labels, so that no data is ever in a history without them.
    Labelling(Box<Choice>),
    Appending(Box<Open>),
}

/// The history that is being written.
struct Open {
    appender: Appender,
    chain: ChainState,
    /// The lowest index of a usable base. Earlier bases may be encrypted to other keys.
    base_index_min: LogIndex,
    /// How many bases this member had written when the last scan began.
    bases_written: u64,
    /// For a new history: when to check whether another member has begun one at the same time.
    survey_at: Option<Instant>,
    /// Whether missing entries were already rewritten. If entries vanish twice in a row, a new base
    /// is written instead.
    has_refilled: bool,
}

enum ChainState {
    Scanning(Scan),
    Intact {
        chain: Chain,
        check_at: Instant,
    },
    /// The next round writes missing entries again, from the log.
    Refilling,
    /// Waits for the `Bases` step.
    NeedsBase,
}

/// What the round does after a step.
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
        }
    }

    pub(super) fn is_appending(&self) -> bool {
        matches!(self.state, State::Appending(_))
    }

    /// Forgets what the store has. The current round must end.
    pub(super) fn start_over(&mut self) -> Then {
        self.state = State::Surveying;
        Then::NewRound
    }

    /// Takes one step towards a goal. After an error, the step can be retried.
    pub(super) fn write(&mut self, goal: &Goal) -> Result<Then, StoreError> {
        let store = self.options.store.as_ref();
        match &mut self.state {
            // Without a quorum this log may be behind, and its own history would look foreign.
            State::Surveying | State::Choosing(_) if goal.confirmed.is_none() => {
                self.state = State::Surveying;
                return Ok(Then::Rest);
            }
            // The histories must be listed before the goal is confirmed, so that no segment of this
            // cluster is ahead of the goal. The choice therefore needs a new round.
            State::Surveying => {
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
                self.reporter.opened(choice.id, choice.end.index);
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
                    self.chooser.store_addresses(store)?;
                    open.claim_safe(&self.shared, goal);
                    return Ok(Then::Rest);
                }
                // The history would have a gap, so the next survey must not continue it.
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
            ChainState::Scanning(_) | ChainState::Refilling => Some(now),
            ChainState::Intact { check_at, .. } => Some(check_at),
            ChainState::NeedsBase => None,
        }
    }

    /// Runs one step of checking the chain. Call it only between rounds, when no write is in doubt.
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

        match &mut open.chain {
            ChainState::Scanning(scan) => match scan.step(store)? {
                Scanned::Pending => {}
                // The status reports a restorable index only after a round with an intact chain,
                // so the next round starts at once.
                Scanned::Intact(chain) => {
                    self.reporter.intact(chain.base);
                    open.chain = ChainState::Intact { chain, check_at: next_check };
                    return Ok(Then::NewRound);
                }
                Scanned::Broken(why) => {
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

                    // The group has more segments than this member has written.
                    let has_other_writer = group_len > open.appender.group_len;
                    // Without a segment, a survey would not recognise this history.
                    let is_survey_due = group_len > 0 && open.survey_at.is_some_and(|at| at <= now);
                    if has_other_writer || is_survey_due {
                        return Ok(self.start_over());
                    }
                }
                // Part of the chain has vanished. The whole store may have been replaced, so the
                // writer begins again with a survey. The scan after it repairs the break.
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
        let is_new = choice.tail.last.is_none();
        Self {
            appender,
            chain: ChainState::Scanning(scan),
            base_index_min,
            has_refilled: false,
            bases_written,
            survey_at: is_new.then(|| shared.clock.now() + options.pace.poll_interval),
        }
    }

    fn claim_safe(&self, shared: &ArchiveHandles, goal: &Goal) {
        let (ChainState::Intact { .. }, Some(time)) = (&self.chain, goal.confirmed) else { return };
        assert_eq!(self.appender.end.until_ms, time.unix_ms, "an object names the goal's time");
        shared.archiving.note_safe(self.appender.end, time.instant);
    }

    /// Starts to write missing entries again from the log. Unlike a new base, this leaves no gap in
    /// the history. Returns whether that is possible.
    fn refill(&mut self, log: &mut Log, why: &Break) -> bool {
        let Break::Missing(index) = why else { return false };
        // If rewritten entries vanish again, a new base is written instead.
        if self.has_refilled {
            return false;
        }

        // The next segment must link to the entry before the gap, so the log must have that entry.
        let before = LogIndex(index.0 - 1);
        let Some(link) = log.link(before) else { return false };

        self.appender.rewind(before, link);
        self.chain = ChainState::Refilling;
        self.has_refilled = true;
        true
    }

    fn ask_for_base(&mut self, reporter: &mut Reporter, why: Break) {
        self.chain = ChainState::NeedsBase;

        // A missing base is not a break if the history is new, or if its encryption keys were only
        // just recorded.
        let is_first = self.survey_at.is_some() || self.base_index_min > LogIndex(0);
        let is_expected = why == Break::NoBase && is_first && !reporter.has_base();
        if !is_expected {
            reporter.broken(why);
        }
        reporter.request_base();
    }
}
