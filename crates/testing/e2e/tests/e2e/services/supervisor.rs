//! `etcdctl` as PID 1, and as the parent of a real HAProxy. This needs root.

use e2e::{Exit, Program, TIMEOUT};

use super::{Site, wait_for};

const AS_PID_1: &str = "unshare --pid --fork --mount-proc --kill-child";

#[test]
fn shutdown_waits_for_a_server_that_outlives_its_start_script() {
    let site = Site::start("service-pid-1", Program::Ours);
    site.write("start.sh", "sh server.sh $$; echo never");
    // It finishes only after its script has been reaped, and takes its time.
    let finish = "while kill -0 $1; do :; done; sleep 0.5; echo finished; exit";
    for (on_stop, flags, expected) in
        [(finish, "", "finished"), ("", "--kill-timeout 100ms", "killed the processes")]
    {
        site.write(
            "server.sh",
            &format!("trap '{on_stop}' TERM; kill 1; while :; do sleep 0.05; done"),
        );
        let mut run = site.shell.start(&format!(
            "{AS_PID_1} etcdctl service run web --port 80 --drain 0s {flags} -- sh start.sh"
        ));
        assert_eq!(run.wait(TIMEOUT), Exit::Code(143), "{}", run.log());
        assert!(run.log().contains(expected), "{}", run.log());
    }
}

#[test]
fn every_command_that_runs_processes_reaps_orphans() {
    let site = Site::start("service-orphans", Program::Ours);
    site.write("orphan.sh", "id=$(sh -c 'sleep 0.1 & echo $!'); while [ -e /proc/$id ]; do sleep 0.05; done; echo $1 >> reaped");
    site.shell.ok("touch t; etcdctl put k v; etcdctl set /a v; etcdctl set /k v");
    for (name, command) in [
        ("run", "service run web --port 80 -- sh orphan.sh run"),
        (
            "check",
            "service register web --port 80 --check-timeout 1m --check 'cmd:sh orphan.sh check'",
        ),
        ("reload", "template -template 't:a:sh orphan.sh reload'"),
        ("exec", "template -template t:b -exec 'sh orphan.sh exec'"),
        ("lock", "lock l sh orphan.sh lock"),
        ("watch", "watch --rev 1 k -- sh orphan.sh watch"),
        ("exec-watch", "exec-watch --after-index 1 /k -- sh orphan.sh exec-watch"),
    ] {
        let _process = site.shell.start(&format!("{AS_PID_1} etcdctl {command}"));
        site.wait_output(&format!("grep -x -m 1 {name} reaped"), &format!("{name}\n"));
    }
}

#[test]
fn haproxy_gets_the_latest_config_despite_changes_during_startup_and_reloads() {
    let site = Site::start("service-reload", Program::Ours);
    let host = site.cluster.addresses().claim();
    let frontend = format!(
        "global\n nbthread 1\n maxconn 20\nfrontend f\n bind {host}:8000\n mode http\n timeout client 9s\n"
    );
    site.write(
        "t",
        &(frontend + " http-request return content-type text/plain string {{key \"k\"}}\n"),
    );
    for round in 0..4 {
        let put = |step| site.shell.ok(&format!("etcdctl put k {round}-{step}"));
        put(0);
        let exec =
            "-exec 'sleep 0.2; exec /usr/sbin/haproxy -W -f cfg' -exec-reload-signal SIGUSR2";
        let mut template = site.shell.start(&format!("etcdctl template -template t:cfg {exec}"));
        wait_for(&template, "Started child", 1);
        (1..=4 * round + 1).for_each(|step| drop(put(step)));
        site.wait_output(&format!("curl -s {host}:8000"), &format!("{round}-{}", 4 * round + 1));
        assert_eq!(template.exit(), None, "{}", template.log());
        template.signal(nix::sys::signal::Signal::SIGTERM);
        template.wait(TIMEOUT);
    }
}
