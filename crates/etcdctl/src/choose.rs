//! Decides whether a command line is for the v2 or the v3 API.
//!
//! `ETCDCTL_API` decides, and a command that cannot work on that API's keys fails. Without the
//! variable, a command or flag that only one API has selects it. `by_data` decides the rest.
//!
//! Source:     decision 0042.

pub(crate) mod by_data;
pub(crate) mod global_flags;
mod other_api;

use std::cmp::Ordering;
use std::ffi::{OsStr, OsString};
use std::io::IsTerminal as _;

use cli::{Call, Request, Stop, print};

use crate::shared::session;
use crate::{classic, commands};
use by_data::Topic;

/// The commands that touch no key or user of either API, apart from keys of their own such as a
/// lock. They run whatever the variable says. `template` follows the variable by itself.
const ALWAYS_RUN: &str = "alarm archive backup check cluster-health compaction completion console \
    defrag doctor downgrade elect endpoint lease lock man member move-leader service snapshot \
    template top upgrade version";

/// Flags that etch has added to v3's `get`. They make it a command that only v3 has.
const ADDED_TO_GET: [&str; 3] = ["search", "at", "from"];

/// One of the two APIs, with its set of commands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Api {
    V2,
    V3,
}

impl Api {
    /// Returns the API that `ETCDCTL_API` selects, if any.
    pub(crate) fn selected() -> Option<Self> {
        of_variable(&std::env::var_os("ETCDCTL_API")?).ok()?
    }

    pub(crate) fn number(self) -> u8 {
        if self == Self::V2 { 2 } else { 3 }
    }

    pub(crate) fn other(self) -> Self {
        if self == Self::V2 { Self::V3 } else { Self::V2 }
    }

    pub(crate) fn program(self) -> &'static cli::Program {
        if self == Self::V2 { &classic::PROGRAM } else { &commands::PROGRAM }
    }
}

/// What the arguments reveal about the API.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Choice {
    /// The command line is for this API.
    Is(Api),
    /// Both APIs have the command, so the cluster is asked.
    Ask(Topic),
}

/// Runs a command line with the right API.
pub(crate) fn run(args: &[OsString]) -> Result<(), Stop> {
    let variable = of_variable(&std::env::var_os("ETCDCTL_API").unwrap_or_default());
    let (api, request) = variable
        .and_then(|variable| read(variable, args))
        .map_err(|stop| if is_diff(args) { commands::files::as_diff_error(stop) } else { stop })?;
    match request {
        Request::Print(text) => print(&text),
        Request::Run(run, call) => run(&call).map_err(|stop| {
            // `lock` exits without a message, with the exit code of the command that it ran.
            let is_misuse = stop.code() == session::BAD_ARGUMENTS && !stop.text().is_empty();
            let stop = call.with_choices(stop);
            let usage = (is_misuse && !stop.has_hint()).then(|| call.usage("etcdctl"));
            let stop = stop.with_hints(usage);
            if api == Api::V3 { for_scripts(stop) } else { stop }
        }),
    }
}

/// Whether a command line, which may be invalid, is meant for `diff` or `auth diff`.
fn is_diff(args: &[OsString]) -> bool {
    let is_command = |arg: &&OsString| {
        let name = std::slice::from_ref(*arg);
        commands::PROGRAM.known_names(name) + classic::PROGRAM.known_names(name) > 0
    };
    let mut names = global_flags::skip(args).iter().filter(is_command);
    names.find(|name| *name != "auth").is_some_and(|name| name == "diff")
}

fn of_variable(value: &OsStr) -> Result<Option<Api>, Stop> {
    match value.to_str() {
        Some("") => Ok(None),
        Some("2") => Ok(Some(Api::V2)),
        Some("3") => Ok(Some(Api::V3)),
        _ => {
            let value = value.to_string_lossy();
            let stop = Stop::plain(format_args!("unsupported API version {value}"));
            Err(stop.with_hint("set ETCDCTL_API to 2 or 3, or unset it"))
        }
    }
}

/// Chooses the API, and parses the command line for it.
fn read(variable: Option<Api>, args: &[OsString]) -> Result<(Api, Request), Stop> {
    let (new, old) = (commands::PROGRAM.read(args), classic::PROGRAM.read(args));
    let choice = choose(variable, args, &new, &old);
    let api = if choice == Choice::Is(Api::V2) { Api::V2 } else { Api::V3 };

    let mut request = parse(api, args)?;
    if let (Some(selected), Request::Run(_, call)) = (variable, &request) {
        if takes_v2_flag(call) {
            request = parse(api, &with_v2_flag(args, call, selected))?;
        } else if selected != api && !ALWAYS_RUN.split(' ').any(|name| name == call.path[0].name) {
            return Err(refusal(call, api));
        }
    }

    let (Api::V3, Request::Run(_, call)) = (api, &mut request) else { return Ok((api, request)) };

    // The choice of the API may already print a note. A variable can select the output format too.
    let mut with_variables = call.clone();
    with_variables.read_environment("ETCDCTL_", std::env::vars_os());
    offline::protect_data(&with_variables);

    global_flags::apply_v2_variables(call, variable);

    let leans_to_v3 = !matches!(&old, Ok(Request::Run(_, old)) if is_plain(old));
    if let Choice::Ask(topic) = choice
        && let Some(args) = by_data::ask(call, topic, leans_to_v3).map_err(for_scripts)?
    {
        return Ok((Api::V2, classic::PROGRAM.read(&args)?));
    }
    Ok((api, request))
}

/// Parses a command line, whose global flags may have the names of the other API.
fn parse(api: Api, args: &[OsString]) -> Result<Request, Stop> {
    let program = api.program();
    let request = program.read(args).or_else(|_| program.read(&global_flags::translate(args, api)));
    request.map_err(|stop| other_api::explain(api, args, stop))
}

/// Whether the command can work on the keys of either API.
fn takes_v2_flag(call: &Call) -> bool {
    let has_flag = call.path[0].flags.iter().any(|flag| flag.names[0] == "v2");
    has_flag && (call.name() != "get" || call.flags.is_given("search"))
}

/// Translates `ETCDCTL_API` into `--v2=true` or `--v2=false`, unless the user gave that flag.
fn with_v2_flag(args: &[OsString], call: &Call, selected: Api) -> Vec<OsString> {
    let mut args = args.to_vec();
    if !call.flags.is_given("v2") {
        let after_flags = call.separator.map_or(0, |before| call.arguments.len() - before + 1);
        args.insert(args.len() - after_flags, format!("--v2={}", selected == Api::V2).into());
    }
    args
}

/// Makes the error for a command of `api` while the variable selects the other one.
fn refusal(call: &Call, api: Api) -> Stop {
    let (own, other) = (api.number(), api.other().number());
    let text = format!(
        "this `{}` works only on v{own}, but ETCDCTL_API={other} selects v{other}, whose keys and \
         users are separate; set ETCDCTL_API={own}, or unset it",
        call.name()
    );
    Stop::error(session::FAILED, text)
}

/// Scripts read the error from the last line, because Go's v3 commands print log lines before it.
fn for_scripts(stop: Stop) -> Stop {
    if std::io::stderr().is_terminal() { stop } else { stop.with_hints_first() }
}

/// Returns the API that alone has the command, such as v3 for `member replace`.
fn sole_api(args: &[OsString]) -> Option<Api> {
    let rest = global_flags::skip(args);
    let rest = rest.strip_prefix(&[OsString::from("help")]).unwrap_or(rest);

    // An unknown flag may take a value, so the position of the command is unknown. The first
    // argument that names a command is taken for it.
    let is_flag = rest.first().is_some_and(|arg| arg.as_encoded_bytes().starts_with(b"-"));
    let starts = 0..if is_flag { rest.len() } else { 1 };
    let (new, old) = starts
        .map(|start| &rest[start..])
        .map(|names| (commands::PROGRAM.known_names(names), classic::PROGRAM.known_names(names)))
        .find(|counts| *counts != (0, 0))?;

    match new.cmp(&old) {
        Ordering::Greater => Some(Api::V3),
        Ordering::Less => Some(Api::V2),
        Ordering::Equal => None,
    }
}

/// Whether the command line is v3's `get` with a flag that etch has added.
fn is_added_get(args: &[OsString]) -> bool {
    let request = commands::PROGRAM.read(&global_flags::translate(args, Api::V3));
    let Ok(Request::Run(_, call)) = request else { return false };
    call.name() == "get" && ADDED_TO_GET.iter().any(|flag| call.flags.is_given(flag))
}

/// Whether no argument looks like a flag. v2 parses an unknown flag as an argument, so such an
/// argument suggests a v3 command line.
pub(crate) fn is_plain(call: &Call) -> bool {
    let end = call.separator.unwrap_or(call.arguments.len());
    !call.arguments[..end].iter().any(|arg| arg.len() > 1 && arg.as_encoded_bytes()[0] == b'-')
}

/// Decides by the arguments alone. `new` and `old` are the results of parsing them for v3 and v2.
fn choose(
    variable: Option<Api>,
    args: &[OsString],
    new: &Result<Request, Stop>,
    old: &Result<Request, Stop>,
) -> Choice {
    let sole = sole_api(args);
    match (new, old) {
        _ if sole == Some(Api::V3) || is_added_get(args) => Choice::Is(Api::V3),
        // `template` may follow a flag whose value is the name of a v2 command, which misleads
        // `sole_api`.
        (Ok(Request::Run(_, call)), _) if call.name() == "template" => Choice::Is(Api::V3),
        _ if variable == Some(Api::V2) => Choice::Is(Api::V2),
        // v3 accepts some of these names as abbreviations: `user grant` for `user grant-role`.
        (Err(_), _) if sole == Some(Api::V2) => Choice::Is(Api::V2),
        (Err(_), Ok(Request::Print(_))) => Choice::Is(Api::V2),
        _ if variable.is_some() => Choice::Is(Api::V3),
        (Ok(Request::Run(_, call)), _) => choose_by_arguments(call),
        (Err(_), Ok(Request::Run(_, old))) if is_plain(old) => Choice::Is(Api::V2),
        _ => Choice::Is(Api::V3),
    }
}

/// Decides about a command line that is valid for v3. Flags for the connection select nothing.
fn choose_by_arguments(call: &Call) -> Choice {
    let mut own_flags = call.path.iter().flat_map(|command| command.flags);
    if own_flags.any(|flag| call.flags.is_given(flag.names[0]))
        || ["write-out", "hex"].iter().any(|flag| call.globals.is_given(flag))
    {
        return Choice::Is(Api::V3);
    }

    let path: Vec<&str> = call.path.iter().map(|command| command.name).collect();
    match (&path[..], call.arguments.len()) {
        // Only v2 has the forms `member add NAME URL` and `member update ID URL`.
        (["member", "add" | "update"], 2) => Choice::Is(Api::V2),
        (["member", "list" | "remove"], _) => Choice::Ask(Topic::Members),
        // In v3, a second argument is the end of a range, or a command to run.
        (["get"], 1) => Choice::Ask(Topic::Get),
        (["watch"], 1) if call.separator.is_none() => Choice::Ask(Topic::Watch),
        (["auth", "disable"], _) => Choice::Ask(Topic::AuthDisable),
        (["auth" | "user" | "role", _], _) => Choice::Ask(Topic::Auth),
        _ => Choice::Is(Api::V3),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_environment_variable_selects_the_api_version() {
        for (value, expected) in [("", None), ("3", Some(Api::V3)), ("2", Some(Api::V2))] {
            assert_eq!(of_variable(OsStr::new(value)), Ok(expected));
        }
        let refused = of_variable(OsStr::new("4")).unwrap_err();
        assert!(refused.text().starts_with("unsupported API version 4\n"), "{refused:?}");
    }

    /// Returns the decision for a command line if `ETCDCTL_API` is not set.
    fn chosen(line: &str) -> Choice {
        let args: Vec<OsString> = line.split_whitespace().map(OsString::from).collect();
        choose(None, &args, &commands::PROGRAM.read(&args), &classic::PROGRAM.read(&args))
    }

    #[test]
    fn syntax_unique_to_one_api_selects_that_api() {
        for line in [
            "set /k v",
            "--endpoints a ls",
            "-o json mk /put v",
            "-o extended get /k",
            "help ls",
            "cluster-health",
            "watch --forever /k",
            "watch --recursive /",
            "exec-watch /k -- put",
            "get --quorum /k",
            "member add m1 http://a:2380",
            "member update 1f http://a:2380",
            "role grant r --path /k",
            "backup --data-dir a --backup-dir b",
            "--version",
        ] {
            assert_eq!(chosen(line), Choice::Is(Api::V2), "{line}");
        }
        for line in [
            "put ls 1",
            "get k --prefix",
            "get a b",
            "get k -w json",
            "get k --bogus",
            "get k -z",
            "watch k -- echo",
            "watch a b",
            "watch --prefix /app",
            "member add m1 --peer-urls http://a:2380",
            "member list -w table",
            "snapshot save set",
            "help get",
            "version",
            "completion bash",
            "template -watch -prefix ls",
            "bogus",
            "",
        ] {
            assert_eq!(chosen(line), Choice::Is(Api::V3), "{line}");
        }
    }

    #[test]
    fn ambiguous_commands_query_the_cluster_for_the_api() {
        for (line, topic) in [
            ("get k", Topic::Get),
            ("get /dir/k --user a:b", Topic::Get),
            ("watch /k", Topic::Watch),
            ("member list", Topic::Members),
            ("member remove 1f", Topic::Members),
            ("user list", Topic::Auth),
            ("--user a:b auth disable", Topic::AuthDisable),
        ] {
            assert_eq!(chosen(line), Choice::Ask(topic), "{line}");
        }
    }

    #[test]
    fn the_variable_refuses_exactly_the_commands_for_the_other_keys() {
        let refused = |program: &cli::Program, variable| {
            let is_refused = |name: &&str| {
                let read = read(Some(variable), &[OsString::from(name)]);
                read.is_err_and(|stop| stop.text().contains("works only on"))
            };
            let names = program.commands.iter().map(|command| command.name);
            names.filter(is_refused).collect::<Vec<_>>().join(" ")
        };
        assert_eq!(refused(&commands::PROGRAM, Api::V2), "put del txn wait revert make-mirror");
        assert_eq!(
            refused(&classic::PROGRAM, Api::V3),
            "mk mkdir rm rmdir ls set setdir update updatedir exec-watch import"
        );
    }

    #[test]
    fn a_command_that_only_one_api_has_is_parsed_for_that_api() {
        for (line, expected) in [
            ("doctor", Api::V3),
            ("help lock", Api::V3),
            ("-u ls -C set --no-sync put set ls", Api::V3),
            ("member replace m1", Api::V3),
            ("auth status", Api::V3),
            ("get / --search red", Api::V3),
            ("--no-sync -C a get / --search red", Api::V3),
            ("--user put --cacert=a set put del", Api::V2),
            ("--prefix del /k", Api::V3),
            ("--bogus ls", Api::V2),
            ("user remove ann", Api::V2),
            ("role revoke guest --path /k --write", Api::V2),
        ] {
            let args: Vec<OsString> = line.split(' ').map(OsString::from).collect();
            let (new, old) = (commands::PROGRAM.read(&args), classic::PROGRAM.read(&args));
            for variable in [None, Some(Api::V2), Some(Api::V3)] {
                let choice = choose(variable, &args, &new, &old);
                assert_eq!(choice, Choice::Is(expected), "{line} with {variable:?}");
            }
        }
    }

    #[test]
    fn the_help_of_each_api_names_the_commands_of_the_other() {
        for (program, other) in
            [(&classic::PROGRAM, &commands::PROGRAM), (&commands::PROGRAM, &classic::PROGRAM)]
        {
            let words: Vec<&str> = program.notes.split([' ', ',', '.', '\n']).collect();
            for name in other.commands.iter().map(|command| command.name) {
                assert!(
                    program.known_names(&[name.into()]) == 1 || words.contains(&name),
                    "{name}"
                );
            }
        }
    }
}
