//! `cert client`: creates the files of a client.

use anyhow::Result;
use cli::{Call, Command, Flag, Kind, quote};

use super::{arguments, report};
use crate::pki::{Change, Directory, ENV_FILE, Holder};

pub(super) const COMMAND: Command = Command::new(
    "client",
    "<dir> <name>",
    "create a client's certificate, and a file that sets up etcdctl for it",
    &[
        arguments::VALID,
        Flag::new(
            &["install-dir"],
            Kind::Path,
            "where the client's files will be, for shells other than bash and zsh",
        ),
    ],
    |call| super::run(call, run),
)
.with_details(
    "With auth on, the client acts as the user of this name. Otherwise it may do everything.",
);

fn run(call: &Call) -> Result<String> {
    let (path, names) = arguments::split(call, 1)?;
    let name = arguments::client(names[0])?;
    let holder =
        Holder::new(None, arguments::install_dir(call)?, arguments::seconds(call, "valid")?);

    let directory = Directory::open(path)?;
    let mut change = Change::begin(&directory, super::now())?;
    change.add(name, holder)?;
    change.put_authorities(name)?;
    change.put_env(name)?;
    let written = change.commit()?;

    let Holder { not_after, install_dir, .. } = &written.state.holders[name];
    let installed = install_dir.clone().unwrap_or_else(|| directory.join(name));
    Ok(format!(
        "Created the client {name:?}, valid until {}.\n\n{}\nUse it:\n  . {} && etcdctl doctor\n",
        report::time(*not_after),
        report::copies(&directory, &written),
        quote(format!("{installed}/{ENV_FILE}").as_bytes()),
    ))
}
