//! `cert rotate-ca`: replaces both CAs in three steps.
//!
//! The files of one step work with those of the step before, so they can be copied in any order. The
//! operator names the step, because a repeated command must not take the next one before all
//! machines have the files.

use anyhow::{Result, bail, ensure};
use cli::{Call, Command, Flag, Kind};

use super::{arguments, report};
use crate::pki::{Change, Directory, Rotation};

pub(super) const COMMAND: Command = Command::new(
    "rotate-ca",
    "<dir> add|switch|remove",
    "take one of the three steps that replace the CAs",
    &[Flag::new(
        &["ca-valid"],
        Kind::Text,
        "with add: the lifetime of the new CAs; by default as before",
    )],
    |call| super::run(call, run),
)
.with_details(
    "add:    everybody trusts new CAs, beside the old ones.\n\
     switch: everybody gets a new key, and a certificate from the new CAs.\n\
     remove: nobody trusts the old CAs.\n\
     Each step says what to copy and what to restart before the next.",
);

const READ_CA_ONCE: &str = "restart the programs that read their CA only at startup, one at a time:\n\
    Go's etcd, kube-apiserver and most other clients. Members of etch need no restart.";

fn run(call: &Call) -> Result<String> {
    let (path, steps) = arguments::split(call, 0)?;
    let directory = Directory::open(path)?;
    let command = |step: &str| format!("etcdutl cert rotate-ca {} {step}", directory.quoted());

    let now = super::now();
    let mut change = Change::begin(&directory, now)?;
    let state = &mut change.state;
    if call.flags.is_given("ca-valid") {
        ensure!(steps == ["add"], "--ca-valid works only with the step add");
        state.ca_valid_seconds = arguments::seconds(call, "ca-valid")?;
    }

    let (done, advice) = match (steps.first().copied(), state.rotation.take()) {
        (Some("add"), None) => {
            state.rotation = Some(Rotation::Added(state.new_authorities(now)?));
            put_authorities(&mut change)?;
            (
                "Step 1 of 3: added new CAs.",
                format!("Then {READ_CA_ONCE}\nAfter that:\n  {}", command("switch")),
            )
        }
        (Some("switch"), Some(Rotation::Added(new))) => {
            let old = std::mem::replace(&mut state.authorities, new);
            state.rotation = Some(Rotation::Switched(old));
            reissue(&mut change)?;
            let advice = "Then restart the clients that read their certificate only at startup. No member needs a restart.";
            (
                "Step 2 of 3: replaced all certificates.",
                format!("{advice}\nAfter that:\n  {}", command("remove")),
            )
        }
        (Some("remove"), Some(Rotation::Switched(_))) => {
            put_authorities(&mut change)?;
            (
                "Step 3 of 3: removed the old CAs.",
                format!("To end all trust in them, {READ_CA_ONCE}"),
            )
        }
        (_, None) => bail!("no rotation is under way; its first step is `{}`", command("add")),
        (_, Some(rotation)) => {
            let (done, files, next) = match rotation {
                Rotation::Added(_) => ("add", "CA files", "switch"),
                Rotation::Switched(_) => ("switch", "certificates", "remove"),
            };
            bail!(
                "the step {done} is done; once all members and clients use the new {files}, run `{}`",
                command(next)
            )
        }
    };

    let written = change.commit()?;
    Ok(format!("{done}\n\n{}\n{advice}\n", report::copies(&directory, &written)))
}

fn put_authorities(change: &mut Change<'_>) -> Result<()> {
    change.names(|_| true).iter().try_for_each(|name| change.put_authorities(name))
}

/// Replaces everything that the old CAs have signed.
fn reissue(change: &mut Change<'_>) -> Result<()> {
    for name in change.names(|_| true) {
        change.issue(&name)?;
    }

    let members = change.names(|holder| holder.address.is_some());
    change.put_lists(&members)
}
