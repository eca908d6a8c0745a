//! `cert member`: creates the files of a member that joins the running cluster.

use anyhow::Result;
use cli::{Call, Command, Flag, Kind, quote};

use super::{arguments, report};
use crate::pki::{Change, Directory, Holder, Side};

pub(super) const COMMAND: Command = Command::new(
    "member",
    "<dir> <name>=<host>",
    "create the certificates and configuration of a member that joins later",
    &[
        arguments::VALID,
        Flag::new(&["install-dir"], Kind::Path, "where the member's files will be; by default as for init"),
    ],
    |call| super::run(call, run),
)
.with_details(
    "The member is written as for init. Its initial-cluster names all members that are not revoked,\n\
     so add members to the cluster in the order of their creation, and revoke those that you remove.",
);

fn run(call: &Call) -> Result<String> {
    let (path, members) = arguments::split(call, 1)?;
    let (name, address) = arguments::member(members[0])?;
    let valid_seconds = arguments::seconds(call, "valid")?;
    let install_dir = arguments::install_dir(call)?;
    let peer_url = quote(address.url(Side::Peer).as_bytes());

    let directory = Directory::open(path)?;
    let mut change = Change::begin(&directory, super::now())?;
    let others = change.names(|holder| holder.address.is_some()).join(", ");
    let install_dir = install_dir.or_else(|| change.state.install_dir.clone());
    change.add(name, Holder::new(Some(address), install_dir, valid_seconds))?;
    change.state.has_grown = true;
    change.put_authorities(name)?;
    change.put_config(name);
    change.put_lists(&[name.to_owned()])?;
    for client in change.names(|holder| holder.address.is_none()) {
        change.put_env(&client)?;
    }
    let written = change.commit()?;

    Ok(format!(
        "Created the member {name}, valid until {}.\n\n{}\n\
         Join it to the cluster, which must consist of {others}:\n  \
         etcdctl member add {name} --peer-urls={peer_url}\n{}",
        report::time(written.state.holders[name].not_after),
        report::copies(&directory, &written),
        report::start_command(&directory, &written, name),
    ))
}
