//! Watchers and mirrors of the crate `etch-client`, when a cluster comes back with another history.

use std::time::{Duration, Instant};

use e2e::{Cluster, Etcdctl, Exit, Process, Program, TIMEOUT};
use etch_client::futures_util::StreamExt as _;
use etch_client::{Client, Config, Mirror, User, Watcher, op};
use nix::sys::signal::Signal;

/// The test's runtime has one thread, so the client stands still while these methods block.
struct Site {
    cluster: Cluster,
    program: Program,
}

impl Site {
    fn start(program: Program) -> Self {
        let cluster = Cluster::start_with("history", &[program], |_, spec| {
            spec.set("heartbeat-interval", "10").set("election-timeout", "100")
        });
        Self { cluster, program }
    }

    fn client(&self) -> Client {
        Client::new(Config::new(self.cluster.endpoints())).expect("a client")
    }

    fn etcdctl(&self) -> Etcdctl {
        self.cluster.etcdctl()
    }

    fn run(&self, commands: &str) {
        for command in commands.split_terminator("; ") {
            drop(self.etcdctl().ok(&Vec::from_iter(command.split(' '))));
        }
    }

    /// The cluster keeps its ID.
    fn start_over(&mut self, commands: &str) {
        self.cluster.start_over(self.program);
        self.run(commands);
    }

    fn restart(&mut self, commands: &str) {
        self.cluster.member_mut(0).kill_and_restart();
        self.run(commands);
    }

    async fn wait_until_shown(&self, mirror: &Mirror) {
        let pairs = self.client().range(op::get_prefix("m/")).await.expect("a listing").kvs;
        let shown = mirror.wait_for(|state| state.keys.values().eq(&pairs));
        in_time(shown).await.expect("a state");
    }
}

async fn in_time<T>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(TIMEOUT, future).await.expect("in time")
}

/// Reads up to the event with this revision. Returns `false` if the watch is cancelled first.
async fn reaches(watcher: &mut Watcher, revision: i64) -> bool {
    loop {
        let response = in_time(watcher.next()).await.expect("a response");
        let last = response.events.last().and_then(|event| event.kv.as_ref());
        if response.canceled || last.is_some_and(|pair| pair.mod_revision >= revision) {
            return !response.canceled;
        }
    }
}

/// An old history that ends at revision 4, and the one that replaces it.
const HISTORIES: [(&str, &str); 6] = [
    ("put m/a 1; put m/b 1; put m/c 1", ""),
    ("put m/a 1; put m/b 1; put m/c 1", "put m/a 1; put x 1; put x 2"),
    ("put m/a 1; put m/b 1; put m/c 1", "put m/a 1; put m/b 1; put m/c 2"),
    ("put m/a 1; put m/b 1; put m/c 1", "put m/a 1; put x 1; put x 2; put m/c 1; put m/d 1"),
    ("put m/a 1; put m/b 1; del m/a", "put m/a 1; put m/b 1; put x 1; put x 2"),
    // Only a progress notification tells the watcher of revision 4.
    ("put m/a 1; put m/b 1; put x 1", "put m/a 1; put m/b 1"),
];

async fn follow_to_the_end(site: &Site, commands: &str) -> Watcher {
    let mut watcher = site.client().watch(op::watch_prefix("m/", 0));
    in_time(watcher.next()).await.expect("created");
    site.run(commands);
    assert!(reaches(&mut watcher, if commands.ends_with("x 1") { 3 } else { 4 }).await);
    watcher.request_progress().expect("a connection");
    assert!(in_time(watcher.next()).await.expect("progress").is_progress());
    watcher
}

async fn a_watcher_reports_it_once(program: Program) {
    let mut site = Site::start(program);
    for (old, new) in HISTORIES {
        let mut watcher = follow_to_the_end(&site, old).await;
        site.start_over(new);
        let response = in_time(watcher.next()).await.expect("a response");
        assert!(response.is_history_changed(), "{old} | {new}: {response:?}");
        let revision = site.client().put_value("m/z", "").await.expect("a put");
        assert!(reaches(&mut watcher, revision).await, "{old} | {new}");
        site.start_over("");
    }
}

async fn the_same_history_raises_no_alarm(program: Program) {
    let mut site = Site::start(program);
    for (before, meanwhile) in [
        ("put m/a 1; put m/b 1; put m/c 1", "put m/c 2; compaction 5"),
        ("put m/a 1; put m/b 1; del m/b", "put m/b 2"),
        ("put m/a 1; put m/b 1; del m/b", "compaction 4"),
        ("put m/a 1; put m/b 1; put x 1", "del m/b"),
        ("put m/a 1; put m/b 1; put x 1", "del m/b; compaction 4"),
    ] {
        let mut watcher = follow_to_the_end(&site, before).await;
        site.restart(meanwhile);
        let revision = site.client().put_value("m/z", "").await.expect("a put");
        assert!(reaches(&mut watcher, revision).await, "{before} | {meanwhile}");
        site.start_over("");
    }
}

#[tokio::test]
async fn a_watcher_detects_a_replaced_cluster() {
    the_same_history_raises_no_alarm(Program::Ours).await;
    a_watcher_reports_it_once(Program::Ours).await;
}

#[cfg(feature = "real")]
#[tokio::test]
async fn a_watcher_detects_a_replaced_go_cluster() {
    the_same_history_raises_no_alarm(Program::GoEtcd37).await;
    a_watcher_reports_it_once(Program::GoEtcd37).await;
}

#[tokio::test]
async fn a_restricted_user_can_tell_a_restart_from_a_replaced_cluster() {
    let users = "user add root:r; role add root; user grant-role root root; user add u:p; \
        role add u; user grant-role u u; role grant-permission u readwrite m/a; auth enable";
    let mut site = Site::start(Program::Ours);
    site.run(users);
    let user = Some(User::Password { name: "u".to_owned(), password: "p".to_owned() });
    let client = Client::new(Config { user, ..Config::new(site.cluster.endpoints()) }).unwrap();
    let mut watcher = client.watch(op::watch("m/a", 0));
    watcher.next().await.unwrap();
    site.restart("put --user u:p m/a 1");
    assert!(reaches(&mut watcher, 2).await);
    site.start_over(users);
    assert!(!reaches(&mut watcher, 3).await);
}

/// Programs rely on this after a restore with `--mark-compacted`.
#[tokio::test]
async fn a_compaction_is_not_reported_as_a_replaced_cluster() {
    let mut site = Site::start(Program::Ours);
    site.run("put x 1; put m/a 1");
    let mut events = site.client().events(op::watch_prefix("m/", 1));
    events.next().await.unwrap().unwrap();
    site.start_over("put m/a 2; put x 1; put x 2; put x 3; compaction 5");
    assert!(in_time(events.next()).await.unwrap().unwrap_err().is_compacted());
}

#[tokio::test]
async fn a_mirror_reloads_when_the_cluster_is_replaced() {
    let mut site = Site::start(Program::Ours);
    site.run("put m/listed 1");
    let mirror = site.client().mirror("m/").await.unwrap();
    for history in [
        "put m/a 1",
        "",
        "put m/a 1; put m/ready 1",
        // The revision, the number of keys and the last write are all the same.
        "put m/b 1; put m/ready 1",
        "put x 1; put x 2; put x 3; put m/c 1",
    ] {
        site.start_over(history);
        site.wait_until_shown(&mirror).await;
    }
}

async fn quiet_followers_are_confirmed(program: Program) {
    let mut site = Site::start(program);
    site.run("put m/a 1; put m/b 1; put m/c 1");
    let mirror = site.client().mirror("m/").await.expect("a mirror");
    site.run("del m/c");
    site.wait_until_shown(&mirror).await;
    site.run("put x 1; put x 2; compaction 7");
    let mut watcher = site.client().watch(op::watch_prefix("m/", 0));
    in_time(watcher.next()).await.expect("created");
    let since = Instant::now();
    while mirror.confirmed_at() < since {
        assert!(since.elapsed() < TIMEOUT);
        assert!(tokio::time::timeout(Duration::from_millis(20), watcher.next()).await.is_err());
    }
    assert_eq!(mirror.state().expect("a state").revision, 5);
    site.restart("del m/a");
    assert!(reaches(&mut watcher, 8).await);
}

#[tokio::test]
async fn an_idle_mirror_is_confirmed_to_be_current() {
    tokio::join!(quiet_followers_are_confirmed(Program::Ours), async {
        if cfg!(feature = "real") {
            quiet_followers_are_confirmed(Program::GoEtcd37).await;
        }
    });
}

#[tokio::test]
async fn a_snapshot_restore_ends_event_streams_and_reloads_mirrors() {
    let mut site = Site::start(Program::Ours);
    let snapshot = site.cluster.directory().join("snapshot.db");
    site.run(&format!("put m/a 1; snapshot save {}; put m/lost 1", snapshot.display()));
    let mirror = site.client().mirror("m/").await.unwrap();
    let mut events = site.client().events(op::watch_prefix("m/", 3));
    events.next().await.unwrap().unwrap();
    site.cluster.member_mut(0).kill9();
    let spec = &site.cluster.specs()[0];
    std::fs::remove_dir_all(spec.data_dir()).unwrap();
    let mut restore = std::process::Command::new(Program::OurEtcdutl.path());
    restore.args(["snapshot", "restore", "--bump-revision=0"]).arg(snapshot);
    for flag in ["name", "data-dir", "initial-cluster", "initial-advertise-peer-urls"] {
        restore.args(spec.setting(flag).map(|value| format!("--{flag}={value}")));
    }
    drop(e2e::etcdctl::run(restore, "", TIMEOUT).success());
    site.cluster.member_mut(0).restart();
    assert!(in_time(events.next()).await.unwrap().unwrap_err().is_history_changed());
    site.wait_until_shown(&mirror).await;
}

/// The proxy resumes its own watch, so the client's stream never breaks.
#[cfg(feature = "slow")]
async fn behind_a_proxy_that_stays(program: Program) {
    let mut site = Site::start(Program::Ours);
    let address = format!("{}:2379", site.cluster.addresses().claim());
    let mut command = std::process::Command::new(program.path());
    command.args(["grpc-proxy", "start", "--listen-addr", &address, "--endpoints"]);
    command.arg(site.cluster.member(0).client().to_string());
    let _proxy = Process::spawn("proxy", command, &site.cluster.directory().join("proxy.log"));
    let client = Client::new(Config::new(vec![address])).expect("a client");
    let mirror = in_time(client.mirror("m/")).await.expect("a mirror");
    let mut watcher = client.watch(op::watch_prefix("m/", 2));
    site.run("put m/a 1; put m/b 1; put m/c 1");
    assert!(reaches(&mut watcher, 4).await);
    site.wait_until_shown(&mirror).await;
    site.start_over("put m/d 1");
    assert!(!reaches(&mut watcher, 5).await);
    site.wait_until_shown(&mirror).await;
    site.run("put m/e 1");
    site.wait_until_shown(&mirror).await;
    // Events of a longer history arrive as if nothing had happened.
    site.start_over("put m/g 1; put x 2; put m/f 1");
    site.wait_until_shown(&mirror).await;
    // Only an earlier value differs.
    site.start_over("put m/g 2; put x 2; put m/f 1");
    site.wait_until_shown(&mirror).await;
}

#[cfg(feature = "slow")]
#[tokio::test]
async fn a_replaced_cluster_is_detected_through_our_proxy() {
    behind_a_proxy_that_stays(Program::Ours).await;
}

#[cfg(feature = "real")]
#[tokio::test]
async fn a_replaced_cluster_is_detected_through_a_go_proxy() {
    behind_a_proxy_that_stays(Program::GoEtcd34).await;
}

/// Starts `etcdctl`, and replaces the cluster while it is paused. Returns how it ends.
fn across_a_replacement(old: &str, line: &str, new: &str) -> (Exit, String) {
    let mut site = Site::start(Program::Ours);
    site.run(old);
    let command = site.etcdctl().command(&Vec::from_iter(line.split(' ')));
    let mut tool = Process::spawn("etcdctl", command, &site.cluster.directory().join("tool.log"));
    e2e::metrics::wait_for(site.cluster.member(0).client(), "mvcc_watcher_total 1\n");
    if line.starts_with("watch") {
        site.run("put m/seen 1");
        tool.wait_log("m/seen");
    }

    tool.signal(Signal::SIGSTOP);
    site.start_over(new);
    tool.signal(Signal::SIGCONT);
    (tool.wait(TIMEOUT), tool.log())
}

#[test]
fn etcdctl_watch_ends_when_the_cluster_is_replaced() {
    for (old, line, new) in [
        ("put m/a 1", "watch --prefix m/", ""),
        // The new cluster has passed the revision, and even has the last event.
        ("put m/a 1", "watch --initial --prefix m/", "put m/a 2; put m/seen 1; put x 1"),
        ("put x 1", "watch --initial --prefix m/", "put m/a 1; put m/seen 1; put x 1"),
        (
            "put m/a 1; put m/b 1",
            "watch --initial --prefix m/",
            "put m/a 2; put m/b 1; put m/seen 1; put x 1",
        ),
    ] {
        let (exit, log) = across_a_replacement(old, line, new);
        assert!(exit == Exit::Code(5) && log.contains("history has changed"), "{new}: {log}");
    }
}

#[test]
fn etcdctl_wait_finds_its_value_in_a_cluster_that_has_passed_its_revision() {
    for (old, line, new) in [
        ("put x 1; put x 2", "wait k", "put k 1; put x 1; put x 2"),
        ("put x 1; put k old", "wait k --value new", "put k new; put x 1; put x 2"),
        ("put k 1", "wait k --absent", "put x 1; put x 2"),
    ] {
        let (exit, log) = across_a_replacement(old, line, new);
        assert_eq!(exit, Exit::Code(0), "{line}: {log}");
    }
}

#[test]
fn a_lock_holder_or_waiter_fails_in_a_cluster_that_has_passed_its_revision() {
    for old in ["put x 1", "put l/holder 1"] {
        let new = "put x 1; put x 2; put x 3";
        let (exit, log) = across_a_replacement(old, "lock l --ttl 600 sleep 60", new);
        assert!(exit != Exit::Code(0) && log.contains("lost"), "{old}: {log}");
    }
}

#[test]
fn an_observer_finds_the_leader_of_a_cluster_that_has_passed_its_revision() {
    for (old, new) in [
        ("put e/a old", "put e/b new; put x 1"),
        ("put x 1", "put e/b new; put x 1"),
        // As after a restore, the histories have the old leader in common.
        ("put e/a old; put x 1", "put e/a old; del e/a; put e/b new"),
    ] {
        let mut site = Site::start(Program::Ours);
        site.run(old);
        let command = site.etcdctl().command(&["elect", "--listen", "e"]);
        let mut tool = Process::spawn("elect", command, &site.cluster.directory().join("tool.log"));
        e2e::metrics::wait_for(site.cluster.member(0).client(), "mvcc_watcher_total 1\n");

        tool.signal(Signal::SIGSTOP);
        site.start_over(new);
        tool.signal(Signal::SIGCONT);
        tool.wait_log("e/b\nnew");
    }
}

#[test]
fn an_initial_watch_continues_across_a_restart() {
    let mut site = Site::start(Program::Ours);
    site.run("put m/a 1; put m/b 1");
    let command = site.etcdctl().command(&["watch", "--initial", "--prefix", "m/"]);
    let watch = Process::spawn("watch", command, &site.cluster.directory().join("watch.log"));
    watch.wait_log("m/b");
    for (round, commands) in ["put m/a 2; del m/b", "compaction 5", ""].into_iter().enumerate() {
        site.restart(commands);
        site.run(&format!("put m/round{round} 1"));
        watch.wait_log(&format!("m/round{round}"));
    }
}
