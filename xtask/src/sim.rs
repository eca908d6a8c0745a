//! Runs the simulator. The arguments are passed on to it.

use anyhow::{Context, Result, bail};

/// Runs `sim` with these arguments. Fails if the simulation fails for a seed.
pub(crate) fn run(arguments: &[&str]) -> Result<()> {
    let status = crate::cargo()
        .args(["run", "--quiet", "--release", "--bin", "sim", "--"])
        .args(arguments)
        .current_dir(crate::workspace())
        .status()
        .context("run cargo")?;
    if !status.success() {
        bail!("simulation failed: {status}");
    }
    Ok(())
}
