//! Runs `bench compare` as a user does, but only with our server.

use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::time::Duration;

use e2e::{Program, TempDir, eventually};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

/// Maximum time for servers to start or to end.
const TIMEOUT: Duration = Duration::from_secs(60);

fn compare(arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_bench"));
    command.arg("compare").args(arguments).stdin(Stdio::null());
    command
}

fn text(output: &Output) -> String {
    let (out, err) = (&output.stdout, &output.stderr);
    format!("{}{}", String::from_utf8_lossy(out), String::from_utf8_lossy(err))
}

/// Counts the processes whose command line contains the path of this directory.
fn processes_in(directory: &Path) -> usize {
    let processes = std::fs::read_dir("/proc").expect("read /proc").flatten();
    let command_lines = processes.filter_map(|at| std::fs::read(at.path().join("cmdline")).ok());
    let directory = directory.to_string_lossy();
    command_lines.filter(|line| String::from_utf8_lossy(line).contains(&*directory)).count()
}

#[test]
fn a_load_is_measured_and_written() {
    let out = TempDir::new("compare-out");
    let etch = Program::Ours.path();
    let mut command = compare(&["--only", "put", "--rounds", "1", "--window", "1"]);
    command.args(["--warm-up", "0.1", "--etch"]).arg(&etch).arg("--out").arg(out.path());
    let output = command.output().expect("run bench");
    let shown = text(&output);
    assert!(output.status.success(), "{shown}");
    assert!(shown.contains("put 256 B, 100 x 10, 1 member"), "{shown}");
    assert!(shown.contains("nothing to compare with"), "{shown}");
    let json = std::fs::read_to_string(out.join("compare.json")).expect("results");
    let json: serde_json::Value = serde_json::from_str(&json).expect("JSON");
    let row = &json["rows"][0];
    assert_eq!((&row["name"], &row["failed"]), (&"put".into(), &0.into()), "{json}");
    let figures = &row["contenders"][0];
    for name in ["server_cpu_us", "requests_per_second", "p99_ms", "written_bytes", "syncs"] {
        let median = figures[name]["median"].as_f64();
        assert!(median.is_some_and(|median| median > 0.0), "{name}: {figures}");
    }
    let version = json["contenders"][0]["version"].as_str().expect("a version");
    assert!(version.starts_with("etcd Version: "), "{version}");
}

#[test]
fn updates_over_tls_are_measured_beside_their_floor() {
    let out = TempDir::new("compare-real");
    let mut command = compare(&["--only", "cpu-30", "--floor", "--rounds", "1", "--keys", "5"]);
    command.args(["--steady", "0.3", "--warm-up", "0", "--etch"]).arg(Program::Ours.path());
    let output = command.arg("--out").arg(out.path()).output().expect("run bench");
    assert!(output.status.success(), "{}", text(&output));
    assert!(text(&output).contains("memory after 14 updates"), "{}", text(&output));
    let json = std::fs::read_to_string(out.join("compare.json")).expect("results");
    let json: serde_json::Value = serde_json::from_str(&json).expect("JSON");
    for figures in [&json["rows"][0]["contenders"][0], &json["rows"][0]["floor"]] {
        for name in ["server_cpu_us", "wake_ups", "p50_ms"] {
            let median = figures[name]["median"].as_f64();
            assert!(median.is_some_and(|median| median > 0.0), "{name}: {figures}");
        }
    }
}

#[test]
fn events_and_stale_reads_are_measured_on_followers() {
    let out = TempDir::new("compare-followers");
    let mut command = compare(&["--only", "event-p50-30-rtt,stale-300", "--rounds", "1"]);
    command.args(["--window", "0.3", "--steady", "0.1", "--warm-up", "0", "--etch"]);
    command.arg(Program::Ours.path()).arg("--out").arg(out.path());
    let output = command.output().expect("run bench");
    assert!(output.status.success(), "{}", text(&output));
    let json = std::fs::read_to_string(out.join("compare.json")).expect("results");
    let json: serde_json::Value = serde_json::from_str(&json).expect("JSON");
    let median = |row: usize, name| json["rows"][row]["contenders"][0][name]["median"].as_f64();
    // The append, its acknowledgement and the commit index take half a round trip each.
    assert!(median(0, "p50_ms").is_some_and(|ms| ms >= 1.5), "{json}");
    assert!(median(1, "stale_loaded_percent").is_some_and(|share| share <= 100.0), "{json}");
}

#[test]
fn the_rows_of_service_discovery_are_measured() {
    let out = TempDir::new("compare-discovery");
    let mut command = compare(&["--only", "discovery", "--rounds", "1", "--keys", "5"]);
    command.args(["--window", "0.05", "--warm-up", "0", "--etch"]).arg(Program::Ours.path());
    command.arg("--etcdctl").arg(Program::OurEtcdctl.path()).arg("--out").arg(out.path());
    let output = command.output().expect("run bench");
    assert!(output.status.success(), "{}", text(&output));
    let json = std::fs::read_to_string(out.join("compare.json")).expect("results");
    let json: serde_json::Value = serde_json::from_str(&json).expect("JSON");
    for (at, name) in ["dns", "dns-rate", "dns-delay", "template-delay"].into_iter().enumerate() {
        let row = &json["rows"][at];
        assert_eq!((&row["name"], &row["failed"]), (&name.into(), &0.into()), "{json}");
        let latency = row["contenders"][0]["p99_ms"]["median"].as_f64();
        assert!(latency.is_some_and(|ms| ms > 0.0), "{row}");
    }
}

#[test]
fn the_costs_of_authors_and_the_archive_are_measured() {
    let out = TempDir::new("compare-features");
    let mut command =
        compare(&["--only", "authors-size,archive-300,replay", "--rounds", "1", "--keys", "50"]);
    command
        .args(["--window", "0.3", "--steady", "0.1", "--warm-up", "0", "--etch"])
        .arg(Program::Ours.path());
    let output = command.arg("--out").arg(out.path()).output().expect("run bench");
    assert!(output.status.success(), "{}", text(&output));
    let json = std::fs::read_to_string(out.join("compare.json")).expect("results");
    let json: serde_json::Value = serde_json::from_str(&json).expect("JSON");
    for (at, name) in
        ["size_with_over_without", "cpu_with_over_without", "replay_s"].into_iter().enumerate()
    {
        let median = json["rows"][at]["contenders"][0][name]["median"].as_f64();
        assert!(median.is_some_and(|median| median > 0.0), "{name}: {json}");
    }
}

#[test]
fn a_signal_cleans_up_processes_and_files() {
    let out = TempDir::new("compare-signal");
    let mut command = compare(&["--only", "failover", "--kills", "99", "--etch"]);
    command.arg(Program::Ours.path()).arg("--out").arg(out.path());
    let mut bench = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("run bench");
    let name = format!("etch-e2e-{}-0-bench", bench.id());
    let directory: PathBuf = std::env::temp_dir().join(name);
    eventually("servers", TIMEOUT, || (processes_in(&directory) == 3).then_some(()));
    let pid = Pid::from_raw(i32::try_from(bench.id()).expect("a process ID"));
    kill(pid, Signal::SIGINT).expect("interrupt bench");
    let exit = bench.wait().expect("wait for bench");
    assert_eq!(exit.code(), Some(130));
    eventually("no servers", TIMEOUT, || (processes_in(&directory) == 0).then_some(()));
    assert!(!directory.exists(), "{} is left", directory.display());
}

#[test]
fn runs_without_fsync_or_with_wrong_options_are_refused() {
    let unsafe_run = compare(&["--only", "put"]).env("ETCD_UNSAFE_NO_FSYNC", "true").output();
    let unsafe_run = unsafe_run.expect("run bench");
    assert!(!unsafe_run.status.success());
    assert!(text(&unsafe_run).contains("ETCD_UNSAFE_NO_FSYNC is set"), "{}", text(&unsafe_run));
    for wrong in [["--baseline", "/bin/true"], ["--etch", "/nowhere"], ["--only", "nothing"]] {
        let output = compare(&wrong).output().expect("run bench");
        assert!(!output.status.success(), "{wrong:?}: {}", text(&output));
    }
}
