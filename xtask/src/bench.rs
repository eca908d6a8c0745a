//! Builds the binaries and `bench` as README does, and compares servers.

use anyhow::{Context, Result, bail};

/// Runs `bench compare` with these arguments; a failed request fails the command.
pub(crate) fn run(arguments: &[&str]) -> Result<()> {
    let build = crate::cargo()
        .args(["build", "--quiet", "--release"])
        .args(["--bin", "etcd", "--bin", "etcdctl", "--bin", "etcdutl", "--bin", "bench"])
        .current_dir(crate::workspace())
        .status()
        .context("run cargo")?;
    if !build.success() {
        bail!("building the binaries failed: {build}");
    }
    // The command runs in the current directory of the user, because relative paths among the
    // arguments refer to it.
    let status = crate::cargo()
        .args(["run", "--quiet", "--release", "--package", "bench", "--bin", "bench", "--"])
        .arg("compare")
        .args(arguments)
        .status()
        .context("run cargo")?;
    if !status.success() {
        bail!("comparison failed: {status}");
    }
    Ok(())
}
