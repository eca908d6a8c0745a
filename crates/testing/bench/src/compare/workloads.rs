//! `bench workloads`: checks that etch serves the well-behaved clients that Go's etcd serves.
//!
//! Owns:       one new member per workload and server; the logs of failed workloads.
//! Never:      repeats a workload that has failed.
//! Invariants: a seed determines its workload. Both servers get the same requests.

mod drive;
mod examples;
mod full_store;
mod generate;
mod generate_full;
mod generate_large;
mod rule;
mod stream;
mod workload;

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use anyhow::{Context as _, Result, bail, ensure};

use self::rule::Outcome;
use self::workload::Workload;
use super::cluster::{Cluster, Settings};
use super::{child, options};

const USAGE: &str = "\
usage: bench workloads --etch PATH --go PATH --go-v2 PATH [OPTION]... WORKLOAD...

If Go serves a workload within the memory limit, etch must serve it without an error, and no client
may wait more than twice as long plus a second. In any case, etch must stay within the limit, and
clients that read promptly must make progress. Only a response that is larger than the limit may be
refused. Needs unshare, or root for --enforce-limit.

A WORKLOAD is a seed (7), a range of seeds (1-200), the name of an example, or a group of examples:
quick, slow or large. The group large and the seeds above 1000 have large stores, most of them
larger than the limit, with large deletes, lists inside writes, and watchers that reconnect. The
seeds above 2000 first add keys until the member refuses them. At their end, the member must survive
a restart, the delete of these keys and another restart, and then accept a key.

  --etch PATH    our server
  --go PATH      Go's etcd 3.7, which runs only if the verdict depends on it
  --go-v2 PATH   Go's etcd 3.4, which replaces it in workloads with v2 clients
  --always-go    run Go for every workload
  --enforce-limit
                 run both servers in a control group with the workload's limit, which includes the
                 page cache. By default, the limit is only reported to them
  --jobs N       workloads that run at once (default 1)
  --out DIR      directory for etch's logs of failed workloads (default target/bench/<time>)
  --verbose      print the clients and waits of passed workloads too
  --list         describe the workloads instead of running them";

const JOBS_MAX: u64 = 64;
/// Seeds from this one on have large stores, which take several times as long.
const FIRST_LARGE_SEED: u16 = 1001;
/// Seeds from this one on have stores whose keys fill the memory.
const FIRST_FULL_SEED: u16 = 2001;
/// Go keeps its last 5,000 log entries in memory, and those that store the keys have 500 kB each.
/// With these flags it keeps few, so that the size of a store alone does not count as an overload.
const GO_SHORT_LOG: [(&str, u64); 2] = [("snapshot-count", 10), ("snapshot-catchup-entries", 10)];

#[derive(Default)]
struct Options {
    etch: Option<PathBuf>,
    go: Option<PathBuf>,
    go_v2: Option<PathBuf>,
    always_go: bool,
    enforce_limit: bool,
    jobs: u64,
    out: PathBuf,
    verbose: bool,
    list: bool,
    workloads: Vec<(String, Workload)>,
}

/// Runs `bench workloads` with these arguments. Returns whether all workloads passed.
///
/// # Errors
/// If an argument is invalid.
pub fn run(arguments: &[String]) -> Result<bool> {
    if arguments.iter().any(|argument| argument == "--help" || argument == "-h") {
        println!("{USAGE}");
        return Ok(true);
    }
    let options = parse(arguments)?;
    if options.list {
        for (name, workload) in &options.workloads {
            println!("{name}{}", rule::describe(workload, &[]));
        }
        return Ok(true);
    }
    child::clean_up_on_signals()?;
    let (next, passed) = (AtomicUsize::new(0), AtomicUsize::new(0));
    let job = || {
        while let Some((name, workload)) =
            options.workloads.get(next.fetch_add(1, Ordering::Relaxed))
        {
            let began = Instant::now();
            let result = check(&options, name, workload);
            passed.fetch_add(result.is_ok().into(), Ordering::Relaxed);
            match result {
                Ok(report) => println!("ok   {name} ({:.1?}): {report}", began.elapsed()),
                Err(error) => println!("FAIL {name} ({:.1?}): {error:#}", began.elapsed()),
            }
        }
    };
    std::thread::scope(|scope| (0..options.jobs).for_each(|_| drop(scope.spawn(job))));
    let passed = passed.into_inner();
    println!("{passed} of {} workloads passed", options.workloads.len());
    Ok(passed == options.workloads.len())
}

fn parse(arguments: &[String]) -> Result<Options> {
    let mut options = Options { jobs: 1, out: options::default_out(), ..Options::default() };
    let mut rest = arguments.iter();
    while let Some(name) = rest.next() {
        let mut value = || rest.next().with_context(|| format!("{name} needs a value"));
        match name.as_str() {
            "--etch" => options.etch = Some(value()?.into()),
            "--go" => options.go = Some(value()?.into()),
            "--go-v2" => options.go_v2 = Some(value()?.into()),
            "--always-go" => options.always_go = true,
            "--enforce-limit" => options.enforce_limit = true,
            "--jobs" => options.jobs = options::count(name, value()?, JOBS_MAX)?,
            "--out" => options.out = value()?.into(),
            "--verbose" => options.verbose = true,
            "--list" => options.list = true,
            _ => {
                let selected = select(name);
                ensure!(!selected.is_empty(), "unknown option or workload {name}\n{USAGE}");
                options.workloads.extend(selected);
            }
        }
    }
    ensure!(!options.workloads.is_empty(), "{USAGE}");
    Ok(options)
}

fn select(wanted: &str) -> Vec<(String, Workload)> {
    let (first, last) = wanted.split_once('-').unwrap_or((wanted, wanted));
    if let (Ok(first), Ok(last)) = (first.parse::<u16>(), last.parse()) {
        return (first..=last).map(|seed| (seed.to_string(), generate(seed))).collect();
    }
    let examples =
        examples::all().into_iter().filter(|(group, name, _)| [*group, *name].contains(&wanted));
    examples.map(|(_, name, workload)| (name.to_owned(), workload)).collect()
}

fn generate(seed: u16) -> Workload {
    match seed {
        ..FIRST_LARGE_SEED => generate::workload(seed),
        FIRST_LARGE_SEED..FIRST_FULL_SEED => generate_large::workload(seed),
        FIRST_FULL_SEED.. => generate_full::workload(seed),
    }
}

/// Returns the report of a workload, as an error if it has failed.
fn check(options: &Options, name: &str, workload: &Workload) -> Result<String> {
    let mut settings = settings(options, workload);
    let binary = options.etch.as_ref().context("--etch is missing")?;
    let (etch, log) = serve(binary, &settings, workload, u64::MAX)?;
    let mut verdict = rule::check_alone(workload, &etch);
    let needs_go = verdict.is_ok() && rule::check_against(workload, &etch, None).is_err();
    let mut outcomes = vec![("etch", etch)];
    if needs_go || options.always_go {
        let binary = if workload.has_v2() { &options.go_v2 } else { &options.go };
        let binary = binary.as_ref().context("--go or --go-v2 is missing")?;
        // Once Go has exceeded the limit, the workload is known to be an overload.
        let stop_mib = if workload.must_be_served { u64::MAX } else { workload.memory_mib };
        if workload.is_beyond_memory() {
            settings.flags.extend(GO_SHORT_LOG.map(|(flag, value)| (flag, value.to_string())));
        }
        let (go, _) = serve(binary, &settings, workload, stop_mib)?;
        verdict = verdict.and(rule::check_against(workload, &outcomes[0].1, Some(&go)));
        outcomes.push(("Go", go));
    }
    let mut report = format!("limit {} MiB", workload.memory_mib);
    report.extend(outcomes.iter().map(|(server, outcome)| format!("; {server} {outcome}")));
    if options.verbose || verdict.is_err() {
        report += &rule::describe(workload, &outcomes);
    }
    let Err(cause) = verdict else { return Ok(report) };
    let path = options.out.join(format!("{name}.log"));
    std::fs::create_dir_all(&options.out)
        .and_then(|()| std::fs::write(&path, log))
        .context("keep the log")?;
    bail!("{cause}; {report}\n    log: {}", path.display())
}

fn settings(options: &Options, workload: &Workload) -> Settings {
    let mut settings = Settings { cores: Some(workload.cores), ..Settings::new(1) };
    if options.enforce_limit {
        settings.memory_limit_mib = Some(workload.memory_mib);
    } else {
        settings.memory_mib = Some(workload.memory_mib);
    }

    if workload.has_v2() { settings.with("enable-v2", true) } else { settings }
}

/// Runs a workload on a new member. Also returns the member's log.
fn serve(
    binary: &Path,
    settings: &Settings,
    workload: &Workload,
    stop_mib: u64,
) -> Result<(Outcome, Vec<u8>)> {
    let mut cluster = Cluster::start(binary, settings)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let tasks = tokio::task::LocalSet::new();
    let mut outcome = tasks.block_on(&runtime, drive::run(workload, &cluster, stop_mib));

    if let Some(filler) = workload.filler
        && outcome.aborted.is_none()
    {
        match tasks.block_on(&runtime, full_store::recover(&mut cluster, filler)) {
            Ok(peak_mib) => outcome.peak_mib = outcome.peak_mib.max(peak_mib),
            Err(error) => outcome.aborted = Some(format!("{error:#}")),
        }
    }
    Ok((outcome, std::fs::read(cluster.path("m0.log"))?))
}
