//! The command of `etcdctl lock` or `elect` has stopped before the next holder starts, and is left
//! alone while the lease is safe.

use std::time::Duration;

use e2e::{Exit, Process, Program, Shell, eventually, until};
use etch_client::etcdserverpb::{LeaseGrantRequest, LeaseRevokeRequest};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::link::{Link, NEVER, Site, TIMEOUT, with_site};

/// It ignores SIGTERM, and prints its process ID.
const WORKER: &str = "trap '' TERM; echo worker $$; exec sleep 60";
/// A command that obeys SIGTERM; the worker; the worker as the child of a script that does not
/// forward signals; in a session of its own; and as an orphan. The last two need Linux.
const COMMANDS: [&str; 5] = [
    "lock one --ttl 3 -- sh -c 'echo worker $$; exec sleep 60'",
    "lock two --kill --ttl 3 sh worker",
    "elect three me --ttl 3 -- sh -c 'sh worker; true'",
    "lock four --ttl 3 -- sh -c 'setsid sh worker; true'",
    "lock five --ttl 3 -- sh -c '(sh worker &); sleep 60'",
];

pub(super) fn shell(site: &Site, link: &Link) -> Shell {
    let shell = Shell::new(site.cluster.directory().join("shell"), Program::OurEtcdctl, &link.url);
    std::fs::write(shell.home().join("worker"), WORKER).expect("write the script");
    shell
}

/// Waits for a line with this label and a process ID. Returns whether that process is alive.
pub(super) fn is_alive(etcdctl: &Process, label: &str) -> bool {
    let id = eventually(label, TIMEOUT, || {
        etcdctl.log().lines().find_map(|line| Some(line.strip_prefix(label)?.trim().to_owned()))
    });
    let exists = kill(Pid::from_raw(id.parse().expect("a process ID")), None).is_ok();
    let stat = std::fs::read_to_string(format!("/proc/{id}/stat"));
    exists && stat.map_or(platform::IS_PORTABLE, |stat| !stat.contains(") Z"))
}

fn assert_no_overlap(fault: impl Fn(&Link, &mut Process)) {
    with_site(async |site| {
        let link = site.link().await;
        let shell = shell(site, &link);
        let commands = &COMMANDS[..if platform::IS_PORTABLE { 3 } else { 5 }];
        let mut holders =
            Vec::from_iter(commands.iter().map(|it| shell.start(&format!("etcdctl {it}"))));
        assert!(holders.iter().all(|holder| is_alive(holder, "worker")));
        holders.iter_mut().for_each(|holder| fault(&link, holder));
        for (holder, name) in holders.iter().zip(["one", "two", "three", "four", "five"]) {
            // A process on a busy machine needs time to die, as the next one does to start.
            let next = format!(
                "env ETCDCTL_ENDPOINTS={} etcdctl lock {name} true",
                site.cluster.endpoints()[0]
            );
            assert_eq!(shell.start(&next).wait(TIMEOUT), Exit::Code(0));
            assert!(!is_alive(holder, "worker"), "{name}");
        }
        link.delay_requests(Duration::ZERO);
        for holder in &mut holders {
            holder.signal(Signal::SIGCONT);
            assert_ne!(holder.wait(TIMEOUT), Exit::Code(0));
        }
        Ok(())
    });
}

#[test]
fn a_command_stops_before_its_lock_expires_if_the_network_fails() {
    assert_no_overlap(|link, _| link.delay_requests(NEVER));
}

#[test]
fn a_command_stops_before_its_lock_expires_if_etcdctl_is_paused() {
    assert_no_overlap(|_, etcdctl| etcdctl.signal(Signal::SIGSTOP));
}

#[test]
fn a_command_stops_before_its_lock_expires_if_etcdctl_is_killed() {
    assert_no_overlap(|_, etcdctl| etcdctl.signal(Signal::SIGKILL));
}

#[test]
fn the_command_of_a_paused_etcdctl_stops_although_its_path_has_no_tools() {
    with_site(async |site| {
        let shell = shell(site, &site.link().await);
        shell.ok("mkfifo fifo");
        let etcdctl = Program::OurEtcdctl.path();
        let script = "echo worker $$; echo path $PATH.; read line < fifo";
        let line =
            format!("env PATH=/none {} lock l --ttl 2 -- /bin/sh -c '{script}'", etcdctl.display());
        let mut holder = shell.start(&line);
        holder.wait_log("path /none.");

        holder.signal(Signal::SIGSTOP);
        shell.ok("etcdctl lock l true");
        assert!(!is_alive(&holder, "worker"));
        Ok(())
    });
}

#[test]
fn a_command_continues_through_an_outage_that_its_lease_survives() {
    with_site(async |site| {
        let link = site.link().await;
        let shell = shell(site, &link);
        shell.ok("mkfifo fifo");
        let mut holder = shell.start("etcdctl lock l --ttl 6 -- sh -c 'echo began; cat fifo'");
        holder.wait_log("began");
        // The outage includes the first renewal.
        link.delay_requests(NEVER);
        assert_eq!(until(Duration::from_millis(2400), || holder.exit()), None);
        link.delay_requests(Duration::ZERO);
        shell.ok("true > fifo");
        assert_eq!(holder.wait(TIMEOUT), Exit::Code(0));
        Ok(())
    });
}

#[test]
fn a_command_stops_even_if_etcdctl_is_killed_right_after_starting_it() {
    with_site(async |site| {
        let link = site.link().await;
        let shell = shell(site, &link);
        for name in 0..10 {
            let script = "echo worker $$; kill -KILL $PPID; exec sleep 60";
            let holder = shell.start(&format!("etcdctl lock {name} -- sh -c '{script}'"));
            eventually("the stop", TIMEOUT, || (!is_alive(&holder, "worker")).then_some(()));
        }
        Ok(())
    });
}

#[test]
fn revoking_the_lease_stops_the_command_but_not_unrelated_child_processes() {
    with_site(async |site| {
        let link = site.link().await;
        let line = "sh -c 'cat fifo & echo other $!; exec etcdctl lock l --ttl 600 sh worker'";
        let shell = shell(site, &link);
        shell.start("mkfifo fifo").wait(TIMEOUT);
        let mut holder = shell.start(line);
        assert!(is_alive(&holder, "worker"));
        let id = site.etcd.lease_leases(Default::default()).await?.leases[0].id;
        site.etcd.lease_revoke(LeaseRevokeRequest { id }).await?;
        assert_eq!(holder.wait(TIMEOUT), Exit::Code(255));
        assert!(!is_alive(&holder, "worker") && is_alive(&holder, "other"));
        shell.start("true > fifo").wait(TIMEOUT);
        Ok(())
    });
}

#[test]
fn slow_responses_and_a_slow_shutdown_do_not_kill_the_command() {
    with_site(async |site| {
        let link = site.link().await;
        let shell = shell(site, &link);
        let id = site.etcd.lease_grant(LeaseGrantRequest { ttl: 4, id: 0 }).await?.id;
        let mut renewer = shell.start(&format!("etcdctl lease keep-alive {id:x}"));
        let mut holder = shell.start("etcdctl lock l --ttl 4 sh worker");
        assert!(is_alive(&holder, "worker"));
        link.delay_responses(Duration::from_millis(1500));
        holder.signal(Signal::SIGTERM);
        assert_eq!(until(Duration::from_secs(6), || holder.exit().or(renewer.exit())), None);
        assert!(!holder.log().contains("lost"));
        Ok(())
    });
}
