//! Shortens the database file in rounds, with a commit of new rows between two rounds.

use std::time::Instant;

use backend::{Engine, EngineError, Shrink};
use tokio::sync::oneshot;

/// Number of pages that are moved at once.
const PAGES: usize = 2048;
/// Minimum number of moves in a round. Each commit frees pages, and it takes a few moves until they
/// can be cut off.
const MOVES_MIN: usize = 8;

/// The defragmentation that clients wait for, if any.
#[derive(Default)]
pub(super) struct Defragment {
    /// Clients whose earlier writes are not committed yet.
    arrived: Vec<oneshot::Sender<()>>,
    clients: Vec<oneshot::Sender<()>>,
    /// Number of pages for the next move.
    pages: usize,
    /// Number of moves in the current round; `None` between rounds.
    moves: Option<usize>,
}

impl Defragment {
    pub(super) fn add(&mut self, client: oneshot::Sender<()>) {
        self.arrived.push(client);
    }

    /// Plans a round after the commit that begins now, if clients wait.
    pub(super) fn plan_round(&mut self) {
        self.clients.retain(|client| !client.is_closed());
        if self.clients.is_empty() {
            self.pages = PAGES;
        }
        self.clients.append(&mut self.arrived);
        self.moves = self.is_wanted().then_some(0);
    }

    pub(super) fn is_wanted(&self) -> bool {
        !self.clients.is_empty()
    }

    /// Whether the round continues. It ends when the next commit is due.
    pub(super) fn is_due(&self, now: Instant, commit_at: Instant) -> bool {
        self.moves.is_some_and(|moves| moves < MOVES_MIN || now < commit_at)
    }

    /// Moves some pages. Returns the waiting clients when the file cannot get shorter.
    pub(super) fn move_pages(
        &mut self,
        engine: &mut dyn Engine,
    ) -> Result<Vec<oneshot::Sender<()>>, EngineError> {
        match engine.shrink_step(self.pages)? {
            Shrink::Progress => self.moves = self.moves.map(|moves| moves + 1),
            Shrink::Blocked => self.moves = None,
            // The remaining free pages may suffice for a smaller move.
            Shrink::Done if self.pages > 1 => self.pages /= 2,
            Shrink::Done => {
                self.moves = None;
                return Ok(std::mem::take(&mut self.clients));
            }
        }
        Ok(Vec::new())
    }
}
