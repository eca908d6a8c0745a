//! `bench compare`: measures etch and Go servers with the same loads on the same machine.
//!
//! Owns:       the servers that it starts, with their directories and addresses; `compare.json`.
//! Uses:       `bench load` in a child process for the saturated loads; /proc and `/metrics`; a
//!             gRPC client for actions that disturb or end a measurement, such as a compaction. The
//!             loads at a low rate, DNS queries and the puts that they wait for come from this
//!             process.
//! Never:      runs a server without fsync; sets a flag for only one of the compared servers, except
//!             `--listen-dns` and in the rows that only ours has; judges a ratio without a server to compare with.
//! Invariants: the load generator has a CPU core of its own, and all servers share another one.
//!             This is the same for all compared servers. (Start-up and failover may use all
//!             cores.) At the end of a run, also after a signal, all processes are stopped and
//!             their directories removed. A failed request fails the run, unless a fault was injected.
//! Source:     docs/performance.md.

mod auth;
mod balloon;
mod both_apis;
mod bursts;
pub(crate) mod certificates;
mod child;
mod cleanup;
mod client;
mod device;
mod dns;
mod failover;
mod features;
mod figures;
mod floods;
mod floor;
mod followers;
mod generator;
mod history;
mod kubernetes;
mod latencies;
mod loads;
mod lost_leases;
mod machine;
mod meter;
mod metrics;
mod options;
mod pin;
mod procfs;
mod questions;
mod real;
mod relay;
mod results;
mod rows;
mod run;
mod scale;
mod server;
mod stalls;
mod stats;
mod stored;
mod table;
mod templates;
mod updates;
mod upkeep;
mod verdict;
pub mod workloads;

use std::path::{Path, PathBuf};
use std::process::Command as Process;
use std::time::SystemTime;

use anyhow::{Context as _, Result, bail};

use options::{Command, Options};
use results::{Contender, Results, RowResult};
use rows::{Amount, Content, Feature, FollowerLoad, Load, Row, Upkeep, Work};
use run::{Measured, Run, Tools};

/// Runs `bench compare` with these arguments.
///
/// # Errors
/// If an argument is wrong, a binary is missing, a request failed, or something could not be
/// measured. The results so far are written in any case.
pub fn run(arguments: &[String]) -> Result<()> {
    match options::parse(arguments)? {
        Command::Help => println!("{}", options::USAGE),
        Command::List => list(),
        Command::Run(options) => compare(*options)?,
    }
    Ok(())
}

fn list() {
    for row in rows::all() {
        let bar = row.bar.map_or_else(String::new, |bar| format!("  [{}]", bar.text()));
        println!("{:<24} {}{bar}", row.name, row.title);
    }
}

fn compare(options: Options) -> Result<()> {
    server::check_environment()?;
    cleanup::on_signals()?;
    let contenders = contenders(&options)?;
    if contenders.len() == 1 {
        eprintln!("no --baseline: etch runs alone and nothing is compared, see --help");
    }
    let out = options.out.clone().unwrap_or_else(default_out);
    std::fs::create_dir_all(&out).with_context(|| format!("create {}", out.display()))?;
    let directory = e2e::TempDir::new("bench");
    cleanup::directory(directory.path());
    let cores = pin::Cores::choose()?;
    if cores.count == 1 {
        eprintln!("one core only: generator and servers share it");
    }
    let tools = Tools {
        etcdctl: options.etcdctl.clone().unwrap_or(contenders[0].path.with_file_name("etcdctl")),
        coredns: options.coredns.clone().or(std::env::var_os("CLIENTS_COREDNS").map(PathBuf::from)),
        kube_apiserver: options.kube_apiserver.clone(),
    };
    let (scale, path) = (options.scale.clone(), directory.path().to_owned());
    let mut run = Run::new(scale, contenders.clone(), tools, cores, path)?;
    run.has_floor = options.floor;
    run.flood_cores = options.flood_cores;
    let machine = machine::Machine::read(directory.path(), &cores);
    let mut report = Report {
        results: Results {
            machine,
            scale: options.scale.clone(),
            contenders,
            rows: Vec::new(),
            errors: Vec::new(),
        },
        out,
        rows: options.rows.clone(),
        members: options.members,
    };
    for stage in stages(&options) {
        if let Err(error) = stage.measure(&run, &mut report) {
            let text = format!("{}: {error:#}", stage.name());
            eprintln!("ERROR: {text}");
            report.results.errors.push(text);
        }
    }
    report.finish()
}

/// Measurements that are made on the same servers.
#[derive(Clone, Debug, PartialEq)]
enum Stage {
    /// Updates at this rate per second, on one newly started cluster at a time.
    Updates(u32),
    /// The writes of a kube-apiserver, on one newly started cluster at a time.
    Kubernetes,
    /// Puts during these kinds of work, on one newly started server at a time.
    Upkeep(Vec<Upkeep>),
    /// One load on newly started servers. Its results therefore do not depend on which other loads
    /// the run includes.
    Fresh(Load),
    /// Measurements on servers that contain many keys.
    Stored { amount: Amount, works: Vec<Work> },
    /// Reads of a key that has many old revisions.
    History,
    /// Writes through the v2 API and through the v3 API of the same server.
    BothApis,
    /// A load with and without auth.
    Auth(Load),
    /// Writes while the server compacts revisions or saves a snapshot.
    Stalls { works: Vec<Work> },
    /// Writes while this many clients list all keys.
    List(usize),
    /// Writes while a client deletes many keys.
    Delete,
    /// Many leases that expire together.
    Expiry,
    /// Many leases that are renewed through leader changes.
    LostLeases,
    /// Writes after the leader was killed. This is repeated several times.
    Failover,
    /// DNS throughput, or the time until a put appears in DNS answers.
    Dns(Work),
    /// The time until a put appears in a template's destination file.
    Templates,
    /// A load with and without a feature, at a rate or at saturation.
    Cost(Feature, Option<u32>),
    /// A restore from the archive.
    Replay,
    /// Requests to followers, on one newly started cluster at a time.
    Followers(FollowerLoad),
    /// A well-behaved client while another client floods the server.
    Flood(floods::Flood),
    /// The highest rate of updates on many objects.
    Scale,
}

impl Stage {
    fn name(&self) -> String {
        match self {
            Self::Updates(rate) => format!("{rate} updates a second"),
            Self::Kubernetes => "kube-apiserver".to_owned(),
            Self::Upkeep(_) => "puts during upkeep".to_owned(),
            Self::Fresh(load) => format!("load {} of {} members", load.load, load.members),
            Self::Stored { .. } => "servers with many keys".to_owned(),
            Self::History => "a key with a long history".to_owned(),
            Self::Auth(load) => format!("{} with auth", load.load),
            Self::BothApis => "v2 beside v3".to_owned(),
            Self::Stalls { .. } => "disturbed writes".to_owned(),
            Self::List(clients) => format!("list of all keys by {clients}"),
            Self::Delete => "delete of many keys".to_owned(),
            Self::Expiry => "expiry of leases".to_owned(),
            Self::LostLeases => "leases through leader changes".to_owned(),
            Self::Failover => "failover".to_owned(),
            Self::Dns(_) => "DNS".to_owned(),
            Self::Templates => "templates".to_owned(),
            Self::Cost(feature, _) => format!("cost of {feature:?}"),
            Self::Flood(flood) => format!("flood of {flood:?}"),
            Self::Scale => "highest rate of updates".to_owned(),
            Self::Followers(load) => format!("{load:?} on followers"),
            Self::Replay => "replay of an archive".to_owned(),
        }
    }

    fn measure(&self, run: &Run, report: &mut Report) -> Result<()> {
        let mut outcome = Ok(());
        let mut done = |measured: Result<Measured>| {
            let added = measured.and_then(|measured| report.add(run, &measured));
            if let (Ok(()), Err(error)) = (&outcome, added) {
                outcome = Err(error);
            }
        };
        match self {
            Self::Updates(rate) => done(real::measure(run, *rate)),
            Self::Kubernetes => done(kubernetes::measure(run)),
            Self::Upkeep(kinds) => upkeep::measure(run, kinds)?.into_iter().map(Ok).for_each(done),
            Self::Fresh(load) => done(loads::fresh(run, *load)),
            Self::Stored { amount, works } => stored::measure(run, *amount, works, &mut done)?,
            Self::History => done(history::measure(run)),
            Self::Auth(load) => done(auth::measure(run, *load)),
            Self::BothApis => done(both_apis::measure(run)),
            Self::Stalls { works } => stalls::measure(run, works, &mut done)?,
            Self::List(clients) => done(bursts::list(run, *clients)),
            Self::Delete => done(bursts::delete(run)),
            Self::Expiry => done(bursts::expiry(run)),
            Self::LostLeases => done(lost_leases::measure(run)),
            Self::Failover => done(failover::measure(run)),
            Self::Dns(work) => done(dns::measure(run, *work)),
            Self::Templates => done(templates::measure(run)),
            Self::Cost(feature, rate) => done(features::cost(run, *feature, *rate)),
            Self::Flood(flood) => done(floods::measure(run, *flood)),
            Self::Scale => done(scale::measure(run)),
            Self::Followers(load) => done(followers::measure(run, *load)),
            Self::Replay => done(features::replay(run)),
        }
        outcome
    }
}

/// Returns the measurements for the selected rows of the results table. A measurement that several
/// rows need is made only once.
fn stages(options: &Options) -> Vec<Stage> {
    let mut stages: Vec<Stage> = Vec::new();
    let mut seen: Vec<Work> = Vec::new();
    for row in &options.rows {
        let work = with_members(row.work, options.members);
        if !seen.contains(&work) {
            seen.push(work);
            add(&mut stages, work);
        }
    }
    stages
}

/// Changes the cluster size of a load to the number of members that the user requested, if any.
/// Loads that need servers with many keys are not changed.
fn with_members(work: Work, members: Option<usize>) -> Work {
    match (work, members) {
        (Work::Load(load), Some(members)) if load.content == Content::Own => {
            Work::Load(Load { members, ..load })
        }
        _ => work,
    }
}

fn add(stages: &mut Vec<Stage>, work: Work) {
    let wanted = match work {
        Work::Updates(rate) => Stage::Updates(rate),
        Work::Kubernetes => Stage::Kubernetes,
        Work::Upkeep(kind) => Stage::Upkeep(vec![kind]),
        Work::Load(load) if load.content == Content::Own => Stage::Fresh(load),
        Work::Load(_) => Stage::Stored { amount: Amount::Many, works: vec![work] },
        Work::Start(amount) | Work::Loaded(amount) | Work::Restarted(amount) => {
            Stage::Stored { amount, works: vec![work] }
        }
        Work::OldRevisions => Stage::History,
        Work::Auth(load) => Stage::Auth(load),
        Work::BothApis => Stage::BothApis,
        Work::Compaction | Work::Defragmentation | Work::Snapshot => {
            Stage::Stalls { works: vec![work] }
        }
        Work::List(clients) => Stage::List(clients),
        Work::Delete => Stage::Delete,
        Work::Expiry => Stage::Expiry,
        Work::LostLeases => Stage::LostLeases,
        Work::Failover => Stage::Failover,
        Work::DnsAnswers | Work::DnsDelay => Stage::Dns(work),
        Work::TemplateDelay => Stage::Templates,
        Work::Cost(feature, rate) => Stage::Cost(feature, rate),
        Work::Replay => Stage::Replay,
        Work::Flood(flood) => Stage::Flood(flood),
        Work::Scale => Stage::Scale,
        Work::Followers(load) => Stage::Followers(load),
    };
    for stage in stages.iter_mut() {
        match (stage, &wanted) {
            (Stage::Stored { amount, works }, Stage::Stored { amount: same, works: more })
                if amount == same =>
            {
                return works.extend(more);
            }
            (Stage::Stalls { works }, Stage::Stalls { works: more }) => return works.extend(more),
            (Stage::Upkeep(kinds), Stage::Upkeep(more)) => return kinds.extend(more),
            _ => {}
        }
    }
    stages.push(wanted);
}

/// The results of all measurements made so far in this run.
struct Report {
    results: Results,
    out: PathBuf,
    rows: Vec<&'static Row>,
    members: Option<usize>,
}

impl Report {
    /// Adds the results of one measurement. Prints the rows of the results table that they belong
    /// to, and writes all results so far to `compare.json`.
    fn add(&mut self, run: &Run, measured: &Measured) -> Result<()> {
        let labels = self.labels();
        let mut show: fn(&RowResult, &[String]) -> String = table::row;
        let baselines = &self.results.contenders[1..];
        let is_own =
            !baselines.is_empty() && baselines.iter().all(|it| it.etch_version().is_some());
        for row in &self.rows {
            if with_members(row.work, self.members) != measured.work {
                continue;
            }
            let mut title = row.title(&run.scale);
            if let (Work::Load(wanted), Work::Load(had)) = (row.work, measured.work)
                && wanted.members != had.members
            {
                title = format!("{title} ({} members asked for)", had.members);
            }
            let row = &if is_own { row.against_etch() } else { Row::clone(row) };
            let (servers, floor) = measured.samples.split_at(labels.len());
            let mut result = RowResult::of(row, title, measured.note.clone(), servers);
            result.add_floor(row, &floor.concat());
            println!("{}", show(&result, &labels));
            show = table::short_row;
            self.results.rows.push(result);
        }
        self.write()
    }

    fn labels(&self) -> Vec<String> {
        self.results.contenders.iter().map(|of| of.label.clone()).collect()
    }

    fn write(&self) -> Result<()> {
        let json = serde_json::to_string_pretty(&self.results).context("encode results")?;
        let path = self.out.join("compare.json");
        std::fs::write(&path, json).with_context(|| format!("write {}", path.display()))
    }

    /// Prints the results table. Returns an error if a request or a measurement failed.
    fn finish(mut self) -> Result<()> {
        let order = |name: &str| self.rows.iter().position(|row| row.name == name);
        self.results.rows.sort_by_key(|row| order(row.name));
        self.write()?;
        let overview = table::overview(&self.results);
        print!("{overview}");
        std::fs::write(self.out.join("compare.txt"), &overview).context("write the table")?;
        println!("written to {}", self.out.display());
        if self.results.is_faulty() {
            bail!("requests failed, or something could not be measured");
        }
        Ok(())
    }
}

fn contenders(options: &Options) -> Result<Vec<Contender>> {
    let ours = match &options.etch {
        Some(path) => path.clone(),
        None => {
            let program = std::env::current_exe().context("find this program")?;
            program.with_file_name(format!("etcd{}", std::env::consts::EXE_SUFFIX))
        }
    };
    let mut contenders = vec![contender(&ours, "etch")?];
    for baseline in &options.baselines {
        let mut found = contender(baseline, "etcd")?;
        found.label = match found.etch_version() {
            Some(version) => format!("etch {version}"),
            None => format!("etcd {}", number(&found.version)),
        };
        let same = contenders
            .iter()
            .filter(|other| other.label.split(" (").next() == Some(&found.label))
            .count();
        if same > 0 {
            found.label = format!("{} ({})", found.label, same + 1);
        }
        contenders.push(found);
    }
    Ok(contenders)
}

fn contender(path: &Path, label: &str) -> Result<Contender> {
    let path = std::fs::canonicalize(path)
        .with_context(|| format!("find the server {}", path.display()))?;
    let output = Process::new(&path)
        .arg("--version")
        .output()
        .with_context(|| format!("run {} --version", path.display()))?;
    let version = String::from_utf8_lossy(&output.stdout).trim().to_owned();
    if !output.status.success() || !version.starts_with("etcd Version: ") {
        bail!("{} is not an etcd server: --version says {version:?}", path.display());
    }
    Ok(Contender { label: label.to_owned(), path, version })
}

/// Returns the version number from a text such as `etcd Version: 3.4.23`.
fn number(version: &str) -> &str {
    let first = version.lines().next().unwrap_or_default();
    first.trim_start_matches("etcd Version: ").trim()
}

fn default_out() -> PathBuf {
    let now = chrono::DateTime::<chrono::Utc>::from(SystemTime::now());
    format!("target/bench/{}", now.format("%Y%m%d-%H%M%S")).into()
}

#[cfg(test)]
mod example;
#[cfg(test)]
mod tests;
