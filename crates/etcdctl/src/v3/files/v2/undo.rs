//! v2 cannot be reverted, so `apply` saves what it needs to undo its changes in two files.

use std::collections::BTreeMap;
use std::fs::{DirBuilder, File};
use std::io::{self, Write as _};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;

use cli::{Stop, quote};
use keyfile::{Export, Format};
use offline::Scratch;

use super::{ancestors, find};
use crate::v3::files::apply::{Job, Plan};
use crate::v3::files::store::Stored;
use crate::v3::rerun;
use crate::v3::session::FAILED;

/// Saves the nodes that a plan changes or deletes, and the names that it creates. Returns the command
/// that restores the former and deletes the latter, and touches no other key.
pub(super) fn save(job: &Job<'_>, plan: &Plan, before: &[Stored]) -> Result<String, Stop> {
    let prefix = &job.wanted.prefix;
    let mut previous = BTreeMap::new();
    let mut created = Vec::new();
    for step in plan.puts.iter().chain(&plan.deletes) {
        if step.seen == 0 {
            created.push((&step.key[..], &b""[..]));
        }
        // Directories that exist already must outlast the removal of the new keys in them.
        for key in ancestors(prefix, &step.key).chain([step.key.clone()]) {
            previous.extend(find(before, &key).map(|node| (&node.key[..], &node.value[..])));
        }
    }

    let directory = std::env::temp_dir().join(format!("etch-undo-{:016x}", rand::random::<u64>()));
    DirBuilder::new().mode(0o700).create(&directory).map_err(|error| Scratch::failure(&error))?;
    let previous_path = directory.join("previous.yaml");
    let created_path = directory.join("created.yaml");

    let allow_empty = if previous.is_empty() { " --allow-empty" } else { "" };
    write(&previous_path, prefix, previous)?;
    write(&created_path, prefix, created)?;

    let hide = if job.hides_values() { " --hide-values" } else { "" };
    let created_path = quote(created_path.as_os_str().as_encoded_bytes());
    let flags = format!(" --prune-from {created_path}{allow_empty}{hide}");
    let arguments = [&prefix[..], previous_path.as_os_str().as_encoded_bytes()];
    Ok(rerun::line(job.call, "apply --v2", &arguments, &flags))
}

fn write<'a>(
    path: &Path,
    prefix: &[u8],
    pairs: impl IntoIterator<Item = (&'a [u8], &'a [u8])>,
) -> Result<(), Stop> {
    let mut export = Export::new(Format::Yaml, prefix);
    for (key, value) in pairs {
        export.add(key, value).map_err(|problem| Stop::error(FAILED, problem))?;
    }

    let store = || -> io::Result<()> {
        let mut file = File::create_new(path)?;
        file.write_all(export.finish().as_bytes())?;
        file.sync_data()
    };
    store().map_err(|error| Scratch::failure(&error))
}
