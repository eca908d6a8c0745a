//! `diff`: compares the keys under a prefix with a file.

use cli::{Call, Command, Flag, Kind, Stop};

use super::compare::Extras;
use super::preview::Preview;
use super::source::{INCLUDE_HIDDEN, LINK_ROOT, STRIP_PREFIX, TRIM_NEWLINE, USAGE, Wanted};
use super::{V2, v2, v3};
use crate::shared::consent::{HIDE_VALUES, SHOW_VALUES};
use crate::shared::session::{BAD_CONNECTION, Session};

/// The exit code if there are differences, as for `diff(1)`.
pub(super) const DIFFERENT: i32 = 1;

const FLAGS: &[Flag] = &[
    Flag::new(&["ignore-extra"], Kind::Switch, "ignore keys that the source does not have"),
    SHOW_VALUES,
    HIDE_VALUES,
    INCLUDE_HIDDEN,
    LINK_ROOT,
    STRIP_PREFIX,
    TRIM_NEWLINE,
    V2,
];

pub(crate) const COMMAND: Command = Command::new(
    "diff",
    USAGE,
    "compare the keys under a prefix with a file",
    FLAGS,
    run,
)
.with_full_name()
.with_details(
    "Prints what `apply --prune` would change. Exits with 0 if nothing differs, with 1 if something\n\
     does, and with a higher code after an error. Of several sources, the last one wins.",
);

fn run(call: &Call) -> Result<(), Stop> {
    let wanted = Wanted::read(call).map_err(as_error)?;
    let extras = if call.flags.is("ignore-extra") { Extras::Ignored } else { Extras::Reported };

    let mut is_equal = false;
    let compared = super::run(call, async |session: Session| {
        let mut preview = Preview::new(&session)?;
        let revision = if call.flags.is("v2") {
            v2::Tree::new(&session)?.compare(&wanted, extras, &mut preview).await?;
            None
        } else {
            let compared = v3::compare(&session, &wanted, 0, extras, &mut preview).await?;
            Some(compared.revision)
        };

        is_equal = preview.is_empty();
        preview.finish(revision)
    });
    compared.map_err(as_error)?;

    if is_equal { Ok(()) } else { Err(Stop::silent(DIFFERENT)) }
}

/// Changes the usual exit code of a failure, so that no script takes the failure for a difference.
pub(crate) fn as_error(stop: Stop) -> Stop {
    if stop.code() == DIFFERENT { stop.with_code(BAD_CONNECTION) } else { stop }
}
