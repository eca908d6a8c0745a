//! Decides when files are rendered, and when reloads run.
//!
//! Never:      reads a clock or does I/O. Each time is a duration since the start of the run.
//! Invariants: at most one job runs per file, and one process per command. Every change is followed
//!             by a new job, and every written file by its reload.

mod reloads;

use std::collections::BTreeMap;
use std::time::Duration;

use reloads::Reloading;

/// The default for `-wait`. It coalesces the events of one transaction.
const NO_WAIT: Wait = Wait { min: Duration::from_millis(2), max: Duration::from_millis(10) };
/// A job or reload that runs for longer than this no longer holds others back.
const SLOW: Duration = Duration::from_secs(1);
/// The backoff after the first failure. It doubles with each failure.
const RETRY_MIN: Duration = Duration::from_millis(500);
/// The maximum backoff.
const RETRY_MAX: Duration = Duration::from_secs(30);

/// Names a destination for as long as its resource exists. Files start in this order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct FileId(u64);

impl FileId {
    /// Returns this ID, and increments it.
    pub(crate) fn advance(&mut self) -> Self {
        std::mem::replace(self, Self(self.0 + 1))
    }
}

/// Debouncing: a change is rendered after a quiet period of `min`, or after `max` at the latest.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Wait {
    min: Duration,
    max: Duration,
}

impl Wait {
    /// Parses `MIN:MAX` or `MIN`. `MAX` defaults to four times `MIN`.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let duration = crate::fields::duration;
        let (min, max) = match text.split_once(':') {
            _ if text.is_empty() => return Ok(Self::default()),
            Some((min, max)) => (duration(min)?, duration(max)?),
            None => (duration(text)?, duration(text)? * 4),
        };
        if min > max {
            return Err(format!("in {text:?} the minimum is longer than the maximum"));
        }
        Ok(Self { min, max })
    }
}

/// A command that makes a program read its files again. Files share it if the line is the same.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Reload {
    pub(crate) line: String,
    /// Zero for no limit.
    pub(crate) timeout: Duration,
    /// Shortest time between two runs.
    pub(crate) pause: Duration,
}

/// How a job has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Unchanged,
    /// The file was written, or an earlier run has written it without a reload.
    Written,
    Failed,
}

/// What the schedule asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Effect {
    /// Start the job of this file, and call [`Schedule::finished`] at its end.
    Render(FileId),
    /// Run this command, and call [`Schedule::reloaded`] at its end.
    Reload(Reload),
    /// The file needs no reload any more.
    Unmark(FileId),
    /// Start the child, or tell it that files have changed.
    WakeChild,
}

/// Settings for a whole run.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rules {
    /// Whether this is a one-time run, in which failures are not retried.
    pub(crate) is_once: bool,
    /// How many jobs, and how many reloads, run concurrently, not counting slow ones.
    pub(crate) width: usize,
    pub(crate) has_child: bool,
}

#[derive(Default)]
struct File {
    wait: Wait,
    reload: Option<Reload>,
    /// The job that has yet to start.
    next: Option<Next>,
    running: Option<Running>,
    /// Changes since the last job began. After a burst the next job waits for as long as the last
    /// one took.
    changes: u32,
    rests_until: Duration,
    failures: u32,
    has_succeeded: bool,
    /// Whether its reload has succeeded, but the mark is still there.
    is_reloaded: bool,
}

#[derive(Clone, Copy)]
struct Next {
    /// The time of the first change that the job serves; `None` for a retry.
    since: Option<Duration>,
    due: Duration,
}

#[derive(Clone, Copy)]
struct Running {
    since: Option<Duration>,
    started: Duration,
}

/// The state of all files and reloads.
pub(crate) struct Schedule {
    rules: Rules,
    files: BTreeMap<FileId, File>,
    /// In the order in which they were asked for.
    reloads: Vec<Reloading>,
    /// Whether a resource is broken, so that its file is missing from `files`.
    pub(crate) lacks_files: bool,
    has_started_child: bool,
    /// The time of the first write that the child has not been told about.
    child_stale_since: Option<Duration>,
}

impl Schedule {
    pub(crate) fn new(rules: Rules) -> Self {
        let (files, reloads) = (BTreeMap::new(), Vec::new());
        Self {
            rules,
            files,
            reloads,
            lacks_files: false,
            has_started_child: false,
            child_stale_since: None,
        }
    }

    /// Adds a file, or changes it. It is rendered at once.
    pub(crate) fn set(&mut self, id: FileId, wait: Wait, reload: Option<Reload>, now: Duration) {
        let file = self.files.entry(id).or_default();
        file.wait = if wait.min.is_zero() { NO_WAIT } else { wait };
        // A corrected command takes over from one that keeps failing.
        let old = std::mem::replace(&mut file.reload, reload);
        if old.is_some() && old != file.reload && self.withdraw(id) {
            self.request_reload(id, now);
        }
        self.refresh(id, now);
    }

    pub(crate) fn remove(&mut self, id: FileId) {
        self.files.remove(&id);
        self.withdraw(id);
    }

    /// A key of the file has changed. The file is rendered after its wait.
    pub(crate) fn changed(&mut self, id: FileId, now: Duration) {
        let Some(file) = self.files.get_mut(&id) else { return };
        file.changes = file.changes.saturating_add(1);
        if !file.has_succeeded || file.next.is_some_and(|next| next.due <= now) {
            return self.refresh(id, now);
        }
        let since = file.next.and_then(|next| next.since).unwrap_or(now);
        let due = (now + file.wait.min).min(since + file.wait.max);
        file.next = Some(Next { since: Some(since), due });
    }

    /// The file is rendered without a wait.
    pub(crate) fn refresh(&mut self, id: FileId, now: Duration) {
        let Some(file) = self.files.get_mut(&id) else { return };
        file.failures = 0;
        let Next { since, due } = file.next.unwrap_or(Next { since: None, due: now });
        file.next = Some(Next { since: since.or(Some(now)), due: due.min(now) });
    }

    /// The file is rendered at this time, unless a job is planned already, or this is a single run.
    pub(crate) fn render_by(&mut self, id: FileId, due: Duration) {
        if let Some(file) = self.files.get_mut(&id).filter(|_| !self.rules.is_once) {
            file.next.get_or_insert(Next { since: None, due });
        }
    }

    pub(crate) fn finished(&mut self, id: FileId, outcome: Outcome, now: Duration) {
        let Some(file) = self.files.get_mut(&id) else { return };
        let Some(Running { started, .. }) = file.running.take() else { return };
        if file.changes > 1 {
            file.rests_until = now + (now - started).min(SLOW);
        }
        if outcome == Outcome::Failed {
            let retry = Next { since: None, due: now + retry_backoff(&mut file.failures) };
            file.next = file.next.or((!self.rules.is_once).then_some(retry));
            return;
        }
        (file.failures, file.has_succeeded) = (0, true);
        if outcome == Outcome::Written {
            file.is_reloaded = false;
            self.child_stale_since.get_or_insert(now);
            self.request_reload(id, now);
        }
    }

    /// Whether nothing runs and nothing is planned.
    pub(crate) fn is_idle(&self) -> bool {
        self.files.values().all(File::is_idle) && self.reloads.iter().all(Reloading::is_idle)
    }

    /// Returns the effects that are due, and the time of the next poll if no event comes first.
    pub(crate) fn poll(&mut self, now: Duration) -> (Vec<Effect>, Option<Duration>) {
        let mut decisions = Decisions { now, effects: Vec::new(), wake: Duration::MAX };
        self.start_jobs(&mut decisions);
        self.start_reloads(&mut decisions);
        if self.rules.has_child {
            self.wake_child(&mut decisions);
        }
        (decisions.effects, Some(decisions.wake).filter(|wake| *wake != Duration::MAX))
    }

    fn start_jobs(&mut self, decisions: &mut Decisions) {
        let (mut free, mut ready) = (self.rules.width, Vec::new());
        for (id, file) in &mut self.files {
            if let Some(running) = file.running {
                free = free.saturating_sub(decisions.is_before(running.started + SLOW).into());
                continue;
            }
            // A job may be about to write the file again, and then needs the mark.
            if std::mem::take(&mut file.is_reloaded) {
                decisions.effects.push(Effect::Unmark(*id));
            }
            if let Some(next) =
                file.next.filter(|it| !decisions.is_before(it.due.max(file.rests_until)))
            {
                ready.push((next, *id, file));
            }
        }
        ready.sort_by_key(|(next, ..)| next.due);
        for (next, id, file) in ready.into_iter().take(free) {
            (file.next, file.running) =
                (None, Some(Running { since: next.since, started: decisions.now }));
            file.changes = 0;
            decisions.wake_at(decisions.now + SLOW);
            decisions.effects.push(Effect::Render(id));
        }
    }
}

impl File {
    fn is_idle(&self) -> bool {
        self.next.is_none() && self.running.is_none()
    }
}

/// The result of one call of [`Schedule::poll`].
struct Decisions {
    now: Duration,
    effects: Vec<Effect>,
    wake: Duration,
}

impl Decisions {
    /// Whether this time is in the future. If so, the schedule is polled again then.
    fn is_before(&mut self, time: Duration) -> bool {
        if self.now < time {
            self.wake_at(time);
        }
        self.now < time
    }

    fn wake_at(&mut self, time: Duration) {
        self.wake = self.wake.min(time);
    }
}

/// Counts a failure, and returns the backoff until the next attempt.
pub(crate) fn retry_backoff(failures: &mut u32) -> Duration {
    let pause = RETRY_MIN.saturating_mul(2_u32.saturating_pow(*failures));
    *failures = failures.saturating_add(1);
    pause.min(RETRY_MAX)
}

#[cfg(test)]
mod tests;
