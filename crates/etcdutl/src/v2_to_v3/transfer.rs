//! Compares a plan with the existing v3 keys, and writes those that are missing.
//!
//! Invariants: an existing key with another value is only changed if the user asked for that. This
//!             also holds for keys that appear during the transfer: each transaction first checks
//!             that its keys have not changed since they were read.

use std::collections::BTreeSet;
use std::future::Future;

use bytes::Bytes;
use cli::escape;
use prost::Message as _;
use proto::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use proto::etcdserverpb::{Compare, PutRequest, RequestOp, TxnRequest, request_op};
use proto::mvccpb::KeyValue;

use super::plan::{Pair, Plan};

/// Maximum number of operations in a transaction: etcd's default for `--max-txn-ops`.
const BATCH_OPS_MAX: usize = 128;
/// Maximum size of the keys and values in a transaction. With their comparisons, they stay below
/// nginx's default limit of 1 MiB, and etcd's of 1.5 MiB. A pair that is larger gets its own transaction.
const BATCH_BYTES_MAX: usize = 500 << 10;
/// How many times a transaction is tried if other clients keep changing its keys.
const ATTEMPTS: usize = 5;
/// Maximum number of keys that an error message lists.
const NAMED_MAX: usize = 10;

/// The current state of a v3 key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Present {
    /// The current value of the key.
    pub(crate) value: Bytes,
    /// ID of the lease; 0 for none.
    pub(crate) lease: i64,
    /// Revision of the last change.
    pub(crate) mod_revision: i64,
}

impl Present {
    /// Decodes a pair from the format in which servers store and send it. `None` if the bytes are not valid.
    #[must_use]
    pub(crate) fn stored(pair: &[u8]) -> Option<Self> {
        KeyValue::decode(pair).ok().map(Self::from)
    }
}

impl From<KeyValue> for Present {
    fn from(pair: KeyValue) -> Self {
        let KeyValue { value, lease, mod_revision, .. } = pair;
        Self { value, lease, mod_revision }
    }
}

/// The error message of a target.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text}")]
pub(crate) struct TargetError {
    pub(crate) text: String,
    /// Why a running cluster has refused the request.
    pub(crate) reason: Option<etch_client::Reason>,
    /// What is wrong with the connection.
    pub(crate) fault: etch_client::Fault,
}

impl TargetError {
    pub(crate) fn new(text: impl std::fmt::Display) -> Self {
        Self { text: text.to_string(), reason: None, fault: etch_client::Fault::Other }
    }
}

/// A v3 store to which keys can be written.
pub(crate) trait Target {
    /// Whether the store asks its clients who they are.
    fn is_auth_on(&self) -> impl Future<Output = Result<bool, TargetError>> + Send;

    /// Reads the current state of the given keys, and returns the states in the same order. The
    /// caller passes at most as many keys as fit in a transaction.
    fn look(
        &self,
        keys: &[Bytes],
    ) -> impl Future<Output = Result<Vec<Option<Present>>, TargetError>> + Send;

    /// Grants a lease with this ID. Succeeds if the lease already exists.
    fn grant(
        &self,
        lease: i64,
        ttl_seconds: i64,
    ) -> impl Future<Output = Result<(), TargetError>> + Send;

    /// Executes a transaction. Returns whether its comparisons succeeded.
    fn commit(&self, request: TxnRequest)
    -> impl Future<Output = Result<bool, TargetError>> + Send;
}

/// The reason why some keys could not be moved. Keys that were already written stay, and a second run continues from
/// there.
#[derive(Debug, thiserror::Error)]
pub(crate) enum TransferError {
    /// Some keys have other values in v3.
    #[error(
        "{count} keys have a different value or lease in v3, which --overwrite would replace: {named}"
    )]
    Different {
        /// Number of keys with other values.
        count: usize,
        /// The first of the keys with other values.
        named: String,
    },
    /// Other clients keep changing the same keys.
    #[error("{key} and keys near it are being changed in v3 by another client")]
    Contended {
        /// One of the keys that other clients keep changing.
        key: String,
    },
    /// The target returned an error.
    #[error("{what}: {source}")]
    Target {
        /// The operation of the target that failed.
        what: String,
        /// The error of the target.
        source: TargetError,
    },
}

/// The progress of a transfer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Progress {
    /// Number of keys written so far.
    pub(crate) done: usize,
    /// Number of keys to write.
    pub(crate) total: usize,
}

/// The result of comparing a plan with the existing keys.
#[derive(Clone, Debug, Default)]
pub(crate) struct Survey {
    /// Positions of the pairs that have to be written, each with the current revision of its key.
    todo: Vec<(usize, i64)>,
    /// Number of keys that already have the right value and lease.
    pub(crate) unchanged: usize,
    /// Existing keys with another value or lease.
    pub(crate) different: Vec<Bytes>,
}

impl Survey {
    /// Number of keys that have to be written.
    #[must_use]
    pub(crate) fn writes(&self) -> usize {
        self.todo.len()
    }

    /// Fails if an existing key would be overwritten.
    ///
    /// # Errors
    /// [`TransferError::Different`], which lists such keys.
    pub(crate) fn require_nothing_replaced(&self) -> Result<(), TransferError> {
        if self.different.is_empty() { Ok(()) } else { Err(replaced(&self.different)) }
    }

    fn note(&mut self, place: usize, pair: &Pair, present: Option<&Present>) {
        match present {
            None => self.todo.push((place, 0)),
            Some(present) if present.value == pair.value && present.lease == pair.lease => {
                self.unchanged += 1;
            }
            Some(present) => {
                self.different.push(pair.key.clone());
                self.todo.push((place, present.mod_revision));
            }
        }
    }
}

fn replaced(keys: &[Bytes]) -> TransferError {
    let mut named: Vec<_> = keys.iter().take(NAMED_MAX).map(|key| escape(key)).collect();
    if keys.len() > NAMED_MAX {
        named.push("...".to_owned());
    }
    TransferError::Different { count: keys.len(), named: named.join(" ") }
}

/// The statistics of a finished transfer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Outcome {
    /// Keys that were written.
    pub(crate) written: usize,
    /// Leases that were granted or already existed from an earlier run.
    pub(crate) leases: usize,
    /// Transactions that were sent.
    pub(crate) transactions: usize,
}

/// Reads the current state of all keys of a plan, and compares it with the plan.
///
/// # Errors
/// Fails if the target cannot be read.
pub(crate) async fn survey(target: &impl Target, plan: &Plan) -> Result<Survey, TransferError> {
    let (mut survey, mut first) = (Survey::default(), 0);
    while first < plan.pairs.len() {
        let end = first + batch_len(plan.pairs[first..].iter());
        look(target, plan, &Vec::from_iter(first..end), &mut survey).await?;
        first = end;
    }
    Ok(survey)
}

async fn look(
    target: &impl Target,
    plan: &Plan,
    places: &[usize],
    survey: &mut Survey,
) -> Result<(), TransferError> {
    let pairs = || places.iter().filter_map(|place| Some((*place, plan.pairs.get(*place)?)));
    let keys: Vec<Bytes> = pairs().map(|(_, pair)| pair.key.clone()).collect();
    let found = target.look(&keys).await.map_err(|source| failed("look up keys", source))?;
    for ((place, pair), present) in pairs().zip(found) {
        survey.note(place, pair, present.as_ref());
    }
    Ok(())
}

fn failed(what: impl Into<String>, source: TargetError) -> TransferError {
    TransferError::Target { what: what.into(), source }
}

/// Writes the keys that are missing, and with `overwrite` also those with another value or lease.
///
/// # Errors
/// See [`TransferError`].
pub(crate) async fn write(
    target: &impl Target,
    plan: &Plan,
    survey: &Survey,
    overwrite: bool,
    now_unix_seconds: impl Fn() -> i64,
    progress: &mut dyn FnMut(Progress),
) -> Result<Outcome, TransferError> {
    if !overwrite {
        survey.require_nothing_replaced()?;
    }
    let mut outcome = Outcome::default();
    let mut granted = BTreeSet::new();
    let mut rest = survey.todo.as_slice();
    while !rest.is_empty() {
        let (batch, behind) =
            rest.split_at(batch_len(rest.iter().map(|(place, _)| &plan.pairs[*place])));
        grant(target, plan, batch, &mut granted, &now_unix_seconds).await?;
        outcome.written += match commit(target, plan, batch, overwrite).await {
            // A lease that was granted for an earlier batch may have expired, and this batch needs it, too. It is
            // granted again for the shortest time, and the keys expire with it.
            Err(TransferError::Target { .. }) => {
                grant(target, plan, batch, &mut BTreeSet::new(), &now_unix_seconds).await?;
                commit(target, plan, batch, overwrite).await?
            }
            written => written?,
        };
        outcome.leases = granted.len();
        outcome.transactions += 1;
        rest = behind;
        progress(Progress { done: survey.todo.len() - rest.len(), total: survey.todo.len() });
    }
    Ok(outcome)
}

/// Grants the leases that a batch needs, except those that are already in `granted`.
async fn grant(
    target: &impl Target,
    plan: &Plan,
    batch: &[(usize, i64)],
    granted: &mut BTreeSet<i64>,
    now_unix_seconds: &impl Fn() -> i64,
) -> Result<(), TransferError> {
    for (place, _) in batch {
        let lease = plan.pairs[*place].lease;
        let Some(end) = plan.leases.get(&lease).filter(|_| granted.insert(lease)) else {
            continue;
        };
        let ttl = (end - now_unix_seconds()).max(1);
        let what = || format!("grant a lease of {ttl} s");
        target.grant(lease, ttl).await.map_err(|source| failed(what(), source))?;
    }
    Ok(())
}

/// Returns how many of the next pairs fit in a transaction.
fn batch_len<'a>(pairs: impl Iterator<Item = &'a Pair>) -> usize {
    let mut bytes = 0;
    let fits = pairs.take(BATCH_OPS_MAX).take_while(|pair| {
        bytes += 2 * pair.key.len() + pair.value.len();
        bytes <= BATCH_BYTES_MAX
    });
    fits.count().max(1)
}

/// Writes a batch of keys and returns the number of keys written. If one of the keys has changed since it was read, all
/// keys of the batch are read and compared again.
async fn commit(
    target: &impl Target,
    plan: &Plan,
    batch: &[(usize, i64)],
    overwrite: bool,
) -> Result<usize, TransferError> {
    let mut batch = batch.to_vec();
    for _ in 0..ATTEMPTS {
        let Some((first, _)) = batch.first() else { return Ok(0) };
        let what = || format!("write {}", escape(&plan.pairs[*first].key));
        let done = target.commit(request(plan, &batch)).await;
        if done.map_err(|source| failed(what(), source))? {
            return Ok(batch.len());
        }
        let places: Vec<usize> = batch.iter().map(|(place, _)| *place).collect();
        let mut again = Survey::default();
        look(target, plan, &places, &mut again).await?;
        if !overwrite {
            again.require_nothing_replaced()?;
        }
        batch = again.todo;
    }
    let key = batch.first().map(|(place, _)| escape(&plan.pairs[*place].key));
    Err(TransferError::Contended { key: key.unwrap_or_default() })
}

fn request(plan: &Plan, batch: &[(usize, i64)]) -> TxnRequest {
    let mut request = TxnRequest::default();
    for (place, revision) in batch {
        let Pair { key, value, lease } = &plan.pairs[*place];
        request.compare.push(Compare {
            result: CompareResult::Equal.into(),
            target: CompareTarget::Mod.into(),
            key: key.clone(),
            target_union: Some(TargetUnion::ModRevision(*revision)),
            ..Compare::default()
        });
        let put = PutRequest {
            key: key.clone(),
            value: value.clone(),
            lease: *lease,
            ..PutRequest::default()
        };
        request.success.push(RequestOp { request: Some(request_op::Request::RequestPut(put)) });
    }
    request
}

#[cfg(test)]
mod tests;
