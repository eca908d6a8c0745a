//! Runs the commands of the trial guide beside a cluster of Go's etcd, under load.

use std::collections::BTreeSet;
use std::fs;
use std::net::SocketAddr;

use e2e::transcripts::Terminal;
use e2e::{Cluster, Program, Shell, TIMEOUT, eventually, http};

use super::load::under_load;
use super::migration::run_exchange;
use super::{assert_equal_hashes, name_of, start_settled, versions, wait_cluster_version};

const GUIDE: &str = include_str!("../../../../../../../docs/guides/trial.md");
/// The address of the spare machine in the guide.
const SPARE: &str = "10.0.0.14";

for_releases!(each_step_of_a_trial_and_its_way_back_work: go_35 = GoEtcd351, go_37 = GoEtcd37);

fn each_step_of_a_trial_and_its_way_back_work(go: Program) {
    let mut cluster = start_settled("trial", go, 3);
    let mut trial = Trial::open(&cluster, go);
    let [
        check,
        settings,
        copy,
        drop_copy,
        add,
        remove,
        compare,
        promote,
        step_down,
        replace,
        go_back,
    ] = trial.blocks();

    under_load(&mut cluster, |cluster| {
        // The members have only just connected to each other.
        eventually("a cluster without obstacles", TIMEOUT, || {
            (trial.terminal.type_in(&check, "").code == 0).then_some(())
        });
        trial.run(&settings);

        assert_four_equal_hashes(&trial.run(&copy));
        trial.run(&drop_copy);

        // Go back once from the learner, and once from the leader.
        for becomes_leader in [false, true] {
            // A member's ID is a hash of its URL and the current second, so a quick second trial
            // needs another address.
            let spare = cluster.addresses().claim();
            let member = SocketAddr::from((spare, 2379));
            let mut run = |block: &str| trial.run(&block.replace(SPARE, &spare.to_string()));

            run(&add);
            assert_additions_are_off(member);

            let compared = run(&compare);
            assert_four_equal_hashes(&compared);
            assert_eq!(compared.matches("\nprocess_").count(), 4, "{compared}");

            if becomes_leader {
                run(&promote);
                e2e::metrics::wait_for(member, "\netcd_server_is_leader 1");
                cluster.connect(0).put("led", "by etch");
                run(&step_down);
            }
            run(&remove);
            assert_eq!(run("etcdctl member list").lines().count(), 3);
        }

        let (save, exchange) = replace.split_once('\n').expect("two commands");
        trial.run(save);
        let variables = fs::read_to_string(trial.shell.home().join("additions-off.env"));
        let variables = variables.expect("the file of the guide");
        let variables = Vec::from_iter(variables.lines().filter_map(|line| line.split_once('=')));

        run_exchange(cluster, Program::Ours, exchange, &variables);
        cluster.members().iter().for_each(|member| assert_additions_are_off(member.client()));
        assert_equal_hashes(&cluster.connect_all());

        run_exchange(cluster, go, &go_back, &variables);
        for member in cluster.members() {
            assert!(member.spec().runs(go), "{}", versions(member));
            wait_cluster_version(member, name_of(go));
        }
        assert_equal_hashes(&cluster.connect_all());
    });
}

/// The operator's terminal on the spare machine.
struct Trial {
    terminal: Terminal,
    shell: Shell,
    /// The guide, with the addresses of the test's members, and its release.
    guide: String,
}

impl Trial {
    fn open(cluster: &Cluster, go: Program) -> Self {
        // The guide's own loopback address is replaced first, because the test's are loopback too.
        let mut guide = GUIDE.replace("127.0.0.1:", &format!("{}:", cluster.addresses().claim()));
        for (number, host) in (11..).zip(cluster.hosts()) {
            guide = guide.replace(&format!("10.0.0.{number}"), &host.to_string());
        }
        let guide = guide.replace("exchange.sh 3.7", &format!("exchange.sh {}", name_of(go)));

        let shell = Shell::new(cluster.directory().join("home"), Program::OurEtcdctl, "");
        Self { terminal: Terminal::open(&shell), shell, guide }
    }

    /// Returns all blocks of commands, so that a new block cannot stay untested.
    fn blocks<const COUNT: usize>(&self) -> [String; COUNT] {
        let blocks = self.guide.split("```sh\n").skip(1);
        let blocks = blocks.filter_map(|rest| Some(rest.split_once("\n```")?.0.to_owned()));
        Vec::from_iter(blocks).try_into().expect("the blocks that the test knows")
    }

    /// Runs each command of a block, which must succeed. Returns their standard output.
    #[track_caller]
    fn run(&mut self, block: &str) -> String {
        let block = block.replace("\\\n", "");
        let has_here_document = block.contains("<<");
        let commands = if has_here_document { vec![&*block] } else { block.lines().collect() };

        let mut printed = String::new();
        for command in commands {
            let output = self.terminal.type_in(command, "");
            assert_eq!(output.code, 0, "$ {command}\n{output}");
            printed += &output.stdout;
        }
        printed
    }
}

#[track_caller]
fn assert_four_equal_hashes(printed: &str) {
    let rows = printed.lines().filter(|line| line.starts_with("http://"));
    let hashes = Vec::from_iter(rows.filter_map(|row| row.split(", ").nth(1)));
    assert!(hashes.len() == 4 && BTreeSet::from_iter(&hashes).len() == 1, "{printed}");
}

#[track_caller]
fn assert_additions_are_off(member: SocketAddr) {
    let status = |path| http::get(member, path).expect("a response").status;
    assert_eq!([status("/console/"), status("/v2/keys/")], [404, 404]);

    let client = e2e::Client::new(member);
    client.put("authored", "1");
    let changes = client.ok("etch/changes", r#"{"key":`authored`,"limit":1}"#);
    assert!(changes["changes"][0]["address"].is_null(), "{changes}");
}
