//! The quick check after an edit: format, lints, tidy, generated code, and the tests of the changed
//! crates.

mod selection;

use std::time::Instant;

use anyhow::{Context, Result, ensure};

use crate::metadata::Metadata;
use selection::Selection;

/// The bugs that the simulation must find. An edit near one of them can break the patch.
const PLANTED_BUGS: &str = "crates/testing/planted/bugs.patch";

/// Checks the working tree, and tests the crates that differ from the git revision `since`. Stops
/// at the first step that fails.
pub(crate) fn run(since: &str) -> Result<()> {
    let began = Instant::now();
    let root = crate::workspace();
    let changed = crate::git::changed_files(&root, since)?;

    run_cargo(&["fmt", "--all", "--check"])?;
    // All crates, because an edit can break the code that uses it.
    run_cargo(&["clippy", "--workspace", "--all-targets", "--", "-Dwarnings"])?;
    // `--all-targets` leaves out the tests that need a feature, or that run only by name.
    run_cargo(&["clippy", "--workspace", "--features=e2e/real", "--test=*", "--", "-Dwarnings"])?;
    // After Clippy, which updates Cargo.lock if a manifest has changed.
    crate::tidy::run()?;
    crate::codegen::check()?;
    crate::git::check_patch(&root, PLANTED_BUGS)
        .context("the planted bugs no longer apply; see docs/internals/simulation.md")?;

    let selection = Selection::of(&changed, &Metadata::load(&root)?.packages);
    for arguments in selection.test_commands() {
        run_cargo(&arguments)?;
    }

    // A success must not suggest that more was tested than really was.
    for file in &selection.outside {
        println!("check: not tested, because it belongs to no crate: {file}");
    }
    if changed.is_empty() {
        println!("check: no tests ran, because nothing differs from {since}; see --since");
    } else if selection.includes_e2e() {
        println!("check: not run: end-to-end tests that need --features e2e/slow or e2e/real");
    } else {
        println!("check: not run: end-to-end tests; use `cargo test --test e2e SUBJECT::`");
    }
    println!("check: not run: simulated clusters; use `cargo test --test seeds`");
    println!("check: passed in {} s", began.elapsed().as_secs());
    Ok(())
}

fn run_cargo(arguments: &[impl AsRef<str>]) -> Result<()> {
    let arguments: Vec<&str> = arguments.iter().map(AsRef::as_ref).collect();
    let line = format!("cargo {}", arguments.join(" "));
    println!("check: {line}");

    let status = crate::cargo()
        .args(arguments)
        .current_dir(crate::workspace())
        .status()
        .context("run cargo")?;
    ensure!(status.success(), "`{line}` ended with {status}");
    Ok(())
}
