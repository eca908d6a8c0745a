//! Tests the scripts in `examples/`, including what happens when one of their processes dies.
//!
//! Owns:       one server for all tests; each test uses its own names on it.
//! Source:     the guides in `docs/guides`, which describe these scripts.

#[cfg(feature = "real")]
mod guides;
#[cfg(feature = "real")]
mod services;

use std::path::Path;
use std::sync::Arc;

use e2e::{Addresses, Cluster, Exit, Program, Shared, Shell, TIMEOUT, TempDir, eventually};
use nix::sys::signal::Signal;

/// Runs the example scripts with a server and a working directory.
struct Scripts {
    shell: Shell,
    _directory: TempDir,
    _server: Option<Arc<Cluster>>,
}

impl Scripts {
    fn new(label: &str) -> Self {
        static SERVER: Shared<Cluster> = Shared::new();
        let server = SERVER.get(|| Cluster::start("examples", Program::Ours, 1));
        let url = server.member(0).client_url();
        Self { _server: Some(server), ..Self::at(label, &url) }
    }

    /// Creates a working directory for scripts that connect to `url`, instead of the server that
    /// most tests share.
    fn at(label: &str, url: &str) -> Self {
        let directory = TempDir::new(label);
        let home = directory.join("home");
        let mut shell = Shell::new(home, Program::OurEtcdctl, url);
        let examples = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../examples");
        let examples = examples.canonicalize().expect("the examples are there");
        shell.export("E", &examples.to_string_lossy());
        shell.export("ETCDCTL_API", "2");
        for variable in ["LOCK_TTL", "SERVICE_TTL", "BARRIER_TTL", "REPORT_TTL"] {
            shell.export(variable, "3");
        }
        shell.export("JOB_TTL", "1");
        Self { shell, _directory: directory, _server: None }
    }
}

#[test]
fn a_lock_has_one_holder_at_a_time() {
    let scripts = Scripts::new("lock");
    // Each run of `count.sh` adds 1 to a number in a file. If two runs overlapped, one of the
    // additions would be lost.
    let count = "n=$(cat count); echo $LOCK_INDEX >>holders; echo $((n + 1)) >count";
    std::fs::write(scripts.shell.home().join("count.sh"), count).expect("write a script");
    scripts.shell.ok("echo 0 >count");
    let line = "for i in 1 2 3; do $E/lock/with-lock.sh count sh count.sh; done";
    let mut workers = [0; 3].map(|_| scripts.shell.start(&format!("sh -c '{line}'")));
    for worker in &mut workers {
        assert_eq!(worker.wait(TIMEOUT), Exit::Code(0), "{}", worker.log());
    }
    assert_eq!(scripts.shell.ok("cat count"), "9\n");
    scripts.shell.ok("sort -n -u -c holders");
}

#[test]
fn processes_under_a_lock_end_when_it_is_lost() {
    let scripts = Scripts::new("lock-group");
    // The command that runs under the lock starts several processes. As long as one of them runs,
    // the file `held` is locked.
    let steps = "flock held sh -c 'echo began; exec tail -f /dev/null'; echo over";
    std::fs::write(scripts.shell.home().join("steps.sh"), steps).expect("write a script");
    let all_ended = || {
        eventually("the end of all steps", TIMEOUT, || {
            (scripts.shell.run("flock -n held true").exit == Exit::Code(0)).then_some(())
        });
    };
    let mut holder = scripts.shell.start("$E/lock/with-lock.sh steps sh steps.sh");
    holder.wait_log("began");
    scripts.shell.ok("etcdctl rm /locks/steps");
    assert_eq!(holder.wait(TIMEOUT), Exit::Code(128 + Signal::SIGTERM as i32));
    assert!(!holder.log().contains("over"), "{}", holder.log());
    all_ended();
    // After a signal, the lock is held until a step that is slow to stop has ended.
    let slow = "trap 'sleep 0.5; exit' TERM; echo began; while :; do sleep 0.05; done";
    std::fs::write(scripts.shell.home().join("slow.sh"), slow).expect("write a script");
    let mut holder = scripts.shell.start("$E/lock/with-lock.sh steps flock held sh slow.sh");
    holder.wait_log("began");
    holder.signal(Signal::SIGTERM);
    holder.wait(TIMEOUT);
    scripts.shell.ok("flock -n held true");
    // Kills only the script and not its child processes, as the kernel may do when memory runs out.
    let mut holder = scripts.shell.start("$E/lock/with-lock.sh steps sh steps.sh");
    holder.wait_log("began");
    holder.signal(Signal::SIGKILL);
    all_ended();
    eventually("the lock free", TIMEOUT, || {
        scripts.shell.run("etcdctl get /locks/steps").stderr.contains("Key not found").then_some(())
    });
}

#[test]
fn another_process_leads_when_the_leader_dies() {
    let scripts = Scripts::new("election");
    let lead = |name: &str| {
        let line =
            format!("$E/election/lead.sh boss {name} sh -c 'echo leading; exec tail -f /dev/null'");
        scripts.shell.start(&line)
    };
    let mut first = lead("first");
    first.wait_log("leading");
    let mut second = lead("second");
    assert!(scripts.shell.ok("etcdctl get /locks/boss").starts_with("first "));
    first.kill();
    second.wait_log("leading");
    assert!(scripts.shell.ok("etcdctl get /locks/boss").starts_with("second "));

    // A leader whose lock is deleted must stop leading.
    scripts.shell.ok("etcdctl rm /locks/boss");
    assert_eq!(second.wait(TIMEOUT), Exit::Code(128 + Signal::SIGTERM as i32));
    assert!(second.log().contains("lock boss is lost"), "{}", second.log());

    // When the leader's command ends, the script must release the lock immediately and return the
    // exit code of the command.
    let finished = scripts.shell.run("$E/election/lead.sh boss third sh -c 'exit 7'");
    assert_eq!(finished.exit, Exit::Code(7), "{finished:?}");
    assert!(scripts.shell.run("etcdctl get /locks/boss").stderr.contains("Key not found"));
}

#[test]
fn a_queue_keeps_its_order_and_loses_no_job() {
    let scripts = Scripts::new("queue");
    let push = |job: &str| scripts.shell.ok(&format!("$E/queue/push.sh 'my mail' '{job}'"));
    for job in ["one", "two words", "--help"] {
        push(job);
    }
    // The first worker is killed during its first job. The second worker fails once during a job,
    // and then repeats it.
    let mut dying = scripts
        .shell
        .start("$E/queue/work.sh 'my mail' sh -c 'echo began; exec tail -f /dev/null'");
    dying.wait_log("began");
    dying.kill();
    let once =
        "case $0 in two*) [ -e failed ] || { touch failed; exit 1; };; esac; echo \"$0\" >>done";
    std::fs::write(scripts.shell.home().join("once.sh"), once).expect("write a script");
    let _worker = scripts.shell.start("$E/queue/work.sh 'my mail' sh -c '. ./once.sh'");
    eventually("all jobs done", TIMEOUT, || {
        let done = scripts.shell.run("sort done").stdout;
        (done == "--help\none\ntwo words\n").then_some(())
    });
    // The worker then waits for more jobs. It must get them in order.
    scripts.shell.ok("rm done");
    push("four");
    push("five");
    eventually("later jobs done", TIMEOUT, || {
        (scripts.shell.run("cat done").stdout == "four\nfive\n").then_some(())
    });
    eventually("the queue empty", TIMEOUT, || {
        scripts.shell.ok("etcdctl ls '/queues/my mail/jobs'").is_empty().then_some(())
    });
}

/// `push.sh` must fail if it stored nothing, so that a command after `&&` does not run.
#[test]
fn example_scripts_fail_when_the_cluster_is_unreachable() {
    let addresses = Addresses::new();
    let scripts = Scripts::at("nobody", &e2e::etcd::client_url(addresses.claim()));
    for line in [
        "$E/queue/push.sh mail job",
        "$E/publish-subscribe/publish.sh news message",
        "$E/services/call.sh web /",
    ] {
        let finished = scripts.shell.run(line);
        assert_ne!(finished.exit, Exit::Code(0), "{line}: {finished:?}");
        assert_eq!(finished.stdout, "", "{line}");
        assert!(finished.stderr.contains("cluster"), "{line}: {finished:?}");
    }
    // `push.sh` must print only the key of the job, even if the job contains the same words as the
    // output of etcdctl.
    let key = Scripts::new("push").shell.ok("$E/queue/push.sh odd 'Key: none\nKey: none'");
    assert!(key.starts_with("/queues/odd/jobs/0") && key.lines().count() == 1, "{key:?}");
}

#[test]
fn a_subscriber_gets_each_message_once() {
    let mut server = Cluster::start("examples", Program::Ours, 1);
    let scripts = Scripts::at("subscribe", &server.member(0).client_url());
    let publish = |message: &str| {
        scripts.shell.ok(&format!("$E/publish-subscribe/publish.sh news '{message}'"))
    };
    publish("before");
    // Error messages go to a file, so that only the received messages are compared.
    let subscribe =
        || scripts.shell.start("$E/publish-subscribe/subscribe.sh news position 2>>errors");
    let mut first = subscribe();
    first.wait_log("before\n");
    publish("two\nlines");
    publish("three");
    first.wait_log("three\n");
    server.member_mut(0).kill_and_restart();
    publish("after a restart");
    first.wait_log("restart\n");
    assert_eq!(first.log(), "before\ntwo\nlines\nthree\nafter a restart\n");
    // `subscribe.sh` stores its position only after it has printed a message, so the test waits for
    // the position.
    let last = scripts.shell.ok("etcdctl ls --sort /topics/news | tail -n 1 | sed 's:.*/0*::'");
    eventually("the position", TIMEOUT, || {
        (scripts.shell.run("cat position").stdout == last).then_some(())
    });
    first.kill();
    publish("while away");
    publish("and again");
    let second = subscribe();
    second.wait_log("again\n");
    assert_eq!(second.log(), "while away\nand again\n");
}

#[test]
fn the_barrier_opens_when_the_last_process_arrives() {
    let scripts = Scripts::new("barrier");
    let arrive = || scripts.shell.start("$E/coordination/barrier.sh start 3");
    let mut first = [arrive(), arrive()];
    let is_complete = |count: usize| {
        let here = scripts.shell.run("etcdctl ls --quorum /barriers/start/here").stdout;
        (here.lines().count() == count).then_some(())
    };
    eventually("two arrived", TIMEOUT, || is_complete(2));
    // A process that has died must no longer count as having arrived at the barrier.
    first[0].kill();
    eventually("one dead", TIMEOUT, || is_complete(1));
    let mut waiting = scripts.shell.start("$E/coordination/wait-for.sh /barriers/start/open yes");
    let mut others = [arrive(), arrive()];
    for process in others.iter_mut().chain([&mut first[1], &mut waiting]) {
        assert_eq!(process.wait(TIMEOUT), Exit::Code(0), "{}", process.log());
    }
}

#[test]
fn the_monitor_script_reports_machines_going_up_and_down() {
    let scripts = Scripts::new("monitor");
    let monitor = scripts.shell.start("$E/monitoring/monitor.sh");
    let mut one = scripts.shell.start("$E/monitoring/report.sh one");
    monitor.wait_log("one is up\n");
    let mut two = scripts.shell.start("$E/monitoring/report.sh two echo busy");
    monitor.wait_log("two is up\n");
    assert_eq!(scripts.shell.ok("etcdctl get /machines/two"), "busy\n");
    one.kill();
    monitor.wait_log("one is down\n");
    two.kill();
    scripts.shell.ok("etcdctl rm /machines/two");
    monitor.wait_log("two is gone\n");
    // A monitor that starts later must still learn which machines are up.
    let _three = scripts.shell.start("$E/monitoring/report.sh three");
    monitor.wait_log("three is up\n");
    let late = scripts.shell.start("$E/monitoring/monitor.sh");
    late.wait_log("three is up\n");
    assert_eq!(late.log(), "three is up\n");
}

/// Each example script must work without the others, because users copy single scripts. If the
/// cluster is not running yet, the script must say so and wait.
#[test]
fn each_script_is_self_contained_and_reports_an_unreachable_cluster() {
    let addresses = Addresses::new();
    let nobody = Scripts::at("alone", &e2e::etcd::client_url(addresses.claim()));
    let served = Scripts::new("alone-served");
    for (script, arguments) in [
        ("coordination/barrier.sh", "alone 1"),
        ("coordination/wait-for.sh", "/alone yes"),
        ("election/lead.sh", "alone me true"),
        ("lock/with-lock.sh", "alone true"),
        ("monitoring/monitor.sh", ""),
        ("monitoring/report.sh", "alone"),
        ("publish-subscribe/subscribe.sh", "alone"),
        ("queue/work.sh", "alone true"),
    ] {
        let copy = format!("cp $E/{script} copy.sh");
        nobody.shell.ok(&copy);
        let mut waiting = nobody.shell.start(&format!("sh copy.sh {arguments} >output"));
        waiting.wait_log("cluster is unavailable");
        assert_eq!(waiting.exit(), None, "{script}: {}", waiting.log());
        assert_eq!(nobody.shell.ok("cat output"), "", "{script}");
        waiting.kill();

        let ends =
            !matches!(script.split('/').next(), Some("monitoring" | "publish-subscribe" | "queue"));
        if ends {
            served.shell.ok(&format!("{copy} && etcdctl set /alone yes && sh copy.sh {arguments}"));
        }
    }
}

/// `lead.sh` contains a copy of the code in `with-lock.sh`, so that users can copy `lead.sh` alone.
/// Both copies must be equal.
#[test]
fn the_lock_and_election_scripts_share_identical_lock_code() {
    let scripts = Scripts::new("same-lock");
    let lock = |script: &str| {
        let text = scripts.shell.ok(&format!("cat $E/{script}"));
        let (_, lock) = text.split_once("# From here on, ").expect("a common part");
        lock.split_once('\n').expect("several lines").1.to_owned()
    };
    assert_eq!(lock("lock/with-lock.sh"), lock("election/lead.sh"));
}
