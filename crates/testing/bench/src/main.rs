//! `bench <command>`: the command line of the benchmarks.
//!
//! Owns:       the names of the commands.
//! Uses:       only the library.
//! Never:      measures anything itself.
//! Invariants: the exit status is 1 if something could not be measured or a request failed.
//! Source:     docs/performance.md.

use std::process::ExitCode;

use anyhow::{Result, bail};

const USAGE: &str = "usage: bench <command>

  compare ...  start servers, load them in turn, print a table (bench compare --help)
  workloads    check that etch serves what Go's etcd serves (bench workloads --help)";

fn main() -> Result<ExitCode> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let Some((command, rest)) = arguments.split_first() else { bail!("{USAGE}") };
    let is_good = match command.as_str() {
        "compare" => bench::compare::run(rest).map(|()| true)?,
        "workloads" => bench::compare::workloads::run(rest)?,
        // Users do not need this command: `bench compare` starts it.
        "floor-member" => bench::floor::member::run(rest).map(|()| true)?,
        _ => bail!("{USAGE}"),
    };
    Ok(if is_good { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
