//! A second server on the directory of a running one stays out, and does not
//! disturb it.

use e2e::{Cluster, Etcd, Exit, Program, TIMEOUT};

use super::start_with;

/// All servers wait ten seconds for the lock before they report it, so one test has all cases.
#[test]
fn go_and_etch_respect_each_others_directory_locks() {
    let cases = [
        (Program::GoEtcd34, "another etcd process is using"),
        (Program::GoEtcd351, "db file is flocked by another process"),
        (Program::GoEtcd36, "db file is flocked by another process"),
        (Program::GoEtcd37, "db file is flocked by another process"),
    ];
    let mut ours = start_with("release-locked", &[Program::Ours], &[]);
    ours.member(0).connect().put("k", "before");
    let running = cases.map(|(program, notice)| {
        let (waiting_go, go) =
            (beside(&ours, program), start_with("release-locked", &[program], &[]));
        (waiting_go, notice, beside(&go, Program::Ours), go)
    });
    for (mut waiting_go, notice, mut refused, go) in running {
        assert_eq!(refused.wait_exit(TIMEOUT), Exit::Code(1));
        let database = go.specs()[0].data_dir().join("member/snap/db").display().to_string();
        let cause = format!("cannot open database {database}: another process has locked it");
        assert!(refused.log().contains(&cause));
        go.member(0).connect().put("k", "after");
        // Go's server waits without a time limit.
        waiting_go.wait_log(notice, TIMEOUT);
        assert!(waiting_go.exit().is_none() && !waiting_go.log().contains("ready to serve"));
        ours.member(0).connect().put("k", "after");
    }
    ours.member_mut(0).kill_and_restart();
    assert_eq!(ours.member(0).connect().get("k"), "after");
}

/// Starts a second server on the directory of the only member, with an address of its own.
fn beside(cluster: &Cluster, program: Program) -> Etcd {
    Etcd::builder(program)
        .member(&format!("{program:?}"), cluster.addresses().claim(), cluster.directory().path())
        .set("data-dir", cluster.specs()[0].data_dir().to_string_lossy())
        .spawn()
}
