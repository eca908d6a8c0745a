//! v2 cannot be reverted, so `apply` saves what it needs to undo its changes in two files.

use std::collections::BTreeMap;
use std::fs::{DirBuilder, File};
use std::io::{self, Write as _};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use cli::{Stop, quote};
use keyfile::{Export, Format};
use offline::Scratch;

use super::{ancestors, find};
use crate::commands::files::apply::Job;
use crate::commands::files::store::Stored;
use crate::shared::rerun;
use crate::shared::session::FAILED;
use crate::shared::writer::Step;

/// The files with the earlier and the written state of the keys that a command writes.
pub(super) struct Undo<'a> {
    job: &'a Job<'a>,
    before: &'a [Stored],
    previous_path: PathBuf,
    written_path: PathBuf,
}

impl<'a> Undo<'a> {
    pub(super) fn new(job: &'a Job<'a>, before: &'a [Stored]) -> Result<Self, Stop> {
        let create = || -> io::Result<PathBuf> {
            let name = format!("etch-undo-{:016x}", rand::random::<u64>());
            let directory = std::path::absolute(std::env::temp_dir().join(name))?;
            DirBuilder::new().mode(0o700).create(&directory)?;
            Ok(directory)
        };
        let directory = create().map_err(|error| Scratch::failure(&error))?;

        let [previous_path, written_path] =
            ["previous.yaml", "written.yaml"].map(|it| directory.join(it));
        Ok(Self { job, before, previous_path, written_path })
    }

    /// Replaces the files with those for these steps.
    pub(super) fn save<'s>(&self, steps: impl Iterator<Item = &'s Step>) -> Result<(), Stop> {
        let prefix = &self.job.wanted.prefix;
        let (mut previous, mut written) = (BTreeMap::new(), BTreeMap::new());
        for step in steps {
            written.extend(step.value.clone().map(|value| (step.key.clone(), value)));

            // Directories that exist already must outlast the removal of the new keys in them.
            for key in ancestors(prefix, &step.key).chain([step.key.clone()]) {
                previous.extend(find(self.before, &key).map(|node| (key, node.value.clone())));
            }
        }

        write(&self.previous_path, prefix, &previous)?;
        write(&self.written_path, prefix, &written)
    }

    /// Returns the command that restores the keys which are still as they were written.
    pub(super) fn line(&self) -> String {
        let written = quote(self.written_path.as_os_str().as_encoded_bytes());
        let hide = rerun::switches(self.job.call, &["hide-values"]);
        let flags =
            format!(" --prune-from {written} --if-unchanged --allow-empty --allow-unrelated{hide}");
        let arguments =
            [&self.job.wanted.prefix, self.previous_path.as_os_str().as_encoded_bytes()];
        self.job.printer.line("apply", &arguments, &flags)
    }
}

fn write(path: &Path, prefix: &[u8], pairs: &BTreeMap<Bytes, Bytes>) -> Result<(), Stop> {
    let mut export = Export::new(Format::Yaml, prefix);
    for (key, value) in pairs {
        export.add(key, value).map_err(|problem| Stop::error(FAILED, problem))?;
    }

    let store = || -> io::Result<()> {
        let mut file = File::create(path)?;
        file.write_all(export.finish().as_bytes())?;
        file.sync_data()
    };
    store().map_err(|error| Scratch::failure(&error))
}
