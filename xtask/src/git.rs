//! The files of the workspace, as git sees them.

use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, Result, ensure};

/// Lists the files that git tracks or would track, relative to `root`. Deleted ones are left out.
pub(crate) fn files(root: &Path) -> Result<Vec<String>> {
    let output = Command::new("git")
        .args(["ls-files", "-z", "--cached", "--others", "--exclude-standard"])
        .current_dir(root)
        .output()
        .context("run git ls-files")?;
    ensure!(output.status.success(), "git ls-files: {}", String::from_utf8_lossy(&output.stderr));
    let names = String::from_utf8(output.stdout).context("file names")?;
    Ok(names.split('\0').filter(|name| root.join(name).is_file()).map(str::to_owned).collect())
}
