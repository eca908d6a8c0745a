//! Transcripts without recorded outputs: Debian's programs run them first, and ours must print the
//! same. Both clusters have the same addresses, so even their member and cluster IDs must be equal.
//!
//! Owns:       the transcripts in `etcdctl_output/`, and their shell functions.
//! Invariants: only the values that `normal` replaces may differ: times, indexes, terms, versions,
//!             database sizes, the leader, and IDs of members added at run time. No result depends
//!             on how soon a watch is registered: it names its start, or the transcript waits.
//! Source:     Go's etcdctl; etcdctl 3.4.
//!
//! `crash 2` kills member 2. `$ID0`, `$E0` and `$P0` are the ID, the client URL and the peer URL of
//! member 0. `$SPARE` and `$added` are the peer URL and the ID of a member that the transcript adds.
//! `$lease` is the ID of the last granted lease.

mod normal;

use e2e::etcd::{START_TIMEOUT, client_url, peer_url};
use e2e::transcripts::{Output, Side, Step, Terminal, Transcript, is_equal};
use e2e::{Cluster, Program, Shell, eventually};

use normal::AssignedIds;

/// The server and the v2 client of the first run, and those of the second.
type Runs = [(Program, Program); 2];
const SERVERS: Runs =
    [(Program::GoEtcd34, Program::GoEtcdctl34), (Program::Ours, Program::GoEtcdctl34)];
const CLIENTS: Runs = [(Program::Ours, Program::GoEtcdctl34), (Program::Ours, Program::OurEtcdctl)];

macro_rules! compared {
    ($module:ident, $runs:ident: $($name:ident),*) => {
        mod $module {$(
            #[test]
            fn $name() {
                super::compare(stringify!($name), super::$runs);
            }
        )*}
    };
}

compared!(is_equal_for_go_and_etch_servers, SERVERS: v2, v2_watches, v3_keys, v3_watches, v3_leases, v3_cluster, members_down);
compared!(is_equal_for_go_and_etch_clients, CLIENTS: v2, v2_watches, v2_auth);

#[track_caller]
fn compare(name: &str, [first, second]: Runs) {
    let mut transcript = Transcript::read(&format!("compatibility/etcdctl_output/{name}.txt"));
    let enable_v2 = |_, spec: e2e::Spec| spec.set("enable-v2", "true");
    let mut cluster =
        Cluster::describe(&format!("compared-{name}"), &[Program::Ours; 3], enable_v2);
    let spare = peer_url(cluster.addresses().claim());
    let mut session = Session::start(&mut cluster, first, &spare, "first");
    for step in &mut transcript.steps {
        step.output = session.run(step);
        assert_ne!(step.output.code, 127, "$ {}\n{}", step.command, step.output);
    }
    transcript.is_recorded = false;
    drop(session);
    let mut session = Session::start(&mut cluster, second, &spare, "second");
    transcript.check(Side::Ours, |step| Some(session.run(step)), is_equal);
}

struct Session<'a> {
    cluster: &'a mut Cluster,
    terminal: Terminal,
    /// The IDs of members and leases that the transcript has added.
    picked: AssignedIds,
}

impl<'a> Session<'a> {
    /// Starts the cluster anew, and opens a terminal in the directory `home`.
    fn start(
        cluster: &'a mut Cluster,
        (server, client): (Program, Program),
        spare: &str,
        home: &str,
    ) -> Self {
        cluster.start_over(server);
        let endpoints = cluster.endpoints().join(",");
        let mut shell = Shell::new(cluster.directory().join(home), client, &endpoints);
        shell.export("DEBIAN_CLIENT", &Program::GoEtcdctl34.path().to_string_lossy());
        shell.export("SPARE", spare);
        for (number, host) in cluster.hosts().iter().enumerate() {
            shell.export(&format!("E{number}"), &client_url(*host));
            shell.export(&format!("P{number}"), &peer_url(*host));
        }
        let mut terminal = Terminal::open(&shell);
        terminal.type_in(include_str!("etcdctl_output/prelude.sh"), "");
        let ids = eventually("all members published", START_TIMEOUT, || {
            let list = r"v3 member list | sed -n 's/\(.*\), started, m\(.\),.*/ID\2=\1/p'";
            Some(terminal.type_in(list, "").stdout).filter(|ids| ids.lines().count() == 3)
        });
        terminal.type_in(&ids, "");
        Self { cluster, terminal, picked: AssignedIds::default() }
    }

    fn run(&mut self, step: &Step) -> Output {
        if let Some(number) = step.command.strip_prefix("crash ") {
            self.cluster.member_mut(number.parse().expect("a member's number")).kill9();
            return Output::default();
        }
        if self.cluster.members_mut().iter_mut().all(|member| member.exit().is_none()) {
            self.cluster.wait_applied();
        }
        let output = self.terminal.type_in(&step.command, &step.input);
        if let Some(assignment) = self.picked.learn(&output.stdout) {
            self.terminal.type_in(&assignment, "");
        }
        normal::normalise(&step.command, output, &self.picked)
    }
}
