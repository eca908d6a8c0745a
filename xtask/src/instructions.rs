//! Counts the instructions of the cases in `micro` and compares them with a stored baseline.
//!
//! Owns:       `crates/testing/micro/instructions.txt`, and the rules for comparing counts.
//! Uses:       `cargo` to build the binary, `valgrind --tool=callgrind` to count.
//! Never:      measures time, which depends on what else the machine does.
//! Invariants: all cases are counted and reported before the command fails.
//! Source:     docs/decisions/0021-allocator-and-instructions.md.

mod baseline;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

use anyhow::{Context, Result, anyhow, bail, ensure};

use baseline::{Baseline, Verdict};

/// Pairs of cases, and the maximum allowed ratio between the counts of the first and the second
/// case. These ratios do not depend on the compiler.
const RATIOS: &[(&str, &str, f64)] = &[("get/old-revisions", "get/fresh", 1.05)];
/// How often a case is counted at most.
const ROUNDS: usize = 3;
/// Pattern for the name of the only function in which callgrind counts instructions.
const COUNTED: &str = "*counted_section*";

/// A benchmark case that the binary `micro` lists.
struct Case {
    name: String,
    units: u64,
    unit: String,
}

/// The name of a case and its instructions per unit.
type Count = (String, f64);

/// Whether a case needs no further round after this count.
type IsFinal<'a> = dyn Fn(&str, f64) -> bool + Sync + 'a;

/// Counts the instructions of all cases. With `bless`, the counts become the new baseline;
/// otherwise they are compared with it, and a case that needs more instructions is an error.
pub(crate) fn run(bless: bool) -> Result<()> {
    let binary = build()?;
    let cases = list(&binary)?;
    let host = host()?;
    let path = crate::workspace().join("crates/testing/micro/instructions.txt");

    let failures = if bless {
        let counts = count_all(&binary, &cases, &|_, _| false)?;
        std::fs::write(&path, Baseline::render(&host, &counts)).context("write baseline")?;
        println!("instructions: wrote {} cases", counts.len());
        check_ratios(&counts)
    } else {
        let text = std::fs::read_to_string(&path).context("read baseline")?;
        let baseline = Baseline::parse(&text)?;

        // A case's result is the lowest count of its rounds. So once a count is within the baseline,
        // more rounds are useless. Cases in a ratio get all rounds, because both must be exact.
        let has_passed = |name: &str, count| {
            let is_in_ratio = RATIOS.iter().any(|(more, less, _)| [*more, *less].contains(&name));
            !is_in_ratio && baseline.compare(&host, name, count).verdict != Verdict::More
        };
        let counts = count_all(&binary, &cases, &has_passed)?;
        check_ratios(&counts) + compare(&baseline, &host, &cases, &counts)
    };
    ensure!(failures == 0, "instructions: {failures} findings");
    Ok(())
}

fn compare(baseline: &Baseline, host: &str, cases: &[Case], counts: &[Count]) -> usize {
    if let Some(note) = baseline.difference(host) {
        println!("instructions: {note}");
    }
    println!("{:<24} {:>12} {:>12} {:>8}", "case", "counted", "expected", "change");
    let mut failures = 0;
    for (case, (name, count)) in cases.iter().zip(counts) {
        let checked = baseline.compare(host, name, *count);
        let expected =
            checked.expected.map_or_else(|| "-".to_owned(), |count| format!("{count:.0}"));
        let change = checked.expected.map_or(0.0, |expected| (count / expected - 1.0) * 100.0);
        let remark = match checked.verdict {
            Verdict::Same => String::new(),
            Verdict::Less => "  less: note it with --bless".to_owned(),
            Verdict::More => {
                format!("  FAILED: more than {:.0} % above", checked.tolerance * 100.0)
            }
            Verdict::Unknown => "  FAILED: not in the baseline; add it with --bless".to_owned(),
        };
        failures += usize::from(matches!(checked.verdict, Verdict::More | Verdict::Unknown));
        println!(
            "{name:<24} {count:>12.0} {expected:>12} {change:>+7.1}%  per {}{remark}",
            case.unit
        );
    }
    for name in baseline.names().filter(|name| counts.iter().all(|(known, _)| known != *name)) {
        println!("{name:<24} FAILED: there is no such case any more");
        failures += 1;
    }
    failures
}

fn check_ratios(counts: &[Count]) -> usize {
    let find =
        |wanted: &str| counts.iter().find(|(name, _)| name == wanted).map(|(_, count)| *count);
    let mut failures = 0;
    for (more, less, max) in RATIOS {
        match (find(more), find(less)) {
            (Some(more_count), Some(less_count)) if more_count <= less_count * max => {
                println!("{more} to {less}: {:.3}, at most {max}", more_count / less_count);
            }
            (more_count, less_count) => {
                println!("{more} to {less}: FAILED: {more_count:?} to {less_count:?}, max {max}");
                failures += 1;
            }
        }
    }
    failures
}

/// Builds the binary. It uses the same settings and packages as the release build of `.ci/run`, so
/// that nothing is built twice.
fn build() -> Result<PathBuf> {
    let output = crate::cargo()
        .args([
            "build",
            "--release",
            "--bin",
            "micro",
            "--message-format",
            "json-render-diagnostics",
        ])
        .current_dir(crate::workspace())
        // Incremental builds divide crates differently, which changes what the compiler inlines.
        .env("CARGO_INCREMENTAL", "0")
        .stderr(std::process::Stdio::inherit())
        .output()
        .context("run cargo")?;
    ensure!(output.status.success(), "build micro: {}", output.status);
    let text = String::from_utf8(output.stdout).context("messages of cargo")?;
    let executable = text.lines().rev().find_map(|line| {
        let message: serde_json::Value = serde_json::from_str(line).ok()?;
        message.get("executable")?.as_str().map(PathBuf::from)
    });
    executable.context("cargo names no executable")
}

fn list(binary: &Path) -> Result<Vec<Case>> {
    let output = Command::new(binary).arg("list").output().context("run micro list")?;
    ensure!(output.status.success(), "micro list: {}", output.status);
    let text = String::from_utf8(output.stdout).context("list of cases")?;
    let case = |line: &str| {
        let mut tokens = line.split(' ');
        let (name, units, unit) = (tokens.next()?, tokens.next()?.parse().ok()?, tokens.next()?);
        Some(Case { name: name.to_owned(), units, unit: unit.to_owned() })
    };
    text.lines().map(|line| case(line).with_context(|| format!("list of cases: {line}"))).collect()
}

/// Counts several cases in parallel, one on each processor.
fn count_all(binary: &Path, cases: &[Case], is_final: &IsFinal) -> Result<Vec<Count>> {
    let next = AtomicUsize::new(0);
    let counts = Mutex::new(vec![None; cases.len()]);
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    std::thread::scope(|scope| {
        for _ in 0..threads.min(cases.len()) {
            scope.spawn(|| {
                while let Some((at, case)) = Some(next.fetch_add(1, Ordering::Relaxed))
                    .and_then(|at| Some((at, cases.get(at)?)))
                {
                    let count =
                        lowest_count(binary, case, is_final).map_err(|error| format!("{error:#}"));
                    if let Ok(mut counts) = counts.lock() {
                        counts[at] = Some(count);
                    }
                }
            });
        }
    });
    let counts = counts.into_inner().map_err(|_| anyhow!("a counting thread panicked"))?;
    let named = cases.iter().zip(counts).map(|(case, count)| match count {
        Some(Ok(count)) => Ok((case.name.clone(), count)),
        Some(Err(error)) => bail!("count {}: {error}", case.name),
        None => bail!("{} was not counted", case.name),
    });
    named.collect()
}

/// Counts a case up to [`ROUNDS`] times, and returns the lowest result.
///
/// The allocator makes some random choices, and an unlucky one adds up to 5 % to the count. That is
/// more than the tolerance, so a single count could fail although the code has not changed.
fn lowest_count(binary: &Path, case: &Case, is_final: &IsFinal) -> Result<f64> {
    let mut lowest = f64::INFINITY;
    for _ in 0..ROUNDS {
        lowest = lowest.min(count(binary, case)?);
        if is_final(&case.name, lowest) {
            break;
        }
    }
    Ok(lowest)
}

/// Counts the instructions per unit of a case. The binary gets only the environment variables set
/// here, because their total size moves the stack. One of these variables makes glibc choose its
/// copy functions without looking at the cache sizes of this machine.
fn count(binary: &Path, case: &Case) -> Result<f64> {
    let file_name =
        format!("etch-callgrind-{}-{}", std::process::id(), case.name.replace('/', "-"));
    let out = std::env::temp_dir().join(file_name);
    // A request takes a shorter path if a thread that it has woken responds before it waits. On one
    // core and with batch scheduling, no woken thread runs that early.
    let output = Command::new("taskset")
        .args(["--cpu-list", &current_core()?, "chrt", "--batch", "0", "valgrind"])
        .args(["--tool=callgrind", "--collect-atstart=no"])
        .arg(format!("--toggle-collect={COUNTED}"))
        .arg(format!("--callgrind-out-file={}", out.display()))
        .arg(binary)
        .args(["run", &case.name])
        .env_clear()
        .envs(std::env::var_os("PATH").map(|path| ("PATH", path)))
        .env("GLIBC_TUNABLES", "glibc.cpu.x86_non_temporal_threshold=0xc0000")
        .output()
        .context("run valgrind, which Debian's package of that name holds")?;
    let text = std::fs::read_to_string(&out).unwrap_or_default();
    let _ = std::fs::remove_file(&out);
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr).trim());
    let total = text.lines().find_map(|line| line.strip_prefix("summary: "));
    let total: u32 = total.context("valgrind wrote no sum")?.trim().parse().context("its sum")?;
    ensure!(total > 0, "nothing was counted: no function is named {COUNTED}");
    let units = u32::try_from(case.units).context("units of a case")?;
    Ok(f64::from(total) / f64::from(units))
}

/// Returns the compiler version and the architecture. Instruction counts are only comparable if
/// both are equal.
fn host() -> Result<String> {
    let rustc = std::env::var_os("RUSTC").unwrap_or_else(|| "rustc".into());
    let output = Command::new(rustc).arg("--version").output().context("run rustc")?;
    let text = String::from_utf8(output.stdout).context("version of rustc")?;
    let version = text.split(' ').nth(1).context("version of rustc")?;
    Ok(format!("{} rustc {version}", std::env::consts::ARCH))
}

/// Returns the number of the core on which this thread runs.
fn current_core() -> Result<String> {
    let stat = std::fs::read_to_string("/proc/thread-self/stat")?;
    Ok(stat.split(' ').nth(38).context("no field `processor` in stat")?.to_owned())
}
