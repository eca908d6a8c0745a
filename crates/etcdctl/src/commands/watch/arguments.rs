//! Finds out from arguments and environment variables which keys to watch and which command to run.

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt as _;

use cli::{Call, Stop};
use etch_client::etcdserverpb::WatchCreateRequest;
use etch_client::prefix_end;

use super::request;
use crate::shared::session::BAD_ARGUMENTS;

/// The values of `ETCDCTL_WATCH_KEY` and `ETCDCTL_WATCH_RANGE_END`. An empty value is the same as
/// none.
#[derive(Clone, Debug, Default)]
pub(super) struct Variables {
    pub(super) key: Vec<u8>,
    pub(super) end: Vec<u8>,
}

impl Variables {
    pub(super) fn of_environment() -> Result<Self, Stop> {
        let read = |name| std::env::var_os(name).unwrap_or_default().into_vec();
        let variables =
            Self { key: read("ETCDCTL_WATCH_KEY"), end: read("ETCDCTL_WATCH_RANGE_END") };
        if variables.key.is_empty() && !variables.end.is_empty() {
            let end = gojson::quote(&variables.end);
            let text = format!("ETCDCTL_WATCH_KEY is empty but got ETCDCTL_WATCH_RANGE_END={end}");
            return Err(Stop::error(BAD_ARGUMENTS, text));
        }
        Ok(variables)
    }
}

/// The request for the watch, and the command to run for each event.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Arguments {
    pub(super) request: WatchCreateRequest,
    /// The command and its arguments; empty if there is none.
    pub(super) command: Vec<OsString>,
}

impl Arguments {
    pub(super) fn new(call: &Call, variables: &Variables) -> Result<Self, Stop> {
        let Positionals { key, end, command } = Positionals::new(call, variables)?;
        let request =
            watch_request(call, key, end).map_err(|text| Stop::error(BAD_ARGUMENTS, text))?;
        Ok(Self { request, command })
    }
}

/// The arguments and variables, grouped by meaning.
pub(super) struct Positionals {
    pub(super) key: Vec<u8>,
    /// The end of the range of keys to watch; empty if there is none.
    pub(super) end: Vec<u8>,
    pub(super) command: Vec<OsString>,
}

impl Positionals {
    pub(super) fn new(call: &Call, variables: &Variables) -> Result<Self, Stop> {
        let fail = |text: &str| Err(Stop::error(BAD_ARGUMENTS, text));
        let (range, command) =
            call.arguments.split_at(call.separator.unwrap_or(call.arguments.len()));
        if call.separator.is_some() && command.is_empty() {
            return fail("bad number of arguments (found separator --, but no commands)");
        }
        if !range.is_empty() && !variables.key.is_empty() {
            return fail("bad number of arguments (found conflicting environment key)");
        }
        let (key, end) = match range {
            [] if variables.key.is_empty() => return fail("bad number of arguments"),
            [] => (variables.key.clone(), variables.end.clone()),
            [key] => (key.clone().into_vec(), Vec::new()),
            [key, end] => (key.clone().into_vec(), end.clone().into_vec()),
            _ => return fail("bad number of arguments"),
        };
        Ok(Self { key, end, command: command.to_vec() })
    }
}

/// Creates the request for these keys, with the options from the flags.
pub(super) fn watch_request(
    call: &Call,
    key: Vec<u8>,
    end: Vec<u8>,
) -> Result<WatchCreateRequest, &'static str> {
    let is_prefix = call.flags.is("prefix");
    if is_prefix && !end.is_empty() {
        return Err("`range_end` and `--prefix` are mutually exclusive");
    }
    if call.flags.is("initial") && call.flags.is_given("rev") {
        return Err("--initial cannot be combined with --rev");
    }
    let (key, end) = match (is_prefix, key.is_empty()) {
        (true, true) => (vec![0], vec![0]),
        (true, false) => (key.clone(), prefix_end(&key)),
        (false, _) => (key, end),
    };
    Ok(request(call, key, end))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(line: &str, key: &str) -> Result<Arguments, Stop> {
        let args: Vec<OsString> = line.split_whitespace().map(OsString::from).collect();
        let variables = Variables { key: key.into(), end: Vec::new() };
        Arguments::new(&super::super::COMMAND.parse(&args).unwrap(), &variables)
    }

    #[test]
    fn arguments_are_parsed_into_a_key_range_and_a_command_to_run() {
        for (line, variable, key, end, command) in [
            ("foo", "", "foo", "", ""),
            ("foo --prefix", "", "foo", "fop", ""),
            ("foo bar --rev 1 -- echo a", "", "foo", "bar", "echo a"),
            ("-- echo a", "foo", "foo", "", "echo a"),
        ] {
            let found = read(line, variable).unwrap();
            assert_eq!(
                (&*found.request.key, &*found.request.range_end),
                (key.as_bytes(), end.as_bytes())
            );
            let args: Vec<OsString> = command.split_whitespace().map(OsString::from).collect();
            assert_eq!(found.command, args, "{line}");
        }
    }

    #[test]
    fn argument_errors_match_go_etcdctl() {
        for (line, variable, expected) in [
            ("", "", "bad number of arguments"),
            ("foo", "bar", "bad number of arguments (found conflicting environment key)"),
            ("foo --", "", "bad number of arguments (found separator --, but no commands)"),
            ("foo bar --prefix", "", "`range_end` and `--prefix` are mutually exclusive"),
        ] {
            let refused = read(line, variable).unwrap_err();
            assert_eq!(refused, Stop::error(BAD_ARGUMENTS, expected), "{line}");
        }
    }
}
