//! `auth export`: prints the roles and users.

use cli::{Call, Command, Stop, print};

use super::cluster;
use crate::commands::files::export::format;
use crate::shared::session::{self, Session};

pub(crate) const COMMAND: Command =
    Command::new("export", "", "print all roles and users as YAML or JSON", &[], run)
        .with_full_name()
        .with_details(
            "The file has no passwords. -w json prints JSON. `auth diff` and `auth apply` read it.",
        );

fn run(call: &Call) -> Result<(), Stop> {
    session::run(call, async |session: Session| {
        let format = format(&session)?;
        print(&cluster::read(&session.client).await?.export(format))
    })
}
