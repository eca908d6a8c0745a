//! After a signal, `etcdctl lock` and `elect` release only when the command's descendants are gone.

use std::fs::File;
use std::io::Write as _;

use e2e::{Exit, Process, Shell, eventually};
use nix::sys::signal::Signal::{self, SIGHUP, SIGINT, SIGQUIT, SIGTERM};

use super::link::{TIMEOUT, with_site};
use super::stopping::{is_alive, shell};

/// It obeys all signals, and prints its process ID.
const PROGRAM: &str = "echo worker $$; exec sleep 60";

/// Stops a holder of the lock `l`, and checks that its worker is gone when the lock is free.
fn assert_stops(shell: &Shell, line: &str, stop: impl Fn(&mut Process)) -> String {
    std::fs::write(shell.home().join("program"), PROGRAM).expect("write the script");
    let mut holder = shell.start(&format!("etcdctl {line}"));
    assert!(is_alive(&holder, "worker"), "{line}");

    stop(&mut holder);
    shell.ok("etcdctl lock l --timeout 8s true");
    assert!(!is_alive(&holder, "worker"), "{line}");
    assert_ne!(holder.wait(TIMEOUT), Exit::Code(0), "{line}");
    holder.log()
}

#[test]
fn a_signal_stops_the_program_that_a_script_has_started() {
    with_site(async |site| {
        let shell = shell(site, &site.link().await);
        for command in ["lock l --ttl 600", "lock l --kill", "elect l me --ttl 600"] {
            for signal in [SIGTERM, SIGINT, SIGHUP, SIGQUIT] {
                let line = format!("{command} -- sh -c 'ulimit -c 0; sh program; true'");
                assert_stops(&shell, &line, |holder| holder.signal(signal));
            }
        }
        Ok(())
    });
}

#[test]
fn descendants_are_stopped_although_they_have_left_their_group_or_parent() {
    let scripts = [
        "sh program & wait",
        "timeout 60 sh program; true",
        "setsid sh program; true",
        "(env -i sh program &); exec sleep 60",
    ];
    with_site(async |site| {
        let shell = shell(site, &site.link().await);
        for script in &scripts[..if platform::IS_PORTABLE { 1 } else { 4 }] {
            for signal in [SIGTERM, SIGINT] {
                let line = format!("lock l -- sh -c '{script}'");
                assert_stops(&shell, &line, |holder| holder.signal(signal));
            }
        }
        Ok(())
    });
}

#[test]
fn a_descendant_that_ignores_the_signal_is_killed_after_the_kill_timeout() {
    with_site(async |site| {
        let shell = shell(site, &site.link().await);
        let line = "lock l --kill-timeout 200ms -- sh -c 'trap \"exit 0\" TERM; sh worker & wait'";
        let log = assert_stops(&shell, line, |holder| holder.signal(SIGTERM));
        assert!(log.contains("outlived the command by 200ms"), "{log}");
        Ok(())
    });
}

#[test]
fn a_descendant_may_finish_its_cleanup_under_the_lock() {
    let cleanup = "sleep 0.2; etcdctl lock l --timeout 0 true; echo cleaned $?; exit 1";
    let script = format!(
        "trap '{cleanup}' TERM; steps=$(seq 999); echo worker $$; for _ in $steps; do sleep 0.05; done"
    );
    with_site(async |site| {
        let shell = shell(site, &site.link().await);
        std::fs::write(shell.home().join("tidy"), script).expect("write the script");
        let log = assert_stops(&shell, "lock l -- sh -c 'sh tidy; true'", |it| it.signal(SIGTERM));
        assert!(log.contains("cleaned 75"), "{log}");
        Ok(())
    });
}

/// The pause stands for any delay between the job's signal and the one that `etcdctl` would add.
#[test]
fn a_signal_to_the_whole_group_does_not_interrupt_the_cleanup() {
    let script = "trap 'sh -c \"echo cleaning; sleep 1\" && echo saved; exit 1' TERM
        sh program & wait";
    with_site(async |site| {
        let shell = shell(site, &site.link().await);
        std::fs::write(shell.home().join("tidy"), script).expect("write the script");
        let log = assert_stops(&shell, "lock l --ttl 600 sh tidy", |holder| {
            holder.signal(Signal::SIGSTOP);
            holder.signal_group(SIGTERM);
            holder.wait_log("cleaning");
            holder.signal(Signal::SIGCONT);
        });
        assert!(log.contains("saved") && log.matches("cleaning").count() == 1, "{log}");
        Ok(())
    });
}

#[cfg(target_os = "linux")]
#[test]
fn a_script_that_is_killed_takes_its_program_with_it() {
    if platform::IS_PORTABLE {
        return;
    }
    with_site(async |site| {
        let shell = shell(site, &site.link().await);
        for program in ["sh program", "setsid sh program"] {
            let line = format!("lock l -- sh -c 'echo $$ > script; {program}; true'");
            assert_stops(&shell, &line, |_| drop(shell.ok("kill -KILL $(cat script)")));
        }
        Ok(())
    });
}

/// A signal to the whole process group may end the script before `etcdctl` runs again.
#[cfg(target_os = "linux")]
#[test]
fn a_program_in_another_session_is_stopped_although_its_script_dies_first() {
    if platform::IS_PORTABLE {
        return;
    }
    with_site(async |site| {
        let shell = shell(site, &site.link().await);
        let line =
            "lock l --ttl 3 -- sh -c 'echo script $$; echo $$ > script; setsid sh program; true'";
        for signal in [SIGTERM, Signal::SIGKILL] {
            assert_stops(&shell, line, |holder| {
                holder.signal(Signal::SIGSTOP);
                shell.ok("kill $(cat script)");
                eventually("its exit", TIMEOUT, || (!is_alive(holder, "script")).then_some(()));

                holder.signal(signal);
                if signal == SIGTERM {
                    holder.signal(Signal::SIGCONT);
                }
            });
        }
        Ok(())
    });
}

#[cfg(target_os = "linux")]
#[test]
fn a_daemon_that_the_cleanup_starts_is_left_alone() {
    let script = "trap 'sleep 0.5; setsid -f sh daemon; echo daemon $(cat fifo); exit 1' TERM
        sh program & wait";
    with_site(async |site| {
        let shell = shell(site, &site.link().await);
        shell.ok("mkfifo fifo; echo 'echo $$ > fifo; exec timeout 60 cat fifo' > daemon");
        std::fs::write(shell.home().join("backup"), script).expect("write the script");

        assert_stops(&shell, "lock l sh backup", |holder| {
            holder.signal(SIGTERM);
            holder.wait(TIMEOUT);
            assert!(is_alive(holder, "daemon"));
        });
        shell.ok("true > fifo");
        Ok(())
    });
}

#[cfg(target_os = "linux")]
#[test]
fn a_daemon_outlives_the_command_however_that_ends() {
    with_site(async |site| {
        let shell = shell(site, &site.link().await);
        shell.ok("mkfifo fifo");
        let daemon = "setsid -f sh -c 'echo $$ > fifo; exec timeout 60 cat fifo'";
        let script = format!("{daemon}; echo daemon $(cat fifo); exec \"$@\"");
        std::fs::write(shell.home().join("start"), script).expect("write the script");

        for signal in [None, Some(SIGTERM), Some(Signal::SIGKILL)] {
            // A stop spares only a daemon that has been detached for some time.
            let rest = signal.map_or("echo ready", |_| "sh -c 'sleep 1; echo ready; sleep 60'");
            let mut holder = shell.start(&format!("etcdctl lock l --ttl 2 -- sh start {rest}"));
            holder.wait_log("ready");
            assert!(is_alive(&holder, "daemon"));
            signal.into_iter().for_each(|signal| holder.signal(signal));

            assert_eq!(holder.wait(TIMEOUT) == Exit::Code(0), signal.is_none());
            shell.ok("etcdctl lock l true");
            assert!(is_alive(&holder, "daemon"), "{signal:?}");
            shell.ok("true > fifo");
            eventually("its exit", TIMEOUT, || (!is_alive(&holder, "daemon")).then_some(()));
        }
        Ok(())
    });
}

#[test]
fn sighup_is_ignored_under_nohup() {
    with_site(async |site| {
        let shell = shell(site, &site.link().await);
        shell.ok("nohup etcdctl lock l -- sh -c 'kill -HUP $PPID; etcdctl get k'");
        Ok(())
    });
}

#[cfg(target_os = "linux")]
#[test]
fn a_command_reads_the_terminal_and_gets_ctrl_c_once() {
    let script = "trap 'echo interrupted' INT
        nohup sh program 2>&1 &
        while :; do
            read -r line < /dev/tty && echo got $line
            [ \"$line\" != quit ] || exit 3
        done";
    with_site(async |site| {
        let shell = shell(site, &site.link().await);
        std::fs::write(shell.home().join("ask"), script).expect("write the script");
        std::fs::write(shell.home().join("program"), PROGRAM).expect("write the script");
        let terminal = nix::pty::openpty(None, None).expect("a terminal");
        let device = nix::unistd::ttyname(&terminal.slave).expect("its name");
        let mut keyboard = File::from(terminal.master);
        let mut press = |keys: &str| keyboard.write_all(keys.as_bytes()).expect("type");
        let holder = shell.start(&format!(
            "sh -c 'setsid --ctty etcdctl lock l sh ask < {}; echo ended $?'",
            device.display()
        ));
        assert!(is_alive(&holder, "worker"));
        press("one\n");
        holder.wait_log("got one");

        // The command handles Ctrl-C and continues.
        press("\x03");
        holder.wait_log("interrupted");
        press("two\n");
        holder.wait_log("got two");
        assert!(is_alive(&holder, "worker"));

        // Its background process has ignored Ctrl-C.
        press("quit\n");
        holder.wait_log("ended 3");
        assert!(!is_alive(&holder, "worker"));
        assert_eq!(holder.log().matches("interrupted").count(), 1);
        Ok(())
    });
}
