//! `etcdutl --timeout`: how long a command waits for the database of a running member.

use std::process::Command;

use e2e::{Exit, Process, Program, Sandbox, TIMEOUT, eventually};

#[test]
fn commands_wait_for_the_lock_until_the_timeout() {
    let sandbox = Sandbox::new("lock-timeout");
    let cluster = e2e::Cluster::start("lock-timeout", Program::Ours, 1);
    let saved = sandbox.directory.join("saved.db").display().to_string();
    cluster.member(0).etcdctl().ok(&["snapshot", "save", &saved]);
    let _ = sandbox
        .run(Program::OurEtcdutl, &["snapshot", "restore", &saved, "--data-dir=d"])
        .success();
    for line in [
        "defrag --data-dir=d",
        "hashkv d/member/snap/db",
        "migrate --data-dir=d --target-version=3.5 --force",
    ] {
        for (timeout, code) in [("50ms", 1), ("0", 0), ("1h", 0)] {
            let db = std::fs::File::open(sandbox.directory.join("d/member/snap/db")).unwrap();
            db.lock().unwrap();
            let mut command = Command::new(Program::OurEtcdutl.path());
            command.current_dir(sandbox.directory.path());
            command.args(["--timeout", timeout]).args(line.split(' '));
            let log = sandbox.directory.join(format!("{line:.6}-{timeout}.log"));
            let mut process = Process::spawn(line, command, &log);
            eventually("a message", TIMEOUT, || process.log().contains('\n').then_some(()));
            assert!(process.log().contains("waiting for the lock"), "{}", process.log());
            if code == 0 {
                db.unlock().unwrap();
            }
            assert_eq!(process.wait(TIMEOUT), Exit::Code(code), "{}", process.log());
            assert_eq!(process.log().contains("still in use after 50ms"), code == 1);
        }
    }
}
