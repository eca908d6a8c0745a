//! A command that has succeeded under a lock gives exit code 0, whatever happens to the release.

use e2e::{Cluster, Exit, Program, Shell, TIMEOUT};
use nix::sys::signal::Signal;

#[test]
fn the_lock_is_released_although_the_leader_fails_as_the_command_ends() {
    let mut cluster = Cluster::with_options("locks-release", &[Program::Ours; 3], &[]);
    let endpoints = cluster.endpoints().join(",");
    let shell = Shell::new(cluster.directory().join("shell"), Program::OurEtcdctl, &endpoints);

    for (command, signal) in [("lock l", "STOP"), ("elect l me", "KILL")] {
        let leader = cluster.wait_leader(TIMEOUT);
        let id = cluster.member(leader).id();
        let flags = "--ttl 600 --command-timeout 20s";
        let finished = shell.run(&format!("etcdctl {command} {flags} -- kill -{signal} {id}"));
        assert_eq!((finished.exit, finished.stderr.as_str()), (Exit::Code(0), ""), "{command}");

        assert_eq!(shell.ok("etcdctl get --prefix l/ --command-timeout 20s"), "");
        cluster.member_mut(leader).signal(Signal::SIGCONT);
    }
}

#[test]
fn a_command_has_succeeded_even_if_the_lock_cannot_be_released() {
    let cluster = Cluster::with_options("locks-unreleased", &[Program::Ours], &[]);
    let endpoints = cluster.endpoints().join(",");
    let shell = Shell::new(cluster.directory().join("shell"), Program::OurEtcdctl, &endpoints);

    let id = cluster.member(0).id();
    let finished = shell.run(&format!("etcdctl lock l --command-timeout 2s -- kill -KILL {id}"));
    assert_eq!(finished.exit, Exit::Code(0), "{}", finished.stderr);
    assert!(finished.stderr.contains("its lease is left to expire"), "{}", finished.stderr);
}
