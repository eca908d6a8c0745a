//! Parses the server's command line.

use goflag::{FlagArgument, parse_bool};

use crate::flags::{Flag, Kind, find};

/// The parsed command line; the values are not interpreted yet.
#[derive(Debug)]
pub(crate) struct CommandLine {
    /// The flags, in the order in which they were given.
    pub(crate) flags: Vec<(&'static Flag, String)>,
    /// The arguments after the flags.
    pub(crate) operands: Vec<String>,
}

/// Why parsing stopped.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Stop {
    /// `-h` or `--help` was given.
    Help,
    /// The command line is invalid: Go's message, and the name of the flag.
    LineError(String, String),
}

/// Parses the arguments of a program, without the program's name.
pub(crate) fn parse(arguments: &[String]) -> Result<CommandLine, Stop> {
    let mut flags = Vec::new();
    let mut rest = arguments;
    // etcd checks the log's level and format after parsing, so a later value replaces a wrong one.
    let mut deferred: Vec<(Kind, Stop)> = Vec::new();
    while let Some(argument) = FlagArgument::take(&mut rest) {
        let invalid = |text| Stop::LineError(text, argument.name.to_string());
        let flag = find(&argument.name).ok_or_else(|| match &*argument.name {
            "h" | "help" => Stop::Help,
            _ => invalid(argument.unknown()),
        })?;
        let value = argument.take_value(flag.is_switch(), &mut rest).map_err(invalid)?;
        let value = value.to_string_lossy().into_owned();
        deferred.retain(|(kind, _)| *kind != flag.kind);
        if let Err(reason) = flag.check(&value) {
            let is_bad_boolean = flag.is_switch() && parse_bool(&value).is_none();
            let error = invalid(argument.invalid(is_bad_boolean, &value, &reason));
            if !matches!(flag.kind, Kind::Level | Kind::Format) {
                return Err(error);
            }
            deferred.push((flag.kind, error));
        }
        flags.push((flag, value));
    }
    match deferred.pop() {
        Some((_, error)) => Err(error),
        None => Ok(CommandLine { flags, operands: rest.to_vec() }),
    }
}

/// Returns arguments as they may be logged: without passwords.
pub fn loggable(arguments: impl Iterator<Item = String>) -> Vec<String> {
    let named = |name: &str| find(name.strip_prefix('-')?.trim_start_matches('-'));
    let mut before: Option<&Flag> = None;
    let hide = |argument: String| {
        let joined =
            argument.split_once('=').and_then(|(name, value)| Some((name, named(name)?, value)));
        match (
            std::mem::replace(&mut before, named(&argument).filter(|it| !it.is_switch())),
            joined,
        ) {
            (Some(flag), _) => flag.loggable(&argument),
            (None, Some((name, flag, value))) => format!("{name}={}", flag.loggable(value)),
            (None, None) => argument,
        }
    };
    arguments.map(hide).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn split(line: &str) -> Vec<String> {
        line.split(' ').filter(|argument| !argument.is_empty()).map(str::to_owned).collect()
    }

    #[test]
    fn flags_parse_with_one_or_two_dashes_and_optional_equals_sign() {
        let line = parse(&split("-name a --data-dir=d=e --pre-vote --max-wals 0x7 -pre-vote=f"));
        let line = line.unwrap();
        let flags: Vec<(&str, &str)> =
            line.flags.iter().map(|(flag, value)| (flag.name, value.as_str())).collect();
        let expected = [
            ("name", "a"),
            ("data-dir", "d=e"),
            ("pre-vote", "true"),
            ("max-wals", "0x7"),
            ("pre-vote", "f"),
        ];
        assert_eq!(flags, expected);
        assert!(line.operands.is_empty());
    }

    #[test]
    fn passwords_are_not_logged() {
        let line = "--pre-vote --discovery-user=a:b -discovery-password c=d --name e";
        let expected = "--pre-vote --discovery-user=... -discovery-password ... --name e";
        assert_eq!(loggable(split(line).into_iter()), split(expected));
    }

    #[test]
    fn flag_parsing_stops_at_the_first_positional_argument() {
        for (line, left) in [
            ("--pre-vote false --name a", "false --name a"),
            ("-- --name", "--name"),
            ("- -x", "- -x"),
            ("gateway start", "gateway start"),
        ] {
            assert_eq!(parse(&split(line)).unwrap().operands, split(left), "{line}");
        }
    }

    #[test]
    fn syntax_errors_have_gos_messages() {
        let cases = [
            ("--nope", "flag provided but not defined: -nope"),
            ("---name", "bad flag syntax: ---name"),
            ("--=x", "bad flag syntax: --=x"),
            ("--name", "flag needs an argument: -name"),
            ("--pre-vote=xx", "invalid boolean value \"xx\" for -pre-vote: parse error"),
            (
                "--heartbeat-interval abc",
                "invalid value \"abc\" for flag -heartbeat-interval: parse error",
            ),
            (
                "--initial-cluster-state=foo",
                "invalid value \"foo\" for flag -initial-cluster-state: invalid value",
            ),
        ];
        for (line, text) in cases {
            let stop = parse(&split(line)).unwrap_err();
            assert!(
                matches!(&stop, Stop::LineError(found, _) if found == text),
                "{line}: {stop:?}"
            );
        }
        assert_eq!(parse(&split("--name a -h --nope")).unwrap_err(), Stop::Help);
    }
}
