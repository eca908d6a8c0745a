//! Compares us, on generated inputs, with the Go libraries from which etcd inherits behaviour.
//!
//! A judge is a small program in `clients/go/judges` that says what Go makes of each input.

pub(crate) mod addresses;
mod certificates;
mod flags;
mod templates;
mod yaml;

use std::path::PathBuf;

/// The path of the judge for `subject`, which `.ci/clients` builds.
fn judge(subject: &str) -> PathBuf {
    let folder = std::env::var_os("CLIENTS_DIR").expect("CLIENTS_DIR is set (see .ci/clients)");
    PathBuf::from(folder).join(format!("judge-{subject}"))
}
