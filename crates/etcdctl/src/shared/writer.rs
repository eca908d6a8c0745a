//! Executes a plan of `revert` or `apply` in transactions that first check that each key is unchanged.
//!
//! Invariants: a transaction whose outcome is unknown can be sent again. If the first attempt
//!             succeeded, the retry's comparisons fail, and its revision is looked up.
//!             The undo names only revisions that are known to be this command's.

mod digest;
mod leases;
mod lost;
mod revisions;
mod step;

use std::collections::VecDeque;

use cli::{ProgressBar, Stop, escape, hint, note};
use etch_client::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use etch_client::etcdserverpb::request_op::Request;
use etch_client::etcdserverpb::{
    Compare, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest,
};
use etch_client::response_op::Response;
use etch_client::{Client, Error, Reason, op};

use super::session::{self, FAILED, UNMET, failed};
pub(crate) use digest::{DIGEST, Digest};
pub(crate) use leases::Leases;
pub(crate) use revisions::Revisions;
pub(crate) use step::Step;

/// Transaction limits, within the server's defaults. A batch that is rejected as too large is
/// halved.
const BATCH_KEYS: usize = 128;
const BATCH_BYTES: usize = 1 << 20;
/// How many times in a row a transaction may end without a result.
const ATTEMPTS_MAX: u32 = 5;

/// The command that writes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    Revert { skips_changed: bool },
    Apply,
}

/// The result of writing steps in one request.
pub(crate) enum Commit {
    /// Each step was written, or was skipped and reported.
    Done,
    /// The cluster has rejected the request for its size, so these steps are left.
    TooLarge(Vec<Step>),
}

/// Returns the next step of a plan; `None` after the last one.
type Steps<'a> = &'a mut dyn FnMut() -> Result<Option<Step>, Stop>;

pub(crate) struct Writer {
    client: Client,
    purpose: Purpose,
    keys_max: usize,
    /// Key counts by outcome: written, already written, or skipped for one of three reasons.
    done: u64,
    found_done: u64,
    changed: u64,
    without_lease: u64,
    too_large: u64,
    /// Which size limit the most recent oversized request exceeded.
    size_limit: Option<Reason>,
    /// The steps of a request whose outcome is unknown.
    open: Vec<Step>,
    /// Number of changed keys that a transaction without a response may have written first.
    unsure: u64,
    /// The revision of the last response, or else of the plan.
    revision: i64,
    written: Revisions,
    /// The steps of the first revision that was written, and those of the last, if that is another.
    ends: [Vec<Step>; 2],
}

impl Writer {
    /// `revision` is that at which the plan has found its keys.
    pub(crate) fn new(client: &Client, purpose: Purpose, revision: i64) -> Self {
        let client = match purpose {
            Purpose::Revert { .. } => client.reverting(),
            Purpose::Apply => client.clone(),
        };
        Self {
            client,
            purpose,
            keys_max: BATCH_KEYS,
            done: 0,
            found_done: 0,
            changed: 0,
            without_lease: 0,
            too_large: 0,
            size_limit: None,
            open: Vec::new(),
            unsure: 0,
            revision,
            written: Revisions::default(),
            ends: [Vec::new(), Vec::new()],
        }
    }

    /// Whether a transaction was, or may have been, executed.
    pub(crate) fn has_written(&self) -> bool {
        self.done + self.found_done + self.unsure > 0 || !self.open.is_empty()
    }

    pub(crate) fn has_met_changes(&self) -> bool {
        self.changed > 0
    }

    /// Returns a revision at which all steps so far had taken effect.
    pub(crate) fn revision(&self) -> i64 {
        self.revision
    }

    fn verb(&self) -> &'static str {
        if self.purpose == Purpose::Apply { "applied" } else { "reverted" }
    }

    /// Says what was written, also after a failure. `undo_line` makes a command from `--undo` flags.
    pub(crate) async fn report(&mut self, undo_line: impl Fn(&str) -> String) {
        // If the cluster does not respond, the summary says that the outcome is unknown.
        if !self.open.is_empty() {
            let _ = session::until_interrupted(async { Ok(self.settle().await) }).await;
        }

        note(&self.summary());
        if self.written.last().is_none() {
            return;
        }
        let is_complete = self.open.is_empty() && self.unsure == 0;
        let purpose = if is_complete { "to undo" } else { "to undo the confirmed writes" };

        let mut digest = Digest::default();
        self.ends.iter().flatten().for_each(|step| digest.add(&step.key));
        let flags = self.written.undo_flags() + &digest.flag();
        hint(&format!("{purpose}: {}", undo_line(&flags)));
    }

    /// Looks for the open request in the history, and returns whether it was executed.
    async fn settle(&mut self) -> bool {
        let Ok(Some(revision)) = lost::find(&self.client, &self.open, self.revision).await else {
            return false;
        };
        self.count_written(revision);
        true
    }

    /// Records that the open request has made a revision.
    fn count_written(&mut self, revision: i64) {
        self.done += self.open.len() as u64;
        let is_later = self.written.last().is_some();
        self.ends[usize::from(is_later)] = std::mem::take(&mut self.open);
        self.revision = revision;
        self.written.add(revision..=revision);
    }

    fn summary(&self) -> String {
        let mut text = format!(
            "{} {} {}",
            self.verb(),
            self.done,
            if self.done == 1 { "key" } else { "keys" }
        );
        for (count, what) in [
            (self.found_done, "had that state already"),
            (self.open.len() as u64, "more may have been written"),
            (self.changed, "left alone, which others have changed"),
            (self.unsure, "of those may have been written by this command"),
            (self.without_lease, "left alone, whose lease has ended"),
            (self.too_large, "left alone, whose value is too large"),
        ] {
            text += &if count > 0 { format!("; {count} {what}") } else { String::new() };
        }
        text
    }

    /// Writes `total` steps, in as many transactions as it takes.
    pub(crate) async fn write(&mut self, total: u64, steps: Steps<'_>) -> Result<(), Stop> {
        let mut bar = ProgressBar::new(self.verb());
        let done_before = self.done + self.found_done;
        let mut waiting = VecDeque::new();

        while let Some(batch) = self.next_batch(&mut waiting, steps)? {
            match self.commit(batch).await? {
                Commit::Done => {}
                Commit::TooLarge(batch) if batch.len() > 1 => {
                    self.keys_max = batch.len() / 2;
                    batch.into_iter().rev().for_each(|step| waiting.push_front(step));
                }
                Commit::TooLarge(batch) => {
                    if let Commit::TooLarge(left) = self.write_large(batch).await? {
                        left.iter().for_each(|step| self.skip_large(step));
                    }
                }
            }
            bar.show(self.done + self.found_done - done_before, total);
        }

        if self.too_large > 0 {
            let stop = Stop::error(FAILED, "some values are larger than the cluster accepts");
            return Err(stop.with_hint(self.size_hint()));
        }
        if self.without_lease > 0 {
            return Err(Stop::error(
                UNMET,
                "some keys were not restored, because their lease has ended",
            ));
        }
        Ok(())
    }

    /// Returns the remedy for the last value that was too large.
    pub(crate) fn size_hint(&self) -> &'static str {
        if self.size_limit == Some(Reason::TooLargeForProxy) {
            return "raise the proxy's limit for requests, such as nginx's client_max_body_size";
        }
        "raise --max-request-bytes on the members, and for etcdctl"
    }

    fn skip_large(&mut self, step: &Step) {
        let value = if self.purpose == Purpose::Apply { "value" } else { "earlier value" };
        note(&format!("the {value} of {} is larger than the cluster accepts", escape(&step.key)));
        self.too_large += 1;
    }

    /// Writes one step, even if it is too large for a transaction.
    pub(crate) async fn write_one(&mut self, step: Step) -> Result<Commit, Stop> {
        match self.commit(vec![step]).await? {
            Commit::Done => Ok(Commit::Done),
            Commit::TooLarge(batch) => self.write_large(batch).await,
        }
    }

    /// Writes steps in one revision.
    pub(crate) async fn commit(&mut self, mut batch: Vec<Step>) -> Result<Commit, Stop> {
        let mut failures = 0;
        while !batch.is_empty() {
            // An interrupt drops this future, so the keys count as open before they are sent.
            let was_open = !self.open.is_empty();
            self.open.clone_from(&batch);
            let outcome = self.client.txn(transaction(&batch)).await;
            let is_refused = match &outcome {
                Ok(response) => !response.succeeded,
                Err(error) => !is_open(error),
            };
            if is_refused && !was_open {
                self.open.clear();
            }

            failures = if outcome.is_err() { failures + 1 } else { 0 };
            batch = match outcome {
                Ok(response) if response.succeeded => {
                    self.count_written(response.header.unwrap_or_default().revision);
                    break;
                }
                Ok(_) => self.after_failed_comparison(batch).await?,
                Err(error) if error.is_too_large() => {
                    // An earlier attempt had the same size.
                    self.open.clear();
                    self.size_limit = error.reason();
                    return Ok(Commit::TooLarge(batch));
                }
                Err(error) if failures >= ATTEMPTS_MAX => return Err(failed(error)),
                Err(error) if error.is(Reason::LeaseNotFound) => self.with_leases(batch).await?,
                Err(error) if is_open(&error) => batch,
                Err(error) => return Err(failed(error)),
            };
        }
        Ok(Commit::Done)
    }

    /// Returns the steps that can still be written.
    async fn after_failed_comparison(&mut self, batch: Vec<Step>) -> Result<Vec<Step>, Stop> {
        // If an earlier attempt has ended without a response, the comparison may have failed on
        // our own writes.
        let was_open = !self.open.is_empty();
        if was_open && self.settle().await {
            return Ok(Vec::new());
        }

        let count = batch.len();
        let (changed_before, found_before) = (self.changed, self.found_done);
        let left = self.unchanged(batch).await;

        let changed = self.changed - changed_before;
        if was_open {
            self.unsure += changed + self.found_done - found_before;
        }
        // Unless the read has failed, each key has been counted now.
        if left.is_ok() || changed > 0 {
            self.open.clear();
        }

        // If no key differs now, then either a key was created and deleted again, or the member is faulty.
        let left = left?;
        if left.len() == count { Err(keys_changed()) } else { Ok(left) }
    }

    /// Writes a single step that is too large to share a request with a comparison.
    async fn write_large(&mut self, batch: Vec<Step>) -> Result<Commit, Stop> {
        let Some(step) = self.unchanged(batch).await?.pop() else { return Ok(Commit::Done) };
        let key = step.key.clone();

        self.open = vec![step.clone()];
        let header = match step.value.clone() {
            Some(value) => {
                let request = PutRequest { value, lease: step.lease, ..op::put(&key, "") };
                self.client.put(request).await.map(|response| response.header)
            }
            None => match self.client.delete_range(op::delete(&key)).await {
                // A delete of nothing makes no revision, so the header has that of another writer.
                Ok(response) if response.deleted == 0 => {
                    self.open.clear();
                    self.found_done += 1;
                    return Ok(Commit::Done);
                }
                outcome => outcome.map(|response| response.header),
            },
        };
        if header.as_ref().is_err_and(|error| !is_open(error)) {
            self.open.clear();
        }
        if let Some(error) = header.as_ref().err().filter(|error| error.is_too_large()) {
            self.size_limit = error.reason();
            return Ok(Commit::TooLarge(vec![step]));
        }
        self.count_written(header.map_err(failed)?.unwrap_or_default().revision);

        // Somebody may have written the key between the check and the write.
        let revision = self.revision - 1;
        let before = self.client.range(RangeRequest { revision, keys_only: true, ..op::get(&key) });
        if !step.has_seen(before.await.map_err(failed)?.kvs.first()) {
            let name = escape(&key);
            let stop = Stop::error(
                FAILED,
                format!("{name} was changed at the same moment, and that change was overwritten"),
            );
            return Err(stop.with_hint(&format!(
                "to bring it back, revert that key with --to-revision {revision}"
            )));
        }
        Ok(Commit::Done)
    }

    /// Takes the steps for one transaction: pending ones first, then more from the plan.
    fn next_batch(
        &self,
        waiting: &mut VecDeque<Step>,
        steps: Steps<'_>,
    ) -> Result<Option<Vec<Step>>, Stop> {
        let (mut batch, mut bytes) = (Vec::new(), 0);
        while let Some(step) =
            waiting.pop_front().map_or_else(&mut *steps, |step| Ok(Some(step)))?
        {
            bytes += step.bytes();
            if !batch.is_empty() && (bytes > BATCH_BYTES || batch.len() == self.keys_max) {
                waiting.push_front(step);
                break;
            }
            batch.push(step);
        }
        Ok(Some(batch).filter(|batch| !batch.is_empty()))
    }

    /// Returns the steps whose keys are unchanged since the plan was made, and reports those that
    /// others have changed.
    async fn unchanged(&mut self, batch: Vec<Step>) -> Result<Vec<Step>, Stop> {
        let read = |step: &Step| {
            Request::RequestRange(RangeRequest { key: step.key.clone(), ..RangeRequest::default() })
        };
        let success = batch.iter().map(|step| RequestOp { request: Some(read(step)) }).collect();
        let response = self
            .client
            .txn(TxnRequest { success, ..TxnRequest::default() })
            .await
            .map_err(failed)?;
        self.revision = response.header.unwrap_or_default().revision;

        let mut left = Vec::new();
        for (step, response) in batch.into_iter().zip(response.responses) {
            let now = if let Some(Response::Range(mut range)) = response.response {
                range.kvs.pop()
            } else {
                None
            };
            if step.has_seen(now.as_ref()) {
                left.push(step);
            } else if step.is_done(now.as_ref()) {
                self.found_done += 1;
            } else {
                let how = now.map_or("deleted".to_owned(), |now| {
                    format!("changed in revision {}", now.mod_revision)
                });
                note(&format!("{} was {how} since the preview", escape(&step.key)));
                self.changed += 1;
            }
        }
        if self.changed > 0 && self.purpose != (Purpose::Revert { skips_changed: true }) {
            return Err(keys_changed());
        }
        Ok(left)
    }

    /// Returns the steps whose leases still exist, and reports the others.
    async fn with_leases(&mut self, batch: Vec<Step>) -> Result<Vec<Step>, Stop> {
        // The comparisons have held, so no earlier attempt was executed.
        self.open.clear();

        let (mut leases, mut left) = (Leases::new(&self.client), Vec::new());
        for step in batch {
            if leases.is_gone(step.lease).await? {
                note(&format!(
                    "the lease {:x} of {} expired or was revoked since the preview",
                    step.lease,
                    escape(&step.key)
                ));
                self.without_lease += 1;
            } else {
                left.push(step);
            }
        }
        Ok(left)
    }
}

fn keys_changed() -> Stop {
    Stop::error(UNMET, "stopped, because keys have changed since the preview")
}

/// Whether the error leaves the request's outcome unknown.
fn is_open(error: &Error) -> bool {
    error.is_passing() || matches!(error, Error::DeadlineExceeded { .. })
}

fn transaction(batch: &[Step]) -> TxnRequest {
    let compare = |step: &Step| Compare {
        result: CompareResult::Equal.into(),
        target: CompareTarget::Mod.into(),
        key: step.key.clone(),
        target_union: Some(TargetUnion::ModRevision(step.seen)),
        ..Compare::default()
    };
    let write = |step: &Step| {
        let (key, lease) = (step.key.clone(), step.lease);
        let request = match step.value.clone() {
            Some(value) => {
                Request::RequestPut(PutRequest { key, value, lease, ..PutRequest::default() })
            }
            None => Request::RequestDeleteRange(DeleteRangeRequest {
                key,
                ..DeleteRangeRequest::default()
            }),
        };
        RequestOp { request: Some(request) }
    };
    TxnRequest {
        compare: batch.iter().map(compare).collect(),
        success: batch.iter().map(write).collect(),
        failure: Vec::new(),
    }
}
