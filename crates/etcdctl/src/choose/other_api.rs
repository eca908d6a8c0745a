//! Hints for commands and flags that belong to the other API.
//!
//! Source:     decisions 0042 and 0085.

use std::ffi::OsString;

use cli::{Mistake, Request, Stop};

use super::global_flags::RENAMED;
use super::{Api, is_plain};

/// The v2 name and the v3 name of equivalent flags of commands.
const EQUIVALENT: &[(&str, &str)] = &[
    ("recursive", "prefix"),
    ("after-index", "rev"),
    ("swap-with-value", "if-value"),
    ("swap-with-index", "if-revision"),
];

/// Adds hints to the error for arguments that are not valid in `api`.
pub(crate) fn explain(api: Api, args: &[OsString], stop: Stop) -> Stop {
    let (own, other) = (api.number(), api.other().number());
    let hint = match stop.causes::<Mistake>().next() {
        Some(Mistake::UnknownFlag(name)) => {
            let pairs = RENAMED.iter().chain(EQUIVALENT).filter(|(_, new)| *new != "endpoints");
            let mut pairs = pairs.map(|&(old, new)| if own == 2 { (old, new) } else { (new, old) });
            let known = pairs.find(|(_, foreign)| foreign == name);
            known.map(|(name, _)| format!("the v{own} commands call this flag --{name}"))
        }
        Some(Mistake::UnknownCommand) if !stop.has_hint() => {
            api.other().program().suggest(args).filter(|_| api.program().known_names(args) == 0)
        }
        _ => None,
    };

    let is_valid =
        matches!(api.other().program().read(args), Ok(Request::Run(_, call)) if is_plain(&call));
    let remedy = format!("this is a v{other} command: set ETCDCTL_API={other} to use it");
    stop.with_hints(is_valid.then_some(remedy)).with_hints(hint)
}
