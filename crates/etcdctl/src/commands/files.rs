//! `export`, `diff` and `apply`: the keys under a prefix as a file.
//!
//! Invariants: nothing is written before the whole source has been read and checked. Keys with a
//!             lease or a TTL are never exported, changed or deleted.
//! Source:     docs/guides/settings.md; decision 0081.
//!
//! Reading order: `export`; `source`, `store`, `compare` and `preview`, from which `diff` is built;
//! then `safeguards` and `apply`, which writes with `v3` or `v2`. `access` does the same for roles and users.

pub(super) mod access;
mod apply;
mod compare;
mod diff;
mod export;
mod preview;
mod safeguards;
mod source;
mod store;
mod v2;
mod v3;

use std::future::Future;

use cli::{Call, Flag, Kind, Stop, escape, note};

use crate::shared::session::{self, BAD_ARGUMENTS, FAILED, Session};
use crate::shared::v2_keys::Subject;

pub(crate) use apply::COMMAND as APPLY;
pub(crate) use diff::{COMMAND as DIFF, as_error as as_diff_error};
pub(crate) use export::COMMAND as EXPORT;

const V2: Flag = Flag::new(&["v2"], Kind::Switch, "use the keys of the v2 API");

/// A prefix that ends with one of these cannot match the name of a sibling by accident.
const SEPARATORS: &[u8] = b"/.:_-";

/// Returns the prefix in the first argument.
fn prefix(call: &Call) -> Result<Vec<u8>, Stop> {
    if call.flags.is("v2") {
        return v2::directory(call.bytes(0));
    }
    Ok(with_separator(call.bytes(0)))
}

/// Turns `/app` into `/app/`, so that it does not match `/app-old/`.
fn with_separator(prefix: &[u8]) -> Vec<u8> {
    match prefix.last() {
        Some(last) if !SEPARATORS.contains(last) => [prefix, b"/"].concat(),
        _ => prefix.to_vec(),
    }
}

fn expect_arguments(call: &Call, count: usize, what: &str) -> Result<(), Stop> {
    if call.arguments.len() == count {
        return Ok(());
    }
    Err(Stop::error(BAD_ARGUMENTS, format!("{} takes {what}", call.name())))
}

/// Runs a command. It logs in to v3 only if it reads v3 keys from the cluster, because v2 has its own
/// users, and a backup is often read when the cluster is gone.
fn run<'a, F>(call: &Call, work: impl FnOnce(Session) -> F + 'a) -> Result<(), Stop>
where
    F: Future<Output = Result<(), Stop>> + 'a,
{
    if call.flags.is("v2") || call.flags.is_given("from") {
        return session::run_without_login(call, work);
    }

    // A revision or a time can only mean v3.
    let is_chosen = ["v2", "rev", "at", "looked-at"].iter().any(|flag| call.flags.is_given(flag));
    let prefix = prefix(call)?;
    session::run(call, move |session| async move {
        let subject = Subject { key: &prefix, is_prefix: true, includes_past: false };
        if !is_chosen && subject.is_only_in_v2(&session.client).await? {
            return Err(only_in_v2(&prefix));
        }
        work(session).await
    })
}

fn only_in_v2(prefix: &[u8]) -> Stop {
    let text =
        format!("v3 has no keys under {}, but v2 may; set ETCDCTL_API to 2 or 3", escape(prefix));
    Stop::error(FAILED, text)
        .with_hint("or add --v2 for the keys of v2, --v2=false for those of v3")
}

/// Returns `1 key` or `2 keys`.
fn count_keys(count: usize) -> String {
    format!("{count} {}", if count == 1 { "key" } else { "keys" })
}

fn note_leased(count: usize, prefix: &[u8]) {
    if count > 0 {
        note(&format!(
            "left out {} with a lease or TTL under {}",
            count_keys(count),
            escape(prefix)
        ));
    }
}
