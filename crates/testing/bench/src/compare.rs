//! `bench compare`: measures etch and Go servers with the same loads on the same machine.
//!
//! Owns:       the servers that it starts; `compare.json` and `compare.txt`.
//! Never:      decides whether a result is good enough, except in `floods`.
//! Invariants: a failed request fails the run, unless a fault was injected. The other servers and
//!             rows are still measured.
//! Source:     docs/performance.md.

mod balloon;
mod beyond_memory;
pub(crate) mod certificates;
mod child;
mod client;
mod cluster;
mod device;
mod dns;
mod failover;
mod features;
mod files;
mod floods;
mod floor;
mod followers;
mod history;
mod kubernetes;
mod large_store;
mod lost_leases;
mod maintenance;
mod memory_limit;
mod options;
mod paths;
mod pin;
mod proxy;
mod relay;
mod rows;
mod run;
mod scale;
mod sizing;
mod stalls;
mod stored;
mod table;
mod teams;
mod templates;
mod typical;
mod update_rate;
mod updates;
pub mod workloads;

use std::collections::BTreeMap;
use std::fs;

use anyhow::{Context as _, Result, ensure};

use self::cluster::{Cluster, Settings};
use self::options::Options;
use self::rows::Work;
use self::run::{Run, Samples};
use crate::load::Load;

/// Runs `bench compare` with these arguments.
///
/// # Errors
/// If an argument is wrong, a binary is missing, a request failed, or something could not be
/// measured. The results so far are written in any case.
pub fn run(arguments: &[String]) -> Result<()> {
    if arguments.iter().any(|argument| ["--help", "-h", "--list"].contains(&argument.as_str())) {
        println!("{}\n{}", options::USAGE, rows::list());
        return Ok(());
    }
    let options = Options::parse(arguments)?;
    let rows = rows::select(&options)?;
    child::clean_up_on_signals()?;
    let run = Run::new(options)?;
    let out = &run.options.out;
    fs::create_dir_all(out).with_context(|| format!("create {}", out.display()))?;
    let mut tables = format!("bench compare {}\n", arguments.join(" "));
    let mut results = BTreeMap::new();
    let mut failed = Vec::new();
    let mut filled = Vec::new();
    for row in rows {
        let heading = format!("\n{}: {}\n", row.name, row.title);
        print!("{heading}");
        let (table, samples) = match measure(&run, row.work, &mut filled) {
            Ok(samples) => (table::format(&run.labels, &samples), samples),
            Err(error) => (format!("  FAILED: {error:#}\n"), Vec::new()),
        };
        print!("{table}");
        if samples.is_empty() || samples.iter().flatten().any(|sample| sample.failed > 0) {
            failed.push(row.name);
        }
        tables.extend([heading, table]);
        results.insert(row.name, samples);
        let json = serde_json::json!({"servers": run.labels, "rows": results});
        fs::write(out.join("compare.json"), format!("{json:#}")).context("write the samples")?;
        fs::write(out.join("compare.txt"), &tables).context("write the tables")?;
    }
    println!("\nwritten to {}", out.display());
    ensure!(failed.is_empty(), "failed: {}", failed.join(", "));
    Ok(())
}

/// `filled` keeps the clusters with many keys while consecutive rows need them.
fn measure(run: &Run, work: Work, filled: &mut Vec<Cluster>) -> Result<Samples> {
    if !matches!(work, Work::Stored(_)) {
        filled.clear();
    } else if filled.is_empty() {
        *filled = stored::filled(run)?;
    }
    let saturate = |clusters: &[Cluster], load| {
        Ok(run.rounds(|server| run.load(&run.job(&clusters[server], load))))
    };
    match work {
        Work::Fresh { members, load } => {
            let settings = Settings { members, ..run.pinned() };
            let settings = if load.is_v2() { settings.with("enable-v2", true) } else { settings };
            saturate(&run.start_all(&settings)?, load)
        }
        Work::Stored(load) => saturate(filled, Load { keys: run.options.keys, ..load }),
        Work::Flood(flood) => Ok(floods::measure(run, flood)),
        Work::Other(measure) => measure(run),
    }
}
