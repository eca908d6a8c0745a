//! Runs the checks of CI.

use std::process::Command;

use anyhow::{Context, Result, ensure};

/// Runs `.ci/run`, which defines all checks, with these arguments.
pub(crate) fn run(arguments: &[&str]) -> Result<()> {
    let root = crate::workspace();
    let script = root.join(".ci/run");
    let status = Command::new(&script)
        .args(arguments)
        .current_dir(&root)
        .status()
        .context("start .ci/run")?;
    ensure!(status.success(), ".ci/run: {status}");
    Ok(())
}
