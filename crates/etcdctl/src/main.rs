//! `etcdctl`: the command line client for the v2 and v3 APIs.
//!
//! Owns:       the command line, the output, and the exit codes.
//! Uses:       `cli` for parsing and help, `etch-client` for requests, `offline` for files.
//! Never:      decides how a request changes a store; uses code of the server.
//! Invariants: standard output and exit codes are those of Go's etcdctl: of version 3.4 for v2, and of 3.5 for v3.
//! Source:     Go's etcdctl; etcdctl 3.4; decision 0042.
//!
//! Reading order: `choose` and `by_data` (decide which API is used), then `v3` and `v2`.

mod by_data;
mod choose;
mod completion;
mod global_flags;
mod isolated;
mod lone_member;
mod man;
mod open_access;
mod other_api;
mod runtime;
mod v2;
mod v3;

use std::ffi::OsString;
use std::path::PathBuf;

fn main() {
    let mut args = std::env::args_os();
    let program = PathBuf::from(args.next().unwrap_or_default());
    let args: Vec<OsString> = args.collect();
    let run = if program.ends_with("confd") { v3::template::run_as_confd } else { choose::run };

    let outcome = match args.split_first() {
        Some((first, rest)) if first == isolated::FLAG => {
            Err(isolated::restart(program.as_os_str(), rest))
        }
        _ => run(&args).map_err(|stop| stop.map_hints(isolated::direct)),
    };
    let code = outcome.map_or_else(cli::Stop::report, |()| 0);
    // Another thread may still be looking up a host name. The process must not wait for it.
    std::process::exit(code);
}
