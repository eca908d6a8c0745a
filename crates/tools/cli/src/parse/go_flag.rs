//! Parses arguments like the v2 commands of etcdctl 3.4: in Go's flag syntax, but a command's flags
//! may come before, between and after its arguments.
//!
//! Invariants: an unknown word with a dash is an error before the first argument, but an argument after it, so that
//!             `set /k -1` stores `-1`.
//! Source:     error messages of Go's package `flag`.

use std::ffi::OsString;

use goflag::FlagArgument;

use super::{ParseError, Parsed, ValueError, read};
use crate::call::Flags;
use crate::grammar::{Flag, HELP, Kind};

/// Parses flags up to the first argument. That argument and all words after it are not parsed.
pub(crate) fn leading(flags: &'static [Flag], args: &[OsString]) -> Result<Parsed, ParseError> {
    let mut parsed = Parsed::of(flags);
    let mut rest = args;
    while let Some(argument) = FlagArgument::take(&mut rest) {
        let flag = find(flags, &argument).ok_or_else(|| unknown(&argument))?;
        store(flag, &argument, &mut rest, &mut parsed.flags)?;
    }
    parsed.arguments = rest.to_vec();
    Ok(parsed)
}

/// Parses flags anywhere before `--`.
pub(crate) fn anywhere(flags: &'static [Flag], args: &[OsString]) -> Result<Parsed, ParseError> {
    let mut parsed = Parsed::of(flags);
    let mut rest = args;
    while let Some(arg) = rest.split_off_first() {
        if arg == "--" {
            parsed.separator = Some(parsed.arguments.len());
            parsed.arguments.extend_from_slice(rest);
            break;
        }
        match FlagArgument::parse(arg).map(|argument| (find(flags, &argument), argument)) {
            Some((Some(flag), argument)) => store(flag, &argument, &mut rest, &mut parsed.flags)?,
            Some((None, argument)) if parsed.arguments.is_empty() => {
                return Err(unknown(&argument));
            }
            _ => parsed.arguments.push(arg.clone()),
        }
    }
    Ok(parsed)
}

fn unknown(argument: &FlagArgument<'_>) -> ParseError {
    ParseError::unknown(&argument.name, argument.unknown())
}

fn find(flags: &'static [Flag], argument: &FlagArgument<'_>) -> Option<&'static Flag> {
    flags.iter().chain([&HELP]).find(|flag| flag.names.contains(&&*argument.name))
}

/// Stores the value of a flag, and removes it from `rest` if it is a separate argument.
fn store<'a>(
    flag: &'static Flag,
    argument: &FlagArgument<'a>,
    rest: &mut &'a [OsString],
    flags: &mut Flags,
) -> Result<(), ParseError> {
    let is_boolean = matches!(flag.kind, Kind::Switch);
    let value =
        argument.take_value(is_boolean, rest).map_err(|text| ParseError::bad_value(flag, text))?;
    let value = read(flag.kind, value).map_err(|error| {
        let reason = match error {
            ValueError::Range => "value out of range",
            ValueError::Syntax => "parse error",
        };
        ParseError::bad_value(flag, argument.invalid(is_boolean, &value.to_string_lossy(), reason))
    })?;
    flags.push(flag, value);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    const FLAGS: &[Flag] = &[
        Flag::number(&["ttl"], ""),
        Flag::new(&["recursive", "r"], Kind::Switch, ""),
        Flag::new(&["with-value"], Kind::Text, ""),
        Flag::new(&["roles"], Kind::Texts, ""),
        Flag::new(&["timeout"], Kind::Time, ""),
    ];

    fn args(text: &str) -> Vec<OsString> {
        text.split_whitespace().map(OsString::from).collect()
    }

    #[track_caller]
    fn arguments(text: &str, expected: &str) -> Parsed {
        let parsed = anywhere(FLAGS, &args(text)).unwrap();
        assert_eq!(parsed.arguments, args(expected), "{text}");
        parsed
    }

    #[test]
    fn flags_may_appear_in_any_position() {
        assert_eq!(arguments("/k v --ttl 5", "/k v").flags.number("ttl"), 5);
        assert_eq!(arguments("-ttl=5 /k v", "/k v").flags.number("ttl"), 5);
        assert!(arguments("-r /k --ttl 5 v", "/k v").flags.is("recursive"));
        assert!(!arguments("--recursive=false /k", "/k").flags.is("recursive"));
        assert_eq!(arguments("--roles a /k --roles b", "/k").flags.texts("roles"), ["a", "b"]);
        assert_eq!(arguments("/k --with-value -- x", "/k x").flags.bytes("with-value"), b"--");
        assert!(arguments("/k -h", "/k").flags.is("help"));
    }

    #[test]
    fn values_may_begin_with_a_dash() {
        arguments("/k -1", "/k -1");
        arguments("-- /k -1", "/k -1");
        arguments("/k --bogus", "/k --bogus");
        arguments("/k -", "/k -");
        assert_eq!(arguments("/k -r -- --ttl 5", "/k --ttl 5").separator, Some(1));
        assert_eq!(arguments("/k v --ttl -5", "/k v").flags.number("ttl"), -5);
    }

    #[test]
    fn global_flags_are_parsed_only_before_the_command_name() {
        let parsed = leading(FLAGS, &args("--ttl 1 -r set -r --ttl 2")).unwrap();
        assert_eq!((parsed.flags.number("ttl"), parsed.arguments), (1, args("set -r --ttl 2")));
    }

    #[test]
    fn parse_errors_match_go() {
        for (text, expected) in [
            ("-1 /k", "flag provided but not defined: -1"),
            ("--bogus=3", "flag provided but not defined: -bogus"),
            ("---x", "bad flag syntax: ---x"),
            ("-=x", "bad flag syntax: -=x"),
            ("--ttl", "flag needs an argument: -ttl"),
            ("--ttl x", r#"invalid value "x" for flag -ttl: parse error"#),
            ("--ttl 99999999999999999999", {
                r#"invalid value "99999999999999999999" for flag -ttl: value out of range"#
            }),
            ("-r=maybe", r#"invalid boolean value "maybe" for -r: parse error"#),
            ("--timeout 5", r#"invalid value "5" for flag -timeout: parse error"#),
        ] {
            assert_eq!(anywhere(FLAGS, &args(text)).unwrap_err().text, expected, "{text}");
        }
    }
}
