//! The warning for commands that read a member's database file without its WAL.

use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use cli::{Flags, hint, note, quote};
use datadir::Lag;

/// Prints what `file` may lack, and how to get it. `arguments` ends the suggested command.
pub fn warn_of_lag(file: &Path, lag: Option<Lag>, arguments: &str) {
    let file = file.display();
    match lag {
        None => {}
        Some(Lag::Behind { member_dir, requests, unconfirmed }) => {
            let noun = if requests == 1 { "request" } else { "requests" };
            note(&format!("warning: {file} lacks the last {requests} {noun} in its member's WAL"));
            if let Some(unconfirmed) = unconfirmed {
                note(&format!("warning: these may have failed for their clients: {unconfirmed}"));
            }
            hint("recover creates a one-member cluster: run it once, then add the other members");
            let source = quote(member_dir.as_os_str().as_bytes());
            hint(&format!(
                "to apply them all, stop the member and run: etcdutl recover {source} {arguments}"
            ));
        }
        Some(Lag::Unreadable(error)) => {
            note(&format!("warning: {file} may lack recent writes; cannot check its WAL: {error}"));
            hint("etcdutl recover can get them from the data directory of another member");
        }
        Some(Lag::NoWal) => {
            note(&format!(
                "warning: {file} may lack recent writes, unless its member was stopped cleanly"
            ));
            hint("if you have the member's WAL, use etcdutl recover DATA_DIR[=WAL_DIR] instead");
        }
    }
}

/// Returns the arguments for `etcdutl recover` that create the member which `flags` describe, in a
/// sibling of `data_dir`.
#[must_use]
pub fn recover_arguments(data_dir: &Path, flags: &Flags) -> String {
    // Collecting the components drops a trailing slash.
    let mut sibling = data_dir.components().collect::<PathBuf>().into_os_string();
    sibling.push(".recovered");
    let mut arguments = format!("--data-dir {}", quote(sibling.as_bytes()));
    for flag in ["name", "initial-advertise-peer-urls"] {
        if flags.is_given(flag) {
            arguments += &format!(" --{flag} {}", quote(flags.string(flag).as_bytes()));
        }
    }
    if flags.is_given("bump-revision") {
        arguments += &format!(" --bump-revision {}", flags.number("bump-revision"));
    }
    arguments
}
