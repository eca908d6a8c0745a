//! Runs the recipes of the page on the seven use cases, and kills the leader midway.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use e2e::{Cluster, Exit, Process, Program, Shell, TIMEOUT, eventually};
use nix::sys::signal::Signal;

const PAGE: &str = include_str!("../../../../../../docs/guides/use-cases.md");

/// The applications that the recipes run. `flock` fails if two of a kind overlap.
const APPLICATIONS: [(&str, &str); 4] = [
    ("start-application", "echo started"),
    ("make-report", "flock -n report sh -c 'echo reporting; cat release > /dev/null'"),
    ("run-scheduler", "echo leading; exec flock -n -F scheduler tail -f /dev/null"),
    (
        "send-mail",
        r#"[ "$1" != slow ] || [ -e tried ] || { touch tried; exec tail -f /dev/null; }; echo "$1" >> sent"#,
    ),
];

struct Site {
    shell: Shell,
    cluster: Cluster,
}

impl Site {
    /// Saves each block of the page as a script, such as `Queue-1`.
    fn start() -> Self {
        let cluster = Cluster::start("use-cases", Program::Ours, 3);
        let home = cluster.directory().join("home");
        let mut shell =
            Shell::new(home.clone(), Program::OurEtcdctl, &cluster.endpoints().join(","));
        shell.export("PATH", &format!("{}:{}", home.display(), shell.ok("printf %s \"$PATH\"")));

        let save = |name: &str, text: &str| {
            let path = home.join(name);
            fs::write(&path, format!("#!/bin/sh\n{text}\n")).expect("write a script");
            fs::set_permissions(&path, fs::Permissions::from_mode(0o755))
                .expect("make it executable");
        };
        APPLICATIONS.iter().for_each(|(name, text)| save(name, text));
        for section in PAGE.split("\n## ").skip(1) {
            let name = section.split([' ', '\n']).next().expect("a heading");
            for (number, block) in section.split("```sh\n").skip(1).enumerate() {
                save(
                    &format!("{name}-{}", number + 1),
                    block.split("```").next().expect("a block"),
                );
            }
        }
        Self { shell, cluster }
    }

    fn run(&self, script: &str) -> Process {
        self.shell.start(&format!("sh {script}"))
    }

    fn publish_and_push(&self, text: &str) {
        self.shell.ok(&format!("message={text} sh Publish-1 && job={text} sh Queue-1"));
    }

    fn wait_for_keys(&self, prefix: &str, count: usize) {
        eventually(prefix, TIMEOUT, || {
            let listed = self.shell.run(&format!("etcdctl get --prefix --keys-only {prefix}"));
            let keys = listed.stdout.lines().filter(|line| !line.is_empty()).count();
            (listed.exit == Exit::Code(0) && keys == count).then_some(())
        });
    }
}

/// Returns the lines of a text without repetitions, which the recipes allow after a retry.
fn distinct<'a>(lines: impl Iterator<Item = &'a str>) -> Vec<&'a str> {
    let mut lines: Vec<&str> = lines.collect();
    lines.dedup();
    lines
}

#[test]
fn the_recipes_keep_their_guarantees_when_the_leader_is_killed() {
    let mut site = Site::start();
    site.shell.ok("mkfifo release");

    let _instance = site.run("Discovery-1");
    let discoverer = site.run("Discovery-2");
    discoverer.wait_log("+ 10.0.0.5:8080\n");
    site.publish_and_push("slow");
    let subscriber = site.shell.start("sh Publish-2 2> /dev/null");
    subscriber.wait_log("slow\n");
    let mut waiter = site.run("Notification-1");

    let mut dying_worker = site.run("Queue-2");
    eventually("the first job", TIMEOUT, || site.shell.home().join("tried").exists().then_some(()));
    let _workers = [site.run("Queue-2"), site.run("Queue-2")];

    let mut holder = site.run("Lock-1");
    holder.wait_log("reporting");
    let mut next_holder = site.run("Lock-1");
    let mut leader = site.run("Election-1");
    leader.wait_log("leading");
    let mut next_leader = site.run("Election-1");
    site.wait_for_keys("/locks/", 2);
    site.wait_for_keys("/leaders/", 2);

    site.publish_and_push("before");
    let raft_leader = site.cluster.wait_leader(TIMEOUT);
    site.cluster.member_mut(raft_leader).kill9();
    site.publish_and_push("during");
    site.publish_and_push("after");

    subscriber.wait_log("after\n");
    let log = subscriber.log();
    assert_eq!(distinct(log.lines().skip(2).step_by(3)), ["slow", "before", "during", "after"]);

    assert_eq!(waiter.exit(), None);
    site.shell.ok("sh Notification-2");
    assert_eq!(waiter.wait(TIMEOUT), Exit::Code(0), "{}", waiter.log());
    assert!(waiter.log().contains("started"));

    assert!(!next_holder.log().contains("reporting") && !next_leader.log().contains("leading"));
    for process in [&mut holder, &mut next_holder] {
        process.wait_log("reporting");
        site.shell.ok(": > release");
        assert_eq!(process.wait(TIMEOUT), Exit::Code(0), "{}", process.log());
    }

    // A leader and a worker die, so that others take over when their leases expire.
    assert_eq!(leader.exit(), None, "{}", leader.log());
    leader.signal_group(Signal::SIGKILL);
    dying_worker.kill();
    next_leader.wait_log("leading");
    site.wait_for_keys("/jobs/", 0);
    assert_eq!(distinct(site.shell.ok("sort sent").lines()), ["after", "before", "during", "slow"]);
    assert_eq!(next_leader.exit(), None, "{}", next_leader.log());
    assert!(!discoverer.log().contains("- 10.0.0.5"), "{}", discoverer.log());
}
