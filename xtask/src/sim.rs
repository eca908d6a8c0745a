//! Runs the simulator. The arguments are passed on to it.

use std::process::Command;

use anyhow::{Context, Result, bail};

/// Runs `sim` with these arguments. Fails if the simulation fails for a seed.
pub(crate) fn run(arguments: &[&str]) -> Result<()> {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let status = Command::new(cargo)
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
