//! Finds the resources and their templates, and reloads those whose files have changed.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::Metadata;
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use cli::io_text;
use gotemplate::Template;

use crate::destination;
use crate::fields::{TOML_MAX_BYTES, read_text};
use crate::resource::Resource;
use crate::schedule::FileId;
use crate::settings::{Output, Settings};

/// Maximum size of a template, as in `gotemplate`.
const TEMPLATE_MAX_BYTES: u64 = 4 << 20;
/// Maximum number of files and directories under conf.d.
const FILES_MAX: usize = 100_000;
/// A file that has changed more recently than this may be half saved, and is left for the next scan.
const SAVING: Duration = Duration::from_millis(200);

/// A resource with its parsed template.
#[derive(Debug)]
pub(crate) struct Plan {
    pub(crate) resource: Resource,
    pub(crate) template: Template,
}

/// The outcome of a scan. A plan that has not changed is the same `Arc` as before.
#[derive(Default)]
pub(crate) struct Listing {
    pub(crate) plans: BTreeMap<FileId, Arc<Plan>>,
    /// Why the other resources have no plan.
    pub(crate) problems: BTreeSet<String>,
}

/// Where a resource is defined.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Origin {
    /// The index among the `-template` flags.
    Flag(usize),
    File(PathBuf),
}

/// A loaded resource, and the state of its files when it was read.
struct Entry {
    id: FileId,
    stamps: [Stamp; 2],
    /// Empty if the resource is broken.
    template: PathBuf,
    plan: Result<Arc<Plan>, String>,
}

/// File metadata for detecting changes. A missing file has the default value.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct Stamp {
    inode: (u64, u64),
    bytes: u64,
    changed: Duration,
}

impl Stamp {
    fn of(file: &Metadata) -> Self {
        let changed = Duration::from_secs(file.ctime().unsigned_abs())
            + Duration::from_nanos(file.ctime_nsec().unsigned_abs());
        Self { inode: (file.dev(), file.ino()), bytes: file.len(), changed }
    }

    fn at(path: &Path) -> Self {
        path.metadata().map(|file| Self::of(&file)).unwrap_or_default()
    }

    fn is_recent(&self) -> bool {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        now.abs_diff(self.changed) < SAVING
    }
}

/// All resources of a run.
pub(crate) struct Catalog {
    settings: Arc<Settings>,
    entries: BTreeMap<Origin, Entry>,
    next_id: FileId,
}

impl Catalog {
    pub(crate) fn new(settings: Arc<Settings>) -> Self {
        Self { settings, entries: BTreeMap::new(), next_id: FileId::default() }
    }

    /// Number of resources, broken ones included.
    pub(crate) fn count(&self) -> usize {
        self.entries.len()
    }

    /// Scans all files, and returns whether any changed. An error leaves the catalog unchanged.
    pub(crate) fn scan(&mut self) -> Result<bool, String> {
        let flags = 0..self.settings.resources.len();
        let mut found: BTreeMap<_, _> =
            flags.map(|it| (Origin::Flag(it), Stamp::default())).collect();
        if let Some(confdir) = &self.settings.confdir {
            found.extend(resource_files(&confdir.join("conf.d"))?);
        }
        let (is_first, before) = (self.next_id == FileId::default(), self.entries.len());
        self.entries.retain(|origin, _| found.contains_key(origin));
        let mut has_changed = self.entries.len() != before;
        for (origin, stamp) in found {
            let known = self.entries.get(&origin);
            let stamps = [stamp, known.map(|it| Stamp::at(&it.template)).unwrap_or_default()];
            let is_saving = !is_first && stamps.iter().any(Stamp::is_recent);
            if is_saving || known.is_some_and(|known| known.stamps == stamps) {
                continue;
            }
            let id = known.map(|known| known.id).unwrap_or_else(|| self.next_id.advance());
            let entry = self.read(id, &origin, stamp);
            self.entries.insert(origin, entry);
            has_changed = true;
        }
        Ok(has_changed)
    }

    pub(crate) fn listing(&self) -> Listing {
        let mut listing = Listing::default();
        let mut by_destination = BTreeMap::<_, Vec<_>>::new();
        for (origin, entry) in &self.entries {
            match &entry.plan {
                Ok(plan) => {
                    let target = destination::identity(&plan.resource.dest);
                    by_destination.entry(target).or_default().push((origin, entry.id, plan));
                }
                Err(problem) => drop(listing.problems.insert(problem.clone())),
            }
        }
        for (target, plans) in by_destination {
            if let [(one, ..), (other, ..), ..] = plans[..]
                && self.settings.output != Output::PrintText
            {
                let (target, one, other) = (target.display(), self.name(one), self.name(other));
                listing.problems.insert(format!(
                    "{target} is not written, because it is the destination of both {one} and {other}"
                ));
            } else {
                listing.plans.extend(plans.into_iter().map(|(_, id, plan)| (id, Arc::clone(plan))));
            }
        }
        listing
    }

    fn name(&self, origin: &Origin) -> String {
        match origin {
            Origin::Flag(position) => self.settings.resources[*position].src.display().to_string(),
            Origin::File(path) => path.display().to_string(),
        }
    }

    fn read(&self, id: FileId, origin: &Origin, stamp: Stamp) -> Entry {
        let resource = match origin {
            Origin::Flag(position) => Ok(self.settings.resources[*position].clone()),
            Origin::File(path) => self.read_resource(path).map_err(|error| {
                format!("Cannot process template resource {} - {error}", path.display())
            }),
        };
        let template = resource.as_ref().map(|it| it.src.clone()).unwrap_or_default();
        // The stamp comes first, so that a change during the read is seen by the next scan.
        let stamps = [stamp, Stamp::at(&template)];
        Entry { id, stamps, template, plan: resource.and_then(plan) }
    }

    fn read_resource(&self, path: &Path) -> Result<Resource, String> {
        let bytes = read_text(path, TOML_MAX_BYTES).map_err(|error| io_text(&error))?;
        let templates = self.settings.confdir.clone().unwrap_or_default().join("templates");
        Resource::of_toml(&bytes, &templates, &self.settings.defaults)
    }
}

fn plan(resource: Resource) -> Result<Arc<Plan>, String> {
    let path = resource.src.display();
    let text =
        read_text(&resource.src, TEMPLATE_MAX_BYTES).map_err(|error| match error.kind() {
            ErrorKind::NotFound => format!("Missing template: {path}"),
            _ => format!("Unable to process template {path}, {}", io_text(&error)),
        })?;
    let name = resource.src.file_name().unwrap_or_default().to_string_lossy();
    let text = textfile::undecoded(&text)
        .map_err(|error| format!("Unable to process template {path}, {error}"))?;
    let template = Template::parse(&name, text, resource.dialect)
        .map_err(|error| format!("Unable to process template {path}, {error}"))?;
    Ok(Arc::new(Plan { resource, template }))
}

/// Finds the files under `root` whose names end in `toml`. Follows links, and takes each file once.
fn resource_files(root: &Path) -> Result<Vec<(Origin, Stamp)>, String> {
    let (mut found, mut seen, mut left) = (Vec::new(), BTreeSet::new(), FILES_MAX);
    let mut directories = vec![root.to_owned()];
    while let Some(directory) = directories.pop() {
        let failed =
            |error: io::Error| format!("Cannot read {}: {}", directory.display(), io_text(&error));
        let names = directory.read_dir().map_err(failed)?.map(|entry| Ok(entry?.file_name()));
        let names = names.take(left + 1).collect::<io::Result<BTreeSet<_>>>().map_err(failed)?;
        left = left.checked_sub(names.len()).ok_or_else(|| {
            format!("Cannot read {}: it has more than {FILES_MAX} files", root.display())
        })?;
        for name in names {
            let (path, name) = (directory.join(&name), name.as_encoded_bytes());
            // Skip Kubernetes volume versions (`..data`), macOS metadata (`._`) and Emacs locks
            // (`.#`).
            if matches!(name, [b'.', b'.' | b'_' | b'#', ..]) {
                continue;
            }
            let file = path.metadata().ok();
            let stamp = file.as_ref().map(Stamp::of).unwrap_or_default();
            if file.as_ref().is_some_and(Metadata::is_dir) {
                directories.extend(seen.insert(stamp.inode).then_some(path));
            } else if name.ends_with(b"toml") && (file.is_none() || seen.insert(stamp.inode)) {
                found.push((Origin::File(path), stamp));
            }
        }
    }
    Ok(found)
}
