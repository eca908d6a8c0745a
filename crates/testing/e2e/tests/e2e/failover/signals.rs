//! Tests servers that are stopped by a signal or killed, alone or in a cluster.

use std::time::Duration;

use e2e::logs::assert_no_panic;
use e2e::{Acknowledged, Cluster, Exit, Program, Sandbox, until};
use nix::sys::signal::Signal;

const TIMEOUT: Duration = Duration::from_secs(30);

#[test]
fn a_signal_stops_the_server_without_data_loss() {
    let sandbox = Sandbox::new("signals");
    let mut etcd = sandbox.single("s").start();
    let mut acknowledged = Acknowledged::default();
    for (round, signal) in [Signal::SIGTERM, Signal::SIGINT, Signal::SIGKILL].iter().enumerate() {
        acknowledged.write_some(etcd.client(), &format!("round-{round}"), 10);
        etcd.signal(*signal);
        assert_eq!(etcd.wait_exit(TIMEOUT), Exit::Signal(*signal as i32));
        assert_no_panic(&etcd.log());
        etcd.restart();
        acknowledged.assert_all_on(etcd.client());
    }
}

/// The kernel discards a signal for which PID 1 has no handler. This needs root.
#[cfg(feature = "real")]
#[test]
fn pid_1_stops_on_a_signal_while_it_waits_for_other_members() {
    let discovery = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    discovery.set_nonblocking(true).expect("a listener that does not block");
    let url = format!("http://{}/token", discovery.local_addr().expect("an address"));

    for proxy in ["off", "on"] {
        let directory = e2e::TempDir::new("pid-1");
        let mut command = std::process::Command::new("unshare");
        command.args(["--pid", "--fork", "--kill-child"]).arg(Program::Ours.path());
        command.args(["--proxy", proxy, "--discovery", &url]).current_dir(directory.path());
        for flag in ["listen-peer", "listen-client", "advertise-client"] {
            command.arg(format!("--{flag}-urls=http://127.0.0.1:0"));
        }
        let mut etcd = e2e::Process::spawn("etcd", command, &directory.join("etcd.log"));
        let _unanswered =
            e2e::eventually("a discovery request", TIMEOUT, || discovery.accept().ok());

        // `unshare` itself ignores the signal, and returns the exit code of its child.
        etcd.signal_group(Signal::SIGTERM);
        assert_eq!(etcd.wait(TIMEOUT), Exit::Code(0), "{}", etcd.log());
    }
}

#[test]
fn a_leader_hands_over_before_it_stops() {
    let mut cluster = Cluster::start("hand-over", Program::Ours, 3);
    let mut acknowledged = Acknowledged::default();
    acknowledged.write_some(cluster.member(0).client(), "before", 5);
    let leader = cluster.wait_leader(TIMEOUT);
    assert_eq!(cluster.member_mut(leader).terminate(), Exit::Signal(15));
    // Another member has already become the leader, so the cluster does not have to wait for an
    // election timeout.
    let successor = cluster.leader();
    assert!(successor.is_some() && successor != Some(leader), "no leader when {leader} had ended");
    let survivor = cluster.member(successor.expect("checked"));
    acknowledged.write_some(survivor.client(), "after", 5);
    acknowledged.assert_all_on(survivor.client());
    cluster.member_mut(leader).restart();
    acknowledged.assert_all_on(cluster.member(leader).client());
    for member in cluster.members() {
        assert_no_panic(&member.log());
    }
}

#[test]
fn a_cluster_killed_as_a_whole_loses_nothing() {
    let mut cluster = Cluster::start("all-killed", Program::Ours, 3);
    let mut acknowledged = Acknowledged::default();
    for round in 0..3 {
        for number in 0..3 {
            let label = format!("round-{round}-{number}");
            acknowledged.write_some(cluster.member(number).client(), &label, 5);
        }
        for member in cluster.members_mut() {
            member.kill9();
        }
        let specs: Vec<e2e::Spec> =
            cluster.members().iter().map(|member| member.spec().clone()).collect();
        for (number, spec) in specs.iter().enumerate() {
            *cluster.member_mut(number) = spec.spawn();
        }
        for member in cluster.members_mut() {
            member.wait_ready(TIMEOUT);
            acknowledged.assert_all_on(member.client());
            assert_no_panic(&member.log());
        }
    }
}

#[test]
fn a_frozen_leader_returns_no_old_values_when_it_resumes() {
    let mut cluster = Cluster::start("frozen", Program::Ours, 3);
    let mut acknowledged = Acknowledged::default();
    acknowledged.write_some(cluster.member(0).client(), "before", 5);
    let frozen = cluster.wait_leader(TIMEOUT);
    cluster.member_mut(frozen).signal(Signal::SIGSTOP);
    let other = (frozen + 1) % 3;
    let server = cluster.member(other).client();
    // Writes must succeed again without any action by an administrator. If the write of a key got
    // no response, that key is not checked.
    let resumed = until(TIMEOUT, || {
        let is_done = acknowledged.write(server, "3-resumed", "yes");
        is_done.then_some(())
    });
    assert!(resumed.is_some(), "no write after the leader froze");
    acknowledged.write_some(server, "before", 5);
    for number in 0..5 {
        let (key, value) = (format!("3-before-{number}"), format!("new-{number}"));
        assert!(acknowledged.write(server, &key, &value), "{key}");
    }
    cluster.member_mut(frozen).signal(Signal::SIGCONT);
    // The suspended member still believes that it is the leader. Before it responds to a read, it must
    // ask the other members whether it still leads.
    let thawed = cluster.member(frozen).client();
    let newest: Vec<String> = (0..5).map(|number| format!("new-{number}")).collect();
    for (number, value) in newest.iter().enumerate() {
        let is_new =
            until(TIMEOUT, || e2e::h2::range(thawed, &format!("3-before-{number}")).ok().flatten());
        let reply = is_new.expect("a response");
        let is_new = reply.windows(value.len()).any(|part| part == value.as_bytes());
        assert!(is_new, "an old value of 3-before-{number} was served");
    }
    acknowledged.assert_all_on(thawed);
    for member in cluster.members() {
        assert_no_panic(&member.log());
    }
}
