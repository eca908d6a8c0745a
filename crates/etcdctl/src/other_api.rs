//! Hints for commands and flags that belong to the other API.
//!
//! Source:     decisions 0042 and 0055.

use std::ffi::OsString;

use cli::{Call, Request, Stop};

use crate::choose::Api;
use crate::global_flags::RENAMED;
use crate::{v2, v3};

/// Returns the v2 name and the v3 name of equivalent flags.
fn flags() -> impl Iterator<Item = &'static (&'static str, &'static str)> {
    let all = RENAMED.iter().chain(&[("recursive", "prefix"), ("after-index", "rev")]);
    all.filter(|(_, new)| *new != "endpoints")
}

/// Returns a hint if a command works on other keys or users than the shell's usual commands do.
pub(crate) fn of_separate_data(call: &Call, api: Api, variable: Option<Api>) -> Option<String> {
    let name = call.name();
    let path: Vec<&str> = call.path.iter().map(|command| command.name).collect();
    let data = match (api, variable, &path[..]) {
        (Api::V3, Some(Api::V2), ["put" | "del" | "txn" | "wait"]) => {
            "v3's keys, which are separate from v2's"
        }
        (Api::V3, Some(Api::V2), ["apply"]) if !call.flags.is_given("v2") => {
            "v3's keys, unless you add --v2"
        }
        (Api::V3, Some(Api::V2), ["user" | "role" | "auth", _]) => {
            "v3's auth, which is separate from v2's"
        }
        (Api::V2, None | Some(Api::V3), ["user" | "role", "remove"]) => {
            "v2's auth; for v3's, use `delete`"
        }
        (Api::V2, Some(Api::V3), ["user" | "role", _]) => "v2's auth, which is separate from v3's",
        _ => return None,
    };
    Some(format!("`{name}` works on {data}"))
}

/// Adds hints to the error for arguments that are not valid in v2.
pub(crate) fn for_v2(args: &[OsString], stop: Stop) -> Stop {
    let unknown = first_line(&stop).strip_prefix("flag provided but not defined: -");
    let name = flags().find(|(_, new)| Some(*new) == unknown).map(|(old, _)| old);
    let renamed = name.map(|name| format!("the v2 commands call this flag --{name}"));
    let is_valid = matches!(v3::PROGRAM.read(args), Ok(Request::Run(..)));
    let hint = "this is a v3 command, but ETCDCTL_API=2 selects v2: set ETCDCTL_API=3, or unset it";
    let hint = (is_valid && Api::selected() == Some(Api::V2)).then(|| hint.to_owned());
    // v3's commands run here too, so a mistyped one deserves the same help.
    let is_unknown = first_line(&stop).starts_with("No help topic") && !stop.has_hint();
    let near = is_unknown.then(|| v3::PROGRAM.suggest(args)).flatten();
    let near = near.filter(|_| v2::PROGRAM.known_names(args) == 0);
    stop.with_hints(hint).with_hints(renamed).with_hints(near)
}

/// Adds hints to the error for arguments that are not valid in v3.
pub(crate) fn for_v3(args: &[OsString], stop: Stop) -> Stop {
    let unknown = first_line(&stop).strip_prefix("Error: unknown flag: --");
    let conditions = [("swap-with-value", "if-value"), ("swap-with-index", "if-revision")];
    let mut renamed_flags = flags().copied().chain(conditions);
    let name = renamed_flags.find(|(old, _)| Some(*old) == unknown).map(|(_, new)| new);
    let renamed = name.map(|name| format!("the v3 commands call this flag --{name}"));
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
