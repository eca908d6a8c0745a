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
    // Given a range, `git diff` would compare two commits and ignore the working tree.
    let commit = format!("{revision}^{{commit}}");
    let commit = git(root, &["rev-parse", "--verify", "--end-of-options", &commit])
        .with_context(|| format!("{revision:?} does not name one commit, as origin/main does"))?;

    let diff = ["diff", "-z", "--name-only", "--no-renames", "--relative", commit.trim_end(), "--"];
    let mut names = list(root, &diff)?;
    names.extend(list(root, &["ls-files", "-z", "--others", "--exclude-standard"])?);
    Ok(names)
}

/// Fails unless the file `patch` applies to the working tree. Changes nothing.
pub(crate) fn check_patch(root: &Path, patch: &str) -> Result<()> {
    git(root, &["apply", "--check", patch]).map(drop)
}

/// Runs a git command that ends each file name with a zero byte.
fn list(root: &Path, arguments: &[&str]) -> Result<Vec<String>> {
    Ok(git(root, arguments)?.split_terminator('\0').map(str::to_owned).collect())
}

/// Runs a git command in `root`, and returns its output.
fn git(root: &Path, arguments: &[&str]) -> Result<String> {
    let output =
        Command::new("git").args(arguments).current_dir(root).output().context("run git")?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "git {}: {}", arguments[0], errors.trim_end());

    String::from_utf8(output.stdout).context("read the output of git")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_is_not_taken_for_a_revision() {
        for range in ["HEAD..HEAD", "HEAD...HEAD", "HEAD^!"] {
            assert!(changed_files(&crate::workspace(), range).is_err(), "{range}");
        }
    }
}
