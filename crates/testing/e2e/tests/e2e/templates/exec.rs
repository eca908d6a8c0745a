//! The command of `-exec`.

use std::time::{Duration, Instant};

use e2e::{Exit, eventually};
use nix::sys::signal::Signal;

use super::{Host, Running, TIMEOUT, check, member};

/// Starts a child that runs `traps`, notes its ID and the file in `log`, and waits.
fn start(host: &Host, prefix: &str, traps: &str, flags: &str) -> Running {
    host.sh(&format!(
        r#"printf '{{{{keyOrDefault "k" "none"}}}}' > t
        echo '{traps}; echo $$ $(cat out/a) >> log; while :; do sleep 0.05; done' > child"#
    ));
    let running =
        host.start(&format!("-template t:out/a -prefix {prefix} -exec 'sh child' {flags}"));
    assert!(line(host, 0).ends_with(" none"));
    host.sh(&format!("put {prefix}/k new"));
    running
}

fn line(host: &Host, number: usize) -> String {
    eventually("a line of the child", TIMEOUT, || {
        host.read("log").lines().nth(number).map(str::to_owned)
    })
}

fn is_running(line: &str) -> bool {
    std::path::Path::new("/proc").join(line.split(' ').next().unwrap_or_default()).exists()
}

#[test]
fn a_change_restarts_the_child() {
    let cluster = member();
    let host = Host::new(&cluster);
    let mut running = start(&host, "/restart", ":", "-exec-splay 50ms");
    let (first, second) = (line(&host, 0), line(&host, 1));
    assert!(second.ends_with(" new") && is_running(&second) && !is_running(&first));
    assert_eq!(running.end(Signal::SIGTERM), Exit::Code(0));
    assert!(!is_running(&second));
}

#[test]
fn a_change_signals_the_child_and_other_signals_are_forwarded() {
    let cluster = member();
    let host = Host::new(&cluster);
    let traps = r#"for s in HUP USR1; do trap "echo $s >> log" $s; done; trap "exit 9" USR2"#;
    let mut running =
        start(&host, "/signal", traps, "-exec-reload-signal SIGHUP -exec-kill-signal usr2");
    assert_eq!(line(&host, 1), "HUP");
    running.0.signal(Signal::SIGUSR1);
    assert_eq!(line(&host, 2), "USR1");
    assert_eq!(running.end(Signal::SIGINT), Exit::Code(9));
}

#[test]
fn a_child_that_ignores_the_signal_is_killed() {
    let cluster = member();
    let (host, began) = (Host::new(&cluster), Instant::now());
    let running = start(&host, "/deaf", r#"trap "" INT"#, "-exec-kill-timeout 400ms");
    assert!(line(&host, 1).ends_with(" new") && !is_running(&line(&host, 0)));
    assert!(began.elapsed() >= Duration::from_millis(400));
    running.wait_log("Killing child process");
}

#[test]
fn the_child_is_stopped_if_etcdctl_is_killed() {
    let cluster = member();
    let host = Host::new(&cluster);
    let traps = r#"trap "echo TERM >> log; exit" TERM; trap "echo HUP >> log" HUP"#;
    let mut running = start(&host, "/orphan", traps, "-exec-reload-signal SIGHUP");
    assert_eq!(line(&host, 1), "HUP");
    running.0.signal(Signal::SIGKILL);
    assert_eq!(line(&host, 2), "TERM");
}

#[test]
fn etcdctl_exits_with_the_code_of_the_child() {
    #[rustfmt::skip]
    check(&member(), &[
        ("82", "echo x > t; etcdctl template -template t:a -exec 'cat a; exit 7'; echo $?", "x|7", ""),
        ("signal", "echo x > t; etcdctl template -once -template t:a -exec 'true; kill -9 $$'; echo $?", "137", ""),
        ("no file", "echo '{{end}}' > t; etcdctl template -once -template t:a -exec 'echo ran'; echo $?", "1", "t:1:"),
    ]);
}

#[test]
fn the_reload_signal_is_delayed_until_the_child_installs_a_handler() {
    let cluster = member();
    let host = Host::new(&cluster);
    let late = r#"echo $$ none > log; until grep -q new out/a; do sleep 0.05; done; sleep 0.3; trap "echo > reloaded" USR2"#;
    let _running = start(&host, "/late", late, "-exec-reload-signal SIGUSR2");
    host.wait_for("reloaded", "\n");
}
