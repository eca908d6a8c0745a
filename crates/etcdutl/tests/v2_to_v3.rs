//! Runs `etcdutl v2-to-v3` on the data directory of a stopped member.

#![expect(clippy::unwrap_used, reason = "a step that fails is a test that fails")]

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use datadir::{Past, V2State};
use e2e::{Exit, TempDir};
use membership::Member;
use osdisk::OsDisk;
use proto::raftpb::{Entry, HardState};
use proto::v2_request::V2Request;
use types::{ClusterId, NodeId};
use wal::{Metadata, Wal};

const TIMEOUT: Duration = Duration::from_secs(60);

fn member(id: u64) -> Member {
    let peer_urls = vec![format!("http://127.99.0.{id}:2380")];
    Member { id: NodeId(id), peer_urls, ..Member::default() }
}

/// Writes the log of a member that was stopped after these writes.
fn stopped(dir: &Path, members: &[Member], writes: &[(&str, &str, i64)]) {
    let disk: Arc<dyn disk::Disk> = Arc::new(OsDisk);
    disk.create_dir_all(&dir.join("member/snap")).unwrap();
    let metadata = Metadata { node_id: members[0].id, cluster_id: ClusterId(5) };
    let options = wal::Options { segment_bytes: 1 << 16, no_sync: true };
    let mut wal = Wal::create(disk, &dir.join("member/wal"), metadata, options).unwrap();
    let (mut entries, founded) = membership::bootstrap::new_cluster(members);
    let version = ("/0/version", "3.4.0", 0);
    for (path, value, expiration) in std::iter::once(&version).chain(writes) {
        let request = V2Request {
            method: "PUT".to_owned(),
            path: (*path).to_owned(),
            val: (*value).to_owned(),
            expiration: *expiration,
            ..V2Request::default()
        };
        let index = entries.len() as u64 + 1;
        entries.push(Entry { term: 1, index, data: request.encode(), ..Entry::default() });
    }
    let hard_state = HardState { commit: entries.len() as u64, ..founded };
    wal.append(&entries, Some(&hard_state)).unwrap();
    wal.flush(true).unwrap();
}

fn etcdutl(dir: &Path, arguments: &[&str]) -> e2e::Finished {
    let mut command = Command::new(env!("CARGO_BIN_EXE_etcdutl"));
    command.arg("v2-to-v3").arg("--data-dir").arg(dir).args(arguments);
    e2e::etcdctl::run(command, "", TIMEOUT)
}

fn v2_files(dir: &Path) -> Vec<(String, String)> {
    let past = Past::read(Arc::new(OsDisk), dir, None).unwrap();
    V2State::of(&past).unwrap().tree.files("/1")
}

#[track_caller]
fn assert_says(stdout: &str, lines: &[&str]) {
    for line in lines {
        assert!(stdout.lines().any(|found| found == *line), "no {line:?} in\n{stdout}");
    }
}

#[test]
fn migrating_a_single_member_twice_writes_its_keys_only_once() {
    let temp = TempDir::new("v2-to-v3");
    let dir: PathBuf = temp.join("m");
    let year_2100 = 4_102_444_800_000_000_000;
    let writes = [
        ("/1/a/b/c", "1", 0),
        ("/1/a/_hidden", "2", 0),
        ("/1/leased", "3", year_2100),
        ("/1/over", "4", 1_000_000_000_000_000_000),
    ];
    stopped(&dir, &[member(1)], &writes);
    let before = v2_files(&dir);
    let dry = etcdutl(&dir, &["--dry-run"]).success();
    assert_says(&dry, &["keys: 3", "hidden keys: 1", "leases: 1", "expired keys, left out: 1"]);
    let first = etcdutl(&dir, &[]).success();
    assert_says(&first, &["in v3 already: 0", "written: 3 in 1 transactions"]);
    let second = etcdutl(&dir, &[]).success();
    assert_says(&second, &["in v3 already: 3", "written: 0 in 0 transactions"]);
    let renamed = etcdutl(&dir, &["--prefix=/old", "--path=a", "--skip-hidden"]).success();
    assert_says(&renamed, &["keys: 1", "written: 1 in 1 transactions"]);
    assert_eq!(v2_files(&dir), before);
}

#[test]
fn a_refused_migration_reports_the_reason() {
    let temp = TempDir::new("v2-to-v3-refused");
    let dir = temp.join("m");
    stopped(&dir, &[member(1), member(2)], &[("/1/k", "v", 0)]);
    for (arguments, expected) in [
        (&[][..], "this directory belongs to one of 2 members"),
        (&["--path=/nope"][..], "has no v2 key /nope"),
        (&["--wal-dir=/nope"][..], "open /nope: no such file or directory"),
    ] {
        let refused = etcdutl(&dir, arguments);
        assert_eq!(refused.exit, Exit::Code(1), "{refused:?}");
        assert!(refused.stderr.contains(expected), "{refused:?}");
    }
    let misused = etcdutl(&dir, &["--endpoints=http://127.99.0.1:2379"]);
    assert_eq!(misused.exit, Exit::Code(2), "{misused:?}");
}
