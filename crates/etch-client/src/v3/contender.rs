//! Enters and leaves a queue for a session that outlives the call.
//!
//! The session keeps its lease alive, so a key that a cancelled or failed call leaves behind would
//! block the queue for good. A task therefore makes each attempt, and deletes the key unless a
//! caller has claimed the turn.
//!
//! Invariants: attempts on one key run one after another, each with its cleanup. No caller gets an
//!             entry for which a delete has been sent. Retries end with the session.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::{oneshot, watch};
use tokio::task::AbortHandle;
use tokio::time::{sleep, timeout};

use super::etcdserverpb::ResponseHeader;
use super::queue::{BACKOFF, Queue, QueueEntry, Turn};
use super::{Code, Error, Session};

/// How long an attempt outlives its last caller, so that a `select!` loop can resume it.
const RESUME_TIME: Duration = Duration::from_millis(100);
/// Timeout for one background delete, which is then sent again.
const DELETE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a write with an unknown outcome may still arrive: about as long as TCP retransmits.
const LATE_WRITE_TIME: Duration = Duration::from_secs(15 * 60);

/// The state of each key that a session holds or works on.
pub(super) type Contenders = Arc<Mutex<BTreeMap<Bytes, State>>>;

/// The result of an attempt. Its receivers are the waiting callers.
type Outcome = watch::Sender<Finished>;
type Finished = Option<Result<(QueueEntry, ResponseHeader), Error>>;

#[derive(Default)]
pub(super) struct State {
    /// The number of [`Contender`]s for this key.
    users: usize,
    /// The create revision of the entry that a caller has claimed and not released.
    held: Option<i64>,
    /// The create revision of the newest entry that a caller has released.
    released: i64,
    /// The attempt that a call with the same value resumes.
    resumable: Option<Resumable>,
    /// Whether a call has arrived since [`Contender::unattended`] last checked.
    is_resumed: bool,
    /// Locked by the task that may create or clean up the key.
    writer: Arc<tokio::sync::Mutex<()>>,
    /// The task of [`Contender::start_sweeper`].
    sweeper: Option<AbortHandle>,
}

struct Resumable {
    /// The value of a campaign; `None` for a lock.
    value: Option<Bytes>,
    outcome: Outcome,
}

/// A handle to the [`State`] of one key.
struct Contender {
    all: Contenders,
    queue: Arc<Queue>,
}

/// Joins a queue, and waits for the session's turn.
pub(super) async fn enter(
    session: &Session,
    name: &str,
    value: Option<Bytes>,
) -> Result<Turn, Error> {
    let contender = Contender::new(session, Queue::new(session, name));
    loop {
        session.deadline.check()?;

        let (outcome, mut receiver) = contender.subscribe(&value);
        let finished = async { receiver.wait_for(Option::is_some).await.ok()?.clone() };
        let result = session.deadline.limit(finished).await?;

        // `receiver` still exists, so the attempt cannot have begun its cleanup.
        let claimed = contender.with(|state| state.claim(&outcome, result))?;
        if let Some(turn) = claimed {
            return Ok(turn);
        }
    }
}

/// Deletes an entry. After an error or a cancellation, that continues in the background.
pub(super) async fn leave(session: &Session, entry: QueueEntry) -> Result<(), Error> {
    let contender = Contender::new(session, Arc::clone(&entry.queue));
    contender.with(|state| state.release(entry.create_revision));

    // If the delete below fails or is cancelled, `deleted` is dropped, and this task takes over.
    let (deleted, confirmation) = oneshot::channel();
    let create_revision = entry.create_revision;
    tokio::spawn(async move {
        if confirmation.await.is_err() {
            let _ = contender.queue.deadline.limit(contender.clean_up(create_revision)).await;
        }
    });

    entry.delete().await?;
    let _ = deleted.send(());
    Ok(())
}

impl Contender {
    fn new(session: &Session, queue: Arc<Queue>) -> Arc<Self> {
        let contender = Self { all: Arc::clone(&session.contenders), queue };
        contender.with(|state| state.users += 1);
        Arc::new(contender)
    }

    /// Resumes the current attempt, or starts one.
    fn subscribe(self: &Arc<Self>, value: &Option<Bytes>) -> (Outcome, watch::Receiver<Finished>) {
        let new = Outcome::new(None);
        let (outcome, receiver) = self.with(|state| {
            state.is_resumed = true;

            // A call with another value needs an attempt of its own, which writes that value.
            let outcome = match &state.resumable {
                Some(current) if current.value == *value => current.outcome.clone(),
                _ => {
                    state.resumable =
                        Some(Resumable { value: value.clone(), outcome: new.clone() });
                    new.clone()
                }
            };

            // Subscribe under the lock, so that `unattended` cannot miss this caller.
            let receiver = outcome.subscribe();
            (outcome, receiver)
        });

        let is_new = outcome.same_channel(&new);
        if is_new {
            let this = Arc::clone(self);
            let value = value.clone();
            tokio::spawn(async move { this.queue.deadline.limit(this.attempt(value, new)).await });
        }
        (outcome, receiver)
    }

    /// Joins the queue, waits until the entry is at the front, and publishes the result. Once no
    /// caller is left, deletes the entry, unless a caller has claimed the entry.
    async fn attempt(self: &Arc<Self>, value: Option<Bytes>, outcome: Outcome) {
        let mut unattended = std::pin::pin!(self.unattended(&outcome));
        let _writer = tokio::select! {
            writer = self.lock_writer() => writer,
            () = &mut unattended => return,
        };

        // This write continues even if all callers leave, because the cleanup must not overtake it.
        let (entry, header) = match self.queue.join(value.as_deref()).await {
            Ok(joined) => joined,
            Err(error) => {
                if may_have_effect(&error) {
                    self.start_sweeper();
                }
                outcome.send_replace(Some(Err(error)));
                return unattended.await;
            }
        };

        // `wait` never completes. After the result is published, the cleanup has to wait until the
        // callers have had their chance to claim the entry.
        let wait = async {
            let header = match header {
                Some(header) => Ok(header),
                None => entry.wait_for_turn().await,
            };
            outcome.send_replace(Some(header.map(|header| (entry.clone(), header))));
            std::future::pending().await
        };
        tokio::select! {
            () = wait => {}
            () = unattended => {}
        }

        self.clean_up(entry.create_revision).await;
    }

    /// Completes when no caller waits for an attempt, and none can resume it any more.
    async fn unattended(&self, outcome: &Outcome) {
        loop {
            outcome.closed().await;

            // The attempt stays resumable until a whole `RESUME_TIME` has passed without a call.
            let is_over = self.with(|state| {
                if state.can_resume(outcome) {
                    if state.is_resumed {
                        state.is_resumed = false;
                    } else {
                        state.retire(outcome);
                    }
                }
                !state.can_resume(outcome) && outcome.is_closed()
            });
            if is_over {
                return;
            }
            sleep(RESUME_TIME).await;
        }
    }

    /// Deletes an entry, unless a caller holds it.
    async fn clean_up(&self, create_revision: i64) {
        if self.with(|state| state.held == Some(create_revision)) {
            return;
        }

        let entry = QueueEntry { queue: Arc::clone(&self.queue), create_revision };
        loop {
            let is_deleted = matches!(timeout(DELETE_TIMEOUT, entry.delete()).await, Ok(Ok(())));
            if is_deleted {
                return;
            }
            sleep(BACKOFF).await;
        }
    }

    /// A write with an unknown outcome may create the key much later. So this method starts a task
    /// that deletes the key whenever the key appears without a holder. The task ends once the key
    /// has not changed for [`LATE_WRITE_TIME`].
    fn start_sweeper(self: &Arc<Self>) {
        let this = Arc::clone(self);
        let sweeper = tokio::spawn(async move {
            let mut known = 0;
            let deadline = &this.queue.deadline;
            while let Ok(Ok(found)) =
                deadline.limit(timeout(LATE_WRITE_TIME, this.queue.wait_for_change(known))).await
            {
                known = found;
                if found != 0 {
                    let _writer = this.lock_writer().await;
                    let _ = deadline.limit(this.clean_up(found)).await;
                }
            }
        });

        // The caller has locked `writer`, so the previous sweeper has no delete in flight.
        let previous = self.with(|state| state.sweeper.replace(sweeper.abort_handle()));
        if let Some(previous) = previous {
            previous.abort();
        }
    }

    async fn lock_writer(&self) -> tokio::sync::OwnedMutexGuard<()> {
        self.with(|state| Arc::clone(&state.writer)).lock_owned().await
    }

    fn with<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        change(self.lock().entry(self.queue.key.clone()).or_default())
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Bytes, State>> {
        self.all.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Contender {
    fn drop(&mut self) {
        let mut all = self.lock();
        let Some(state) = all.get_mut(&self.queue.key) else { return };
        state.users -= 1;

        // A held entry may outlive all its `Contender`s. Keep the state then, or a later cleanup
        // would delete the held entry.
        if state.users == 0 && state.held.is_none() {
            all.remove(&self.queue.key);
        }
    }
}

impl State {
    /// Gives the result of an attempt to a caller. Returns `None` if the caller needs a new attempt.
    fn claim(&mut self, outcome: &Outcome, result: Finished) -> Result<Option<Turn>, Error> {
        self.retire(outcome);
        let (entry, header) = result.unwrap_or(Err(Error::SessionExpired))?;

        // The attempt has found an entry that a caller has released, and that is being deleted.
        if entry.create_revision == self.released {
            return Ok(None);
        }

        self.held = Some(entry.create_revision);
        Ok(Some(Turn::new(entry, header)))
    }

    fn release(&mut self, create_revision: i64) {
        if self.held == Some(create_revision) {
            self.held = None;
        }
        self.released = self.released.max(create_revision);
    }

    fn can_resume(&self, outcome: &Outcome) -> bool {
        self.resumable.as_ref().is_some_and(|current| current.outcome.same_channel(outcome))
    }

    /// Keeps further calls from resuming this attempt.
    fn retire(&mut self, outcome: &Outcome) {
        if self.can_resume(outcome) {
            self.resumable = None;
        }
    }
}

/// Whether a write that has failed with this error may have been applied, or may still be.
fn may_have_effect(error: &Error) -> bool {
    use Code::{InvalidArgument, NotFound, PermissionDenied, Unauthenticated};
    let is_rejected = matches!(
        error.code(),
        Some(InvalidArgument | NotFound | PermissionDenied | Unauthenticated)
    );
    !is_rejected && !error.is_unsent()
}
