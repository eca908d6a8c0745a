//! Decides whether a command line is for the v2 or the v3 API.
//!
//! A command that only one API has is run with that API. For the others, `ETCDCTL_API` decides if
//! it is set. Otherwise, a command line that is only valid for one API is run with that API. For a
//! command line that is valid for both, the cluster is asked: `get /k` is run with the API whose
//! store has the key.
//!
//! Source:     decision 0042.

use std::cmp::Ordering;
use std::ffi::{OsStr, OsString};
use std::io::IsTerminal as _;
use std::time::Duration;

use cli::{Call, Request, Stop, hint, note, print};
use etch_client::Client;
use etch_client::etcdserverpb::RangeRequest;

use crate::{global_flags, other_api, v2, v3};

/// Timeout for asking the cluster which store has a key. If there is no response in time, v3 is
/// used.
const TIME_MAX: Duration = Duration::from_secs(1);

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
}

/// What the arguments reveal about the API.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Choice {
    /// The command line is for this API.
    Is(Api),
    /// The command line is valid for both APIs, so the cluster is queried. If the command has a
    /// key, the store that contains the key decides.
    Ask(Option<Vec<u8>>),
}

/// Runs a command line with the right API.
pub(crate) fn run(args: &[OsString]) -> Result<(), Stop> {
    let variable = of_variable(&std::env::var_os("ETCDCTL_API").unwrap_or_default());
    let (api, request) = variable
        .and_then(|variable| read(variable, args))
        .map_err(|stop| if is_diff(args) { v3::files::as_diff_error(stop) } else { stop })?;
    match request {
        Request::Print(text) => print(&text),
        Request::Run(run, call) => run(&call).map_err(|stop| {
            // `lock` exits without a message, with the exit code of the command that it ran.
            let is_misuse = stop.code() == v3::session::BAD_ARGUMENTS && !stop.text().is_empty();
            let stop = call.with_choices(stop);
            let usage = (is_misuse && !stop.has_hint()).then(|| call.usage("etcdctl"));
            let stop = stop.with_hints(usage);
            // Scripts read the error from the last line, because Go's v3 commands print log lines
            // before it.
            let is_for_script = api == Api::V3 && !std::io::stderr().is_terminal();
            if is_for_script { stop.with_hints_first() } else { stop }
        }),
    }
}

/// Whether a command line, which may be invalid, is meant for `diff`.
fn is_diff(args: &[OsString]) -> bool {
    let is_command = |arg: &&OsString| {
        let name = std::slice::from_ref(*arg);
        v3::PROGRAM.known_names(name) + v2::PROGRAM.known_names(name) > 0
    };
    global_flags::skip(args).iter().find(is_command).is_some_and(|name| name == "diff")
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
    let (new, old) = (v3::PROGRAM.read(args), v2::PROGRAM.read(args));
    let api = match choose(variable, args, &new, &old) {
        Choice::Is(api) => api,
        Choice::Ask(key) => ask(&new, key),
    };

    // The user may have written the global flags with the names of the other API.
    let translated = global_flags::translate(args, api);
    let mut request = match api {
        Api::V2 => old
            .or_else(|_| v2::PROGRAM.read(&translated))
            .map_err(|stop| other_api::for_v2(args, stop))?,
        Api::V3 => new
            .or_else(|_| v3::PROGRAM.read(&translated))
            .map_err(|stop| other_api::for_v3(args, stop))?,
    };

    if let Request::Run(_, call) = &mut request {
        if (api, variable) == (Api::V3, Some(Api::V2)) {
            global_flags::apply_v2_variables(call);
        }
        if let Some(text) = other_api::of_separate_data(call, api, variable) {
            hint(&text);
        }
    }
    Ok((api, request))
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
        .map(|names| (v3::PROGRAM.known_names(names), v2::PROGRAM.known_names(names)))
        .find(|counts| *counts != (0, 0))?;

    match new.cmp(&old) {
        Ordering::Greater => Some(Api::V3),
        Ordering::Less => Some(Api::V2),
        Ordering::Equal => None,
    }
}

/// Whether the command line is v3's `get` with a flag that etch has added.
fn is_added_get(args: &[OsString]) -> bool {
    let request = v3::PROGRAM.read(&global_flags::translate(args, Api::V3));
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
        (Ok(Request::Run(_, call)), Ok(Request::Run(_, old))) => choose_by_arguments(call, old),
        (Err(_), Ok(Request::Run(_, old))) if is_plain(old) => Choice::Is(Api::V2),
        _ => Choice::Is(Api::V3),
    }
}

/// Decides about a command that exists in both APIs, and whose flags are valid in both.
fn choose_by_arguments(call: &Call, old: &Call) -> Choice {
    let path: Vec<&str> = call.path.iter().map(|command| command.name).collect();
    let has_urls = call.flags.is_given("peer-urls");
    match (&path[..], call.arguments.len()) {
        (["completion" | "man" | "version", ..], _) => Choice::Is(Api::V3),
        // Only v2 has the forms `member add NAME URL` and `member update ID URL`.
        (["member", "add" | "update"], 2) if !has_urls => Choice::Is(Api::V2),
        _ if !is_plain(old) => Choice::Is(Api::V3),
        (["get" | "watch"], 1) => {
            // The root directory of v2 always exists, so its existence proves nothing.
            let is_key = call.bytes(0).iter().any(|byte| *byte != b'/');
            Choice::Ask(is_key.then(|| call.bytes(0).to_vec()))
        }
        // In v3, the second argument is the end of a range. v2 has no ranges.
        (["get" | "watch"], _) => Choice::Is(Api::V3),
        _ => Choice::Ask(None),
    }
}

/// The API that the contents of the two stores select, for a command line that is valid for both.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verdict {
    V2,
    V3,
    /// The keys are in v2, and only an earlier write to v3, such as a lock, decides for v3.
    V3SinceWritten,
}

/// Asks the cluster which API to use.
fn ask(request: &Result<Request, Stop>, key: Option<Vec<u8>>) -> Api {
    let Ok(Request::Run(_, call)) = request else { return Api::V3 };
    let mut verdict = Verdict::V3;
    let _ = crate::runtime::run(async {
        if let Some(client) = v3::session::silent_client(call).await {
            let client = client.with_time_limit(Some(TIME_MAX));
            let asked = tokio::time::timeout(TIME_MAX * 2, holder(&client, key));
            verdict = asked.await.unwrap_or(Verdict::V3);
        }
        Ok(())
    });

    let name = call.name();
    match verdict {
        Verdict::V2 => note(&format!(
            "using the v2 API, since v3 found nothing; set ETCDCTL_API=3 to query only v3 ({name})"
        )),
        Verdict::V3SinceWritten => hint(&format!(
            "v2 has keys, but `{name}` uses v3, because v3 has been written to, if only by a lock; \
             set ETCDCTL_API=2 for v2's output and exit codes, or ETCDCTL_API=3 to hide this hint"
        )),
        Verdict::V3 => {}
    }
    if verdict == Verdict::V2 { Api::V2 } else { Api::V3 }
}

/// Finds the API whose store has the key. If there is no key, or if both stores or neither have
/// it, the result is v3, unless nothing was ever written to v3 and v2 has keys.
async fn holder(client: &Client, key: Option<Vec<u8>>) -> Verdict {
    let request = RangeRequest {
        key: key.clone().unwrap_or_else(|| vec![0]).into(),
        count_only: true,
        ..RangeRequest::default()
    };
    let Ok(found) = client.range(request.clone()).await else { return Verdict::V3 };
    if found.count > 0 {
        return Verdict::V3;
    }

    let Ok(old) = client.v2() else { return Verdict::V3 };
    let keys = old.keys();
    let how = etch_client::v2::Get::default();
    if let Some(key) = &key
        && keys.get(key, how).await.is_ok()
    {
        return Verdict::V2;
    }
    let root = keys.get("/", how).await;
    let has_keys = root.is_ok_and(|root| root.node.nodes.is_some_and(|nodes| !nodes.is_empty()));
    if !has_keys {
        return Verdict::V3;
    }
    if found.header.is_some_and(|header| header.revision <= 1) {
        return Verdict::V2;
    }

    // The user may have expected v2 if the key is missing in both stores. A command without a key
    // gets the hint only while v3 has no keys.
    let everything = RangeRequest { range_end: vec![0].into(), ..request };
    let is_surprise = key.is_some() || client.range(everything).await.is_ok_and(|it| it.count == 0);
    if is_surprise { Verdict::V3SinceWritten } else { Verdict::V3 }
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
        choose(None, &args, &v3::PROGRAM.read(&args), &v2::PROGRAM.read(&args))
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
        for (line, key) in [
            ("get k", Some("k")),
            ("get /dir/k", Some("/dir/k")),
            ("watch /k", Some("/k")),
            ("get /", None),
            ("member list", None),
            ("member remove 1f", None),
            ("user list", None),
            ("auth enable", None),
        ] {
            let key = key.map(|key| key.as_bytes().to_vec());
            assert_eq!(chosen(line), Choice::Ask(key), "{line}");
        }
    }

    #[test]
    fn a_command_that_only_one_api_has_ignores_the_variable() {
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
            let (new, old) = (v3::PROGRAM.read(&args), v2::PROGRAM.read(&args));
            for variable in [None, Some(Api::V2), Some(Api::V3)] {
                let choice = choose(variable, &args, &new, &old);
                assert_eq!(choice, Choice::Is(expected), "{line} with {variable:?}");
            }
        }
    }

    #[test]
    fn the_help_of_each_api_names_the_commands_of_the_other() {
        for (program, other) in [(&v2::PROGRAM, &v3::PROGRAM), (&v3::PROGRAM, &v2::PROGRAM)] {
            let words: Vec<&str> = program.notes.split([' ', ',', '.', '\n']).collect();
            for name in other.commands.iter().map(|command| command.name) {
                assert!(
                    program.known_names(&[name.into()]) == 1 || words.contains(&name),
                    "{name}"
                );
            }
        }
    }

    #[test]
    fn an_explicit_api_version_needs_no_cluster_query() {
        let args = ["get", "/k"].map(OsString::from);
        let (new, old) = (v3::PROGRAM.read(&args), v2::PROGRAM.read(&args));
        assert_eq!(choose(Some(Api::V3), &args, &new, &old), Choice::Is(Api::V3));
        let args = ["set", "/k", "v"].map(OsString::from);
        let (new, old) = (v3::PROGRAM.read(&args), v2::PROGRAM.read(&args));
        assert_eq!(choose(Some(Api::V3), &args, &new, &old), Choice::Is(Api::V2));
    }
}
