//! The step that writes applied entries to the archive.
//!
//! It works in rounds. A round notes the time, has a quorum confirm that this member has all that
//! was acknowledged by then, and writes the entries up to there. The last object names that time.
//!
//! Never:      delays another step, or keeps a file of the log from being purged. If entries are
//!             gone before the store has them, a new history begins.
//! Source:     docs/decisions/0069-archive.md.

mod turn;
mod writer;

use std::sync::Arc;
use std::task::Poll;
use std::time::Instant;

use archive::StoreError;
use consensus::Input;
use planted::Bug;
use types::EtcdError;

use super::asker::{Asked, Asker};
use super::{Fault, Next, Step};
use crate::host::Host;
use crate::message::Message;
use crate::options::archive::ArchiveOptions;
use crate::shared::archiving::Work;
use crate::steps::handles::ArchiveHandles;
use turn::Turn;
use writer::{Goal, Progress, Writer};

/// Writes segments and marks while it is this member's turn.
pub struct Archive {
    shared: ArchiveHandles,
    options: ArchiveOptions,
    asker: Asker,
    turn: Turn,
    writer: Writer,
    is_writer: bool,
    round: Round,
    /// When the last round began; `None` if the next is due at once.
    began: Option<Instant>,
    /// When the work continues after a failure, or while the log lacks applied entries.
    retry_at: Instant,
}

enum Round {
    Over,
    /// Waits for a quorum, and has the time at which it was asked.
    Confirming(Asked<Result<(), EtcdError>>, u64),
    Writing(Goal),
}

impl Archive {
    pub(super) fn new(
        shared: &ArchiveHandles,
        options: &ArchiveOptions,
        host: &Arc<dyn Host>,
    ) -> Self {
        Self {
            shared: shared.clone(),
            options: options.clone(),
            asker: Asker::new(Arc::clone(host), || Message::Archive),
            turn: Turn::default(),
            writer: Writer::new(shared, options),
            is_writer: false,
            round: Round::Over,
            began: None,
            retry_at: shared.clock.now(),
        }
    }

    /// Returns when the next round begins.
    fn round_due(&self, now: Instant) -> Instant {
        let pace = &self.options.pace;
        let waiting = self.shared.archiving.waiting_bytes();
        match self.began {
            Some(_) if waiting >= pace.object_bytes && self.writer.has_history() => now,
            Some(began) if waiting > 0 || !self.writer.is_confirmed() => began + pace.pause,
            Some(began) => began + pace.mark_pause,
            None => now,
        }
    }

    fn begin_round(&mut self, now: Instant, host: &dyn Host) {
        let unix_ms = self.shared.clock.unix_ms();
        self.began = Some(now);
        let is_up_to_date = self.shared.raft.sole_member.is_up_to_date(self.shared.state.applied());
        self.round = if is_up_to_date || Bug::UnconfirmedMark.is_on() {
            Round::Writing(self.writer.goal(Some(unix_ms)))
        } else {
            let (sender, asked) = self.asker.channel();
            let read = self.shared.waiters.read(vec![sender]);
            host.send(Input::ReadIndex(read.into_iter().collect()).into());
            Round::Confirming(asked, unix_ms)
        };
    }

    /// Makes one step of the current round.
    fn advance(&mut self, now: Instant, host: &dyn Host) -> Result<Next, StoreError> {
        match &mut self.round {
            Round::Over => match self.round_due(now) {
                due if now < due => return Ok(Next::At(due)),
                _ => self.begin_round(now, host),
            },
            Round::Confirming(asked, unix_ms) => {
                // Without a quorum, what is applied is still worth saving.
                let deadline = self.began.unwrap_or(now) + self.options.pace.pause / 2;
                let is_confirmed = match asked.poll() {
                    Poll::Pending if now < deadline => return Ok(Next::At(deadline)),
                    answer => answer == Poll::Ready(Some(Ok(()))),
                };
                self.round = Round::Writing(self.writer.goal(is_confirmed.then_some(*unix_ms)));
            }
            Round::Writing(goal) => match self.writer.write(goal, host)? {
                Progress::More => {}
                Progress::Done => self.round = Round::Over,
                Progress::Again => (self.round, self.began) = (Round::Over, None),
            },
        }
        Ok(Next::Again)
    }
}

impl Step for Archive {
    type Message = ();

    fn receive(&mut self, (): ()) {}

    fn run(&mut self, host: &dyn Host) -> Result<Next, Fault> {
        let (now, pace) = (self.shared.clock.now(), self.options.pace);
        let (is_writer, look_at) = self.turn.decide(&self.shared, &self.asker, &pace);
        if std::mem::replace(&mut self.is_writer, is_writer) != is_writer {
            self.shared.archiving.set_writer(is_writer);
            self.writer.close();
            (self.round, self.began, self.retry_at) = (Round::Over, None, now);
            host.send(Message::Bases);
        }
        if !is_writer {
            return Ok(Next::At(look_at));
        }
        self.writer.note_applied();
        let next = if now < self.retry_at {
            Next::At(self.retry_at)
        } else {
            self.advance(now, host).unwrap_or_else(|error| {
                self.shared.archiving.report(Work::Entries, Some(error));
                self.retry_at = self.shared.clock.now() + pace.pause;
                Next::At(self.retry_at)
            })
        };
        Ok(if let Next::At(at) = next { Next::At(at.min(look_at)) } else { next })
    }

    /// Saves the last entries, unless the store has just failed.
    fn finish(&mut self, host: &dyn Host) -> Result<(), Fault> {
        if self.writer.has_history() && self.retry_at <= self.shared.clock.now() {
            let goal = self.writer.goal(None);
            while self.writer.write(&goal, host) == Ok(Progress::More) {}
        }
        Ok(())
    }
}
