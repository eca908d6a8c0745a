//! `cert revoke`: puts a holder's certificates on the members' revocation lists.

use anyhow::{Result, ensure};
use cli::{Call, Command, Flag, Kind};

use super::{arguments, report};
use crate::pki::{Change, Directory};

pub(super) const COMMAND: Command = Command::new(
    "revoke",
    "<dir> <name>",
    "revoke all certificates that a client or member ever got",
    &[Flag::new(
        &["removed"],
        Kind::Switch,
        "confirm that this member is no longer in the cluster",
    )],
    |call| super::run(call, run),
);

fn run(call: &Call) -> Result<String> {
    let (path, names) = arguments::split(call, 1)?;
    let name = names[0];

    let directory = Directory::open(path)?;
    let mut change = Change::begin(&directory, super::now())?;

    // A revocation cuts a member off at once, while the quorum may still count on it.
    let is_member = change.state.members().any(|(member, _)| member == name);
    if is_member {
        ensure!(
            change.state.members().count() > 1,
            "{name} is the only member; to replace its keys, use `etcdutl cert rotate-ca`"
        );
        ensure!(
            call.flags.is("removed"),
            "{name} is a member; first remove it with `etcdctl member remove` and the ID that \
             `etcdctl member list` shows, then add --removed to this command"
        );
    }

    let count = change.revoke(name);
    ensure!(count > 0, "no member or client is named {name:?}; see `etcdutl cert list`");

    let members = change.names(|holder| holder.address.is_some());
    change.put_lists(&members)?;

    // The clients must no longer use a revoked member as an endpoint.
    if is_member {
        for client in change.names(|holder| holder.address.is_none()) {
            change.put_env(&client)?;
        }
    }
    let written = change.commit()?;

    Ok(format!(
        "Listed the certificates of {name:?} as revoked: {count}.\n\n{}\n\
         A member refuses them, and closes their connections, within a second of getting these files.\n\
         Go's etcd reads them only with the flags --client-crl-file and --peer-crl-file.\n",
        report::copies(&directory, &written),
    ))
}
