//! Sends random requests to Go's servers and to ours, and compares the replies.
//!
//! Each server is a cluster with one member. All servers get the same operations in the same order.
//! Differences between replies are errors, except those in `tests/differential/accepted.toml`. Each
//! entry of this file permits differences in one field and gives the reason. If an entry is no
//! longer needed, the test fails.
//!
//! These environment variables change the run, for example to repeat a failed one:
//! `ETCH_DIFFERENTIAL_SEED` and `ETCH_DIFFERENTIAL_OPERATIONS` set the seed and the number of
//! operations, `ETCH_DIFFERENTIAL_AGAINST=3.5.1` selects the Go server to compare with, and
//! `ETCH_DIFFERENTIAL_TRACE=1` prints all replies.
//!
//! Owns:       the servers and the operations.
//! Never:      compares IDs, or raft terms and indexes; compares times more exactly than to a
//!             second.
//! Invariants: the same seed gives the same operations, as long as the first server gives the same
//!             replies.
//! Source:     internals/mixed-versions.md.

mod accepted;
mod mutations;
mod proxy;
mod reply;
mod run;
mod schema;
mod services;
mod v2;
mod v2_admin;
mod v2_placeholders;
mod v2_reply;
mod v2_requests;
mod v3;
mod v3_requests;
mod v3_ties;
mod v3_txn;
mod v3_watch;

use e2e::{Addresses, Etcd, Program, TempDir, eventually, http};

use accepted::Accepted;
use run::{Plan, Side};

/// Default number of operations of a run. CI makes one run with each seed in `SEEDS`.
const OPERATIONS: u32 = 1000;
const SEEDS: [u64; 2] = [1, 2];

#[test]
fn v2_responses_match_etcd_3_4() {
    let programs = [Program::GoEtcd34, Program::Ours];
    let new = |server: &Etcd| v2::Server::new(server.client());
    differential("v2", &programs, new, v2_requests::Requests::new);
}

#[test]
fn v3_responses_match_etcd_3_4_and_3_5() {
    let programs = [Program::GoEtcd34, Program::GoEtcd351, Program::Ours];
    let new = |server: &Etcd| v3::Server::new(server.client());
    differential("v3", &programs, new, v3_requests::Requests::new);
}

#[test]
fn services_with_auth_match_etcd_3_5_over_grpc_and_json() {
    let programs = [Program::GoEtcd351, Program::Ours];
    differential("services", &programs, services::Server::new, services::Requests::new);
}

/// Makes each run on new servers of all `programs`, and fails if our server's replies differ in a
/// way that is not permitted. The last program must be ours.
fn differential<S: Side, G: run::Generator<Operation = S::Operation>>(
    api: &'static str,
    programs: &[Program],
    side: impl Fn(&Etcd) -> S,
    generator: impl Fn(u64) -> G,
) {
    let mut accepted = Accepted::load(api);
    let (plans, mut is_whole) = plans(api);
    let against = std::env::var("ETCH_DIFFERENTIAL_AGAINST").ok();
    let is_wanted = |program: &&Program| {
        **program == Program::Ours || against.as_ref().is_none_or(|only| name(**program) == only)
    };
    let wanted: Vec<Program> = programs.iter().filter(is_wanted).copied().collect();
    is_whole &= wanted == programs;
    let mut reports = Vec::new();
    for plan in plans {
        let servers = Servers::start(&format!("differential-{api}-{}", plan.seed), &wanted);
        let mut sides: Vec<(&str, S)> =
            servers.members.iter().map(|server| (server.0, side(&server.1))).collect();
        reports.extend(run::run(plan, &mut sides, &mut generator(plan.seed), &mut accepted));
    }
    assert!(reports.is_empty(), "{} differences\n\n{}", reports.len(), reports.join("\n"));
    if is_whole {
        assert_eq!(accepted.unused(), [""; 0], "rows of accepted.toml that nothing needs");
    }
}

/// The runs to make. The returned flag says whether these are all the runs that CI makes.
fn plans(api: &'static str) -> (Vec<Plan>, bool) {
    let number = |name: &str| {
        let value = std::env::var(format!("ETCH_DIFFERENTIAL_{name}")).ok()?;
        Some(value.parse::<u64>().unwrap_or_else(|error| panic!("{name}={value}: {error}")))
    };
    let seed = number("SEED");
    let operations = number("OPERATIONS").and_then(|number| u32::try_from(number).ok());
    let seeds = seed.map_or(SEEDS.to_vec(), |seed| vec![seed]);
    let (operations, is_shorter) = (operations.unwrap_or(OPERATIONS), operations.is_some());
    let is_traced = number("TRACE").is_some();
    let plan = |seed| Plan { api, seed, operations, is_traced };
    (seeds.into_iter().map(plan).collect(), seed.is_none() && !is_shorter)
}

fn name(program: Program) -> &'static str {
    match program {
        Program::GoEtcd34 => "3.4.23",
        Program::GoEtcd351 => "3.5.1",
        _ => "ours",
    }
}

/// The servers that are compared: one of each program.
struct Servers {
    // Fields are dropped in order. `members` is the first one, so that the processes end before
    // their directory and addresses are released.
    members: Vec<(&'static str, Etcd)>,
    _addresses: Addresses,
    _directory: TempDir,
}

impl Servers {
    fn start(label: &str, programs: &[Program]) -> Self {
        let (addresses, directory) = (Addresses::new(), TempDir::new(label));
        let start = |(number, program): (usize, &Program)| {
            let spec = Etcd::builder(*program)
                .member(&format!("m{number}"), addresses.claim(), directory.path())
                .set("bcrypt-cost", "4")
                .set("enable-v2", "true");
            let spec = match program {
                // Makes our server keep as many past v2 events as Go's servers do.
                Program::Ours => spec.set("v2-history-events", "1000"),
                _ => spec,
            };
            let server = spec.start();
            // The index of the v2 store increases when the cluster version is decided. Waiting for
            // this keeps the indexes of all servers equal.
            eventually("the version of the cluster", e2e::etcd::START_TIMEOUT, || {
                let reply = http::get(server.client(), "/version").ok()?;
                (!reply.body.contains("not_decided")).then_some(())
            });
            (name(*program), server)
        };
        let members = programs.iter().enumerate().map(start).collect();
        Self { members, _addresses: addresses, _directory: directory }
    }
}
