//! Ours starts on what Go's etcd has left: before its first snapshot, killed, or
//! stopped.

use e2e::{Etcd, Program, TIMEOUT, eventually};

use super::contents::{self, Contents};
use super::{SHORT_LOG, has_v2, name_of, on_copy, start_with, v2, wait_cluster_version};

for_releases!(etch_serves_the_same_data_from_a_go_directory);

fn etch_serves_the_same_data_from_a_go_directory(go: Program) {
    // Go's 3.5.1 records an entry as applied just before it applies the entry. If its periodic
    // commit falls in between and it is then killed, that write is lost, whoever opens the files.
    let no_periodic_commit = [("backend-batch-interval", "1h")];
    let options: &[_] = if go == Program::GoEtcd351 { &no_periodic_commit } else { &[] };
    let mut cluster = start_with("release-from-go", &[go], options);
    let member = cluster.member_mut(0);
    wait_cluster_version(member, name_of(go));

    let early = contents::write(member, "early", has_v2(go));
    member.kill9();
    take_over(member, &early);

    *member = member.spec().clone().set_all(&SHORT_LOG).start();
    let late = contents::write(member, "late", has_v2(go));
    member.kill9();
    take_over(member, &late);

    member.restart();
    let _ = member.terminate();
    let ours = take_over(member, &late);
    if has_v2(go) {
        assert_eq!(v2(&ours, "PUT", "brief", "value=v&ttl=1").status, 201);
        eventually("the key to expire", TIMEOUT, || {
            (v2(&ours, "GET", "brief", "").status == 404).then_some(())
        });
    }
}

/// Starts ours on a copy of the directory. It must have the same data, and keep further writes
/// over a kill. If there are v2 keys, it needs no flag to serve them.
#[track_caller]
fn take_over(go: &Etcd, expected: &Contents) -> Etcd {
    let spec = on_copy(go, Program::Ours).set_all(&SHORT_LOG);
    let mut ours = spec.unset("enable-v2").unset("backend-batch-interval").start();
    assert_eq!(&Contents::of(&ours), expected);
    let written = contents::write(&ours, "ours", !expected.v2[0].is_null());
    ours.kill_and_restart();
    assert_eq!(Contents::of(&ours), written);
    ours
}
