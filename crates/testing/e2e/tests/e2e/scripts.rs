//! Runs the scripts in `scripts/` over gRPC and through the gateway, each time on a new server.
//! Their comments name the items of the checklists in api-v3.md 11 and kubernetes.md 6.
//!
//! ```text
//! % OPTION VALUE                        an option of the server
//! add USER, login USER, restart         see `calls::Caller`
//! [USER:] METHOD JSON [=> EXPECTED]     a call, which must succeed unless an error is expected
//! until CALL                            repeats a call until it has the expected response
//! open NAME CALL, next NAME [=> EXPECTED], close NAME      a stream, or a call that waits
//! ours LINE                             a line that Go's etcd 3.5.1 answers differently
//! ```
//!
//! `EXPECTED` is a gRPC code with a text, or the JSON fields that must match; `null` matches a
//! missing field. The name of a user who has not logged in is sent as the token.

use std::collections::BTreeMap;

use e2e::{Cluster, Program};
use serde_json::Value;

use crate::calls::{self, Caller, PATIENCE, Responses};

macro_rules! scripts {
    ($module:ident on $program:ident: $($name:ident),*) => {
        mod $module {$(
            #[test]
            fn $name() {
                for uses_gateway in [false, true] {
                    super::run(stringify!($name), e2e::Program::$program, uses_gateway);
                }
            }
        )*}
    };
}

scripts!(ours on Ours: users, permissions, locks, elections, cluster, kubernetes, jwt, revocation, extras);
#[cfg(feature = "real")]
scripts!(go_351 on GoEtcd351: users, permissions, locks, elections, cluster, kubernetes, jwt);

fn run(name: &str, program: Program, uses_gateway: bool) {
    let path = format!("{}/tests/e2e/scripts/{name}.txt", env!("CARGO_MANIFEST_DIR"));
    let script = std::fs::read_to_string(&path).expect("read the script").replace("$SCRIPT", &path);
    let options: Vec<_> =
        script.lines().filter_map(|line| line.strip_prefix("% ")?.split_once(' ')).collect();
    let cluster = calls::start(&format!("script-{name}"), &[program], &options);
    let caller = Caller::new(cluster.member(0).client()).through_gateway(uses_gateway);
    let member = calls::number(&caller.ok("maintenance/status", "{}")["leader"]).to_string();
    let spare = cluster.addresses().claim().to_string();
    let script = script.replace("$MEMBER", &member).replace("$SPARE", &spare);
    let mut session = Session { cluster, caller, tokens: BTreeMap::new(), open: BTreeMap::new() };
    let mut failures = Vec::new();
    for (number, line) in (1..).zip(script.lines()) {
        let is_skipped = line.starts_with("ours ") && program != Program::Ours;
        if line.is_empty() || line.starts_with(['#', '%']) || is_skipped {
            continue;
        }
        let line = line.trim_start_matches("ours ");
        let (command, expected) = line.split_once(" => ").unwrap_or((line, "{}"));
        if let Some(found) =
            session.execute(command, expected).filter(|found| !is_expected(found, expected))
        {
            eprintln!("{name}.txt:{number}: {line}\n    got {found}");
            failures.push(number);
        }
    }
    assert!(failures.is_empty(), "lines {failures:?} failed; gateway: {uses_gateway}");
}

struct Session {
    cluster: Cluster,
    caller: Caller,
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
                self.caller =
                    Caller::new(member.client()).through_gateway(self.caller.uses_gateway);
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
                return e2e::until(PATIENCE, attempt).or_else(|| Some(self.start(call).next()));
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
        Err(_) => {
            found["code"].is_null() && matches(found, &calls::parse(&calls::expand(expected)))
        }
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
