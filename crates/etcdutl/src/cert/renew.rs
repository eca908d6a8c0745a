//! `cert renew`: gives holders new keys and certificates from the same CAs.

use std::collections::BTreeSet;

use anyhow::{Context as _, Result, ensure};
use cli::{Call, Command, Flag, Kind};

use super::{arguments, report};
use crate::pki::{Change, Directory};

pub(super) const COMMAND: Command = Command::new(
    "renew",
    "<dir> [<name>...]",
    "renew the certificates of these members and clients, or of all that are not revoked",
    &[Flag::new(&["valid"], Kind::Text, "a new lifetime, which later renewals keep")],
    |call| super::run(call, run),
)
.with_details("Each gets a new key. The CAs never change, and the old certificates stay valid until they expire.\n\
     Files that are missing from a member's or client's directory are written again.");

fn run(call: &Call) -> Result<String> {
    let (path, names) = arguments::split(call, 0)?;
    let is_valid_given = call.flags.is_given("valid");
    let valid_seconds = is_valid_given.then(|| arguments::seconds(call, "valid")).transpose()?;

    let directory = Directory::open(path)?;
    let mut change = Change::begin(&directory, super::now())?;
    let mut names: BTreeSet<String> = names.into_iter().map(str::to_owned).collect();
    if names.is_empty() {
        names.extend(change.names(|_| true));
    }

    for name in &names {
        let holder = change.state.holders.get_mut(name);
        let holder = holder.with_context(|| {
            format!("no member or client is named {name:?}; see `etcdutl cert list`")
        })?;
        ensure!(
            !holder.is_revoked,
            "{name:?} is revoked; `etcdutl cert client` or `member` creates it anew"
        );

        holder.valid_seconds = valid_seconds.unwrap_or(holder.valid_seconds);
        change.issue(name)?;
        change.put_missing(name)?;
    }
    let written = change.commit()?;

    Ok(format!(
        "Renewed the certificates.\n\n{}\n\
         No member needs a restart. Restart the clients that read their certificate only at startup.\n",
        report::copies(&directory, &written),
    ))
}
