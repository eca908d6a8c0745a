//! The commands of `etcd` other than the server itself.

use std::ffi::OsString;
use std::path::Path;
use std::process::ExitCode;

use cli::{Call, Command, Flag, Kind, Program, Stop, Style, print};
use config::flags::{self, Group};

pub(crate) static PROGRAM: Program = Program {
    name: "etcd",
    help: "a key-value store server",
    version: config::version::text,
    style: Style::Posix,
    has_help_on_stdout: false,
    globals: &[],
    commands: &[
        crate::local_cluster::COMMAND,
        crate::proxies::TCP_PROXY,
        crate::proxies::GRPC_PROXY,
        Command::new(
            "check-config",
            "<file>...",
            "check a configuration file, and print what it sets",
            &[],
            check_config,
        )
        .with_details(
            "It fails if the server would not start, or would ignore a setting. Files of variables\n\
             are read as by systemd, and a later one overrides an earlier one.",
        ),
        Command::new(
            "completion",
            "<bash|zsh|fish>",
            "print a shell completion script",
            &[],
            completion,
        ),
        Command::new("man", "<directory>", "write the man pages", &[], man),
    ],
    notes: "",
};

/// Runs a command if the first argument names one.
pub(crate) fn run_if_named(args: &[OsString]) -> Option<ExitCode> {
    let first = args.get(1)?;
    PROGRAM.commands.iter().find(|command| first == command.name)?;
    let code = PROGRAM.run(&args[1..]).map_or_else(Stop::report, |()| 0);
    Some(u8::try_from(code).map_or(ExitCode::FAILURE, ExitCode::from))
}

fn check_config(call: &Call) -> Result<(), Stop> {
    let paths: Vec<String> = (0..call.arguments.len()).map(|index| call.arg(index)).collect();
    if paths.is_empty() || paths.iter().any(String::is_empty) {
        return Err(Stop::plain("expected the path of a file; see --help"));
    }
    crate::check_config::run(&paths)
}

fn completion(call: &Call) -> Result<(), Stop> {
    let script = cli::script(&only_argument(call)?, &[with_server_flags()]);
    print(&script.ok_or_else(|| Stop::plain("expected bash, zsh or fish"))?)
}

fn man(call: &Call) -> Result<(), Stop> {
    let directory = only_argument(call)?;
    let write =
        |(name, text): (String, String)| std::fs::write(Path::new(&directory).join(name), text);
    std::fs::create_dir_all(&directory)
        .and_then(|()| cli::pages(&[with_server_flags()]).into_iter().try_for_each(write))
        .map_err(|error| Stop::plain(format_args!("write to {directory}: {error}")))
}

fn only_argument(call: &Call) -> Result<String, Stop> {
    let argument = (call.arguments.len() == 1).then(|| call.arg(0)).filter(|it| !it.is_empty());
    argument.ok_or_else(|| Stop::plain("expected one argument; see --help"))
}

/// Describes the whole program. The process exits after using this, so nothing is freed.
pub(crate) fn with_server_flags() -> &'static Program {
    let convert = |flag: &'static flags::Flag| {
        let kind = match flag.kind {
            flags::Kind::Bool => Kind::Switch,
            flags::Kind::Choice(args) => Kind::Choice(args),
            _ if flag.name.ends_with("-file") || flag.name.ends_with("-dir") => Kind::Path,
            _ => Kind::Text,
        };
        Flag::new(std::slice::from_ref(&flag.name), kind, flag.help).or(flag.default)
    };
    let listed = flags::all().filter(|flag| flag.group != Group::Hidden);
    Box::leak(Box::new(Program {
        globals: listed.map(convert).collect::<Vec<_>>().leak(),
        ..PROGRAM
    }))
}
