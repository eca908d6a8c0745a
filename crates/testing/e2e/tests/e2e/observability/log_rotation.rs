//! Tests log rotation with a file that overflows from the startup log lines.

use std::fs;
use std::process::Command;

use e2e::{Cluster, Program, TIMEOUT, TempDir, eventually};

const OLD: [&str; 2] = ["etcd-2001-01-01T00-00-00.000.log.gz", "etcd-2002-01-01T00-00-00.000.log"];
const FOREIGN: &str = "etcd-notes.log";
const FILLED_BYTES: usize = (1 << 20) - 300;

/// Starts a member, and waits until its log files are as `is_done` expects. Returns the directory
/// and the sorted names in it.
fn rotate(settings: &str, is_done: impl Fn(&[String]) -> bool) -> (TempDir, Vec<String>) {
    let directory = TempDir::new("rotated");
    let log = directory.path().join("etcd.log");
    fs::write(&log, "\n".repeat(FILLED_BYTES)).expect("fill the log");
    for name in OLD.into_iter().chain([FOREIGN]) {
        fs::write(directory.path().join(name), "old").expect("write a file");
    }
    let _cluster = Cluster::start_with("rotation", &[Program::Ours], |_, spec| {
        spec.set("log-outputs", log.to_string_lossy())
            .set("enable-log-rotation", "true")
            .set("log-rotation-config-json", settings)
            .env("TZ", "EAST-12")
    });
    let names = eventually("rotated and tidied files", TIMEOUT, || {
        fs::read_to_string(&log).ok().filter(|text| text.contains("ready to serve"))?;
        let entries = fs::read_dir(directory.path()).ok()?.flatten();
        let mut names: Vec<String> =
            entries.flat_map(|entry| entry.file_name().into_string()).collect();
        names.sort();
        is_done(&names).then_some(names)
    });
    assert_eq!(names[names.len() - 2..], [FOREIGN, "etcd.log"]);
    (directory, names)
}

#[test]
fn the_newest_backups_are_kept_and_compressed() {
    let settings = r#"{"MaxSize": 1, "maxbackups": 2, "compress": true}"#;
    let (directory, names) = rotate(settings, |names| {
        names.len() == 4 && names[..2].iter().all(|name| name.ends_with(".gz"))
    });
    assert_eq!(names[0], format!("{}.gz", OLD[1]));
    let unpacked = Command::new("gzip").arg("-dc").arg(directory.path().join(&names[1])).output();
    let text = unpacked.expect("run gzip").stdout;
    assert!((FILLED_BYTES..=1 << 20).contains(&text.len()) && text.ends_with(b"}\n"));
}

#[test]
fn old_backups_are_deleted_and_new_ones_have_the_local_time() {
    let (directory, names) =
        rotate(r#"{"maxsize": 1, "maxage": 7, "localtime": true}"#, |names| names.len() == 3);
    let backup = fs::read_to_string(directory.path().join(&names[0])).expect("read the backup");
    let hour = |text: &str| {
        text.split_once('T').and_then(|(_, time)| time[..2].parse::<u32>().ok()).expect("an hour")
    };
    // The hour may have changed between the line and the rotation.
    assert!(matches!((hour(&names[0]) + 24 - hour(&backup)) % 24, 12 | 13), "{names:?}");
}
