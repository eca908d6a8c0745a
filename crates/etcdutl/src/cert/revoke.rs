//! `cert revoke`: puts a holder's certificates on the members' revocation lists.

use anyhow::{Result, ensure};
use cli::{Call, Command};

use super::{arguments, report};
use crate::pki::{Change, Directory};

pub(super) const COMMAND: Command = Command::new(
    "revoke",
    "<dir> <name>",
    "revoke all certificates that a client or member ever got",
    &[],
    |call| super::run(call, run),
);

fn run(call: &Call) -> Result<String> {
    let (path, names) = arguments::split(call, 1)?;
    let name = names[0];

    let directory = Directory::open(path)?;
    let mut change = Change::begin(&directory, super::now())?;
    let count = change.revoke(name);
    ensure!(count > 0, "no member or client is named {name:?}; see `etcdutl cert list`");

    let members = change.names(|holder| holder.address.is_some());
    change.put_lists(&members)?;

    // The clients must no longer use a revoked member as an endpoint.
    let is_member = change.state.holders.get(name).is_some_and(|holder| holder.address.is_some());
    if is_member {
        for client in change.names(|holder| holder.address.is_none()) {
            change.put_env(&client)?;
        }
    }
    let written = change.commit()?;

    let removal = if is_member {
        format!(
            "\nFirst remove it from the cluster, unless you have:\n  etcdctl member remove {name}\n"
        )
    } else {
        String::new()
    };
    Ok(format!(
        "Listed the certificates of {name:?} as revoked: {count}.\n{removal}\n{}\n\
         A member refuses them, and closes their connections, within a second of getting these files.\n\
         Go's etcd reads them only with the flags --client-crl-file and --peer-crl-file.\n",
        report::copies(&directory, &written),
    ))
}
