//! Tests the messages and exit codes of the tools, even when the program that reads their output
//! has ended.

use std::io::Read as _;
use std::os::unix::process::ExitStatusExt as _;
use std::process::{Command, Stdio};

use e2e::{Exit, Program, Sandbox, v2};

#[test]
fn a_closed_pipe_causes_no_panic() {
    for arguments in [&["completion", "bash"][..], &["help", "v2-to-v3"]] {
        let (reader, writer) = std::io::pipe().expect("make a pipe");
        drop(reader);
        let mut child = Command::new(Program::OurEtcdutl.path())
            .args(arguments)
            .stdout(writer)
            .stderr(Stdio::piped())
            .spawn()
            .expect("start etcdutl");
        let mut stderr = String::new();
        child.stderr.take().expect("piped").read_to_string(&mut stderr).expect("read stderr");
        let status = child.wait().expect("wait for etcdutl");
        assert_eq!((status.signal(), stderr.as_str()), (Some(13), ""), "{arguments:?}");
    }
}

#[test]
fn a_v2_backup_prints_a_summary_and_can_be_migrated_to_v3() {
    let sandbox = Sandbox::new("etcdutl-backup");
    let mut etcd = sandbox.member_with_v2(Program::Ours, "m").start();
    for number in 0..40 {
        etcd.etcdctl().ok(&["put", &format!("k{number}"), "v"]);
    }
    v2::put(etcd.client(), "old/key", "value=v");
    let flags = ["--data-dir=m.etcd", "--backup-dir=b", "--with-v3=false"];
    let done = sandbox.run(Program::OurEtcdutl, &[&["backup"], &flags[..]].concat());
    assert_eq!(done.exit, Exit::Code(0), "{done:?}");
    let lines: Vec<&str> = done.stderr.lines().filter_map(|line| line.get(27..)).collect();
    assert!(lines.len() <= 5, "{done:?}");
    assert!(lines.contains(&"I | ignoring v3 raft entry (40 times)"), "{done:?}");
    let last = lines.last().expect("a line");
    assert!(
        last.starts_with("I | backed up \"m.etcd\" to \"b\" with all entries up to "),
        "{last}"
    );

    let moved = sandbox.run(Program::OurEtcdutl, &["v2-to-v3", "--data-dir=b"]).success();
    assert!(moved.contains("written: 1 in 1 transactions\n"), "{moved}");
    let spec = etcd.spec().clone().set("data-dir", sandbox.directory.join("b").to_string_lossy());
    etcd.terminate();
    for is_forced in ["true", "false"] {
        let mut restored = spec.clone().set("force-new-cluster", is_forced).start();
        assert_eq!(restored.etcdctl().ok(&["get", "/old/key"]), "/old/key\nv\n");
        restored.terminate();
    }
}

/// Given the same files and arguments, our `etcdutl` must print the same output and errors as Go's
/// `etcdutl` 3.5, and end with the same exit code.
#[cfg(feature = "real")]
#[test]
fn output_and_exit_codes_match_the_go_tool() {
    let sandbox = Sandbox::new("etcdutl-words");
    let mut etcd = sandbox.member_with_v2(Program::GoEtcd351, "m").start();
    etcd.etcdctl().ok(&["put", "a", "b"]);
    let path = |name: &str| sandbox.directory.join(name);
    etcd.etcdctl().ok(&["snapshot", "save", &path("saved.db").to_string_lossy()]);
    etcd.terminate();
    let mut bytes = std::fs::read(path("saved.db")).expect("read the file");
    std::fs::write(path("raw.db"), &bytes[..bytes.len() - 32]).expect("write a file");
    bytes[9_000] ^= 1;
    std::fs::write(path("bad.db"), &bytes).expect("write a file");
    for (name, file) in [("full", "full/x"), ("log", "log/x")] {
        std::fs::create_dir(path(name)).expect("make a directory");
        std::fs::write(path(file), "x").expect("write a file");
    }
    let twice = "--initial-cluster=default=http://localhost:2380,b=http://localhost:2380";
    for line in [
        "bogus",
        "--bogus",
        "snapshot status",
        "snapshot status none",
        "snapshot status saved.db",
        "snapshot status raw.db -w json",
        "snapshot status -w fields saved.db",
        "snapshot status --write-out=table saved.db",
        "snap stat saved.db -w protobuf",
        "snapshot status saved.db -w yaml",
        "snapshot save saved.db",
        "snapshot restore saved.db",
        "snapshot restore --data-dir=new",
        "snapshot restore none --data-dir=new",
        "snapshot restore raw.db --data-dir=new",
        "snapshot restore bad.db --data-dir=new",
        "snapshot restore saved.db --data-dir=full",
        "snapshot restore saved.db --data-dir=raw.db",
        "snapshot restore saved.db --data-dir=new --wal-dir=log",
        "snapshot restore saved.db --data-dir=new --name=m1",
        "snapshot restore saved.db --data-dir=new --initial-cluster=default=x",
        "snapshot restore saved.db --data-dir=new --initial-advertise-peer-urls=x",
        &format!("snapshot restore saved.db --data-dir=new {twice}"),
        "defrag",
        "backup",
        "backup --data-dir=m.etcd",
    ] {
        let arguments: Vec<&str> = line.split(' ').collect();
        let [ours, theirs] = [Program::OurEtcdutl, Program::GoEtcdutl351].map(|tool| {
            let done = sandbox.run(tool, &arguments);
            let _ = std::fs::remove_dir_all(path("new"));
            (done.exit, without_key_count(&done.stdout), said(&done.stderr))
        });
        assert_eq!(ours, theirs, "{line}");
    }
    let version = sandbox.run(Program::OurEtcdutl, &["version"]).success();
    assert!(version.starts_with("etcdutl version: 3.7."), "{version}");
    assert!(version.ends_with("\nAPI version: 3.7\n"), "{version}");
}

/// Removes the number of keys from the output of `snapshot status`, in any format. etcd 3.5 counts
/// rows instead.
#[cfg(feature = "real")]
fn without_key_count(stdout: &str) -> String {
    let line = |line: &str| {
        let mut fields: Vec<&str> = line.trim_start_matches('|').split([',', '|']).collect();
        if fields.len() > 2 {
            fields.remove(2);
        }
        fields.join(",") + "\n"
    };
    stdout.lines().filter(|line| !line.starts_with("\"Keys\"")).map(line).collect()
}

/// Returns only the error message in the standard error of a tool. Go's tool also prints log lines
/// and its usage, and prints some errors twice.
#[cfg(feature = "real")]
fn said(stderr: &str) -> Option<String> {
    stderr.lines().find(|line| line.starts_with("Error: ")).map(str::to_owned)
}
