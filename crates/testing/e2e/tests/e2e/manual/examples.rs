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
use std::time::Duration;

use e2e::etcdctl::{Finished, run};
use e2e::{Addresses, Etcd, Exit, Process, Program, Shared, Shell, TempDir, eventually};
use nix::sys::signal::Signal;

/// Maximum time for a step of a test. It is several times as long as the TTLs in the scripts,
/// because the machine may be busy.
const TIMEOUT: Duration = Duration::from_secs(40);

struct Server {
    etcd: Etcd,
    _directory: TempDir,
    _addresses: Addresses,
}

impl Server {
    fn start() -> Self {
        let (addresses, directory) = (Addresses::new(), TempDir::new("examples"));
        let spec = Etcd::builder(Program::Ours).member("m", addresses.claim(), directory.path());
        Self { etcd: spec.start(), _directory: directory, _addresses: addresses }
    }
}

/// Runs the example scripts with a server and a working directory.
struct Scripts {
    shell: Shell,
    _directory: TempDir,
    _server: Option<Arc<Server>>,
}

impl Scripts {
    fn new(label: &str) -> Self {
        static SERVER: Shared<Server> = Shared::new();
        let server = SERVER.get(Server::start);
        let url = server.etcd.client_url();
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

    #[track_caller]
    fn run(&self, line: &str) -> Finished {
        run(self.shell.command(line), "", TIMEOUT)
    }

    /// Runs a command line that must succeed, and returns its output.
    #[track_caller]
    fn success(&self, line: &str) -> String {
        self.run(line).success()
    }

    fn start(&self, line: &str) -> Process {
        self.shell.start(line)
    }
}

#[track_caller]
fn wait_log(process: &Process, text: &str) {
    eventually(&format!("output {text:?}"), TIMEOUT, || process.log().contains(text).then_some(()));
}

#[test]
fn a_lock_has_one_holder_at_a_time() {
    let scripts = Scripts::new("lock");
    // Each run of `count.sh` adds 1 to a number in a file. If two runs overlapped, one of the
    // additions would be lost.
    let count = "n=$(cat count); echo $LOCK_INDEX >>holders; echo $((n + 1)) >count";
    std::fs::write(scripts.shell.home().join("count.sh"), count).expect("write a script");
    scripts.success("echo 0 >count");
    let line = "for i in 1 2 3; do $E/lock/with-lock.sh count sh count.sh; done";
    let mut workers = [0; 3].map(|_| scripts.start(&format!("sh -c '{line}'")));
    for worker in &mut workers {
        assert_eq!(worker.wait(TIMEOUT), Exit::Code(0), "{}", worker.log());
    }
    assert_eq!(scripts.success("cat count"), "9\n");
    scripts.success("sort -n -u -c holders");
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
            (scripts.run("flock -n held true").exit == Exit::Code(0)).then_some(())
        });
    };
    let mut holder = scripts.start("$E/lock/with-lock.sh steps sh steps.sh");
    wait_log(&holder, "began");
    scripts.success("etcdctl rm /locks/steps");
    assert_eq!(holder.wait(TIMEOUT), Exit::Code(128 + Signal::SIGTERM as i32));
    assert!(!holder.log().contains("over"), "{}", holder.log());
    all_ended();
    // Kills only the script and not its child processes, as the kernel may do when memory runs out.
    let mut holder = scripts.start("$E/lock/with-lock.sh steps sh steps.sh");
    wait_log(&holder, "began");
    holder.signal(Signal::SIGKILL);
    all_ended();
    eventually("the lock free", TIMEOUT, || {
        scripts.run("etcdctl get /locks/steps").stderr.contains("Key not found").then_some(())
    });
}

#[test]
fn another_process_leads_when_the_leader_dies() {
    let scripts = Scripts::new("election");
    let lead = |name: &str| {
        let line =
            format!("$E/election/lead.sh boss {name} sh -c 'echo leading; exec tail -f /dev/null'");
        scripts.start(&line)
    };
    let mut first = lead("first");
    wait_log(&first, "leading");
    let mut second = lead("second");
    assert!(scripts.success("etcdctl get /locks/boss").starts_with("first "));
    first.kill();
    wait_log(&second, "leading");
    assert!(scripts.success("etcdctl get /locks/boss").starts_with("second "));

    // A leader whose lock is deleted must stop leading.
    scripts.success("etcdctl rm /locks/boss");
    assert_eq!(second.wait(TIMEOUT), Exit::Code(128 + Signal::SIGTERM as i32));
    assert!(second.log().contains("lock boss is lost"), "{}", second.log());

    // When the leader's command ends, the script must release the lock immediately and return the
    // exit code of the command.
    let finished = scripts.run("$E/election/lead.sh boss third sh -c 'exit 7'");
    assert_eq!(finished.exit, Exit::Code(7), "{finished:?}");
    assert!(scripts.run("etcdctl get /locks/boss").stderr.contains("Key not found"));
}

#[test]
fn a_queue_keeps_its_order_and_loses_no_job() {
    let scripts = Scripts::new("queue");
    let push = |job: &str| scripts.success(&format!("$E/queue/push.sh 'my mail' '{job}'"));
    for job in ["one", "two words", "--help"] {
        push(job);
    }
    // The first worker is killed during its first job. The second worker fails once during a job,
    // and then repeats it.
    let mut dying =
        scripts.start("$E/queue/work.sh 'my mail' sh -c 'echo began; exec tail -f /dev/null'");
    wait_log(&dying, "began");
    dying.kill();
    let once =
        "case $0 in two*) [ -e failed ] || { touch failed; exit 1; };; esac; echo \"$0\" >>done";
    std::fs::write(scripts.shell.home().join("once.sh"), once).expect("write a script");
    let _worker = scripts.start("$E/queue/work.sh 'my mail' sh -c '. ./once.sh'");
    eventually("all jobs done", TIMEOUT, || {
        let done = scripts.run("sort done").stdout;
        (done == "--help\none\ntwo words\n").then_some(())
    });
    // The worker then waits for more jobs. It must get them in order.
    scripts.success("rm done");
    push("four");
    push("five");
    eventually("later jobs done", TIMEOUT, || {
        (scripts.run("cat done").stdout == "four\nfive\n").then_some(())
    });
    eventually("the queue empty", TIMEOUT, || {
        scripts.success("etcdctl ls '/queues/my mail/jobs'").is_empty().then_some(())
    });
}

/// `push.sh` must fail if it stored nothing, so that a command after `&&` does not run.
#[test]
fn a_script_that_stored_nothing_fails() {
    let addresses = Addresses::new();
    let scripts = Scripts::at("nobody", &e2e::etcd::client_url(addresses.claim()));
    for line in [
        "$E/queue/push.sh mail job",
        "$E/publish-subscribe/publish.sh news message",
        "$E/services/call.sh web /",
    ] {
        let finished = scripts.run(line);
        assert_ne!(finished.exit, Exit::Code(0), "{line}: {finished:?}");
        assert_eq!(finished.stdout, "", "{line}");
        assert!(finished.stderr.contains("cluster"), "{line}: {finished:?}");
    }
    // `push.sh` must print only the key of the job, even if the job contains the same words as the
    // output of etcdctl.
    let key = Scripts::new("push").success("$E/queue/push.sh odd 'Key: none\nKey: none'");
    assert!(key.starts_with("/queues/odd/jobs/0") && key.lines().count() == 1, "{key:?}");
}

#[test]
fn a_subscriber_gets_each_message_once() {
    let mut server = Server::start();
    let scripts = Scripts::at("subscribe", &server.etcd.client_url());
    let publish = |message: &str| {
        scripts.success(&format!("$E/publish-subscribe/publish.sh news '{message}'"))
    };
    publish("before");
    // Error messages go to a file, so that only the received messages are compared.
    let subscribe = || scripts.start("$E/publish-subscribe/subscribe.sh news position 2>>errors");
    let mut first = subscribe();
    wait_log(&first, "before\n");
    publish("two\nlines");
    publish("three");
    wait_log(&first, "three\n");
    server.etcd.kill9();
    server.etcd.restart();
    publish("after a restart");
    wait_log(&first, "restart\n");
    assert_eq!(first.log(), "before\ntwo\nlines\nthree\nafter a restart\n");
    // `subscribe.sh` stores its position only after it has printed a message, so the test waits for
    // the position.
    let last = scripts.success("etcdctl ls --sort /topics/news | tail -n 1 | sed 's:.*/0*::'");
    eventually("the position", TIMEOUT, || {
        (scripts.run("cat position").stdout == last).then_some(())
    });
    first.kill();
    publish("while away");
    publish("and again");
    let second = subscribe();
    wait_log(&second, "again\n");
    assert_eq!(second.log(), "while away\nand again\n");
}

#[test]
fn all_continue_when_the_last_one_has_arrived() {
    let scripts = Scripts::new("barrier");
    let arrive = || scripts.start("$E/coordination/barrier.sh start 3");
    let mut first = [arrive(), arrive()];
    let is_complete = |count: usize| {
        let here = scripts.run("etcdctl ls --quorum /barriers/start/here").stdout;
        (here.lines().count() == count).then_some(())
    };
    eventually("two arrived", TIMEOUT, || is_complete(2));
    // A process that has died must no longer count as having arrived at the barrier.
    first[0].kill();
    eventually("one dead", TIMEOUT, || is_complete(1));
    let mut waiting = scripts.start("$E/coordination/wait-for.sh /barriers/start/open yes");
    let mut others = [arrive(), arrive()];
    for process in others.iter_mut().chain([&mut first[1], &mut waiting]) {
        assert_eq!(process.wait(TIMEOUT), Exit::Code(0), "{}", process.log());
    }
}

#[test]
fn the_monitor_reports_who_starts_and_stops() {
    let scripts = Scripts::new("monitor");
    let monitor = scripts.start("$E/monitoring/monitor.sh");
    let mut one = scripts.start("$E/monitoring/report.sh one");
    wait_log(&monitor, "one is up\n");
    let mut two = scripts.start("$E/monitoring/report.sh two echo busy");
    wait_log(&monitor, "two is up\n");
    assert_eq!(scripts.success("etcdctl get /machines/two"), "busy\n");
    one.kill();
    wait_log(&monitor, "one is down\n");
    two.kill();
    scripts.success("etcdctl rm /machines/two");
    wait_log(&monitor, "two is gone\n");
    // A monitor that starts later must still learn which machines are up.
    let _three = scripts.start("$E/monitoring/report.sh three");
    wait_log(&monitor, "three is up\n");
    let late = scripts.start("$E/monitoring/monitor.sh");
    wait_log(&late, "three is up\n");
    assert_eq!(late.log(), "three is up\n");
}

/// Each example script must work without the others, because users copy single scripts. If the
/// cluster is not running yet, the script must say so and wait.
#[test]
fn each_script_works_alone_and_says_that_it_has_no_cluster() {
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
        nobody.success(&copy);
        let mut waiting = nobody.start(&format!("sh copy.sh {arguments} >output"));
        wait_log(&waiting, "cluster is unavailable");
        assert_eq!(waiting.exit(), None, "{script}: {}", waiting.log());
        assert_eq!(nobody.success("cat output"), "", "{script}");
        waiting.kill();

        let ends =
            !matches!(script.split('/').next(), Some("monitoring" | "publish-subscribe" | "queue"));
        if ends {
            served.success(&format!("{copy} && etcdctl set /alone yes && sh copy.sh {arguments}"));
        }
    }
}

/// `lead.sh` contains a copy of the code in `with-lock.sh`, so that users can copy `lead.sh` alone.
/// Both copies must be equal.
#[test]
fn the_lock_is_the_same_in_both_scripts() {
    let scripts = Scripts::new("same-lock");
    let lock = |script: &str| {
        let text = scripts.success(&format!("cat $E/{script}"));
        let (_, lock) = text.split_once("# From here on, ").expect("a common part");
        lock.split_once('\n').expect("several lines").1.to_owned()
    };
    assert_eq!(lock("lock/with-lock.sh"), lock("election/lead.sh"));
}
