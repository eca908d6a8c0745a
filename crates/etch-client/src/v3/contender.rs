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
    resumable: Option<(Option<Bytes>, Outcome)>,
    /// Whether a call has arrived since the attempt last looked.
    is_resumed: bool,
    /// Locked by the task that may create or clean up the key.
    writer: Arc<tokio::sync::Mutex<()>>,
    sweeper: Option<AbortHandle>,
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
        let claimed = contender.with(|state| {
            state.retire(&outcome);
            let (entry, header) = result.unwrap_or(Err(Error::SessionExpired))?;
            if entry.create_revision == state.released {
                return Ok(None);
            }
            state.held = Some(entry.create_revision);
            Ok(Some(Turn::new(entry, header)))
        });
        if let Some(result) = claimed.transpose() {
            return result;
        }
    }
}

/// Deletes an entry. After an error or a cancellation, that continues in the background.
pub(super) async fn leave(session: &Session, entry: QueueEntry) -> Result<(), Error> {
    let contender = Contender::new(session, Arc::clone(&entry.queue));
    contender.with(|state| {
        state.held.take_if(|held| *held == entry.create_revision);
        state.released = state.released.max(entry.create_revision);
    });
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
            state.resumable.take_if(|(other, _)| other != value);
            let (_, outcome) = state.resumable.get_or_insert_with(|| (value.clone(), new.clone()));
            (outcome.clone(), outcome.subscribe())
        });
        if outcome.same_channel(&new) {
            let this = Arc::clone(self);
            let value = value.clone();
            tokio::spawn(async move { this.queue.deadline.limit(this.attempt(value, new)).await });
        }
        (outcome, receiver)
    }

    async fn attempt(self: &Arc<Self>, value: Option<Bytes>, outcome: Outcome) {
        let mut unattended = std::pin::pin!(self.unattended(&outcome));
        let _writer = tokio::select! {
            writer = self.lock_writer() => writer,
            () = &mut unattended => return,
        };
        // This write is never cancelled: the cleanup must not overtake it.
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
            let is_over = self.with(|state| {
                if state.can_resume(outcome) && !std::mem::take(&mut state.is_resumed) {
                    state.retire(outcome);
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
        while !matches!(timeout(DELETE_TIMEOUT, entry.delete()).await, Ok(Ok(()))) {
            sleep(BACKOFF).await;
        }
    }

    /// Deletes the key whenever it appears without a caller.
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
        // The caller is the writer, so the previous sweeper has no delete in flight.
        if let Some(previous) = self.with(|state| state.sweeper.replace(sweeper.abort_handle())) {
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
        if state.users == 0 && state.held.is_none() {
            all.remove(&self.queue.key);
        }
    }
}

impl State {
    fn can_resume(&self, outcome: &Outcome) -> bool {
        self.resumable.as_ref().is_some_and(|(_, current)| current.same_channel(outcome))
    }

    fn retire(&mut self, outcome: &Outcome) {
        self.resumable.take_if(|(_, current)| current.same_channel(outcome));
    }
}

fn may_have_effect(error: &Error) -> bool {
    use Code::{InvalidArgument, NotFound, PermissionDenied, Unauthenticated};
    let is_rejected = matches!(
        error.code(),
        Some(InvalidArgument | NotFound | PermissionDenied | Unauthenticated)
    );
    !is_rejected && !error.is_unsent()
}
