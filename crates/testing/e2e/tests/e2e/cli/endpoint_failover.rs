//! Runs `etcdctl` commands while the first of three endpoints is unavailable.
//!
//! Invariants: the other two endpoints have a quorum. Go's client picks endpoints at random, so ours
//!             must succeed in every cell in which Go's can.

use std::process::Command;
use std::time::Duration;

use e2e::etcd::START_TIMEOUT;
use e2e::{Authority, Cluster, Exit, Finished, Program, TempDir, eventually, http};
use nix::sys::signal::Signal;

const FUNCTIONS: &str = r#"
c() { timeout 30 "$CLIENT" $FLAGS --endpoints "$ALL" "$@"; }
ok() { "$OURS" $FLAGS --endpoints "$GOOD" "$@"; }
lease() { ok lease grant 600 | cut -d ' ' -f 2; }
says() {
  coproc { exec timeout -k 1 20 "$CLIENT" $FLAGS --endpoints "$ALL" "${@:2}" 2>&1; }
  local pid=$COPROC_PID code=1 line
  exec 3<&"${COPROC[0]}"
  while [ $code = 1 ] && read -r line <&3; do echo "$line"; grep -q "$1" <<<"$line" && code=0; done
  kill $pid; wait; return $code
}
"#;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Down,
    Paused,
    Learner,
    Partitioned,
    /// Down when the commands begin, and started at once.
    StartingLate,
    /// Told to stop when the commands begin, and then started again.
    Restarting,
    Removed,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mode {
    Plain,
    Tls,
    Auth,
}

/// How the commands reach one cluster.
struct Access {
    directory: TempDir,
    flags: String,
    /// The first one is unavailable.
    endpoints: Vec<String>,
    peer: String,
}

impl Access {
    fn run(&self, client: Program, name: &str, script: &str) -> Finished {
        let mut command = Command::new("bash");
        command.arg("-c").arg([FUNCTIONS, script].concat()).current_dir(self.directory.path());
        command.env("CLIENT", client.path()).env("OURS", Program::OurEtcdctl.path());
        command.env("ALL", self.endpoints.join(",")).env("GOOD", &self.endpoints[1]);
        command.env("FLAGS", &self.flags).env("PEER", &self.peer).env("N", name);
        command.env("ETCDCTL_API", "3");
        e2e::etcdctl::run(command, "", Duration::from_secs(120))
    }

    fn until_done(&self, script: &str) {
        eventually(script, START_TIMEOUT, || {
            (self.run(Program::OurEtcdctl, "", script).exit == Exit::Code(0)).then_some(())
        });
    }
}

/// Starts two voters, and a third member in `state`. Port 2379 never has TLS, for the harness.
fn start(state: State, mode: Mode) -> (Cluster, Access) {
    let directory = TempDir::new("failover-client");
    let authority = Authority::new(directory.path(), "ca");
    let adjust = |spec: e2e::Spec| {
        let plain = spec.setting("listen-client-urls").expect("a URL").to_owned();
        let host = plain.trim_start_matches("http://").trim_end_matches(":2379");
        if mode != Mode::Tls {
            return spec.set("bcrypt-cost", "4");
        }
        let (identity, url) = (authority.server(host, &[host]), format!("https://{host}:2479"));
        spec.set("listen-client-urls", format!("{plain},{url}"))
            .set("advertise-client-urls", url)
            .set("cert-file", identity.cert.to_string_lossy())
            .set("key-file", identity.key.to_string_lossy())
    };
    let mut cluster = Cluster::start_with("failover", &[Program::Ours; 2], |_, spec| {
        adjust(spec.set("strict-reconfig-check", "false"))
    });
    let (peer, third) = cluster.describe_joiner(Program::Ours);
    let third = adjust(third);
    let specs = [&third, &cluster.specs()[0], &cluster.specs()[1]];
    let endpoints =
        specs.map(|it| it.setting("advertise-client-urls").expect("a URL").to_owned()).into();
    let flags = format!("--command-timeout=10s --cacert={}", authority.ca.display());
    let mut access =
        Access { directory, flags, endpoints, peer: e2e::etcd::peer_url(cluster.hosts()[0]) };
    access.until_done(&format!(
        "ok member add m2 --peer-urls {peer} --learner={}",
        state == State::Learner
    ));
    cluster.wait_applied();
    cluster.join(&third).wait_log("ready to serve client requests", START_TIMEOUT);
    access.until_done(
        "ok put seed value; ok user add root:pw; ok role add root; ok user grant-role root root",
    );
    if mode == Mode::Auth {
        access.flags += " --user=root:pw";
        access.until_done("ok auth enable");
    }
    enter(state, &mut cluster, &access);
    access.until_done("ok put seed value");
    (cluster, access)
}

fn enter(state: State, cluster: &mut Cluster, access: &Access) {
    let id = "$(ok member list | grep ' m2,' | cut -d , -f 1)";
    match state {
        State::Learner | State::Restarting => {}
        State::Down | State::StartingLate => cluster.member_mut(2).kill9(),
        State::Paused => cluster.member_mut(2).signal(Signal::SIGSTOP),
        State::Removed => access.until_done(&format!("ok member remove {id}")),
        State::Partitioned => {
            // The member serves clients without a leader, as in a partition. That needs no firewall
            // if it has a cluster of its own, whose other member dies.
            let helper = cluster.addresses().claim();
            let directory = access.directory.path();
            let member = cluster.member_mut(2);
            member.kill9();
            let peers = format!("m2=http://{},x={}", member.peer(), e2e::etcd::peer_url(helper));
            let other = e2e::Etcd::builder(Program::Ours).member("x", helper, directory);
            let own = member.spec().clone().set("data-dir", directory.join("m2").to_string_lossy());
            let [mut other, own] = [other, own].map(|spec| {
                let spec = spec.set("initial-cluster", &peers).set("initial-cluster-state", "new");
                spec.set("initial-cluster-token", "minority").spawn()
            });
            *member = own;
            member.wait_ready(START_TIMEOUT);
            other.kill9();
            eventually("the loss of the leader", START_TIMEOUT, || {
                http::get(member.client(), "/metrics")
                    .ok()
                    .filter(|it| it.body.contains("\netcd_server_has_leader 0"))
            });
        }
    }
}

/// Runs the commands with these marks at once, and returns those that failed, with their output.
fn failures(client: Program, state: State, mode: Mode, marks: &str) -> Vec<(&'static str, String)> {
    let (mut cluster, access) = start(state, mode);
    let lines = include_str!("endpoint_failover/commands.txt")
        .lines()
        .filter(|it| marks.contains(&it[..1]));
    if state == State::Restarting {
        cluster.member_mut(2).signal(Signal::SIGTERM);
    }
    std::thread::scope(|scope| {
        let access = &access;
        let spawn = |(number, line): (usize, &'static str)| {
            (line, scope.spawn(move || access.run(client, &format!("n{number}"), &line[2..])))
        };
        let running: Vec<_> = lines.enumerate().map(spawn).collect();
        if matches!(state, State::StartingLate | State::Restarting) {
            let member = cluster.member_mut(2);
            member.wait_exit(START_TIMEOUT);
            *member = member.spec().spawn();
        }
        let ended = running.into_iter().map(|(line, it)| (line, it.join().expect("no panic")));
        ended
            .filter(|(_, it)| it.exit != Exit::Code(0))
            .map(|(line, it)| (line, it.stdout + &it.stderr))
            .collect()
    })
}

macro_rules! states {
    ($($name:ident: $state:ident, $mode:ident;)*) => {$(
        mod $name {
            use super::*;

            #[test]
            fn common_commands_succeed() {
                assert_eq!(failures(Program::OurEtcdctl, State::$state, Mode::$mode, "+"), []);
            }

            #[cfg(feature = "real")]
            #[test]
            fn all_commands_work_as_on_go() {
                compare(State::$state);
            }
        }
    )*};
}

states! {
    first_is_down: Down, Auth;
    first_is_paused: Paused, Plain;
    first_is_a_learner: Learner, Auth;
    first_is_partitioned: Partitioned, Tls;
    first_is_starting_late: StartingLate, Tls;
    first_is_restarting: Restarting, Plain;
    first_is_removed: Removed, Plain;
}

#[cfg(feature = "real")]
fn compare(state: State) {
    for mode in [Mode::Plain, Mode::Tls, Mode::Auth] {
        let [mut ours, go] =
            [Program::OurEtcdctl, Program::GoEtcdctl37].map(|it| failures(it, state, mode, "+ ?"));
        println!(
            "{state:?}, {mode:?}: {} commands fail with ours, {} with Go's",
            ours.len(),
            go.len()
        );
        ours.retain(|(line, _)| {
            !line.starts_with('?') || go.iter().all(|(other, _)| other != line)
        });

        // The partition is imitated by a member of another cluster. With `--cluster`, Go's etcdctl
        // takes that member's response for the response of the listed member. Ours notices it.
        let is_imitation = |output: &str| output.contains("leads to another member");
        ours.retain(|(_, output)| state != State::Partitioned || !is_imitation(output));
        assert_eq!(ours, [], "{mode:?}");
    }
}

#[test]
fn a_learner_serves_its_status_and_explains_rejected_requests() {
    let (_cluster, access) = start(State::Learner, Mode::Auth);
    let run = |script| access.run(Program::OurEtcdctl, "", script);
    assert_eq!(run("ok endpoint status --cluster").success().lines().count(), 3);
    let error = run("ALL=${ALL%%,*}; FLAGS=; c get seed").stderr;
    assert!(error.contains("a learner serves only") && !error.contains("changing"), "{error}");
}
