//! Runs the scripts in `scripts/` over gRPC and through the gateway, each time on a new server.
//! Their comments name the items of tests/etcd/checklists.md 2 and 3.
//!
//! They are [transcripts](e2e::transcripts), whose settings are options of the server. Commands:
//!
//! ```text
//! add USER, login USER, restart         see `calls::Caller`
//! [USER:] METHOD JSON                   a call, which must succeed unless an error is expected
//! until CALL                            repeats a call until it has the expected response
//! open NAME CALL, next NAME, close NAME a stream, or a call that waits
//! ours COMMAND                          one that Go's etcd 3.5.1 answers differently
//! ```
//!
//! An output is a gRPC code with a text, or the JSON fields that must match; `null` matches a
//! missing field. The name of a user who has not logged in is sent as the token.

use std::collections::BTreeMap;

use e2e::transcripts::{Output, Side, Step, Transcript};
use e2e::v3::json::{Responses, expand, number, parse};
use e2e::{Client, Cluster, Program, TIMEOUT};
use serde_json::Value;

macro_rules! scripts {
    ($module:ident on $program:ident: $($subject:ident / $name:ident),*) => {
        mod $module {$(
            #[test]
            fn $name() {
                for uses_gateway in [false, true] {
                    super::run(stringify!($subject), stringify!($name), e2e::Program::$program, uses_gateway);
                }
            }
        )*}
    };
}

scripts!(ours on Ours: auth/users, auth/permissions, locks/lock_service, locks/election_service, maintenance/calls, compatibility/kubernetes_requests, auth/jwt, auth/revocation, protocols/reflection);
#[cfg(feature = "real")]
scripts!(on_go on GoEtcd351: auth/users, auth/permissions, locks/lock_service, locks/election_service, maintenance/calls, compatibility/kubernetes_requests, auth/jwt);

fn run(subject: &str, name: &str, program: Program, uses_gateway: bool) {
    let script = Transcript::read(&format!("{subject}/{name}.txt"));
    let path = script.path.to_string_lossy();
    let values: Vec<_> = script.settings.iter().map(|it| it.1.replace("$SCRIPT", &path)).collect();
    let options: Vec<_> =
        script.settings.iter().zip(&values).map(|(it, value)| (&*it.0, &**value)).collect();
    let cluster = Cluster::with_options(&format!("script-{name}"), &[program], &options);
    let caller = cluster.connect(0).through_gateway(uses_gateway);
    let member = number(&caller.ok("maintenance/status", "{}")["leader"]).to_string();
    let spare = cluster.addresses().claim().to_string();
    let fill = |text: &str| text.trim_end().replace("$MEMBER", &member).replace("$SPARE", &spare);
    let mut session = Session { cluster, caller, tokens: BTreeMap::new(), open: BTreeMap::new() };
    let run = |step: &Step| {
        let command = match step.command.strip_prefix("ours ") {
            Some(_) if program != Program::Ours => return None,
            command => command.unwrap_or(&step.command),
        };
        let found = session.execute(&fill(command), &fill(&step.output.stdout))?;
        Some(Output::of(found.to_string()))
    };
    eprintln!("through the gateway: {uses_gateway}");
    script.check(Side::Ours, run, |_, expected, found| {
        let found = serde_json::from_str(&found.stdout).expect("it was written as JSON");
        is_expected(&found, &fill(&expected.stdout))
    });
}

struct Session {
    cluster: Cluster,
    caller: Client,
    tokens: BTreeMap<String, String>,
    open: BTreeMap<String, Responses>,
}

impl Session {
    /// Executes a line, and returns its response if it has one.
    fn execute(&mut self, command: &str, expected: &str) -> Option<Value> {
        match first_word(command) {
            ("add", user) => self.caller.add_user(user),
            ("login", user) => {
                drop(self.tokens.insert(user.to_owned(), self.caller.login(user).token?))
            }
            ("restart", _) => {
                let member = self.cluster.member_mut(0);
                member.kill9();
                member.restart();
                self.caller = member.connect().through_gateway(self.caller.uses_gateway);
            }
            ("open", rest) => {
                let (name, call) = first_word(rest);
                self.open.insert(name.to_owned(), self.start(call));
            }
            ("close", name) => drop(self.open.remove(name)),
            ("next", name) => return Some(self.open.get_mut(name).expect("an open call").next()),
            ("until", call) => {
                let attempt =
                    || Some(self.start(call).next()).filter(|it| is_expected(it, expected));
                return e2e::until(TIMEOUT, attempt).or_else(|| Some(self.start(call).next()));
            }
            _ => return Some(self.start(command).next()),
        }
        None
    }

    fn start(&self, call: &str) -> Responses {
        let (first, rest) = first_word(call);
        let Some(user) = first.strip_suffix(':') else { return self.caller.open(first, rest) };
        let (method, request) = first_word(rest);
        let token = self.tokens.get(user).map_or(user, String::as_str);
        self.caller.with_token(Some(token)).open(method, request)
    }
}

fn first_word(text: &str) -> (&str, &str) {
    text.split_once(' ').unwrap_or((text, ""))
}

fn is_expected(found: &Value, expected: &str) -> bool {
    let (code, message) = first_word(expected);
    match code.parse::<u8>() {
        Ok(code) => found["code"] == code && found["message"] == message,
        Err(_) if expected.is_empty() => found["code"].is_null(),
        Err(_) => found["code"].is_null() && matches(found, &parse(&expand(expected))),
    }
}

fn matches(found: &Value, expected: &Value) -> bool {
    match (found, expected) {
        (Value::Object(_), Value::Object(fields)) => {
            fields.iter().all(|(name, value)| matches(&found[name], value))
        }
        (Value::Array(found), Value::Array(items)) => {
            found.len() == items.len() && found.iter().zip(items).all(|(a, b)| matches(a, b))
        }
        _ => found == expected,
    }
}
