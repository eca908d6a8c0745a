//! Checks database files that our storage engine wrote, with bbolt's own check and with a Go
//! server.
//!
//! Owns:       the database files that it writes.
//! Uses:       `writer` (writes random contents from a seed), `rows` (reads the contents with our
//!             engine) and `corruption` (corrupts files); Go's programs.
//! Never:      checks fewer than two hundred files.
//! Invariants: the test fails if Go refuses an intact file or reads other contents than our
//!             engine, and if it accepts a corrupt one.
//! Source:     internals/disk-formats.md.

mod corruption;
mod rows;
mod writer;

use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicU64, Ordering};

use e2e::etcdctl::run;
use e2e::tempdir::TempDir;
use e2e::{Addresses, Api, Etcd, Etcdctl, Exit, Finished, Program, TIMEOUT};
use osdisk::OsDisk;
use serde_json::Value;

use rows::Rows;

/// Number of files that Go's `etcdutl` checks.
const SAMPLES: u64 = 200;
/// Number of files on which a Go server is started.
const SERVED: u64 = 4;
/// The seed of the first file. The variable `ETCH_BBOLT_SEED` can replace it.
const FIRST_SEED: u64 = 20_000;
/// Number of files that are checked at the same time, one for each core of the test machine.
const THREADS: usize = 2;

fn first_seed() -> u64 {
    let chosen = std::env::var("ETCH_BBOLT_SEED").ok();
    chosen.map_or(FIRST_SEED, |seed| seed.parse().expect("ETCH_BBOLT_SEED is a number"))
}

/// Runs Go's `etcdutl snapshot status`, which also checks the whole file with bbolt.
fn status(path: &Path) -> Finished {
    let mut command = Command::new(Program::GoEtcdutl351.path());
    command.args(["snapshot", "status", "-w", "json"]).arg(path);
    run(command, "", TIMEOUT)
}

#[test]
fn random_databases_pass_the_bbolt_check() {
    let directory = TempDir::new("bbolt");
    let (next, end) = (AtomicU64::new(first_seed()), first_seed() + SAMPLES);
    std::thread::scope(|scope| {
        for _ in 0..THREADS {
            scope.spawn(|| {
                loop {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if seed >= end {
                        return;
                    }
                    check(seed, directory.path());
                }
            });
        }
    });
}

/// Writes the file for a seed. Asserts that Go's `etcdutl` accepts the file and reads the same rows
/// as our engine.
fn check(seed: u64, directory: &Path) {
    let sample = writer::write(seed, directory)
        .unwrap_or_else(|error| panic!("seed {seed}: our engine: {error}"));
    let finished = status(&sample.path);
    assert_eq!(finished.exit, Exit::Code(0), "seed {seed}: {finished:?}");
    let status: Value = serde_json::from_str(&finished.stdout).expect("JSON of status");
    let ours = Rows::open(&sample.path);
    assert_eq!(status["hash"], ours.status_hash(), "seed {seed}");
    assert_eq!(status["revision"], sample.revision, "seed {seed}");
    assert_eq!(status["totalKey"], sample.rows, "seed {seed}");
    drop(ours);
    std::fs::remove_file(&sample.path).expect("remove a file that passed");
}

#[test]
fn a_go_server_reads_the_same_data_from_our_database() {
    let (directory, addresses) = (TempDir::new("bbolt-served"), Addresses::new());
    for seed in first_seed()..first_seed() + SERVED {
        let sample = writer::write(seed, directory.path())
            .unwrap_or_else(|error| panic!("seed {seed}: our engine: {error}"));
        let spec = Etcd::builder(Program::GoEtcd351).member(
            &format!("s{seed}"),
            addresses.claim(),
            directory.path(),
        );
        restore(&sample.path, &spec);
        let mut go = spec.start();
        let client = Etcdctl::new(Program::GoEtcdctl351, Api::V3, vec![go.client_url()]);
        let ours = Rows::open(&sample.path).store();
        let revision = i64::try_from(sample.revision).expect("a revision");
        let compacted = ours.compacted_revision();
        assert_eq!(ours.current_revision(), revision);
        // The comparisons leave out the compacted revision itself, because Go 3.5 returns no hash
        // for it.
        let middle = (compacted + 1).max(revision / 2);
        for at in [revision, middle, compacted.max(0) + 1] {
            let rev = format!("--rev={at}");
            let range = json(&client, &["get", "", "--prefix", &rev]);
            assert_eq!(range["kvs"], ours.pairs_at(at), "seed {seed} at {at}");
            let hash = json(&client, &["endpoint", "hashkv", &rev]);
            let reply = ours.hash_at(at);
            assert_eq!(hash[0]["HashKV"]["hash"], reply.hash, "seed {seed} at {at}");
            let found = hash[0]["HashKV"]["compact_revision"].as_i64().unwrap_or(0);
            assert_eq!(found, reply.compact_revision.0, "seed {seed} at {at}");
        }
        check_written_on(&mut go, &client);
    }
}

/// Creates a data directory from a database file with Go's `etcdutl`, which changes only the list
/// of members in the database.
fn restore(database: &Path, spec: &e2e::Spec) {
    let setting = |name: &str| spec.setting(name).expect("a setting of the member").to_owned();
    let mut command = Command::new(Program::GoEtcdutl351.path());
    command.args(["snapshot", "restore", "--skip-hash-check"]).arg(database);
    for name in ["name", "data-dir", "initial-cluster", "initial-advertise-peer-urls"] {
        command.arg(format!("--{name}={}", setting(name)));
    }
    let _ = run(command, "", TIMEOUT).success();
}

/// Lets Go's server write to the database and defragment it. Our engine must accept the resulting
/// file.
fn check_written_on(go: &mut Etcd, client: &Etcdctl) {
    let database = go.spec().data_dir().join("member/snap/db");
    for round in 0..2 {
        client.ok(&["put", "gate", &format!("{round}")]);
        client.ok(&["del", "/key/0", "/key/00010"]);
        let newest = json(client, &["get", "gate"])["header"]["revision"].to_string();
        client.ok(&["compact", "--physical", &newest]);
        if round == 1 {
            client.ok(&["defrag"]);
        }
        go.terminate();
        let report = bolt::check(&OsDisk, &database);
        assert!(report.is_ok(), "{report:?}");
        go.restart();
    }
}

#[test]
fn corrupt_databases_fail_the_bbolt_check() {
    let directory = TempDir::new("bbolt-damage");
    for damage in corruption::ALL {
        let (seed, damaged) = corruption::apply(damage, first_seed(), directory.path());
        if let Some(refusal) = damage.refusal_of_go() {
            let finished = status(&damaged);
            let is_refused = finished.exit != Exit::Code(0) && finished.stderr.contains(refusal);
            assert!(is_refused, "{damage:?} of seed {seed}: {finished:?}");
        }
        let report = bolt::check(&OsDisk, &damaged);
        assert!(report.is_err(), "{damage:?} of seed {seed}: {report:?}");
    }
}

fn json(client: &Etcdctl, arguments: &[&str]) -> Value {
    let mut arguments = arguments.to_vec();
    arguments.extend(["-w", "json"]);
    serde_json::from_str(&client.ok(&arguments)).expect("JSON of etcdctl")
}
