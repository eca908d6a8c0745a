//! What the previews of `apply` and `revert` show, and how the user agrees to them.

use std::io::IsTerminal as _;

use cli::{Call, Flag, Kind, Stop, hint, note};

use super::session::{self, FAILED};

pub(crate) const YES: Flag = Flag::new(&["yes", "y"], Kind::Switch, "write without asking");
pub(crate) const DRY_RUN: Flag =
    Flag::new(&["dry-run"], Kind::Switch, "only show the changes, and exit with 0");
pub(crate) const SHOW_VALUES: Flag =
    Flag::new(&["show-values"], Kind::Switch, "print values even if the output is not a terminal");
pub(crate) const HIDE_VALUES: Flag =
    Flag::new(&["hide-values"], Kind::Switch, "print only the names of keys, even on a terminal");

/// Whether a preview has values. They may be secret, and output that is no terminal is often a log.
pub(crate) fn shows_values(call: &Call) -> bool {
    !call.flags.is("hide-values")
        && (call.flags.is("show-values") || std::io::stdout().is_terminal())
}

/// Returns whether to write what the preview has shown, which is false only for a dry run. `remedy`
/// says how to write it later.
pub(crate) async fn to_write(call: &Call, remedy: impl FnOnce() -> String) -> Result<bool, Stop> {
    if call.flags.is("dry-run") {
        note("nothing was written");
        hint(&remedy());
        return Ok(false);
    }
    ask(call, "Write these changes?").await.map_err(|stop| stop.with_hint(&remedy()))?;
    Ok(true)
}

/// Fails unless the user agrees.
pub(crate) async fn ask(call: &Call, prompt: &str) -> Result<(), Stop> {
    if call.flags.is("yes") || session::until_interrupted(session::confirm(prompt)).await? {
        return Ok(());
    }
    let text = "nothing was written, because it was not confirmed; --yes writes, and --dry-run only previews";
    Err(Stop::error(FAILED, text))
}
