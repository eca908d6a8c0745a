//! Hints for commands and flags that belong to the other API.
//!
//! Source:     decisions 0042 and 0055.

use std::ffi::OsString;

use cli::{Mistake, Request, Stop};

use crate::choose::Api;
use crate::global_flags::RENAMED;
use crate::{v2, v3};

/// Returns the v2 name and the v3 name of equivalent flags.
fn flags() -> impl Iterator<Item = &'static (&'static str, &'static str)> {
    let all = RENAMED.iter().chain(&[("recursive", "prefix"), ("after-index", "rev")]);
    all.filter(|(_, new)| *new != "endpoints")
}

/// Adds hints to the error for arguments that are not valid in v2.
pub(crate) fn for_v2(args: &[OsString], stop: Stop) -> Stop {
    let unknown = unknown_flag(&stop);
    let name = flags().find(|(_, new)| Some(*new) == unknown).map(|(old, _)| old);
    let renamed = name.map(|name| format!("the v2 commands call this flag --{name}"));
    let is_valid = matches!(v3::PROGRAM.read(args), Ok(Request::Run(..)));
    let hint = "this is a v3 command, but ETCDCTL_API=2 selects v2: set ETCDCTL_API=3, or unset it";
    let hint = (is_valid && Api::selected() == Some(Api::V2)).then(|| hint.to_owned());
    // v3's commands run here too, so a mistyped one deserves the same help.
    let is_unknown = is_unknown_command(&stop) && !stop.has_hint();
    let near = is_unknown.then(|| v3::PROGRAM.suggest(args)).flatten();
    let near = near.filter(|_| v2::PROGRAM.known_names(args) == 0);
    stop.with_hints(hint).with_hints(renamed).with_hints(near)
}

/// Adds hints to the error for arguments that are not valid in v3.
pub(crate) fn for_v3(args: &[OsString], stop: Stop) -> Stop {
    let unknown = unknown_flag(&stop);
    let conditions = [("swap-with-value", "if-value"), ("swap-with-index", "if-revision")];
    let mut renamed_flags = flags().copied().chain(conditions);
    let name = renamed_flags.find(|(old, _)| Some(*old) == unknown).map(|(_, new)| new);
    let renamed = name.map(|name| format!("the v3 commands call this flag --{name}"));
    let is_valid = matches!(v2::PROGRAM.read(args), Ok(Request::Run(_, call)) if crate::choose::is_plain(&call));
    let hint = is_valid.then(|| "this is a v2 command: set ETCDCTL_API=2 to use it".to_owned());
    // A mistyped v2 command ends up here, because v3 is the default.
    let is_unknown = is_unknown_command(&stop) && !stop.has_hint();
    let near = is_unknown.then(|| v2::PROGRAM.suggest(args)).flatten();
    stop.with_hints(hint).with_hints(renamed).with_hints(near)
}

fn unknown_flag(stop: &Stop) -> Option<&str> {
    match stop.causes::<Mistake>().next()? {
        Mistake::UnknownFlag(name) => Some(name),
        _ => None,
    }
}

fn is_unknown_command(stop: &Stop) -> bool {
    matches!(stop.causes::<Mistake>().next(), Some(Mistake::UnknownCommand))
}
