//! Development tasks: `cargo xtask <command>`.
//!
//! Owns:       generated files, and checks that clippy cannot make.
//! Uses:       the workspace's files and cargo itself.
//! Never:      uses code of the server or the tools, except `kubernetes`, whose table it generates and tests.
//! Invariants: every command exits with a non-zero status if it found an error.
//! Source:     CONTRIBUTING.md.

mod bench;
mod check;
mod ci;
mod codegen;
mod dist;
mod fuzz;
mod git;
mod instructions;
mod metadata;
mod sim;
mod stored_types;
mod tidy;

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Result, bail};
// Needed only for its features.
use netfeatures as _;

const USAGE: &str = "usage: cargo xtask <command>

  bench [--baseline <etcd>]... [--only ...] [--help] ...
                     compare etch with Go servers (release build)
  check [--since REVISION]
                     format, lints, tidy, generated code, and the tests of the crates that differ
                     from HEAD or from REVISION; installs nothing
  ci [--full [STEP]... | --list]
                     run what CI runs (.ci/run); --full adds the slow steps, or runs only the
                     named ones; --list names them
  codegen [--check]  write (or compare) the code that is generated from crates/base/proto/proto
  dist [--target TARGET]... [--programs DIRECTORY]... [--only tar|deb|rpm|image] [--out DIRECTORY]
                     build the release artifacts: tarballs, debs, rpms and a container image
  fuzz <target> [-option=value]... [FILE]...
                     run libFuzzer on a decoder, or repeat saved inputs; --list names the targets
  instructions [--bless]
                     count instructions of put, get and their parts under callgrind and compare
                     with (or write) crates/testing/micro/instructions.txt
  kubernetes <k8s.io/api> <k8s.io/apimachinery>
                     write crates/base/kubernetes/src/types.txt from checkouts of the two modules
  kubernetes --check <k8s.io/api>
                     decode the samples of that module with the table
  sim [--seeds N] [--from S] [--seed S] [--trace] ...
                     run seeds of the simulated cluster, print the replay of failures
  tidy               check headers, layers, stray text, links";

fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let args: Vec<&str> = arguments.iter().map(String::as_str).collect();
    match args.as_slice() {
        ["bench", arguments @ ..] => bench::run(arguments),
        ["check"] => check::run("HEAD"),
        ["check", "--since", revision] => check::run(revision),
        ["ci", arguments @ ..] => ci::run(arguments),
        ["codegen"] => codegen::write(),
        ["codegen", "--check"] => codegen::check(),
        ["dist", arguments @ ..] => dist::run(arguments),
        ["fuzz", target, arguments @ ..] => fuzz::run(target, arguments),
        ["instructions"] => instructions::run(false),
        ["instructions", "--bless"] => instructions::run(true),
        ["kubernetes", "--check", api] => stored_types::check(api),
        ["kubernetes", api, machinery] => stored_types::write(api, machinery),
        ["sim", arguments @ ..] => sim::run(arguments),
        ["tidy"] => tidy::run(),
        _ => bail!("{USAGE}"),
    }
}

/// Returns the root directory of the workspace.
fn workspace() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().map(Path::to_path_buf).unwrap_or_default()
}

/// Returns a command for the Cargo that has started this program.
fn cargo() -> Command {
    Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()))
}
