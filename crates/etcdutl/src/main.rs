//! `etcdutl`: works on the files of stopped members, moves keys from v2 to v3, and makes certificates.
//!
//! Owns:       the command line, the output, and the exit codes.
//! Uses:       `offline` for the commands that `etcdctl` has too, `datadir` for files, `runtime` to write into a stopped
//!             member, `etch-client` for running clusters.
//! Never:      decides how v2 or v3 requests change a store.
//! Invariants: results go to standard output, everything else to standard error.
//! Source:     Go's etcdctl; docs/guides/v2-and-v3.md.

mod advice;
mod archive;
mod backup_command;
mod cert;
mod check;
mod completion;
mod defrag;
mod hashkv;
mod local_member;
mod lock;
mod man;
mod migrate;
mod pki;
mod recover;
mod required;
mod snapshot;
mod v2_to_v3;
mod version;

use std::ffi::OsString;

use cli::{Flag, Kind, Program, Request, Stop, Style, print};

/// With the system allocator, an archive restore spends a third of its time in allocation.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Exit code of `v2-to-v3` for a wrong command line.
const MISUSED: i32 = 2;

static PROGRAM: Program = Program {
    name: "etcdutl",
    help: "tools for etcd's data files and certificates, and for migrating from v2 to v3",
    version: version::text,
    style: Style::Posix,
    has_help_on_stdout: false,
    globals: &[
        Flag::new(&["write-out", "w"], Kind::Choice(offline::FORMATS), "output format")
            .or("simple"),
        lock::TIMEOUT,
    ],
    commands: &[
        snapshot::COMMAND,
        archive::COMMAND,
        recover::COMMAND,
        defrag::COMMAND,
        hashkv::COMMAND,
        migrate::COMMAND,
        check::COMMAND,
        cert::COMMAND,
        backup_command::COMMAND,
        v2_to_v3::COMMAND,
        version::COMMAND,
        completion::COMMAND,
        man::COMMAND,
    ],
    notes: "",
};

fn main() {
    tracing_subscriber::fmt()
        .with_max_level(tracing::Level::ERROR)
        .with_writer(std::io::stderr)
        .init();
    let args: Vec<OsString> = std::env::args_os().skip(1).collect();
    std::process::exit(run(&args).map_or_else(Stop::report, |()| 0));
}

fn run(args: &[OsString]) -> Result<(), Stop> {
    if matches!(args, [arg] if arg == "--version" || arg == "-V") {
        return print(concat!("etcdutl ", env!("CARGO_PKG_VERSION"), "\n"));
    }
    let request = PROGRAM.read(args).map_err(|stop| {
        let is_move = args.iter().any(|arg| arg == v2_to_v3::COMMAND.name);
        if is_move { Stop::new(MISUSED, stop.text()) } else { stop }
    });
    match request? {
        Request::Print(text) => print(&text),
        Request::Run(run, call) => {
            offline::protect_data(&call);
            run(&call).map_err(|stop| call.with_choices(stop))
        }
    }
}
