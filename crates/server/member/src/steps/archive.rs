//! The step that writes applied entries to the archive.
//!
//! It works in rounds. A round notes the current time, and makes a linearizable read, after which
//! this member has applied every write that was acknowledged before that time. The round then
//! stores the applied entries, and records that the archive is complete up to that time. Between
//! rounds, the step checks that the store still has everything that a restore needs.
//!
//! A history is an unbroken stretch of one log in the store. It consists of bases (copies of the
//! database), segments of entries, and marks (the time up to which it is known to be complete).
//!
//! Never:      delays another step, or keeps a file of the log from being purged. If entries are
//!             gone before the store has them, a new history begins.
//! Source:     docs/decisions/0069-archive.md.

mod appender;
mod bookmark;
mod choice;
mod clocks;
mod log;
mod reporter;
mod role;
mod writer;

use std::sync::Arc;
use std::task::Poll;
use std::time::{Duration, Instant};

use archive::StoreError;
use consensus::Input;
use types::EtcdError;

use super::asker::{Asked, Asker};
use super::{FatalError, Next, Step};
use crate::host::Host;
use crate::message::{Message, ToArchive};
use crate::options::archive::{ArchiveOptions, ArchivePace};
use crate::shared::archiving::Work;
use crate::steps::handles::ArchiveHandles;
use log::{Goal, Log, Timestamp};
use role::Role;
use writer::{Then, Writer};

/// Uploads applied entries to the archive, and records up to which time the archive is complete.
/// Normally only one member of a cluster, the *writer*, does this; on the others the step only
/// checks whether it must take over.
pub struct Archive {
    shared: ArchiveHandles,
    pace: ArchivePace,
    asker: Asker,
    role: Role,
    writer: Writer,
    round: Round,
    /// While requests to the store keep failing: the time of the first failure, and when to retry.
    failure: Option<(Instant, Instant)>,
}

enum Round {
    /// The next round begins at once.
    Due,
    /// Waiting for the round's linearizable read, which needs a quorum. The timestamp is when the
    /// read was requested.
    Confirming(Asked<Result<(), EtcdError>>, Timestamp),
    Writing {
        goal: Goal,
        began: Instant,
    },
    /// The round has saved its entries, and the next round has not begun. `has_checked` tells
    /// whether the writer has meanwhile checked for missing objects in the store.
    Over {
        began: Instant,
        had_quorum: bool,
        has_checked: bool,
    },
}

impl Archive {
    pub(super) fn new(
        shared: &ArchiveHandles,
        options: &ArchiveOptions,
        host: &Arc<dyn Host>,
    ) -> Self {
        Self {
            shared: shared.clone(),
            pace: options.pace,
            asker: Asker::new(Arc::clone(host), || Message::Archive(ToArchive::Wake)),
            role: Role::default(),
            writer: Writer::new(shared, options, host),
            round: Round::Due,
            failure: None,
        }
    }

    /// Does one piece of work. During a [`Round`], it works on saving the applied entries. Between
    /// rounds, it checks that the store still has the objects that a restore needs.
    fn advance(&mut self, now: Instant, host: &dyn Host) -> Result<Next, StoreError> {
        match self.round {
            Round::Due => self.begin_round(now, host),
            Round::Confirming(ref mut asked, time) => {
                // If the cluster has lost its quorum, the linearizable read cannot complete. The
                // entries applied so far are still worth saving, so after a timeout the round
                // continues without the read.
                let quorum_timeout = self.pace.backoff / 2;
                let deadline = time.instant + quorum_timeout;
                let has_quorum = match asked.poll() {
                    Poll::Pending if now < deadline => return Ok(Next::At(deadline)),
                    // The timeout has passed, or the read has ended. A read that has failed, for
                    // example because too many reads are waiting, counts like a lost quorum.
                    response => response == Poll::Ready(Some(Ok(()))),
                };
                self.set_goal(time, has_quorum);
            }
            Round::Writing { ref goal, began } => match self.writer.write(goal)? {
                Then::Continue => {}
                Then::Rest => {
                    self.round = Round::Over {
                        began,
                        had_quorum: goal.confirmed.is_some(),
                        has_checked: false,
                    }
                }
                Then::NewRound => self.round = Round::Due,
            },
            Round::Over { began, had_quorum, has_checked } => {
                let round_due = began + self.interval(had_quorum);
                let check_due = self.writer.check_due(now);

                // Under load, the next round is due as soon as the previous round ends, so the
                // writer would never get to check the store for missing objects. To prevent this,
                // one step of the check may run after each round, even if the next round is already
                // due.
                let may_check = now < round_due || !has_checked;
                if may_check && check_due.is_some_and(|due| due <= now) {
                    self.round = Round::Over { began, had_quorum, has_checked: true };
                    if self.writer.check()? == Then::NewRound {
                        self.round = Round::Due;
                    }
                } else if round_due <= now {
                    self.round = Round::Due;
                } else {
                    return Ok(Next::At(check_due.map_or(round_due, |due| due.min(round_due))));
                }
            }
        }

        Ok(Next::Again)
    }

    /// Returns the time from the start of one round to that of the next.
    fn interval(&self, had_quorum: bool) -> Duration {
        let queue = &self.shared.archiving.queue;
        // The first base of a history waits for its first segment.
        let is_awaited = self.writer.lacks_segment() && queue.is_urgent();
        if is_awaited || (queue.fills_an_object() && self.writer.is_appending()) {
            Duration::ZERO
        } else if !had_quorum {
            self.pace.backoff
        } else if queue.is_urgent() {
            self.pace.interval
        } else {
            self.pace.idle_interval()
        }
    }

    fn begin_round(&mut self, now: Instant, host: &dyn Host) {
        let time = Timestamp { unix_ms: self.shared.clock.unix_ms(), instant: now };

        // The only member of a cluster needs no quorum: nobody else can have acknowledged a write.
        let is_up_to_date = self.shared.raft.sole_member.is_up_to_date(self.shared.state.applied());
        if is_up_to_date {
            let has_quorum = true;
            return self.set_goal(time, has_quorum);
        }

        // A linearizable read completes once this member has applied everything that was
        // acknowledged before `time`.
        let (sender, asked) = self.asker.channel();
        let read = self.shared.waiters.read(vec![sender]);
        host.send(Input::ReadIndex(read.into_iter().collect()).into());
        self.round = Round::Confirming(asked, time);
    }

    fn set_goal(&mut self, time: Timestamp, has_quorum: bool) {
        self.shared.archiving.queue.begin_round();
        let goal = self.writer.log.goal(has_quorum.then_some(time));
        self.round = Round::Writing { goal, began: time.instant };
    }

    fn start_over(&mut self) {
        self.writer.start_over();
        self.round = Round::Due;
        self.failure = None;
    }

    fn work(&mut self, host: &dyn Host) -> Next {
        let now = self.shared.clock.now();
        self.writer.log.clocks.poll(&self.shared, &self.asker, &self.pace);
        self.writer.log.note_applied();

        match self.failure {
            Some((_, retry_at)) if now < retry_at => return Next::At(retry_at),
            // While this member's requests were failing, another member may have taken over and
            // written to the store. So after a long outage, list the store again.
            Some((since, _)) if since + self.pace.poll_interval <= now => self.start_over(),
            // Nothing has failed, or the outage is still short and the retry is due.
            _ => {}
        }

        // This clears `failure`. If the attempt fails again, the start of the outage is kept.
        let since = self.failure.take().map_or(now, |(since, _)| since);
        self.advance(now, host).unwrap_or_else(|error| {
            self.shared.archiving.report(Work::Entries, Some(error));
            let retry_at = self.shared.clock.now() + self.pace.backoff;
            self.failure = Some((since, retry_at));
            Next::At(retry_at)
        })
    }
}

impl Step for Archive {
    type Message = ToArchive;

    fn receive(&mut self, message: ToArchive) {
        match message {
            ToArchive::Wake => {}
            ToArchive::BaseWritten => self.writer.reporter.base_written(),
        }
    }

    fn run(&mut self, host: &dyn Host) -> Result<Next, FatalError> {
        let was_writer = self.role.is_writer;
        let decide_at = self.role.decide(&self.shared, &self.asker, &self.pace);

        // Record which history (archived stretch of the log) the current writer appends to. If this
        // member takes over later, it then knows that this history belongs to its own log.
        if let Some(history) = self.role.seen_history.take() {
            self.writer.chooser.remember(history);
        }

        // This member has just become the writer, or stopped being the writer. Other members write
        // to the store while this member does not, so discard what this member knew about the
        // store.
        if self.role.is_writer != was_writer {
            self.writer.reporter.set_writer(self.role.is_writer);
            self.writer.log = Log::new(&self.shared, self.pace);
            self.start_over();
        }
        if !self.role.is_writer {
            return Ok(Next::At(decide_at));
        }

        let next = self.work(host);
        Ok(if let Next::At(at) = next { Next::At(at.min(decide_at)) } else { next })
    }

    /// At shutdown, uploads the applied entries that are not archived yet, unless the latest
    /// request to the store has failed.
    fn finish(&mut self, _: &dyn Host) -> Result<(), FatalError> {
        if self.writer.is_appending() && self.failure.is_none() {
            let goal = self.writer.log.goal(None);
            // An error ends the loop like a reached goal does, so that a failing store is not
            // retried during the shutdown.
            while self.writer.write(&goal) == Ok(Then::Continue) {}
        }
        Ok(())
    }
}
