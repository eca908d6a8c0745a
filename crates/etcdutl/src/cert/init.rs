//! `cert init`: creates the CAs and the files of the initial members.

use anyhow::{Result, ensure};
use cli::{Call, Command, Flag, Kind};

use super::{arguments, report};
use crate::pki::{Change, Directory, Holder, STATE_FILE, State};

pub(super) const COMMAND: Command = Command::new(
    "init",
    "<dir> <name>=<host>...",
    "create the CAs, and the certificates and configuration of each member",
    &[
        arguments::VALID,
        Flag::new(&["ca-valid"], Kind::Text, "lifetime of the CAs").or("3650d"),
        Flag::new(&["install-dir"], Kind::Path, "where each member's files will be on its machine"),
    ],
    |call| super::run(call, run),
)
.with_details(
    "A member is NAME=HOST[,HOST...][:CLIENT_PORT:PEER_PORT], with an IPv6 address in brackets.\n\
     The first host is advertised, and the certificates are valid for all. The member listens on\n\
     the given addresses, or on all if a host is a name. Without --install-dir, its configuration\n\
     has the paths <dir>/NAME/..., with <dir> as it is typed here.",
);

fn run(call: &Call) -> Result<String> {
    let (path, members) = arguments::split(call, 1)?;
    let members = members.into_iter().map(arguments::member).collect::<Result<Vec<_>>>()?;
    let valid_seconds = arguments::seconds(call, "valid")?;
    let install_dir = arguments::install_dir(call)?;
    let now = super::now();
    let state = State::new(install_dir.clone(), arguments::seconds(call, "ca-valid")?, now)?;

    // These errors must come before the directory is created. Some file systems ignore case.
    for (position, (name, address)) in members.iter().enumerate() {
        for (other, taken) in &members[..position] {
            ensure!(!name.eq_ignore_ascii_case(other), "the name {name} is given twice");
            address.check_apart(name, other, taken)?;
        }
    }

    let directory = Directory::create(path)?;
    let mut change = Change::first(&directory, state, now)?;
    for (name, address) in members {
        change.add(name, Holder::new(Some(address), install_dir.clone(), valid_seconds))?;
    }

    // Each configuration names all members, so it is written only once they are all added.
    let names = change.names(|_| true);
    for name in &names {
        change.put_authorities(name)?;
        change.put_config(name);
    }
    change.put_lists(&names)?;
    let written = change.commit()?;

    let starts: String =
        names.iter().map(|it| report::start_command(&directory, &written, it)).collect();
    Ok(format!(
        "Created the CAs. Keep {} private, because it has their keys, and back it up after each command.\n\
         The members' certificates are valid until {}.\n\n{}\n\
         Start the members:\n{starts}\
         Create a client:\n  etcdutl cert client {} admin\n",
        directory.join(STATE_FILE),
        report::time(written.state.holders[&names[0]].not_after),
        report::copies(&directory, &written),
        directory.quoted(),
    ))
}
