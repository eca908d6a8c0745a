//! `etcdctl`: the command line client for the v2 and v3 APIs.
//!
//! Owns:       the command line, the output, and the exit codes.
//! Uses:       `cli` for parsing and help, `etch-client` for requests, `offline` for files.
//! Never:      decides how a request changes a store; uses code of the server.
//! Invariants: standard output and exit codes are those of Go's etcdctl: of version 3.4 for v2, and of 3.5 for v3.
//! Source:     Go's etcdctl; etcdctl 3.4; decision 0042.
//!
//! Reading order: `choose` (decides which API is used), `commands` (one module for each), `shared`
//! (what several commands use), and `classic` (the v2 tool).

mod choose;
mod classic;
mod commands;
mod shared;

use std::ffi::OsString;
use std::path::PathBuf;

use shared::isolated;

fn main() {
    let mut args = std::env::args_os();
    let program = PathBuf::from(args.next().unwrap_or_default());
    let args: Vec<OsString> = args.collect();
    let run =
        if program.ends_with("confd") { commands::template::run_as_confd } else { choose::run };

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
