//! Runs scripts: [transcripts](crate::transcripts) of API requests and their expected responses.
//!
//! Owns:       a new cluster for each run of a script.
//! Invariants: a script stops at its first failure, which names the file, the line and the case.
//!
//! A setting is a server option, in which `$SCRIPT` is the script's path, or one of these:
//!
//! ```text
//! % members 3          the size of the cluster; 1 by default
//! % reset each case    each case starts without keys and streams, and counts `@N` anew
//! % gateway false      v3: runs only over gRPC, and not again through the gateway
//! % headers all        v2: compares all headers, and not only those that a step names
//! ```
//!
//! `v2.rs` and `v3.rs` describe the requests, and `placeholders.rs` notation such as `@1` and
//! `(a|b)`. All scripts have these commands, where MEMBER is a number, `leader` or `follower`:
//!
//! ```text
//! ours COMMAND                  is skipped on Go's etcd
//! until COMMAND, while COMMAND  repeats a command until, or while, it has the expected response
//! repeat N COMMAND              repeats a command, which must have that response each time
//! during MS COMMAND             likewise, for so many milliseconds
//! stopwatch, elapsed MIN..MAX   measures milliseconds; MAX is optional
//! on MEMBER                     selects the member that gets the requests; at first 0
//! stop, restart                 stops it with SIGTERM; kills it if it runs, and starts it again
//! crash MEMBER, crash others    kills members
//! join learner                  adds and starts a learner, and sets `$ID` and `$PEER`
//! ```

mod placeholders;
mod v2;
mod v3;

use std::panic::{self, AssertUnwindSafe};
use std::time::{Duration, Instant};

use placeholders::{Placeholders, alternatives, is_in_range, with_choices};
use serde_json::json;

use crate::transcripts::{Output, Step, Transcript};
use crate::{Api, Cluster, Etcd, Program, TIMEOUT, eventually, http, until};

/// The settings that are not passed to the servers.
const RUNNER_SETTINGS: [&str; 4] = ["members", "reset", "gateway", "headers"];

/// Defines the tests of scripts. In the module `kv`, `scripts!(V3: ranges)` runs `kv/ranges.txt` as
/// `kv::ranges::ours` and, with feature `real`, against Go's etcd as `kv::ranges::on_go`.
#[macro_export]
macro_rules! scripts {
    ($api:ident, ours only: $($name:ident),+) => {$(
        mod $name {
            $crate::scripts!(@test ours, $api, $crate::Program::Ours);
        }
    )+};
    ($api:ident: $($name:ident),+) => {$(
        mod $name {
            $crate::scripts!(@test ours, $api, $crate::Program::Ours);
            #[cfg(feature = "real")]
            $crate::scripts!(@test on_go, $api, $crate::scripts::go_server($crate::Api::$api));
        }
    )+};
    (@test $test:ident, $api:ident, $program:expr) => {
        #[test]
        fn $test() {
            $crate::scripts::run(module_path!(), $crate::Api::$api, $program);
        }
    };
}

/// Like [`scripts!`], for cases that need Rust: functions that take the server's [`Program`].
#[macro_export]
macro_rules! on_both_servers {
    ($api:ident: $($name:ident),+ $(,)?) => {$(
        mod $name {
            #[test]
            fn ours() {
                super::$name($crate::Program::Ours);
            }

            #[cfg(feature = "real")]
            #[test]
            fn on_go() {
                super::$name($crate::scripts::go_server($crate::Api::$api));
            }
        }
    )+};
}

/// Returns the release of Go's etcd that verifies the expectations about an API.
pub fn go_server(api: Api) -> Program {
    match api {
        Api::V2 => Program::GoEtcd34,
        Api::V3 => Program::GoEtcd351,
    }
}

/// Waits until the cluster version is decided. From then on, the cluster accepts new members, and
/// only clients change the v2 store index.
#[track_caller]
pub fn wait_cluster_version(etcd: &Etcd) {
    eventually("the cluster version", TIMEOUT, || {
        let version = http::get(etcd.client(), "/version").ok()?.body;
        // A cluster starts at 3.0.0, until it knows the versions of its members.
        (!version.contains("not_decided") && !version.contains(r#""3.0.0""#)).then_some(())
    });
}

/// Runs the script of a test module, such as `e2e::kv::ranges`.
///
/// # Panics
/// If a step fails.
pub fn run(module: &str, api: Api, program: Program) {
    let path: Vec<&str> = module.split("::").skip(1).collect();
    check(&Transcript::read(&format!("{}.txt", path.join("/"))), api, program);
}

/// Like [`run`], for a parsed script.
pub fn check(script: &Transcript, api: Api, program: Program) {
    if api == Api::V2 {
        let cluster = start(script, api, program);
        let session = v2::Http::new(&cluster, program, script.setting("headers") == Some("all"));
        return Runner::new(cluster, program, session).check(script, "HTTP");
    }
    for (transport, uses_gateway) in [("gRPC", false), ("the gateway", true)] {
        if !uses_gateway || script.setting("gateway") != Some("false") {
            let cluster = start(script, api, program);
            let session = v3::Calls::new(cluster.connect(0).through_gateway(uses_gateway));
            Runner::new(cluster, program, session).check(script, transport);
        }
    }
}

fn start(script: &Transcript, api: Api, program: Program) -> Cluster {
    let members = script.setting("members").map_or(1, number);
    Cluster::start_with("script", &vec![program; members], |_, spec| {
        let mut spec = spec.set("bcrypt-cost", "4");
        if (api, program) == (Api::V2, Program::Ours) {
            // Go's server keeps this many.
            spec = spec.set("v2-history-events", "1000");
        }
        let options = script.settings.iter().filter(|it| !RUNNER_SETTINGS.contains(&&*it.0));
        let path = script.path.to_string_lossy();
        options.fold(spec, |spec, (name, value)| spec.set(name, value.replace("$SCRIPT", &path)))
    })
}

/// The commands of one API.
trait Session {
    /// Sends further requests to this member.
    fn connect(&mut self, member: &Etcd);
    /// Closes all streams and deletes all keys.
    fn reset(&mut self);
    /// Returns the revision (v3) or the store index (v2).
    fn position(&self) -> u64;
    /// Executes a command. The expected output tells it how much to read and to show.
    fn execute(&mut self, command: &str, input: &str, expected: &str) -> Output;
    fn matches(found: &str, expected: &str) -> bool;
}

struct Runner<S> {
    session: S,
    cluster: Cluster,
    program: Program,
    /// The number of the member that gets the requests.
    selected: usize,
    placeholders: Placeholders,
    stopwatch: Instant,
}

impl<S: Session> Runner<S> {
    fn new(cluster: Cluster, program: Program, session: S) -> Self {
        let placeholders = Placeholders::new(&cluster, session.position());
        Self { session, cluster, program, selected: 0, placeholders, stopwatch: Instant::now() }
    }

    fn check(&mut self, script: &Transcript, transport: &str) {
        let mut previous_case = &script.steps[0].case;
        for step in &script.steps {
            let Step { line, case, .. } = step;
            let resets = script.setting("reset").is_some() && case != previous_case;
            previous_case = case;
            // The clients panic too, for example after a timeout, but do not know the step.
            let outcome = panic::catch_unwind(AssertUnwindSafe(|| {
                if resets {
                    self.session.reset();
                    self.placeholders.base = self.session.position();
                }
                for (command, choices) in alternatives(&step.command) {
                    let fill = |text: &str| self.placeholders.fill(&with_choices(text, &choices));
                    let Output { stdout, stderr, code } = &step.output;
                    let expected =
                        Output { stdout: fill(stdout), stderr: fill(stderr), code: *code };
                    self.run(&fill(&command), &step.input, &expected);
                }
            }));
            if let Err(cause) = outcome {
                let cause = cause.downcast_ref::<String>().map_or("", String::as_str);
                let (path, base) = (script.path.display(), self.placeholders.base);
                panic!("{path}:{line}: {case}\n(over {transport}; @0 is {base})\n{cause}");
            }
        }
    }

    /// Runs a command as often as its prefixes say, and panics if its output is wrong.
    fn run(&mut self, command: &str, input: &str, expected: &Output) {
        let (prefix, rest) = first_word(command);
        let (amount, repeated) = first_word(rest);
        let mut attempt = |command| self.attempt(command, input, expected);
        match prefix {
            "ours" => {
                if self.program == Program::Ours {
                    self.run(rest, input, expected);
                }
            }
            "until" => {
                if until(TIMEOUT, || attempt(rest).ok()).is_none() {
                    self.run(rest, input, expected);
                }
            }
            "while" => drop(eventually("another response", TIMEOUT, || attempt(rest).err())),
            "repeat" => (0..number(amount)).for_each(|_| self.run(repeated, input, expected)),
            "during" => {
                until(Duration::from_millis(number(amount) as u64), || {
                    self.run(repeated, input, expected);
                    None::<()>
                });
            }
            _ => {
                if let Err(found) = attempt(command) {
                    panic!("$ {command:.500}\n{expected}--- found:\n{:.5000}", found.to_string());
                }
            }
        }
    }

    /// Executes a command once. Returns its output as the error if it is not the expected one.
    fn attempt(&mut self, command: &str, input: &str, expected: &Output) -> Result<(), Output> {
        let found = self.execute(command, input, &expected.stdout);
        self.placeholders.learn_id(&found.stdout);
        let matches = |found: &str, expected: &str| {
            alternatives(expected).iter().any(|(expected, _)| S::matches(found, expected))
        };
        let is_expected = found.code == expected.code
            && matches(&found.stdout, &expected.stdout)
            && matches(&found.stderr, &expected.stderr);
        if is_expected { Ok(()) } else { Err(found) }
    }

    fn execute(&mut self, command: &str, input: &str, expected: &str) -> Output {
        match first_word(command) {
            ("stopwatch", "") => self.stopwatch = Instant::now(),
            ("elapsed", range) => {
                let elapsed = self.stopwatch.elapsed().as_millis().to_string();
                if !is_in_range(&elapsed, range) {
                    return Output::of(format!("{elapsed} ms"));
                }
            }
            ("on", member) => {
                self.selected = self.find(member);
                self.session.connect(self.cluster.member(self.selected));
            }
            ("stop", "") => drop(self.cluster.member_mut(self.selected).terminate()),
            ("restart", "") => {
                let member = self.cluster.member_mut(self.selected);
                member.kill9();
                member.restart();
                self.session.connect(member);
            }
            ("crash", "others") => {
                for other in (0..self.cluster.members().len()).filter(|it| *it != self.selected) {
                    self.cluster.member_mut(other).kill9();
                }
            }
            ("crash", member) => {
                let number = self.find(member);
                self.cluster.member_mut(number).kill9();
            }
            ("join", "learner") => return self.join_learner(),
            _ => return self.session.execute(command, input, expected),
        }
        Output::default()
    }

    fn find(&self, member: &str) -> usize {
        match member {
            "leader" => self.cluster.wait_leader(TIMEOUT),
            "follower" => (self.find("leader") + 1) % self.cluster.members().len(),
            _ => number(member),
        }
    }

    fn join_learner(&mut self) -> Output {
        wait_cluster_version(self.cluster.member(self.selected));
        let (peer, spec) = self.cluster.describe_joiner(self.program);
        let request = json!({"peerURLs": [peer], "isLearner": true});
        let client = self.cluster.connect(self.selected);
        let added = eventually("the learner to be accepted", TIMEOUT, || {
            client.call("cluster/member/add", &request).get("member").cloned()
        });
        self.cluster.join(&spec);
        self.placeholders.variables.insert("$PEER", peer);
        Output::of(added.to_string())
    }
}

fn first_word(text: &str) -> (&str, &str) {
    text.split_once(' ').unwrap_or((text, ""))
}

fn number(text: &str) -> usize {
    text.parse().unwrap_or_else(|_| panic!("{text:?} is not a number"))
}
