//! Hints for commands and flags that belong to the other API.
//!
//! Source:     decisions 0042 and 0055.

use std::ffi::OsString;

use cli::{Request, Stop};

use crate::{v2, v3};

/// Equivalent v2 and v3 flags.
const FLAGS: &[(&str, &str)] = &[
    ("ca-file", "cacert"),
    ("cert-file", "cert"),
    ("key-file", "key"),
    ("username", "user"),
    ("output", "write-out"),
    ("total-timeout", "command-timeout"),
    ("recursive", "prefix"),
    ("after-index", "rev"),
];

/// Adds hints to the error for arguments that are not valid in v2.
pub(crate) fn for_v2(args: &[OsString], stop: Stop) -> Stop {
    let unknown = first_line(&stop).strip_prefix("flag provided but not defined: -");
    let name = FLAGS.iter().find(|(_, new)| Some(*new) == unknown).map(|(old, _)| old);
    let renamed = name.map(|name| format!("the v2 commands call this flag --{name}"));
    let command = first_line(&stop).strip_prefix("No help topic for '");
    let is_of_v3 =
        command.is_some_and(|name| v3::PROGRAM.has(name.trim_end_matches('\'').as_ref()));
    let is_valid = is_of_v3 || matches!(v3::PROGRAM.read(args), Ok(Request::Run(..)));
    let hint = "this is a v3 command, but ETCDCTL_API=2 selects v2: set ETCDCTL_API=3, or unset it";
    let hint = (is_valid && is_chosen("2")).then(|| hint.to_owned());
    stop.with_hints(hint).with_hints(renamed)
}

/// Adds hints to the error for arguments that are not valid in v3.
pub(crate) fn for_v3(args: &[OsString], stop: Stop) -> Stop {
    let unknown = first_line(&stop).strip_prefix("Error: unknown flag: --");
    let name = FLAGS.iter().find(|(old, _)| Some(*old) == unknown).map(|(_, new)| new);
    let renamed = match unknown {
        Some("ttl") => Some(
            "v3 keys expire with a lease: `etcdctl lease grant SECONDS`, then `put --lease ID`"
                .to_owned(),
        ),
        _ => name.map(|name| format!("the v3 commands call this flag --{name}")),
    };
    let is_valid = matches!(v2::PROGRAM.read(args), Ok(Request::Run(_, call)) if crate::choose::is_plain(&call));
    let hint = is_valid.then(|| "this is a v2 command: set ETCDCTL_API=2 to use it".to_owned());
    // A mistyped v2 command ends up here, because v3 is the default.
    let is_unknown = first_line(&stop).starts_with("Error: unknown command") && !stop.has_hint();
    let near = is_unknown.then(|| v2::PROGRAM.suggest(args)).flatten();
    stop.with_hints(hint).with_hints(renamed).with_hints(near)
}

fn first_line(stop: &Stop) -> &str {
    stop.text().lines().next().unwrap_or_default()
}

fn is_chosen(api: &str) -> bool {
    std::env::var_os("ETCDCTL_API").is_some_and(|value| value == api)
}
