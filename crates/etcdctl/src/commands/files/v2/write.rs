//! Writes v2 keys. v2 has no transactions, so each key has a conditional request of its own.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use cli::{ProgressBar, Stop, escape, hint, note};
use etch_client::Reason;
use etch_client::v2::{Delete, Error, PrevExist, Put};
use futures_util::{StreamExt as _, stream};

use super::read::{Tree, failed, proxy_hint, stored};
use super::undo::Undo;
use super::{ancestors, find, is_directory, namesake};
use crate::commands::files::apply::{Job, Leftovers, Plan, with_rerun_hint};
use crate::commands::files::count_keys;
use crate::commands::files::store::Stored;
use crate::shared::session::{self, FAILED, UNMET};
use crate::shared::writer::Step;

/// Concurrent requests share the syncs of the members' logs.
const CONCURRENT_REQUESTS: usize = 32;
/// How often a write is sent while the cluster gives no result, and the interval in between.
const ATTEMPTS_MAX: u32 = 5;
const BACKOFF: Duration = Duration::from_secs(1);
/// v2's error code for a directory that is not empty.
const NOT_EMPTY: u16 = 108;
/// v2's error codes from here on are the cluster's failures, such as a change of leader.
const FIRST_RAFT_CODE: u16 = 300;

pub(in crate::commands::files) async fn apply(
    job: &Job<'_>,
    mut plan: Plan<'_>,
) -> Result<(), Stop> {
    let tree = Tree::new(job.session)?;
    let compared = tree.compare(job.wanted, job.extras, &mut plan);
    let (before, ignored) = session::until_interrupted(compared).await?;

    check_directories_stay(job, &plan, &before)?;
    let deletes_first = check_namesakes(job, &plan, &before)?;
    let total = plan.puts.len() + plan.deletes.len();
    if total > 1 {
        note(
            "v2 has no transactions, so keys change one by one; if interrupted, run the command again",
        );
    }
    if !job.confirm(&mut plan, None, ignored).await? {
        return Ok(());
    }

    // A process that is killed cannot do this afterwards.
    let undo = Undo::new(job, &before)?;
    undo.save(plan.puts.iter().chain(&plan.deletes))?;
    hint(&format!("to undo: {}", undo.line()));
    let skipped = std::mem::take(&mut plan.changed);

    let writer = Writer {
        tree: &tree,
        total: total as u64,
        done: Cell::new(0),
        open: Cell::new(0),
        sent: RefCell::default(),
        kept: RefCell::default(),
        bar: RefCell::new(ProgressBar::new("applied")),
    };
    let outcome = session::until_interrupted(writer.write(job, plan, deletes_first)).await;
    writer.bar.borrow_mut().end();
    note(&writer.summary());

    // If others have made one of the planned changes, the undo must leave that key to them.
    let sent = writer.sent.take();
    let saved = if sent.len() < total { undo.save(sent.values()) } else { Ok(()) };
    outcome.map_err(with_rerun_hint).and(saved)?;

    let mut leftovers = Leftovers::expecting([writer.kept.take(), skipped].concat());
    session::until_interrupted(tree.compare(job.wanted, job.extras, &mut leftovers)).await?;
    leftovers.into_result().map_err(with_rerun_hint)
}

/// A key and a directory cannot have the same name. Returns whether the plan replaces one with the
/// other, and fails if the one in the store would stay.
fn check_namesakes(job: &Job<'_>, plan: &Plan<'_>, before: &[Stored]) -> Result<bool, Stop> {
    let mut is_replacing = false;
    for put in &plan.puts {
        let other = namesake(&put.key);
        if find(before, &other).is_none() {
            continue;
        }

        if plan.deletes.binary_search_by(|delete| delete.key[..].cmp(&other)).is_err() {
            let kind = if is_directory(&other) { "directory" } else { "key" };
            let stop = job.wanted.invalid_key(&put.key, &format!("is a {kind} in the store"));
            return Err(stop.with_hint("--prune replaces it, unless a TTL is involved"));
        }
        is_replacing = true;
    }
    Ok(is_replacing)
}

/// A key in a directory with a TTL would expire with that directory.
fn check_directories_stay(job: &Job<'_>, plan: &Plan<'_>, before: &[Stored]) -> Result<(), Stop> {
    let expires = |directory: Bytes| find(before, &directory).is_some_and(|node| node.expires);
    match plan.puts.iter().find(|put| ancestors(&job.wanted.prefix, &put.key).any(expires)) {
        Some(put) => Err(job.wanted.invalid_key(&put.key, "is in a directory with a TTL")),
        None => Ok(()),
    }
}

/// Its requests run concurrently on one thread.
struct Writer<'a> {
    tree: &'a Tree,
    total: u64,
    done: Cell<usize>,
    /// Number of keys whose write was sent, with an unknown outcome.
    open: Cell<usize>,
    /// The steps that this command has written, or may have written.
    sent: RefCell<BTreeMap<Bytes, Step>>,
    /// Directories that could not be deleted.
    kept: RefCell<Vec<Vec<u8>>>,
    bar: RefCell<ProgressBar>,
}

impl Writer<'_> {
    /// Deletes come last unless they make room for a put, so that a renamed key is never missing.
    async fn write(
        &self,
        job: &Job<'_>,
        mut plan: Plan<'_>,
        deletes_first: bool,
    ) -> Result<(), Stop> {
        let deletes = std::mem::take(&mut plan.deletes);
        if deletes_first {
            self.delete_all(&deletes).await?;
            let is_in_the_way =
                |directory: &&Vec<u8>| job.wanted.find(&namesake(directory)).is_some();
            if let Some(directory) = self.kept.borrow().iter().find(is_in_the_way) {
                let text = format!("cannot replace {}, which is not empty", escape(directory));
                return Err(Stop::error(FAILED, text)
                    .with_hint("`ETCDCTL_API=2 etcdctl rm --recursive DIRECTORY` deletes it"));
            }
        }

        let (directories, keys): (Vec<_>, _) =
            plan.puts.drain(..).partition(|step| is_directory(&step.key));
        plan.puts = keys;
        if let Some(largest) = plan.take_largest_put() {
            match self.step(&largest).await {
                Err(stop) if stop.causes().any(is_too_large) => {
                    let text = "is larger than the cluster accepts";
                    let remedy = stop.causes().find_map(proxy_hint);
                    return Err(job.wanted.invalid_key(&largest.key, text).with_hints(remedy));
                }
                outcome => outcome?,
            }
        }
        self.concurrently(plan.puts.iter()).await?;

        // A put creates the directories above its key, so only the empty ones need a request.
        for directory in &directories {
            if job.wanted.has_entries_under(&directory.key) {
                self.sent.borrow_mut().insert(directory.key.clone(), directory.clone());
                self.count_done();
            } else {
                self.step(directory).await?;
            }
        }

        if deletes_first { Ok(()) } else { self.delete_all(&deletes).await }
    }

    /// No delete is recursive, so a key that somebody has just created stays, with its directory.
    async fn delete_all(&self, deletes: &[Step]) -> Result<(), Stop> {
        self.concurrently(deletes.iter().filter(|step| !is_directory(&step.key))).await?;

        // In reverse order, a directory comes after those in it.
        for directory in deletes.iter().rev().filter(|step| is_directory(&step.key)) {
            self.step(directory).await?;
        }
        Ok(())
    }

    /// After a failure, starts no more requests, but waits for those that were sent.
    async fn concurrently(&self, steps: impl Iterator<Item = &Step>) -> Result<(), Stop> {
        let failure = RefCell::new(None);
        let steps = stream::iter(steps.take_while(|_| failure.borrow().is_none()));
        steps
            .for_each_concurrent(CONCURRENT_REQUESTS, async |step| {
                if let Err(stop) = self.step(step).await {
                    failure.borrow_mut().get_or_insert(stop);
                }
            })
            .await;
        failure.into_inner().map_or(Ok(()), Err)
    }

    async fn step(&self, step: &Step) -> Result<(), Stop> {
        // An interrupt drops this future, so the key counts as open before it is sent.
        self.open.update(|open| open + 1);
        self.sent.borrow_mut().insert(step.key.clone(), step.clone());
        let mut may_have_written = false;
        let outcome = self.send_with_retries(step, &mut may_have_written).await;

        if outcome.is_ok() || !may_have_written {
            self.open.update(|open| open - 1);
        }
        if !may_have_written {
            self.sent.borrow_mut().remove(&step.key);
        }
        outcome
    }

    /// Sets `may_have_written` if an attempt succeeds, or ends without a result.
    async fn send_with_retries(
        &self,
        step: &Step,
        may_have_written: &mut bool,
    ) -> Result<(), Stop> {
        let mut attempts = 0;
        loop {
            attempts += 1;
            let error = match self.tree.in_time(self.send(step)).await {
                Ok(()) => {
                    *may_have_written = true;
                    break;
                }
                Err(error) if error.is_code(NOT_EMPTY) => {
                    self.bar.borrow_mut().end();
                    note(&format!("kept {}, which has hidden or new keys", escape(&step.key)));
                    hint("to keep such a directory, name it in the source, with an empty value");
                    self.kept.borrow_mut().push(step.key.to_vec());
                    return Ok(());
                }
                Err(error) => error,
            };
            *may_have_written |= may_pass(&error);

            // The key tells a conflict from a write that has succeeded without a response.
            match self.tree.get(&step.key, false).await.map(|node| node.map(stored)) {
                Ok(now) if is_done(step, now.as_ref()) => break,
                Ok(now) if now.as_ref().map_or(0, |now| now.revision) != step.seen => {
                    let text = format!(
                        "stopped, because {} has changed since the preview",
                        escape(&step.key)
                    );
                    return Err(Stop::error(UNMET, text));
                }
                _ if attempts == ATTEMPTS_MAX || !may_pass(&error) => return Err(failed(error)),
                _ => tokio::time::sleep(BACKOFF).await,
            }
        }

        self.count_done();
        Ok(())
    }

    async fn send(&self, step: &Step) -> Result<(), Error> {
        let keys = &self.tree.keys;
        let dir = is_directory(&step.key);
        // v2 has no conditions for deleting a directory.
        let prev_index = if dir { 0 } else { step.seen.cast_unsigned() };

        let response = match &step.value {
            Some(value) => {
                let prev_exist = if step.seen == 0 { PrevExist::No } else { PrevExist::Any };
                let put =
                    Put { value: value.to_vec(), dir, prev_exist, prev_index, ..Put::default() };
                keys.put(&step.key, put).await
            }
            None => keys.delete(&step.key, Delete { dir, prev_index, ..Delete::default() }).await,
        };
        response.map(drop)
    }

    fn summary(&self) -> String {
        let applied = format!("applied {}", count_keys(self.done.get()));
        match self.open.get() {
            0 => applied,
            open => format!("{applied}; {open} more may have been written"),
        }
    }

    fn count_done(&self) {
        self.done.set(self.done.get() + 1);
        self.bar.borrow_mut().show(self.done.get() as u64, self.total);
    }
}

fn is_done(step: &Step, now: Option<&Stored>) -> bool {
    match (now, &step.value) {
        (Some(now), Some(value)) => now.key == step.key && now.value == *value,
        (None, None) => true,
        _ => false,
    }
}

fn is_too_large(error: &Error) -> bool {
    matches!(error.reason(), Some(Reason::TooLargeForMember | Reason::TooLargeForProxy))
}

/// Whether the request may succeed when the cluster has a leader again.
fn may_pass(error: &Error) -> bool {
    match error {
        Error::Key(refusal) => refusal.code >= FIRST_RAFT_CODE,
        Error::Unavailable(_) | Error::Failed(_) | Error::DeadlineExceeded => true,
        _ => false,
    }
}
