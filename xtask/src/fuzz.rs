//! Runs the fuzzer, built with the dev profile because that checks for overflow. The arguments are
//! passed on to it.

use std::process::Command;

use anyhow::{Context, Result, ensure};

/// Runs `fuzz` with these arguments. Fails if an input causes a panic, a hang or an abort.
pub(crate) fn run(arguments: &[&str]) -> Result<()> {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let status = Command::new(cargo)
        .args(["run", "--quiet", "--bin", "fuzz", "--"])
        .args(arguments)
        .current_dir(crate::workspace())
        .status()
        .context("run cargo")?;
    ensure!(status.code().is_some(), "{status}; add --save-each to get the input");
    ensure!(status.success(), "fuzzing failed: {status}");
    Ok(())
}
