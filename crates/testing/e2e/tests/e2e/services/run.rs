//! `service run`: signals, exit codes, and the order in which an instance stops.

use std::time::{Duration, Instant};

use e2e::{Exit, Process, Program, TIMEOUT};
use nix::sys::signal::Signal;

use super::{Site, wait_for, wait_gone};

/// Prints the signals that it gets. At a stop it also prints what is still registered.
const SERVER: &str = r#"
for name in HUP USR1 USR2 WINCH; do trap "echo got $name" $name; done
for name in TERM INT QUIT; do trap "echo \"got $name [\$($LIST)]\"; exit 7" $name; done
sleep 120 & echo $! > worker; echo $$ > server
trap "kill -9 $!" EXIT
echo ready
until wait; do :; done
"#;

fn site() -> Site {
    let site = Site::start("service-run", Program::Ours);
    std::fs::write(site.shell.home().join("server.sh"), SERVER).expect("write the script");
    site
}

fn start(site: &Site, flags: &str) -> Process {
    let run = format!("etcdctl service run web --port 80 --check none {flags} -- sh server.sh");
    let process = site.shell.start(&format!("env LIST='etcdctl service list web' {run}"));
    wait_for(&process, "ready", 1);
    wait_for(&process, "registered 127.0.0.1:80", 1);
    process
}

#[test]
fn an_instance_is_deregistered_before_its_process_is_stopped() {
    let site = site();
    for (signal, name) in
        [(Signal::SIGTERM, "TERM"), (Signal::SIGINT, "INT"), (Signal::SIGQUIT, "QUIT")]
    {
        let mut run = start(&site, "--drain 100ms");
        assert_eq!(site.shell.ok("etcdctl service list web"), "127.0.0.1:80\n");
        let stopped = Instant::now();
        // A terminal sends Ctrl-C to the whole group.
        run.signal_group(signal);
        assert_eq!(run.wait(TIMEOUT), Exit::Code(7));
        assert!(stopped.elapsed() >= Duration::from_millis(100));
        assert!(run.log().contains(&format!("got {name} []")), "{}", run.log());
    }

    let mut run = start(&site, "--drain 1h");
    for signal in [Signal::SIGUSR1, Signal::SIGUSR2, Signal::SIGWINCH] {
        run.signal(signal);
        wait_for(&run, &signal.as_str().replace("SIG", "got "), 1);
    }
    assert_eq!(site.shell.ok("etcdctl service list web"), "127.0.0.1:80\n");
    run.signal(Signal::SIGTERM);
    wait_for(&run, "forwarding SIGTERM in 3600s", 1);
    run.signal(Signal::SIGINT);
    assert_eq!(run.wait(TIMEOUT), Exit::Code(7));
    assert!(run.log().contains("got INT []") && !run.log().contains("got TERM"));
}

#[test]
fn sighup_is_passed_on_as_a_reload() {
    let site = site();
    // Under `nohup` the tests would hand down a SIGHUP that is ignored.
    let line =
        "env --default-signal=HUP etcdctl service run web --port 80 --check none -- sh server.sh";
    let mut run = site.shell.start(line);
    wait_for(&run, "ready", 1);
    wait_for(&run, "registered", 1);
    run.signal(Signal::SIGHUP);
    wait_for(&run, "got HUP", 1);
    assert_eq!(site.shell.ok("etcdctl service list web"), "127.0.0.1:80\n");
}

#[test]
fn run_exits_with_the_status_of_its_process_and_cleans_up() {
    let site = site();
    for (command, code, error) in [
        ("true", 0, ""),
        ("sh -c 'exit 128'", 128, ""),
        ("sh -c 'kill -SEGV $$'", 139, ""),
        ("no-such-program", 127, "not found in $PATH"),
        ("./server.sh", 126, "permission denied"),
        ("", 128, "then -- and a command"),
    ] {
        let ended = site
            .shell
            .run(&format!("etcdctl service run web --port 80 --check cmd:false -- {command}"));
        assert_eq!(ended.exit, Exit::Code(code), "{command}: {}", ended.stderr);
        assert_eq!(ended.stderr.contains("Error"), !error.is_empty(), "{}", ended.stderr);
        assert!(ended.stderr.contains(error), "{command}: {}", ended.stderr);
    }
    let mut run = start(&site, "--drain 1h --ttl 3600");
    site.shell.ok("kill -9 $(cat server)");
    assert_eq!(run.wait(TIMEOUT), Exit::Code(137));
    assert_eq!(site.shell.ok("etcdctl service list; etcdctl lease list"), "found 0 leases\n");
    wait_gone(&site.shell.ok("cat worker"));
}

#[test]
fn killing_service_run_stops_its_child_and_a_new_run_can_register() {
    let site = site();
    let mut killed = start(&site, "--ttl 3600");
    let server = site.shell.ok("cat server");
    killed.signal(Signal::SIGKILL);
    wait_for(&killed, "got TERM [127.0.0.1:80]", 1);
    wait_gone(&server);

    let mut successor = start(&site, "--drain 0s");
    assert_eq!(site.shell.ok("etcdctl service list"), "web 127.0.0.1:80\n");
    successor.signal(Signal::SIGTERM);
    assert_eq!(successor.wait(TIMEOUT), Exit::Code(7));
    assert_eq!(site.shell.ok("etcdctl service list"), "");
}

#[test]
fn run_starts_and_stops_while_the_cluster_is_unreachable() {
    let mut site = site();
    site.cluster.member_mut(0).kill9();
    let flags = "--port 80 --check none --drain 0s --command-timeout 200ms --user web:w";
    let mut run = site.shell.start(&format!("etcdctl service run web {flags} -- sh server.sh"));
    wait_for(&run, "ready", 1);
    wait_for(&run, "cannot choose an address yet", 1);
    site.cluster.member_mut(0).restart();
    wait_for(&run, "using the address 127.0.0.1: the whole cluster is on loopback", 1);
    wait_for(&run, "registered 127.0.0.1:80", 1);

    site.cluster.member_mut(0).signal(Signal::SIGSTOP);
    run.signal(Signal::SIGTERM);
    assert_eq!(run.wait(TIMEOUT), Exit::Code(7));
    assert!(run.log().contains("could not deregister; the entry expires after its TTL of 10s"));
}

#[test]
fn register_fails_if_it_cannot_remove_the_entry() {
    let mut site = site();
    let flags = "--port 80 --check none --drain 0s --command-timeout 500ms";
    let mut register = site.shell.start(&format!("etcdctl service register web {flags}"));
    wait_for(&register, "registered 127.0.0.1:80", 1);

    site.cluster.member_mut(0).kill9();
    register.signal(Signal::SIGTERM);
    assert_eq!(register.wait(TIMEOUT), Exit::Code(1));
}

#[test]
fn a_custom_stop_signal_also_drains_the_instance() {
    let site = site();
    for (stop, sent) in
        [("WINCH", Signal::SIGWINCH), ("USR1", Signal::SIGUSR1), ("WINCH", Signal::SIGTERM)]
    {
        site.write("server.sh", &SERVER.replace("TERM INT QUIT", stop));
        let mut run = start(&site, &format!("--drain 100ms --stop-signal {stop}"));
        run.signal(sent);
        assert_eq!(run.wait(TIMEOUT), Exit::Code(7));
        assert!(run.log().contains(&format!("got {stop} []")), "{}", run.log());
    }
}

#[test]
fn a_duplicate_that_fails_to_start_does_not_deregister_the_original() {
    let site = site();
    let listener = std::net::TcpListener::bind((site.cluster.addresses().claim(), 0)).unwrap();
    let address = listener.local_addr().unwrap();
    let flags = format!(
        "web --address {} --port {} --rise 1 --ttl 3600 --drain 0s --layout registrator",
        address.ip(),
        address.port()
    );
    let first = site.shell.start(&format!("etcdctl service register {flags} --tag first"));
    wait_for(&first, ": registered", 1);
    let state = "etcdctl get --prefix /s -w fields | grep -E 'Create|Value|Lease'; etcdctl ls /services/web";
    let before = site.shell.ok(state);
    for gives_up in [true, false] {
        let mut second = site.shell.start(&format!("etcdctl service run {flags} -- sh server.sh"));
        wait_for(&second, "ready", 1);
        wait_for(&second, ": registered", 1);
        if gives_up {
            site.shell.ok("kill -9 $(cat server)");
        } else {
            second.signal(Signal::SIGTERM);
        }
        second.wait(TIMEOUT);
        assert_eq!(site.shell.ok(state), before);
    }
}
