//! `auth diff`: compares the roles and users with a file.

use cli::{Call, Command, Flag, Kind, Stop};

use super::plan::{self, Extras, Plan};
use super::{USAGE, cluster, preview};
use crate::commands::files::diff::{DIFFERENT, as_error};
use crate::shared::session::{self, BAD_INPUT, Session};

pub(crate) const COMMAND: Command = Command::new(
    "diff",
    USAGE,
    "compare the roles and users with a file",
    &[Flag::new(
        &["ignore-extra"],
        Kind::Switch,
        "ignore roles and users that the file does not list",
    )],
    run,
)
.with_full_name()
.with_details(
    "Prints what `auth apply --prune` would change. Exits with 0 if nothing differs, with 1 if\n\
     something does, and with a higher code after an error.",
);

fn run(call: &Call) -> Result<(), Stop> {
    let file = super::read_file(call).map_err(as_error)?;
    let extras = if call.flags.is("ignore-extra") { Extras::Kept } else { Extras::Deleted };

    let mut is_equal = false;
    let compared = session::run(call, async |session: Session| {
        let stored = cluster::read(&session.client).await?;
        let target =
            plan::target(&stored, &file, extras).map_err(|text| Stop::error(BAD_INPUT, text))?;

        let plan = Plan::new(&stored, &target);
        is_equal = plan.steps.is_empty();
        preview::show(&session, &plan.changes())
    });
    compared.map_err(as_error)?;

    if is_equal { Ok(()) } else { Err(Stop::silent(DIFFERENT)) }
}
