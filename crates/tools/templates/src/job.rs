//! One attempt to bring a destination up to date: read, render, compare, check, replace.

mod rounds;

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use bytes::Bytes;
use cli::io_text;
use gotemplate::{Instance, Keys, Services, Wanted};
use registry::{Layout, Zone};
use supervisor::Leftovers;

use crate::catalog::Plan;
use crate::destination::{Destination, Staged};
use crate::grace::{Expiring, Grace};
use crate::mark::Mark;
use crate::resource::Resource;
use crate::settings::{Output, Settings};
use crate::span::Subtree;
use crate::store::{self, Found, Needs, Store};
use crate::{command, preview, shell};

/// What a job starts from.
pub(crate) struct Job {
    pub(crate) settings: Arc<Settings>,
    pub(crate) store: Arc<Store>,
    pub(crate) grace: Option<Arc<Grace>>,
    pub(crate) plan: Arc<Plan>,
    /// What the template has asked for at its last render. The watches cover it.
    pub(crate) wanted: BTreeSet<Wanted>,
    /// The digest of the keys at the last render; `None` forces a render.
    pub(crate) digest: Option<u64>,
    /// Whether this job must look for a mark left by an earlier run.
    pub(crate) is_first: bool,
}

/// How a job has ended.
pub(crate) struct Report {
    pub(crate) result: Result<Done, JobError>,
    /// What the template has asked for in its last round, if it was rendered.
    pub(crate) wanted: Option<BTreeSet<Wanted>>,
    pub(crate) digest: Option<u64>,
    pub(crate) expiring: Expiring,
}

/// What a job has achieved.
pub(crate) enum Done {
    Unchanged,
    /// The destination was written. It has a mark if the resource has a reload command.
    Written(Option<Mark>),
    /// The file of an earlier run stays for now, because instances may be missing after an outage.
    Deferred,
}

/// Why a job has failed.
pub(crate) enum JobError {
    Read(store::ReadError),
    Template(String),
    /// consul-template's `key` has named this key, which does not exist.
    AbsentKey(String),
    /// The name servers have failed, which is never fatal.
    Lookup(String),
    File(String),
}

/// What is left to do after the render.
enum Step {
    Done(Done),
    Replace(Box<Destination>, Option<Staged>),
}

/// The parts of the store that a resource reads.
pub(crate) fn needs(resource: &Resource, wanted: &BTreeSet<Wanted>, settings: &Settings) -> Needs {
    let mut needs = Needs {
        keys: named_spans(resource, wanted).map(|(_, span)| span).collect(),
        are_keys_required: !resource.is_from_flag(),
        ..Needs::default()
    };

    let services = wanted.iter().filter_map(|wanted| match wanted {
        Wanted::Service(query) => source(query, &settings.zone),
        Wanted::AllServices => Some((Layout::SkyDns(settings.zone.clone()), "")),
        Wanted::Key(_) | Wanted::Prefix(_) | Wanted::Addresses => None,
    });
    for (layout, name) in services {
        let span = Subtree::tree(&layout.key_of(name));
        if layout.is_also_in_v2() {
            needs.merged_services.insert(span);
        } else {
            needs.v3_services.insert(span);
        }
    }
    needs
}

/// Splits the `NAME` or `NAME@LAYOUT` of [`Wanted::Service`].
fn source<'a>(query: &'a str, zone: &Zone) -> Option<(Layout, &'a str)> {
    let (name, layout) = query.split_once('@').unwrap_or((query, "skydns"));
    Some((Layout::parse(layout, zone).ok()?, name))
}

/// The keys of a resource, each with the name under which the template sees it.
fn named_spans<'a>(
    resource: &'a Resource,
    wanted: &'a BTreeSet<Wanted>,
) -> impl Iterator<Item = (&'a str, Subtree)> {
    let asked = wanted.iter().filter_map(|wanted| match wanted {
        Wanted::Key(name) => Some((name.as_str(), false)),
        Wanted::Prefix(name) => Some((name.strip_suffix('/').unwrap_or(name), true)),
        Wanted::Service(_) | Wanted::AllServices | Wanted::Addresses => None,
    });
    resource.keys.iter().map(|key| (key.as_str(), true)).chain(asked).map(|(name, is_tree)| {
        let is_joined = resource.prefix.is_empty() || name.is_empty() || name.starts_with('/');
        let key = format!("{}{}{name}", resource.prefix, if is_joined { "" } else { "/" });
        (name, Subtree { key, is_tree })
    })
}

impl Job {
    pub(crate) async fn run(self, expiring: Expiring) -> Report {
        let job = Arc::new(self);
        let mut report =
            Report { result: Ok(Done::Unchanged), wanted: None, digest: None, expiring };
        report.result = job.attempt(&mut report).await;
        report
    }

    async fn attempt(self: &Arc<Self>, report: &mut Report) -> Result<Done, JobError> {
        let resource = &self.plan.resource;
        let Some(text) = self.render(report).await? else { return Ok(Done::Unchanged) };

        let is_service = |it: &Wanted| matches!(it, Wanted::Service(_) | Wanted::AllServices);
        let has_services = report.wanted.iter().flatten().any(is_service);
        let step = self.blocking(move |job| job.compare(text, has_services)).await?;
        let (destination, staged) = match step? {
            Step::Done(done) => return Ok(done),
            Step::Replace(destination, staged) => (destination, staged),
        };
        if let (Some(check), Some(staged)) = (&resource.check, &staged) {
            let line = shell::fill(
                check,
                &staged.path.to_string_lossy(),
                &resource.dest.to_string_lossy(),
            );
            self.settings.log.debug(format_args!("Running {line}"));
            let ended =
                command::run(&line, resource.check_timeout, Leftovers::KillIfCancelled).await;
            let output = ended.map_err(|error| {
                // Repeated failures get the same message, although each staged file has a different
                // name.
                let error = error.replace(&*staged.path.to_string_lossy(), "{{.src}}");
                let dest = resource.dest.display();
                JobError::File(format!("Config check failed: {error} ({dest} is unchanged)"))
            })?;
            self.settings.log.debug(format_args!("Output: {output}"));
        }
        self.blocking(move |job| {
            job.replace(&destination, staged).map_err(|error| job.unwritable(&error))
        })
        .await?
    }

    /// Works on another thread, because templates look up names and disks may be slow.
    async fn blocking<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Self) -> T + Send + 'static,
    ) -> Result<T, JobError> {
        let job = Arc::clone(self);
        // The engine ends when no job holds the store any more, so the job is dropped last.
        let done = tokio::task::spawn_blocking(move || (work(&job), job)).await;
        done.map(|(result, _)| result).map_err(|error| JobError::File(error.to_string()))
    }

    fn keys(&self, found: &Found, available: &BTreeSet<Wanted>) -> Keys {
        let mut keys = Keys::new();
        for (name, span) in named_spans(&self.plan.resource, available) {
            keys.extend(found.inside(&span).map(|(key, value)| {
                let mut name = [name.as_bytes(), &key[span.key.len()..]].concat();
                // Some v3 key editors represent a directory as the key `/app/`. confd treats that
                // as `/app`, so it does not match `/app/*`.
                if !self.plan.resource.is_from_flag() {
                    name.dedup_by(|one, other| *one == b'/' && *other == b'/');
                    name.pop_if(|last| *last == b'/');
                }
                (if name.is_empty() { Bytes::from("/") } else { name.into() }, value.clone())
            }));
        }
        keys
    }

    fn services(&self, found: &Found, available: &BTreeSet<Wanted>) -> Services {
        let (zone, mut services) = (&self.settings.zone, Services::new());
        let instances = |layout: &Layout, name: &str| {
            let span = Subtree::tree(&layout.key_of(name));
            found
                .inside(&span)
                .flat_map(|(key, value)| layout.read(name, key, value))
                .collect::<Vec<_>>()
        };
        let among = |name: &str, it: registry::Instance| Instance {
            id: it.id_among(name),
            record: it.record,
        };
        if available.contains(&Wanted::AllServices) {
            for instance in instances(&Layout::SkyDns(zone.clone()), "") {
                let name = instance.service.clone();
                services.entry(name.clone()).or_default().push(among(&name, instance));
            }
        }
        for wanted in available {
            // As in DNS, `db` also has the instances of `eu.db`.
            if let Wanted::Service(query) = wanted
                && let Some((layout, name)) = source(query, zone)
            {
                let instances = instances(&layout, name).into_iter().map(|it| among(name, it));
                services.insert(query.clone(), instances.collect());
            }
        }
        services.retain(|_, instances| !instances.is_empty());
        services
    }

    fn compare(&self, text: Vec<u8>, has_services: bool) -> Result<Step, JobError> {
        let (resource, log, output) =
            (&self.plan.resource, &self.settings.log, self.settings.output);
        let (dest, name) = (&resource.dest, resource.dest.display());
        let unwritable = |error| self.unwritable(&error);
        if output == Output::PrintText {
            preview::print_text(dest, &text).map_err(JobError::File)?;
            return Ok(Step::Done(Done::Unchanged));
        }
        if let Some(directory) =
            dest.parent().filter(|it| resource.is_from_flag() && !it.is_empty() && !it.exists())
        {
            if output == Output::PrintDifference {
                preview::print_difference(dest, None, &text).map_err(JobError::File)?;
                return Ok(Step::Done(Done::Unchanged));
            }
            std::fs::create_dir_all(directory).map_err(unwritable)?;
        }
        let destination =
            Destination::inspect(dest, text, resource.attributes).map_err(unwritable)?;
        if destination.is_current() {
            log.debug(format_args!("Target config {name} in sync"));
            let mark = destination.mark();
            if self.is_first
                && output == Output::Write
                && resource.reload.is_some()
                && mark.is_set()
            {
                log.info(format_args!("Target config {name} still needs its reload"));
                mark.set_repeats(mark.repeats() + 1);
                return Ok(Step::Done(Done::Written(Some(mark))));
            }
            return Ok(Step::Done(Done::Unchanged));
        }
        if has_services && self.would_lose_instances(&destination) {
            return Ok(Step::Done(Done::Deferred));
        }
        destination.wrong_attributes().iter().for_each(|it| log.info(format_args!("{name} {it}")));
        log.info(format_args!("Target config {name} out of sync"));
        if self.settings.keeps_stage_file {
            let mut kept = destination.stage().map_err(unwritable)?;
            log.info(format_args!("Keeping staged file: {}", kept.path.display()));
            kept.is_kept = true;
        }
        if output == Output::PrintDifference {
            let (old, new) = destination.texts();
            preview::print_difference(dest, old, new).map_err(JobError::File)?;
            log.warning(format_args!("Noop mode enabled. {name} will not be modified"));
            return Ok(Step::Done(Done::Unchanged));
        }
        let is_staged = resource.check.is_some() || !destination.is_in_place();
        let staged = is_staged.then(|| destination.stage()).transpose().map_err(unwritable)?;
        Ok(Step::Replace(Box::new(destination), staged))
    }

    /// The instances that an earlier run rendered are unknown, so any shorter output counts as a
    /// loss.
    fn would_lose_instances(&self, destination: &Destination) -> bool {
        let (old, new) = destination.texts();
        self.is_first
            && old.is_some_and(|old| new.len() < old.len())
            && self.grace.as_ref().is_some_and(|grace| grace.may_lack_unseen_keys())
    }

    fn replace(&self, destination: &Destination, staged: Option<Staged>) -> io::Result<Done> {
        let resource = &self.plan.resource;
        // Set the mark first, so that the reload still happens after a crash.
        let mark = resource.reload.is_some().then(|| destination.mark());
        let is_new = mark.as_ref().map_or(Ok(false), Mark::set).unwrap_or_else(|error| {
            // Not fatal: in a container, the destination may be the only writable file.
            let (dest, cause) = (resource.dest.display(), io_text(&error));
            self.settings
                .log
                .warning(format_args!("A later run cannot repeat the reload of {dest}: {cause}"));
            false
        });
        destination
            .replace(staged)
            .inspect_err(|_| mark.iter().filter(|_| is_new).for_each(Mark::clear))?;
        self.settings
            .log
            .info(format_args!("Target config {} has been updated", resource.dest.display()));
        Ok(Done::Written(mark))
    }

    fn unwritable(&self, error: &io::Error) -> JobError {
        JobError::File(format!(
            "Cannot write {}: {}",
            self.plan.resource.dest.display(),
            io_text(error)
        ))
    }
}
