//! What the engine remembers of each destination between its jobs.

use std::collections::BTreeSet;
use std::ops::ControlFlow::{Break, Continue};
use std::sync::Arc;
use std::time::Duration;

use gotemplate::Wanted;
use tokio::task::AbortHandle;

use super::{Engine, Flow, Message};
use crate::catalog::{Listing, Plan};
use crate::grace::{Expiring, PROBE_INTERVAL};
use crate::job::{self, Done, Job, JobError, Report};
use crate::log::Level;
use crate::mark::Mark;
use crate::schedule::{FileId, Outcome, Reload};
use crate::settings::{Caller, Mode, Settings};
use crate::shell;
use crate::store::{self, Needs};

/// How often a template that looks up host names is rendered without a change of its keys.
const LOOKUP_INTERVAL: Duration = Duration::from_secs(30);

pub(super) struct File {
    plan: Arc<Plan>,
    wanted: BTreeSet<Wanted>,
    /// The digest of the keys at the last successful job.
    digest: Option<u64>,
    /// Whether the next job renders even if the keys are the same.
    is_forced: bool,
    is_first: bool,
    mark: Option<Mark>,
    /// Moved into the job while one is running.
    expiring: Expiring,
    /// The last failure. It is logged again only after a change.
    error: Option<String>,
    job: Option<(AbortHandle, Arc<Plan>)>,
}

impl File {
    fn new(plan: Arc<Plan>) -> Self {
        let wanted = BTreeSet::new();
        Self {
            plan,
            wanted,
            digest: None,
            is_forced: true,
            is_first: true,
            mark: None,
            expiring: Expiring::default(),
            error: None,
            job: None,
        }
    }

    pub(super) fn needs(&self, settings: &Settings) -> Needs {
        job::needs(&self.plan.resource, &self.wanted, settings)
    }
}

impl Engine {
    /// Adopts the resources that a scan found.
    pub(super) fn adopt(&mut self, Listing { plans, problems }: Listing) {
        problems.difference(&self.problems).for_each(|problem| self.settings.log.error(problem));
        self.schedule.lacks_files = !problems.is_empty();
        self.has_failed |= !problems.is_empty();
        self.problems = problems;
        for (id, file) in self.files.iter().filter(|(id, _)| !plans.contains_key(id)) {
            let dest = file.plan.resource.dest.display();
            self.settings
                .log
                .info(format_args!("Target config {dest} is kept, but no longer updated"));
            file.job.iter().for_each(|(job, _)| job.abort());
            self.schedule.remove(*id);
        }
        self.files.retain(|id, _| plans.contains_key(id));
        for (id, plan) in plans {
            if self.files.get(&id).is_some_and(|file| Arc::ptr_eq(&file.plan, &plan)) {
                continue;
            }
            let resource = &plan.resource;
            let dest = resource.dest.to_string_lossy();
            let reload = resource.reload.as_ref().map(|line| Reload {
                line: shell::fill(line, &dest, &dest),
                timeout: resource.reload_timeout,
                pause: resource.reload_interval,
            });
            self.schedule.set(id, resource.wait, reload, self.began.elapsed());
            let file = self.files.entry(id).or_insert_with(|| File::new(Arc::clone(&plan)));
            file.mark.take_if(|_| plan.resource.reload.is_none()).iter().for_each(Mark::clear);
            (file.plan, file.is_forced, file.error) = (plan, true, None);
        }
        self.are_routes_stale = true;
    }

    pub(super) fn render_all(&mut self) {
        for (id, file) in &mut self.files {
            (file.is_forced, file.error) = (true, None);
            self.schedule.refresh(*id, self.began.elapsed());
        }
    }

    pub(super) fn start_job(&mut self, id: FileId) {
        let Some(file) = self.files.get_mut(&id) else { return };
        let job = Job {
            settings: Arc::clone(&self.settings),
            store: Arc::clone(&self.store),
            grace: self.grace.clone(),
            plan: Arc::clone(&file.plan),
            wanted: file.wanted.clone(),
            digest: file.digest.take().filter(|_| !file.is_forced),
            is_first: file.is_first,
        };
        file.is_forced = false;
        let expiring = std::mem::take(&mut file.expiring);
        let inbox = self.inbox.clone();
        let task = self.tasks.spawn(async move {
            let _ = inbox.send(Message::Finished(id, Box::pin(job.run(expiring)).await)).await;
        });
        file.job = Some((task, Arc::clone(&file.plan)));
    }

    pub(super) fn finished(
        &mut self,
        id: FileId,
        Report { result, wanted, digest, expiring }: Report,
    ) -> Flow {
        let Some(file) = self.files.get_mut(&id) else { return Continue(()) };
        let Some((_, plan)) = file.job.take() else { return Continue(()) };
        if let Some(wanted) = wanted.filter(|wanted| *wanted != file.wanted) {
            // No watch has reported changes of the new keys since the job read them.
            if self.watches.is_some() && !wanted.is_subset(&file.wanted) {
                self.schedule.render_by(id, self.began.elapsed());
            }
            file.wanted = wanted;
            self.are_routes_stale = true;
        }

        let has_lookups = file.wanted.contains(&Wanted::Addresses);
        let mut again_after =
            expiring.held_for().into_iter().chain(has_lookups.then_some(LOOKUP_INTERVAL)).min();
        file.is_forced |= has_lookups;
        file.expiring = expiring;
        if matches!(result, Ok(Done::Unchanged | Done::Written(_))) {
            (file.digest, file.is_first, file.error) = (digest, false, None);
        }
        let is_outage = matches!(result, Err(JobError::Read(store::ReadError::Outage(_))));
        let outcome = match result {
            Ok(Done::Unchanged) => Outcome::Unchanged,
            Ok(Done::Deferred) => {
                let (dest, time) = (plan.resource.dest.display(), self.settings.outage_grace);
                let text = format!(
                    "Not shrinking {dest} for up to {time:?} after an outage (-outage-grace)"
                );
                if file.error.replace(text.clone()).is_none_or(|last| last != text) {
                    self.settings.log.warning(text);
                }
                again_after = Some(PROBE_INTERVAL);
                Outcome::Unchanged
            }
            Ok(Done::Written(mark)) => {
                file.mark = mark.or(file.mark.take());
                Outcome::Written
            }
            Err(failure) => {
                self.failed(id, &plan, failure)?;
                Outcome::Failed
            }
        };
        if !is_outage && digest.is_some() && self.outage.take().is_some() {
            self.settings.log.info("The cluster is reachable again");
        }
        self.schedule.finished(id, outcome, self.began.elapsed());
        if let Some(after) = again_after {
            self.schedule.render_by(id, self.began.elapsed() + after);
        }
        Continue(())
    }

    fn failed(&mut self, id: FileId, plan: &Plan, failure: JobError) -> Flow {
        let (settings, resource) = (&self.settings, &plan.resource);
        let Some(file) = self.files.get_mut(&id) else { return Continue(()) };
        let is_repeated = settings.mode != Mode::Once;
        let about = |error| format!("{error} ({} is unchanged)", resource.dest.display());
        self.has_failed = true;
        let (level, text, last) = match failure {
            JobError::Template(error)
                if is_repeated && settings.is_error_fatal && resource.is_from_flag() =>
            {
                let remedy = "use -template-error-fatal=false to continue";
                return Break(Err(settings.log.fatal(format!("{}; {remedy}", about(error)))));
            }
            JobError::Read(store::ReadError::Outage(error)) => {
                (Level::Error, error, &mut self.outage)
            }
            JobError::AbsentKey(error) if is_repeated => {
                (Level::Warning, format!("Waiting for a key: {}", about(error)), &mut file.error)
            }
            JobError::Read(error) => (Level::Error, about(error.to_string()), &mut file.error),
            JobError::Template(error) | JobError::Lookup(error) | JobError::AbsentKey(error) => {
                (Level::Error, about(error), &mut file.error)
            }
            JobError::File(error) => (Level::Error, error, &mut file.error),
        };
        settings.log.write(if last.as_ref() == Some(&text) { Level::Debug } else { level }, &text);
        *last = Some(text);
        Continue(())
    }

    /// Whether two earlier runs have failed at this reload, for the same files. Start scripts repeat
    /// `confd -onetime` until it succeeds, and only then start the program that the reload needs.
    /// Only confd's scripts rely on that.
    pub(super) fn is_old_failure(&self, line: &str) -> bool {
        if self.settings.caller == Caller::Etcdctl {
            return false;
        }

        let has_line = |file: &&File| {
            let resource = &file.plan.resource;
            let dest = resource.dest.to_string_lossy();
            resource.reload.as_ref().is_some_and(|own| shell::fill(own, &dest, &dest) == line)
        };
        let marks = self.files.values().filter(has_line).filter_map(|file| file.mark.as_ref());
        marks.map(Mark::repeats).min().is_some_and(|repeats| repeats > 1)
    }

    pub(super) fn unmark(&mut self, id: FileId) {
        if let Some(mark) = self.files.get_mut(&id).and_then(|file| file.mark.take()) {
            mark.clear();
        }
    }
}
