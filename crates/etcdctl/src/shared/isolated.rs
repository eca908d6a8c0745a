//! `--isolated`, with which a printed command reaches the same cluster as the same user in any shell.
//!
//! Flags alone cannot do that: a flag conflicts with its variable, and no flag cancels a variable.
//!
//! Never:      prints a password or a token.
//! Source:     decision 0081.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::process::CommandExt as _;
use std::process::Command;

use cli::{Call, Request, Stop};

use super::{rerun, session};
use crate::choose::Api;
use crate::choose::global_flags::{self, variable};
use crate::commands;

/// It must be the first argument. Flags before it, as from an alias, could add other endpoints.
pub(crate) const FLAG: &str = "--isolated";

/// The global flags that a printed command omits: secrets, and those that only format the output.
const OMITTED: [&str; 5] = ["password", "auth-jwt-token", "write-out", "hex", "debug"];

/// Starts the program again without the variables that set flags, so that no reader of a variable,
/// and no child process, can miss the isolation. `args` are the arguments after [`FLAG`].
/// Returns only after a failure.
pub(crate) fn restart(program: &OsStr, args: &[OsString]) -> Stop {
    let mut command = Command::new(std::env::current_exe().unwrap_or_else(|_| program.into()));
    command.arg0(program).args(args);

    for (name, _) in std::env::vars_os() {
        if name.as_bytes().starts_with(b"ETCDCTL_") && name != "ETCDCTL_API" {
            command.env_remove(name);
        }
    }
    command.envs(parse(args).and_then(|call| secret(&call)));

    Stop::error(session::FAILED, format!("start etcdctl again: {}", command.exec()))
}

/// Returns the variable with the password or token, unless the shell has set it up for other
/// endpoints or another user than the flags name.
fn secret(call: &Call) -> Option<(&'static str, OsString)> {
    let flags = &call.globals;
    let agrees = |names: &[&str], given: String| {
        names.iter().find_map(|name| variable(name)).is_none_or(|value| value == *given)
    };
    if !agrees(&["endpoints", "endpoint", "peers"], flags.texts("endpoints").join(","))
        || !agrees(&["discovery-srv"], flags.string("discovery-srv"))
        || flags.is_given("password")
        || flags.is_given("auth-jwt-token")
        || flags.string("user").contains(':')
    {
        return None;
    }

    let user = variable("user").or_else(|| variable("username")).unwrap_or_default();
    let mut parts = user.as_bytes().splitn(2, |byte| *byte == b':');
    if !user.is_empty() && parts.next() != Some(&flags.bytes("user")) {
        return None;
    }

    let token = variable("auth-jwt-token").map(|token| ("ETCDCTL_AUTH_JWT_TOKEN", token));
    let password = variable("password").or_else(|| Some(OsStr::from_bytes(parts.next()?).into()));
    token.or(password.map(|password| ("ETCDCTL_PASSWORD", password)))
}

/// Parses a command line of either API, for its global flags under the names of v3.
fn parse(args: &[OsString]) -> Option<Call> {
    let read =
        |args: &[OsString]| match commands::PROGRAM.read(&global_flags::translate(args, Api::V3)) {
            Ok(Request::Run(_, call)) => Some(call),
            _ => None,
        };

    // A command of v2 has all its global flags in front.
    let leading = &args[..args.len() - global_flags::skip(args).len()];
    read(args).or_else(|| read(&[leading, &["version".into()]].concat()))
}

/// Returns the beginning of a command line for the cluster and the user of a call, whose variables
/// must have been read.
pub(crate) fn program(call: &Call) -> String {
    let mut globals = call.globals.clone();
    if globals.is_given("user") {
        let user = globals.string("user");
        globals.set_text("user", user.split(':').next().unwrap_or_default());
    }

    // Without a file that cannot be read again, the command asks for the password, or fails.
    let given = commands::GLOBAL.iter().filter(|flag| !OMITTED.contains(&flag.names[0]));
    let flags: String = given.filter_map(|flag| rerun::flag(&globals, flag)).collect();
    format!("etcdctl {FLAG}{flags}")
}

/// Directs the commands that a hint has in backticks to the cluster of this process.
pub(crate) fn direct(hint: &str) -> String {
    let args: Vec<OsString> = std::env::args_os().skip(1).collect();
    let Some(mut call) = parse(&args).filter(|_| !hint.contains(FLAG)) else {
        return hint.to_owned();
    };
    global_flags::apply_v2_variables(&mut call, Api::selected());
    call.read_environment("ETCDCTL_", std::env::vars_os());

    let program = program(&call);
    let api = Api::selected().map(|api| format!("ETCDCTL_API={} ", api.number()));
    let directed = |text: &str| match text.split_once("etcdctl ") {
        Some((_, rest)) if rest.starts_with("help") || rest.ends_with("--help") => text.to_owned(),
        Some(("", rest)) => format!("{}{program} {rest}", api.as_deref().unwrap_or_default()),
        Some((own @ ("ETCDCTL_API=2 " | "ETCDCTL_API=3 "), rest)) => {
            format!("{own}{program} {rest}")
        }
        _ => text.to_owned(),
    };

    // A whole command may have backticks in its keys.
    match directed(hint) {
        unchanged if unchanged == hint => Vec::from_iter(hint.split('`').map(directed)).join("`"),
        command => command,
    }
}
