//! The queue behind a lock or an election: one key `NAME/LEASE` for each contender, in the order of
//! creation. The `concurrency` package of Go's client uses the same keys.
//!
//! Owns:       the key of a contender while the contender waits.
//! Uses:       `kv` and `lease` on behalf of the caller; one watch stream for each waiting call.
//! Never:      polls; renews a lease.
//! Invariants: a contender wins only if its key exists and no older key does. A contender whose
//!             client cancels the call leaves the queue.
//! Source:     etcd's v3 API.

use bytes::Bytes;
use mvcc::kv::{KvView, Pair};
use mvcc::lock_queue::{self, Place, first_of};
use mvcc::watch::WatchSpec;
use proto::etcdserverpb as pb;
use proto::etcdserverpb::compare::{CompareTarget, TargetUnion};
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::response_op::Response;
use runtime::{Handle, WatchItem, WatchStream};
use types::error::GrpcCode;
use types::{EtcdError, KeyRange, Revision};

use super::{kv, lease};
use crate::call::Call;
use crate::error::{Error, Result};
use crate::interruption::interrupted;
use crate::method::Access;

/// TTL of the lease that a contender without a lease gets.
const DEFAULT_TTL_SECONDS: i64 = 60;

/// A key in the queue.
pub(super) struct Contender {
    pub(super) key: Bytes,
    pub(super) create_revision: Revision,
    pub(super) lease: i64,
}

impl Contender {
    /// Returns a transaction that runs `op` if this contender's key is still the same one.
    fn guard(&self, op: Request) -> pb::TxnRequest {
        let compare = vec![pb::Compare {
            key: self.key.clone(),
            target: CompareTarget::Create.into(),
            target_union: Some(TargetUnion::CreateRevision(self.create_revision.0)),
            ..pb::Compare::default()
        }];
        let success = vec![pb::RequestOp { request: Some(op) }];
        pb::TxnRequest { compare, success, failure: Vec::new() }
    }

    /// Returns a transaction that sets the value of this contender's key.
    pub(super) fn put(&self, value: Bytes) -> pb::TxnRequest {
        let key = self.key.clone();
        let put = pb::PutRequest { key, value, lease: self.lease, ..Default::default() };
        self.guard(Request::RequestPut(put))
    }

    pub(super) fn delete(&self) -> pb::TxnRequest {
        let delete = pb::DeleteRangeRequest { key: self.key.clone(), ..Default::default() };
        self.guard(Request::RequestDeleteRange(delete))
    }

    fn get(&self) -> pb::RangeRequest {
        pb::RangeRequest { key: self.key.clone(), ..Default::default() }
    }
}

/// A contender at the front of the queue.
pub(super) struct Winner {
    pub(super) contender: Contender,
    /// The revision at which the call joined the queue.
    pub(super) joined_revision: Revision,
    /// A revision at which the contender was at the front of the queue.
    pub(super) won_revision: Revision,
}

/// Joins the queue of `name` and waits to reach the front. `value` replaces the value of an
/// existing key.
pub(super) async fn contend(
    call: &mut Call,
    name: &[u8],
    mut lease: i64,
    value: Option<Bytes>,
) -> Result<Winner> {
    let queue = first_of(name);
    call.authorize(|may| may.read(&queue.key, &queue.range_end)).await?;

    if lease == 0 {
        let request = pb::LeaseGrantRequest { ttl: DEFAULT_TTL_SECONDS, id: 0 };
        lease = Box::pin(lease::grant(call, request)).await?.id;
    }

    // Go's client formats the lease with `%x`, which gives a negative ID a minus sign.
    let sign = if lease < 0 { "-" } else { "" };
    let key = [&queue.key, format!("{sign}{:x}", lease.unsigned_abs()).as_bytes()].concat().into();
    let (contender, joined_revision) =
        join(call, Contender { key, create_revision: Revision::ZERO, lease }, value).await?;

    // If the client cancels the call during the wait, this guard removes the contender.
    let mut waiting = Waiting(Some((call.handle(), &contender)));
    let won = wait(call, &contender, &queue).await;
    match &won {
        Ok(_) => waiting.disarm(),
        // The client may be unable to log in again, so its key is deleted. The delete comes before
        // the error, so that a client that does return no longer finds its old key.
        Err(error) if error.is_logged_out() => {
            waiting.disarm();
            Box::pin(leave(call.handle().clone(), contender.delete())).await;
        }
        // After `UNAVAILABLE` the client retries on another member, so its key stays in the queue.
        // A late delete could remove a lock that the client holds by then.
        Err(error) if error.code == GrpcCode::Unavailable => waiting.disarm(),
        Err(_) => {}
    }
    drop(waiting);

    Ok(Winner { contender, joined_revision, won_revision: won? })
}

/// Creates the key of a contender unless it exists. Also returns the revision of that step.
async fn join(
    call: &mut Call,
    mut contender: Contender,
    value: Option<Bytes>,
) -> Result<(Contender, Revision)> {
    // The contender's create revision is still 0, so the put runs only if the key does not exist.
    let failure = vec![pb::RequestOp { request: Some(Request::RequestRange(contender.get())) }];
    let create = pb::TxnRequest { failure, ..contender.put(value.clone().unwrap_or_default()) };
    let mut done = kv::txn(call, create).await?;
    let revision = done.header.unwrap_or_default().revision;
    contender.create_revision = Revision(revision);

    // A key that exists already, for example from a retried call, keeps its position in the queue.
    if let Some(Response::ResponseRange(found)) = done.responses.pop().and_then(|op| op.response)
        && let Some(existing) = found.kvs.first()
    {
        let existing = view(&existing.0);
        contender.create_revision = existing.create_revision;
        if let Some(value) = value
            && value != existing.value
        {
            kv::txn(call, contender.put(value)).await?;
        }
    }
    Ok((contender, Revision(revision)))
}

/// Waits until all older keys are deleted. Local reads suffice to find them: this member has
/// applied the contender's own entry, and no older key can appear later.
async fn wait(call: &Call, contender: &Contender, queue: &pb::RangeRequest) -> Result<Revision> {
    let handle = call.handle();
    let last_two = lock_queue::last_two(queue, contender.create_revision);
    loop {
        let (found, _) = handle.range(&last_two).await?;
        let revision = found.revision;
        let watchers = match lock_queue::place(&contender.key, &found.kvs) {
            Place::Lost => return Err(EtcdError::SessionExpired.into()),
            Place::First => {
                // The user may have lost the permission during the wait.
                call.still_may(|may| may.read(&queue.key, &queue.range_end))?;
                return Ok(revision);
            }
            Place::Behind(watchers) => watchers,
        };

        // The watchers start right after the read, so no delete is missed. The events themselves do
        // not matter, because the loop reads the queue again.
        let stream = handle.watch_stream();
        for spec in watchers {
            stream.create(0, spec, revision + 1);
        }
        tokio::select! {
            events = next_events(&stream) => drop(events?),
            error = Box::pin(interrupted(call, Access::Keys, true, None)) => {
                return Err(error);
            }
        }

        // Catch up first. A member that lags could otherwise hand out a lock whose lease has
        // already expired.
        while let Err(error) = handle.linearize().await {
            if error != EtcdError::LeaderChanged {
                return Err(error.into());
            }
        }
    }
}

/// Deletes the key of a contender whose call ends before it has won.
struct Waiting<'a>(Option<(&'a Handle, &'a Contender)>);

impl Waiting<'_> {
    /// Makes dropping this guard do nothing.
    fn disarm(&mut self) {
        self.0 = None;
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        let Some((handle, contender)) = self.0 else { return };
        executor::spawn(leave(handle.clone(), contender.delete()));
    }
}

/// The member deletes the key in its own name, because the client's token may be invalid. If that
/// fails, the key stays until its lease expires.
async fn leave(handle: Handle, delete: pb::TxnRequest) {
    drop(handle.propose(pb::InternalRaftRequest { txn: Some(delete), ..Default::default() }).await);
}

pub(super) fn watch_spec(range: KeyRange) -> WatchSpec {
    WatchSpec { range, no_put: false, no_delete: false, prev_kv: false, progress_notify: false }
}

/// Waits for events. Returns `None` if a watcher has ended and so misses events, for example
/// after a compaction.
pub(super) async fn next_events(stream: &WatchStream) -> Result<Option<Vec<mvcc::Event>>> {
    let mut all = Vec::new();
    while all.is_empty() {
        for item in stream.next().await {
            match item {
                WatchItem::Events { events, .. } => all.extend_from_slice(&events),
                WatchItem::Compacted { .. } | WatchItem::TooLarge { .. } => return Ok(None),
                WatchItem::Refused { .. } => return Err(EtcdError::RequestTooManyRequests.into()),
                WatchItem::Created { .. }
                | WatchItem::Canceled { .. }
                | WatchItem::Progress { .. } => {}
            }
        }
    }
    Ok(Some(all))
}

/// Returns the fields of a pair from the store, which has checked its encoding.
pub(super) fn view(pair: &Pair) -> KvView<'_> {
    KvView::parse(pair).unwrap_or_default()
}

/// Gives an error the code `UNKNOWN`, which etcd sends for all errors of locks and elections.
/// `UNAVAILABLE` stays, so that clients try another member.
pub(super) fn without_code(error: Error) -> Error {
    match error.code {
        GrpcCode::Unavailable => error,
        _ => Error { code: GrpcCode::Unknown, ..error },
    }
}
