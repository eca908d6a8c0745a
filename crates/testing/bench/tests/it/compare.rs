//! Runs `bench compare` as a user does, but only with our server.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use e2e::{Program, TempDir, eventually};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

/// Maximum time for servers to start or to end.
const TIMEOUT: Duration = Duration::from_secs(60);

/// The results and all temporary files go to `out`.
fn compare(arguments: &str, out: &TempDir) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_bench"));
    command.args(["compare", "--rounds", "1", "--warm-up", "0", "--out"]).arg(out.path());
    command.arg("--etch").arg(Program::Ours.path()).args(arguments.split(' '));
    // No server would start if it got this variable.
    command.env("ETCD_UNSAFE_NO_FSYNC", "invalid").env("TMPDIR", out.path());
    command
}

/// Returns a function from a row, the number of a server and a metric to the measured value.
fn measure(arguments: &str) -> impl Fn(&str, usize, &str) -> f64 {
    let out = TempDir::new("compare");
    let output = compare(arguments, &out).output().expect("run bench");
    assert!(output.status.success() && out.join("compare.txt").is_file(), "{output:?}");
    let json = std::fs::read(out.join("compare.json")).expect("results");
    let json: serde_json::Value = serde_json::from_slice(&json).expect("JSON");
    move |row, server, metric| {
        let value = json["rows"][row][server][0]["metrics"][metric].as_f64();
        value.unwrap_or_else(|| panic!("{row} lacks {metric}: {json}"))
    }
}

/// Counts the processes whose command line contains this path.
fn processes_in(directory: &Path) -> usize {
    let processes = std::fs::read_dir("/proc").expect("read /proc").flatten();
    let command_lines = processes.filter_map(|at| std::fs::read(at.path().join("cmdline")).ok());
    let directory = directory.to_string_lossy();
    command_lines.filter(|line| String::from_utf8_lossy(line).contains(&*directory)).count()
}

#[test]
fn the_put_benchmark_reports_cpu_throughput_latency_and_written_bytes() {
    let value = measure("--only put --window 1");
    for metric in ["ServerCpuUs", "RequestsPerSecond", "P99Ms", "WrittenBytes"] {
        assert!(value("put", 0, metric) > 0.0, "{metric}");
    }
}

#[test]
fn the_update_benchmark_measures_both_etch_and_the_minimal_reference_server() {
    let value = measure("--only updates-30 --floor --keys 5 --steady 0.3");
    for metric in ["ServerCpuUs", "WakeUps", "P50Ms"] {
        assert!((0..2).all(|server| value("updates-30", server, metric) > 0.0), "{metric}");
    }
}

#[test]
fn the_benchmark_beyond_memory_measures_updates_events_lists_and_progress() {
    let value = measure("--only beyond-memory --keys 2000 --steady 0.3");
    for metric in ["CpuMsPerSecond", "UpdateP99Ms", "EventP99Ms", "PageP99Ms", "ProgressRequests"] {
        assert!(value("beyond-memory", 0, metric) > 0.0, "{metric}");
    }
    assert!(value("beyond-memory", 0, "ProgressPercent") <= 100.0);
}

#[test]
fn events_and_stale_reads_are_measured_on_followers() {
    let value = measure("--only events-30-rtt,stale --window 0.3 --steady 0.1");
    // The append, its acknowledgement and the commit index take half a round trip each.
    assert!(value("events-30-rtt", 0, "P50Ms") >= 1.5);
    assert!(value("stale", 0, "StaleLoadedPercent") <= 100.0);
}

#[test]
fn the_discovery_benchmarks_report_dns_and_template_latencies() {
    let value = measure("--only discovery --keys 5 --window 0.05");
    for row in ["dns", "dns-delay", "template-delay"] {
        assert!(value(row, 0, "P99Ms") > 0.0, "{row}");
    }
}

#[test]
fn the_author_archive_and_replay_benchmarks_report_their_costs() {
    let value = measure("--only authors-300,archive-300,replay --keys 20 --steady 0.1");
    assert!(value("authors-300", 0, "SizeWithOverWithout") > 0.0);
    assert!(value("archive-300", 0, "CpuWithOverWithout") > 0.0);
    assert!(value("replay", 0, "DurationS") > 0.0);
}

#[test]
fn the_benchmarks_of_limits_report_their_ratios() {
    let value = measure("--only limits --keys 10 --window 2");
    assert!(value("limits", 0, "CpuWithOverWithout") > 0.0);

    let value = measure("--only limited-flood,du-history --keys 10 --window 0.1");
    assert!(value("limited-flood", 0, "p99 over quiet") > 0.0);
    assert!(value("du-history", 0, "growth") > 0.0);
}

#[test]
fn the_history_benchmark_compares_a_short_history_with_a_long_one() {
    let value = measure("--only history --keys 100");
    assert!(value("history", 0, "sparse: growth") > 0.0 && value("history", 0, "v2: growth") > 0.0);
}

#[test]
fn the_large_store_benchmarks_run_all_their_phases() {
    let value = measure("--only huge --keys 2000 --value-bytes 100 --window 0.05");
    assert!(value("scale", 0, "PageOlderMs") > 0.0 && value("scale", 0, "DeleteFailures") < 1.0);
    assert!(value("sizing", 0, "AddMemberS") > 0.0 && value("sizing", 0, "ArchiveP99Ms") > 0.0);
}

#[test]
fn each_single_path_is_measured() {
    let value = measure("--only paths,v2-directory --keys 20 --window 0.05");
    for (row, metric) in [
        ("disk-page", "RangeStreamCpuUs"),
        ("behind-a-list", "SameConnectionMs"),
        ("connections", "PeakMib"),
        ("v2-directory", "RestartCpuMs"),
    ] {
        assert!(value(row, 0, metric) > 0.0, "{row}");
    }
}

#[test]
fn a_signal_cleans_up_processes_and_files() {
    let out = TempDir::new("compare-signal");
    let mut bench = compare("--only failover --kills 99", &out).spawn().expect("run bench");
    let clusters = out.join("etch-e2e-");
    eventually("servers", TIMEOUT, || (processes_in(&clusters) == 3).then_some(()));
    kill(Pid::from_raw(bench.id().cast_signed()), Signal::SIGINT).expect("interrupt bench");
    assert_eq!(bench.wait().expect("wait for bench").code(), Some(130));
    eventually("no servers", TIMEOUT, || (processes_in(&clusters) == 0).then_some(()));
    assert_eq!(std::fs::read_dir(out.path()).expect("list the files").count(), 0);
}

#[test]
fn invalid_options_and_failed_rows_fail_the_run() {
    for (arguments, message) in [
        ("--unsafe-no-fsync", "unknown option"),
        ("--baseline", "needs a value"),
        ("--baseline /bin/true", "not an etcd server"),
        ("--etch /nowhere", "run /nowhere"),
        ("--only nothing", "no row or group"),
        ("--rounds 0", "from 1 to"),
        ("--window nan", "number of seconds"),
        ("--only kube-apiserver,range-1000 --keys 5", "failed: kube-apiserver, range-1000"),
    ] {
        let output = compare(arguments, &TempDir::new("compare")).output().expect("run bench");
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success() && error.contains(message), "{arguments}: {error}");
    }
}
