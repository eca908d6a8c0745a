//! Builds the fuzz targets with coverage counters, and runs libFuzzer on one of them.
//!
//! Source:     docs/internals/fuzzing.md.

use std::process::Command;

use anyhow::{Context, Result, ensure};

/// The instrumentation that guides libFuzzer. Unlike the sanitizers, it works on stable Rust.
const RUSTFLAGS: [&str; 5] = [
    "-Cpasses=sancov-module",
    "-Cllvm-args=-sanitizer-coverage-level=4",
    "-Cllvm-args=-sanitizer-coverage-inline-8bit-counters",
    "-Cllvm-args=-sanitizer-coverage-pc-table",
    "-Cllvm-args=-sanitizer-coverage-trace-compares",
];
const OPT_LEVEL: &str = "CARGO_PROFILE_DEV_OPT_LEVEL";
/// Options of libFuzzer that the user's arguments can override. Times are in seconds.
const DEFAULTS: [&str; 4] =
    ["-max_total_time=60", "-timeout=20", "-rss_limit_mb=512", "-max_len=65536"];

/// Passes `arguments` to libFuzzer. Fails if an input causes a panic, a hang or an abort.
pub(crate) fn run(target: &str, arguments: &[&str]) -> Result<()> {
    let host = Command::new("rustc").arg("--print=host-tuple").output().context("run rustc")?;
    let corpus = format!("target/fuzz/{target}");
    let has_inputs = arguments.iter().any(|argument| !argument.starts_with('-'));
    let status = crate::cargo()
        .args(["run", "--package=fuzz", "--features=libfuzzer"])
        // The dev profile checks for overflow, but instrumented code is very slow unless optimised.
        .env(OPT_LEVEL, std::env::var_os(OPT_LEVEL).unwrap_or_else(|| "2".into()))
        // With an explicit target, build scripts are not instrumented.
        .args(["--target", str::from_utf8(&host.stdout)?.trim(), "--"])
        .args(DEFAULTS)
        .arg(format!("-artifact_prefix={corpus}-"))
        .args(arguments)
        .args((!has_inputs).then_some(&corpus))
        .env("RUSTFLAGS", RUSTFLAGS.join(" "))
        .env("ETCH_FUZZ_TARGET", target)
        .current_dir(crate::workspace())
        .status()
        .context("run cargo")?;
    ensure!(status.success(), "fuzzing failed: {status}");
    Ok(())
}
