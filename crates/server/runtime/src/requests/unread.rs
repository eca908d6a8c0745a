//! Completes the response to a write, after the write was applied.
//!
//! Invariants: no error of this module tells a client that its write had no effect.
//! Source:     docs/decisions/0050-values-beyond-the-memory-budget.md.

use apply::Response;
use mvcc::{CursorStep, OpReply, UnreadReply};
use shares::{Grant, Resource};
use types::{EtcdError, limits};

use crate::handle::Handle;
use crate::requests::proposals::ProposeReply;
use crate::requests::reads::{SHORT_READ_PAIRS, memory_of_operation, step_to_end};
use crate::requests::response_budget::BudgetError;
use crate::requests::rows::{blocking_rows, read_without_blocking, settle};

impl Handle {
    /// Reads the pairs that a response lacks, if any. `grant` is the memory that the client has
    /// reserved for it. Also returns the memory that the complete response holds.
    ///
    /// # Errors
    /// `WriteResponseTooLarge` if the response cannot fit into the member's memory. `Timeout`, which
    /// leaves the outcome of the write open, if it cannot be read for another reason.
    pub async fn complete(
        &self,
        done: ProposeReply,
        grant: Option<Grant>,
    ) -> Result<(ProposeReply, Option<Grant>), EtcdError> {
        let ProposeReply { response: Response::Unread(unread), revision, term, open } = done else {
            return Ok((done, grant));
        };

        let (reply, grant) = match self.complete_at_once(&unread).await {
            Ok(reply) => (reply, grant),
            Err(threads) => self.complete_on_thread(threads, *unread, grant).await?,
        };

        // Until here, `open` has protected the rows of the response from compaction.
        drop(open);
        Ok((ProposeReply { response: reply.into(), revision, term, open: None }, grant))
    }

    /// Completes a short reply without waiting, or returns the threads that must read it.
    async fn complete_at_once(&self, unread: &UnreadReply) -> Result<OpReply, Resource> {
        let published = self.inner().shared.state.read_async().await;
        let mut unread = unread.clone();
        let step = unread.step(published.machine.store(), limits::RANGE_CHUNK_KEYS);
        if step != Ok(CursorStep::Done) || unread.pending() > SHORT_READ_PAIRS {
            return Err(Resource::LongReads);
        }

        let reply = read_without_blocking(self.inner(), &published, |rows, memory| {
            unread.into_reply(rows, memory)
        });
        reply.ok_or(Resource::ShortReads)
    }

    async fn complete_on_thread(
        &self,
        threads: Resource,
        unread: UnreadReply,
        grant: Option<Grant>,
    ) -> Result<(OpReply, Option<Grant>), EtcdError> {
        let read = self.read_within_budget(threads, grant, move |inner, wanted, budget| {
            // An attempt that runs out of memory is repeated, so each attempt copies `unread`.
            let mut unread = unread.clone();
            step_to_end(&inner.shared, wanted, budget, |store, keys| {
                Ok((unread.step(store, keys)?, unread.scan_bytes()))
            })?;

            let reply = settle(inner, unread.into_reply(&blocking_rows(inner), budget))?;
            budget.finish(memory_of_operation(&reply))?;
            Ok(reply)
        });

        // The write is applied, so an error such as `too many requests` would mislead the client.
        read.await.map_err(|reason| match reason {
            BudgetError::TooLarge | BudgetError::Failed(EtcdError::ResponseTooLarge) => {
                EtcdError::WriteResponseTooLarge
            }
            BudgetError::Failed(_) => EtcdError::Timeout,
        })
    }
}
