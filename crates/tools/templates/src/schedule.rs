//! Decides when files are rendered, and when reloads run.
//!
//! Never:      reads a clock or does I/O. Each time is a duration since the start of the run.
//! Invariants: a file has at most one job, and a command at most one run, at a time. Each change
//!             is followed by a job that starts after it, and each written file by its reload.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The wait without `-wait`. It joins the events of one transaction.
const NO_WAIT: Wait = Wait { min: Duration::from_millis(2), max: Duration::from_millis(10) };
/// A job or reload that runs for longer than this no longer holds others back.
const SLOW: Duration = Duration::from_secs(1);
/// Longest time for which a reload waits for another file that has the same reload.
const GATHER_MAX: Duration = Duration::from_secs(5);
/// Shortest time between two runs of a reload.
const RELOAD_PAUSE_MIN: Duration = Duration::from_millis(100);
/// The pause after a first failure. It doubles with each further one.
const RETRY_MIN: Duration = Duration::from_millis(500);
/// The longest pause after a failure.
const RETRY_MAX: Duration = Duration::from_secs(30);

/// Names a destination for as long as its resource exists. Files start in this order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct FileId(u64);

impl FileId {
    /// Returns this ID, and becomes the next.
    pub(crate) fn advance(&mut self) -> Self {
        std::mem::replace(self, Self(self.0 + 1))
    }
}

/// A change is rendered after `min` without another one, and at the latest after `max`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Wait {
    min: Duration,
    max: Duration,
}

impl Wait {
    /// Parses `MIN:MAX`, or `MIN`, which means four times as much for `MAX`.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let duration = crate::fields::duration;
        let (min, max) = match text.split_once(':') {
            _ if text.is_empty() => return Ok(Self::default()),
            Some((min, max)) => (duration(min)?, duration(max)?),
            None => (duration(text)?, duration(text)? * 4),
        };
        if min > max {
            return Err(format!("in {text:?} the first time is longer than the second"));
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
    /// The template needs more of the store than the job had.
    Incomplete,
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

/// What holds for a whole run.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rules {
    /// Whether nothing is repeated after a failure.
    pub(crate) is_once: bool,
    /// How many jobs, and how many reloads, run side by side, not counting slow ones.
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
    /// A file that changes all the time rests for as long as it has worked.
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

/// The state of one reload.
struct Reloading {
    reload: Reload,
    /// The files for which it has yet to start, and when the first of them was written.
    waiting: BTreeSet<FileId>,
    since: Duration,
    running: Option<(Duration, BTreeSet<FileId>)>,
    /// The end of the pause after a run, and of the longer one after a failure.
    rests_until: Duration,
    retries_at: Duration,
    failures: u32,
}

/// The state of all files and reloads.
pub(crate) struct Schedule {
    rules: Rules,
    files: BTreeMap<FileId, File>,
    /// In the order in which they were asked for.
    reloads: Vec<Reloading>,
    /// Whether a resource is broken, so that its file is missing in `files`.
    pub(crate) lacks_files: bool,
    has_started_child: bool,
    /// When the first file was written of which the child does not know.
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

    pub(crate) fn finished(&mut self, id: FileId, outcome: Outcome, now: Duration) {
        let Some(file) = self.files.get_mut(&id) else { return };
        let Some(Running { since, started }) = file.running.take() else { return };
        if outcome == Outcome::Incomplete {
            file.next = Some(Next { since, due: Duration::ZERO });
            return;
        }
        file.rests_until = now + (now - started).min(SLOW);
        if outcome == Outcome::Failed {
            let retry = Next { since: None, due: now + retry_pause(&mut file.failures) };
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

    pub(crate) fn reloaded(&mut self, line: &str, has_succeeded: bool, now: Duration) {
        let Some(it) = self.reloads.iter_mut().find(|it| it.reload.line == line) else { return };
        let Some((_, served)) = it.running.take() else { return };
        it.rests_until = now + it.reload.pause.max(RELOAD_PAUSE_MIN);
        if has_succeeded {
            it.failures = 0;
            for id in served.difference(&it.waiting) {
                self.files.entry(*id).and_modify(|file| file.is_reloaded = true);
            }
        } else if !self.rules.is_once {
            let pause = retry_pause(&mut it.failures);
            if it.waiting.is_empty() {
                it.retries_at = now + pause;
            }
            it.waiting.extend(served);
        }
    }

    /// Whether nothing runs and nothing is planned.
    pub(crate) fn is_idle(&self) -> bool {
        self.files.values().all(File::is_idle) && self.reloads.iter().all(Reloading::is_idle)
    }

    /// Returns what is to be done now, and when to ask again unless something happens before.
    pub(crate) fn poll(&mut self, now: Duration) -> (Vec<Effect>, Option<Duration>) {
        let mut turn = Turn { now, effects: Vec::new(), wake: Duration::MAX };
        self.start_jobs(&mut turn);
        self.start_reloads(&mut turn);
        if self.rules.has_child {
            self.wake_child(&mut turn);
        }
        (turn.effects, Some(turn.wake).filter(|wake| *wake != Duration::MAX))
    }

    fn start_jobs(&mut self, turn: &mut Turn) {
        let (mut free, mut ready) = (self.rules.width, Vec::new());
        for (id, file) in &mut self.files {
            if let Some(running) = file.running {
                free = free.saturating_sub(turn.is_before(running.started + SLOW).into());
                continue;
            }
            // A job may be about to write the file again, and then needs the mark.
            if std::mem::take(&mut file.is_reloaded) {
                turn.effects.push(Effect::Unmark(*id));
            }
            if let Some(next) = file.next.filter(|it| !turn.is_before(it.due.max(file.rests_until)))
            {
                ready.push((next, *id, file));
            }
        }
        ready.sort_by_key(|(next, ..)| next.due);
        for (next, id, file) in ready.into_iter().take(free) {
            (file.next, file.running) =
                (None, Some(Running { since: next.since, started: turn.now }));
            turn.is_before(turn.now + SLOW);
            turn.effects.push(Effect::Render(id));
        }
    }

    fn start_reloads(&mut self, turn: &mut Turn) {
        self.reloads.retain(|it| !it.is_idle() || turn.now < it.rests_until);
        let started = self.reloads.iter().filter_map(|it| Some(it.running.as_ref()?.0));
        let quick = started.filter(|started| turn.is_before(*started + SLOW)).count();
        let mut free = self.rules.width.saturating_sub(quick);
        let busy: Vec<&File> = self.files.values().filter(|file| !file.is_idle()).collect();
        let patience = if self.rules.is_once { Duration::MAX } else { GATHER_MAX };
        for it in self.reloads.iter_mut().filter(|it| it.running.is_none() && !it.is_idle()) {
            let is_held = |file: &&File| {
                let is_same = file.reload.as_ref().is_some_and(|own| own.line == it.reload.line);
                file.holds_until(it.since, is_same.then_some(patience), turn.now)
            };
            let held = busy.iter().map(is_held).find(|until| *until > turn.now).unwrap_or_default();
            if turn.is_before(held.max(it.rests_until).max(it.retries_at)) || free == 0 {
                continue;
            }
            free -= 1;
            it.running = Some((turn.now, std::mem::take(&mut it.waiting)));
            turn.is_before(turn.now + SLOW);
            turn.effects.push(Effect::Reload(it.reload.clone()));
        }
    }

    fn wake_child(&mut self, turn: &mut Turn) {
        let is_reloading = self.reloads.iter().any(|it| !it.is_idle() && it.failures == 0);
        let is_due = if !self.has_started_child {
            !self.lacks_files && !is_reloading && self.files.values().all(|it| it.has_succeeded)
        } else if let Some(since) = self.child_stale_since {
            let files = self.files.values();
            let held = files.map(|file| file.holds_until(since, Some(GATHER_MAX), turn.now)).max();
            let reloads = if is_reloading { since + GATHER_MAX } else { Duration::ZERO };
            !turn.is_before(held.unwrap_or_default().max(reloads))
        } else {
            false
        };
        if is_due {
            (self.has_started_child, self.child_stale_since) = (true, None);
            turn.effects.push(Effect::WakeChild);
        }
    }

    fn request_reload(&mut self, id: FileId, now: Duration) {
        let Some(file) = self.files.get_mut(&id) else { return };
        let Some(reload) = file.reload.clone() else { return };
        let known = self.reloads.iter().position(|it| it.reload.line == reload.line);
        let position = known.unwrap_or(self.reloads.len());
        if known.is_none() {
            self.reloads.push(Reloading::new(reload));
        }
        let it = &mut self.reloads[position];
        // The new text may be the cure for a reload that fails.
        if it.waiting.is_empty() || it.retries_at > now {
            (it.since, it.retries_at) = (now, Duration::ZERO);
        }
        it.waiting.insert(id);
    }

    /// Takes a file out of all reloads. Returns whether it was in one.
    fn withdraw(&mut self, id: FileId) -> bool {
        let mut was_in = false;
        for it in &mut self.reloads {
            was_in |= it.waiting.remove(&id);
            was_in |= it.running.as_mut().is_some_and(|(_, served)| served.remove(&id));
        }
        was_in
    }
}

impl File {
    fn is_idle(&self) -> bool {
        self.next.is_none() && self.running.is_none()
    }

    /// Until when a reload that was asked for at `asked` waits for this file, which may be part of
    /// the same change. `patience` is given if the reload is that of this file, too.
    fn holds_until(&self, asked: Duration, patience: Option<Duration>, now: Duration) -> Duration {
        let is_earlier = |since: Option<Duration>| since.is_some_and(|since| since <= asked);
        match (self.running, self.next, patience) {
            (Some(job), _, _) if !is_earlier(job.since) => Duration::ZERO,
            (Some(job), _, Some(patience)) => job.started.max(asked).saturating_add(patience),
            (Some(job), _, None) => job.started + SLOW,
            (None, Some(next), _) if !is_earlier(next.since) => Duration::ZERO,
            (None, Some(next), _) if next.due.max(self.rests_until) <= now => Duration::MAX,
            (None, Some(_), Some(patience)) => asked.saturating_add(patience),
            (None, Some(_), None) | (None, None, _) => Duration::ZERO,
        }
    }
}

impl Reloading {
    fn new(reload: Reload) -> Self {
        let zero = Duration::ZERO;
        let waiting = BTreeSet::new();
        Self {
            reload,
            waiting,
            since: zero,
            running: None,
            rests_until: zero,
            retries_at: zero,
            failures: 0,
        }
    }

    fn is_idle(&self) -> bool {
        self.waiting.is_empty() && self.running.is_none()
    }
}

/// The result of one call of [`Schedule::poll`].
struct Turn {
    now: Duration,
    effects: Vec<Effect>,
    wake: Duration,
}

impl Turn {
    /// Whether this time is yet to come. If so, the schedule is asked again then.
    fn is_before(&mut self, time: Duration) -> bool {
        if self.now < time {
            self.wake = self.wake.min(time);
        }
        self.now < time
    }
}

/// Counts a failure, and returns the pause until the next attempt.
pub(crate) fn retry_pause(failures: &mut u32) -> Duration {
    let pause = RETRY_MIN.saturating_mul(2_u32.saturating_pow(*failures));
    *failures = failures.saturating_add(1);
    pause.min(RETRY_MAX)
}

#[cfg(test)]
mod tests;
