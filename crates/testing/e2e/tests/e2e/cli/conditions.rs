//! Conditions for scripts: each exits with 75 if it does not hold, and never during an outage.

use e2e::{Cluster, Exit, Operator, Program, Shell, TIMEOUT, eventually};
use nix::sys::signal::Signal;

const UNMET: i32 = 75;

fn shell(cluster: &Cluster) -> Shell {
    let home = cluster.directory().join("background");
    let mut shell = Shell::new(home, Program::OurEtcdctl, &cluster.endpoints().join(","));
    shell.export("ETCDCTL_API", "3");
    shell
}

#[test]
fn an_unmet_condition_has_its_own_exit_code() {
    check_conditions(Operator::start("conditions", 1, &[]));
}

#[cfg(feature = "real")]
#[test]
fn conditions_work_with_go() {
    check_conditions(Operator::of(Cluster::start("conditions-go", Program::GoEtcd37, 1)));
}

fn check_conditions(mut site: Operator) {
    site.ok(r#"printf 'value("k") = "3"\n\n\n\n' | tee holds | tr 3 4 > fails"#);
    for (line, code, stdout) in [
        ("get k --fail", UNMET, ""),
        ("get k", 0, ""),
        ("put k 0 --if-value ''", UNMET, ""),
        ("wait k --timeout 0", UNMET, ""),
        ("wait k --absent --timeout 0", 0, ""),
        ("put k 1 --if-absent", 0, "OK\n"),
        ("put k 2 --if-absent --ttl 600", UNMET, ""),
        ("lease list", 0, "found 0 leases\n"),
        ("put k 2 --if-value 0", UNMET, ""),
        ("put k 2 --if-value 1 --prev-kv", 0, "OK\nk\n1\n"),
        ("put k 3 --if-revision 2", UNMET, ""),
        ("put k 3 --if-revision 3 --if-value 1", UNMET, ""),
        ("put k 3 --if-revision 3", 0, "OK\n"),
        ("get k --fail", 0, "k\n3\n"),
        ("get k --fail --min-mod-rev 9", UNMET, ""),
        ("wait k --value 3", 0, ""),
        ("wait k --value 4 --timeout 50ms", UNMET, ""),
        ("wait k --absent --timeout 50ms", UNMET, ""),
        ("txn --fail < holds", 0, "SUCCESS\n"),
        ("txn --fail < fails", UNMET, "FAILURE\n"),
        ("txn < fails", 0, "FAILURE\n"),
        ("lock l --timeout 0 -- echo free", 0, "free\n"),
        ("lock l -- etcdctl lock l --timeout 0 -- echo held", UNMET, ""),
        ("lock l --timeout 1ms -- etcdctl lock l --timeout 300ms -- echo held", UNMET, ""),
        ("get --prefix l/", 0, ""),
        ("put short 1 --ttl 1", 0, "OK\n"),
        ("wait short --absent --timeout 1m", 0, ""),
        ("put k 1 --ttl 0", 128, ""),
        ("put k 1 --ttl 5 --lease 1", 128, ""),
        ("put k 1 --if-absent --if-value 1", 128, ""),
        ("wait k --absent --value 1", 128, ""),
        ("watch k --initial --rev 1", 128, ""),
    ] {
        let output = site.run(&format!("etcdctl {line}"));
        assert_eq!((output.code, output.stdout.as_str()), (code, stdout), "{line}\n{output}");
    }
}

#[test]
fn an_outage_is_not_an_unmet_condition() {
    let mut cluster = Cluster::start("conditions-outage", Program::Ours, 1);
    let shell = shell(&cluster);
    let holder = shell.start("etcdctl lock l --ttl 600");
    holder.wait_log("l/");
    let mut processes =
        vec![shell.start("etcdctl lock l --ttl 6 --timeout 3s --command-timeout 2s -- echo ran")];
    eventually("the second contender", TIMEOUT, || {
        (shell.ok("etcdctl get --prefix l/ --keys-only").lines().count() == 4).then_some(())
    });

    cluster.member_mut(0).signal(Signal::SIGSTOP);
    for line in ["put k 1 --if-absent", "get k --fail", "wait k --timeout 100ms"] {
        processes.push(shell.start(&format!("etcdctl {line} --command-timeout 300ms")));
    }
    for process in &mut processes {
        assert_eq!(process.wait(TIMEOUT), Exit::Code(1), "{}", process.log());
    }
}

#[test]
fn wait_logs_in_when_an_outage_is_over() {
    let mut cluster =
        Cluster::with_options("conditions-login", &[Program::Ours], &[("bcrypt-cost", "4")]);
    let shell = shell(&cluster);
    shell.ok("etcdctl put k 1 && etcdctl user add root:root && etcdctl auth enable");
    assert_eq!(shell.run("etcdctl wait k --user root:wrong").exit, Exit::Code(1));

    cluster.member_mut(0).kill9();
    let options = "--user root:root --command-timeout 100ms --dial-timeout 100ms";
    let mut waiter = shell.start(&format!("etcdctl wait k --timeout 1m {options}"));
    waiter.wait_log("connection refused");
    cluster.member_mut(0).restart();
    assert_eq!(waiter.wait(TIMEOUT), Exit::Code(0), "{}", waiter.log());
}

#[test]
fn wait_notices_a_state_that_lasts_one_revision() {
    let cluster = Cluster::start("conditions-wait", Program::Ours, 1);
    let shell = shell(&cluster);
    shell.ok("etcdctl put gone 1 && etcdctl put all/a 1 && etcdctl put all/b 1");

    let lines = ["k --value ready", "gone --absent", "new/ --prefix", "all/ --prefix --absent"];
    let mut waiters = lines.map(|line| shell.start(&format!("etcdctl wait {line}")));
    e2e::metrics::wait_for(cluster.member(0).client(), "etcd_debugging_mvcc_watcher_total 4\n");
    shell.ok("etcdctl put k other && etcdctl del all/a");

    // The waiters see these changes only after all of them have happened.
    waiters.iter_mut().for_each(|waiter| waiter.signal(Signal::SIGSTOP));
    assert!(waiters.iter_mut().all(|waiter| waiter.exit().is_none()));
    shell.ok("etcdctl put k ready && etcdctl del gone && etcdctl put new/a 1 && etcdctl del all/b");
    shell.ok(
        "etcdctl put k other && etcdctl put gone 1 && etcdctl del new/a && etcdctl put all/c 1",
    );
    for waiter in &mut waiters {
        waiter.signal(Signal::SIGCONT);
        assert_eq!(waiter.wait(TIMEOUT), Exit::Code(0), "{}", waiter.log());
    }
}

#[test]
fn wait_notices_a_state_that_passed_while_its_member_hung() {
    let mut cluster = Cluster::start("conditions-hang", Program::Ours, 3);
    let leader = cluster.wait_leader(TIMEOUT);
    let client = cluster.connect(leader);
    let followers = [(leader + 1) % 3, (leader + 2) % 3];
    let endpoints = followers.map(|number| cluster.member(number).client_url()).join(",");
    let mut shell = shell(&cluster);
    shell.export("ETCDCTL_ENDPOINTS", &endpoints);

    // The hung member is noticed only after the timeout.
    let options = "--keepalive-time 1s --keepalive-timeout 4s --command-timeout 20s";
    let mut waiter = shell.start(&format!("etcdctl wait k --value ready --timeout 4s {options}"));
    let watched = eventually("the watch", TIMEOUT, || {
        followers.into_iter().find(|number| {
            let metrics = e2e::http::get(cluster.member(*number).client(), "/metrics").unwrap();
            metrics.body.contains("mvcc_watcher_total 1\n")
        })
    });
    cluster.member_mut(watched).signal(Signal::SIGSTOP);
    client.put("k", "ready");
    client.put("k", "gone");
    assert_eq!(waiter.wait(TIMEOUT), Exit::Code(0), "{}", waiter.log());
}

#[test]
fn wait_times_out_in_a_busy_cluster() {
    let programs: &[Program] = if cfg!(feature = "real") {
        &[Program::Ours, Program::GoEtcd34, Program::GoEtcd37]
    } else {
        &[Program::Ours]
    };
    for program in programs {
        let cluster = Cluster::start("conditions-busy", *program, 1);
        let client = cluster.connect(0);
        let mut waiter = shell(&cluster).start("etcdctl wait k --timeout 500ms");
        let exit = eventually("the timeout", TIMEOUT, || {
            client.put("other", "");
            waiter.exit()
        });
        assert_eq!(exit, Exit::Code(UNMET), "{program:?}: {}", waiter.log());
    }
}

#[test]
fn keep_alive_fails_if_it_cannot_renew_the_lease() {
    let mut cluster = Cluster::start("conditions-renew", Program::Ours, 1);
    let shell = shell(&cluster);
    let mut renewer =
        shell.start("etcdctl lease keep-alive $(etcdctl lease grant 3 | cut -d' ' -f2)");
    renewer.wait_log("keepalived");
    cluster.member_mut(0).kill9();
    assert_eq!(renewer.wait(TIMEOUT), Exit::Code(2), "{}", renewer.log());
}

#[test]
fn an_initial_watch_misses_no_change_made_while_it_lists() {
    let cluster = Cluster::start("conditions-initial", Program::Ours, 1);
    let shell = shell(&cluster);
    shell.ok("seq -f 'k%03g: old' 101 | etcdctl apply /app/ - --yes");

    // The first event's command changes a key of each page, before the second page is read.
    let script = r#"case $ETCD_WATCH_KEY$ETCD_WATCH_VALUE in
        *k001*old*) etcdctl put /app/k002 new && etcdctl put /app/k101 new;; esac > /dev/null"#;
    std::fs::write(shell.home().join("change.sh"), script).unwrap();
    let watch = shell.start("etcdctl watch --initial --prefix /app/ -- sh change.sh");
    watch.wait_log("k101\nnew\n");

    let listed = (1..=101).map(|number| format!("PUT\n/app/k{number:03}\nold\n"));
    let expected = listed.collect::<String>() + "PUT\n/app/k002\nnew\nPUT\n/app/k101\nnew\n";
    assert_eq!(watch.log(), expected);
}
