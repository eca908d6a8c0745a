//! Compares us, on generated inputs, with the Go libraries from which etcd inherits behaviour.
//!
//! An oracle is a small program in `tests/clients/go/oracles` that says what Go makes of each input.

pub(crate) mod addresses;
mod certificates;
mod flags;
mod templates;
mod tool_flags;
mod yaml;

use std::path::PathBuf;

/// The path of the oracle for `subject`, which `.ci/clients` builds.
fn oracle(subject: &str) -> PathBuf {
    let directory = std::env::var_os("CLIENTS_DIR").expect("CLIENTS_DIR is set (see .ci/clients)");
    PathBuf::from(directory).join(format!("oracle-{subject}"))
}
