//! Executes a plan in transactions that first check that each key is unchanged.
//!
//! Invariants: a transaction whose outcome is unknown can be sent again. If the first attempt
//!             succeeded, the retry's comparisons fail and its keys count as already reverted.

use std::collections::VecDeque;

use cli::{ProgressBar, Stop, escape, note};
use etch_client::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use etch_client::etcdserverpb::request_op::Request;
use etch_client::etcdserverpb::{
    Compare, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest,
};
use etch_client::response_op::Response;
use etch_client::{Client, Error};

use super::plan::{Leases, Plan, Step};
use crate::v3::session::{FAILED, failed};

/// Transaction limits, within the server's defaults. A batch that is rejected as too large is
/// halved.
const BATCH_KEYS: usize = 128;
const BATCH_BYTES: usize = 1 << 20;
/// How many times in a row a transaction may end without a result.
const ATTEMPTS_MAX: u32 = 5;

pub(super) struct Writer {
    client: Client,
    skips_changed: bool,
    keys_max: usize,
    /// Key counts by outcome: written, already reverted, or skipped for one of three reasons.
    done: u64,
    found_done: u64,
    changed: u64,
    without_lease: u64,
    too_large: u64,
    /// Number of keys in a transaction whose outcome is unknown.
    open: u64,
}

impl Writer {
    pub(super) fn new(client: &Client, skips_changed: bool) -> Self {
        let client = client.reverting();
        Self {
            client,
            skips_changed,
            keys_max: BATCH_KEYS,
            done: 0,
            found_done: 0,
            changed: 0,
            without_lease: 0,
            too_large: 0,
            open: 0,
        }
    }

    /// Whether a transaction was, or may have been, executed.
    pub(super) fn has_written(&self) -> bool {
        self.done + self.found_done + self.open > 0
    }

    pub(super) fn has_met_changes(&self) -> bool {
        self.changed > 0
    }

    pub(super) fn summary(&self) -> String {
        let mut text =
            format!("reverted {} {}", self.done, if self.done == 1 { "key" } else { "keys" });
        for (count, what) in [
            (self.found_done, "had that state already"),
            (self.open, "more may have been written"),
            (self.changed, "left alone, which others have changed"),
            (self.without_lease, "left alone, whose lease has ended"),
            (self.too_large, "left alone, whose value is too large"),
        ] {
            text += &if count > 0 { format!("; {count} {what}") } else { String::new() };
        }
        text
    }

    pub(super) async fn write(&mut self, mut plan: Plan) -> Result<(), Stop> {
        let (total, mut bar) = (plan.left(), ProgressBar::new("reverted"));
        let (mut waiting, mut failures) = (VecDeque::new(), 0);
        while let Some(batch) = self.next_batch(&mut waiting, &mut plan)? {
            let was_open = std::mem::replace(&mut self.open, batch.len() as u64) > 0;
            let outcome = self.client.txn(transaction(&batch)).await;
            self.open *= u64::from(outcome.as_ref().is_err_and(|error| was_open || is_open(error)));
            failures = if outcome.is_err() { failures + 1 } else { 0 };
            let left = match outcome {
                Ok(response) if response.succeeded => {
                    self.done += batch.len() as u64;
                    Vec::new()
                }
                Ok(_) => {
                    let count = batch.len();
                    // The comparison failed. If no key differs now, then either a key was created
                    // and deleted again, or the member is faulty.
                    Some(self.unchanged(batch).await?)
                        .filter(|left| left.len() < count)
                        .ok_or_else(keys_changed)?
                }
                Err(error) if error.is_too_large() && batch.len() > 1 => {
                    (self.keys_max, failures) = (batch.len() / 2, 0);
                    batch
                }
                Err(error) if error.is_too_large() => {
                    failures = 0;
                    self.write_large(batch).await?;
                    Vec::new()
                }
                Err(error) if failures >= ATTEMPTS_MAX => return Err(failed(error)),
                Err(error) if error.is_text("etcdserver: requested lease not found") => {
                    self.with_leases(batch).await?
                }
                Err(error) if is_open(&error) => batch,
                Err(error) => return Err(failed(error)),
            };
            left.into_iter().rev().for_each(|step| waiting.push_front(step));
            bar.show(self.done + self.found_done, total);
        }
        if self.too_large > 0 {
            let stop = Stop::error(FAILED, "some values are larger than the cluster accepts");
            return Err(stop.with_hint("raise --max-request-bytes on the members, and for etcdctl"));
        }
        Ok(())
    }

    /// Writes a value that is too large to share a request with a comparison.
    async fn write_large(&mut self, batch: Vec<Step>) -> Result<(), Stop> {
        let Some(Step { key, value, lease, seen }) = self.unchanged(batch).await?.pop() else {
            return Ok(());
        };
        self.open = 1;
        let header = match value {
            Some(value) => self
                .client
                .put(PutRequest { key: key.clone(), value, lease, ..PutRequest::default() })
                .await
                .map(|it| it.header),
            None => self
                .client
                .delete_range(DeleteRangeRequest {
                    key: key.clone(),
                    ..DeleteRangeRequest::default()
                })
                .await
                .map(|it| it.header),
        };
        self.open = u64::from(header.as_ref().is_err_and(is_open));
        let name = escape(&key);
        if header.as_ref().is_err_and(Error::is_too_large) {
            note(&format!("the earlier value of {name} is larger than the cluster accepts"));
            self.too_large += 1;
            return Ok(());
        }
        let revision = header.map_err(failed)?.unwrap_or_default().revision - 1;
        self.done += 1;
        let before = self.client.range(RangeRequest {
            key,
            revision,
            keys_only: true,
            ..RangeRequest::default()
        });
        if before.await.map_err(failed)?.kvs.first().map_or(0, |it| it.mod_revision) != seen {
            let stop = Stop::error(
                FAILED,
                format!("{name} was changed at the same moment, and that change was overwritten"),
            );
            return Err(stop.with_hint(&format!(
                "to bring it back, revert that key with --to-revision {revision}"
            )));
        }
        Ok(())
    }

    /// Takes the steps for one transaction: pending ones first, then more from the plan.
    fn next_batch(
        &self,
        waiting: &mut VecDeque<Step>,
        plan: &mut Plan,
    ) -> Result<Option<Vec<Step>>, Stop> {
        let (mut batch, mut bytes) = (Vec::new(), 0);
        while let Some(step) =
            waiting.pop_front().map_or_else(|| plan.take(), |step| Ok(Some(step)))?
        {
            bytes += 2 * step.key.len() + step.value.as_ref().map_or(0, |value| value.len());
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
        let mut left = Vec::new();
        for (step, response) in batch.into_iter().zip(response.responses) {
            let now = if let Some(Response::Range(mut range)) = response.response {
                range.kvs.pop()
            } else {
                None
            };
            if now.as_ref().map_or(0, |now| now.mod_revision) == step.seen {
                left.push(step);
            } else if now.as_ref().map(|now| (&now.value, now.lease))
                == step.value.as_ref().map(|value| (value, step.lease))
            {
                self.found_done += 1;
            } else {
                let how = now.map_or("deleted".to_owned(), |now| {
                    format!("changed in revision {}", now.mod_revision)
                });
                note(&format!("{} was {how} since the preview", escape(&step.key)));
                self.changed += 1;
            }
        }
        if self.changed > 0 && !self.skips_changed {
            return Err(keys_changed());
        }
        Ok(left)
    }

    /// Returns the steps whose leases still exist, and reports the others.
    async fn with_leases(&mut self, batch: Vec<Step>) -> Result<Vec<Step>, Stop> {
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
    Stop::error(FAILED, "stopped, because keys have changed since the preview")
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
