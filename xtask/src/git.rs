//! The files of the workspace, as git sees them.

use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, Result, ensure};

/// Lists the files that git tracks or would track, relative to `root`. Deleted ones are left out.
pub(crate) fn files(root: &Path) -> Result<Vec<String>> {
    let mut names = list(root, &["ls-files", "-z", "--cached", "--others", "--exclude-standard"])?;
    names.retain(|name| root.join(name).is_file());
    Ok(names)
}

/// Lists the files that differ from `revision`, relative to `root`. That includes untracked and
/// deleted files, and both names of a moved file.
pub(crate) fn changed_files(root: &Path, revision: &str) -> Result<Vec<String>> {
    let diff = [
        "diff",
        "-z",
        "--name-only",
        "--no-renames",
        "--relative",
        "--end-of-options",
        revision,
        "--",
    ];
    let mut names = list(root, &diff)?;
    names.extend(list(root, &["ls-files", "-z", "--others", "--exclude-standard"])?);
    Ok(names)
}

/// Runs a git command that ends each file name with a zero byte.
fn list(root: &Path, arguments: &[&str]) -> Result<Vec<String>> {
    let output =
        Command::new("git").args(arguments).current_dir(root).output().context("run git")?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "git {}: {}", arguments[0], errors.trim_end());

    let names = String::from_utf8(output.stdout).context("file names")?;
    Ok(names.split_terminator('\0').map(str::to_owned).collect())
}
