//! Parses arguments like the v3 commands of etcdctl and like etcdutl: `--name VALUE`,
//! `--name=VALUE`, `-n VALUE`, `-nVALUE`, or several switches after one dash. Flags may be anywhere
//! before `--`.
//!
//! Invariants: a word that begins with a dash is never an argument, except `-` itself and words after `--`.
//! Source:     Go's etcdctl; error messages of the Go package `pflag`.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt as _;

use super::{Mistake, ParseError, ValueError, read};
use crate::call::{Call, Flags};
use crate::grammar::{Command, Flag, HELP, Kind};

/// Parses a whole command line into the flags of the program, the flags of the command, and
/// arguments.
pub(crate) fn parse(
    globals: &'static [Flag],
    path: &[&'static Command],
    args: &[OsString],
) -> Result<Call, ParseError> {
    let own = path.last().map_or(&[][..], |command| command.flags);
    let mut call = Call {
        globals: Flags::of(globals),
        flags: Flags::of(own),
        path: path.to_vec(),
        ..Call::default()
    };
    let has_go_flags = path.last().is_some_and(|command| command.has_go_flags);
    let mut rest = args;
    while let Some((arg, after)) = rest.split_first() {
        rest = after;
        let bytes = arg.as_bytes();
        if bytes == b"--" {
            call.separator = Some(call.arguments.len());
            call.arguments.extend_from_slice(after);
            break;
        }
        let go_long = || bytes.strip_prefix(b"-").filter(|name| has_go_flags && is_long(name));
        if let Some(long) = bytes.strip_prefix(b"--").or_else(go_long) {
            rest = take_long(&mut call, (globals, own), long, after)?;
        } else if bytes.len() > 1 && bytes[0] == b'-' {
            rest = take_short(&mut call, (globals, own), &bytes[1..], after)?;
        } else {
            call.arguments.push(arg.clone());
        }
    }
    Ok(call)
}

/// Whether a flag, without its dash and perhaps with `=VALUE`, has a name of more than one letter.
fn is_long(flag: &[u8]) -> bool {
    flag.get(1).is_some_and(|second| *second != b'=')
}

/// Returns how many words a flag and its value take. The command is not known yet, so a flag without `=` counts as one
/// with a value, unless one of the tables lists it as a switch.
pub(crate) fn width(mut tables: impl Iterator<Item = &'static [Flag]>, arg: &OsStr) -> usize {
    let bytes = arg.as_bytes();
    let name = match bytes.strip_prefix(b"--") {
        Some(long) => long,
        None if bytes.len() == 2 => &bytes[1..],
        None => return 1,
    };
    let is_switch =
        tables.any(|flags| find(flags, name).is_some_and(|flag| flag.kind == Kind::Switch));
    if name.contains(&b'=') || is_switch { 1 } else { 2 }
}

type Tables = (&'static [Flag], &'static [Flag]);

fn find(flags: &'static [Flag], name: &[u8]) -> Option<&'static Flag> {
    let named = |flag: &&Flag| flag.names.iter().any(|known| known.as_bytes() == name);
    flags.iter().chain([&HELP]).find(named)
}

/// Stores the value of a flag. If the command and the program have a flag of the same name, the value belongs to the
/// command's flag.
fn keep(
    call: &mut Call,
    (_, own): Tables,
    flag: &'static Flag,
    value: &OsStr,
) -> Result<(), ParseError> {
    let read = read(flag.kind, value)
        .map_err(|error| ParseError::bad_value(flag, refusal(flag, value, error)))?;
    let is_own = own.iter().chain([&HELP]).any(|known| known.names == flag.names);
    let flags = if is_own { &mut call.flags } else { &mut call.globals };
    flags.push(flag, read);
    Ok(())
}

fn take_long<'a>(
    call: &mut Call,
    tables: Tables,
    long: &[u8],
    after: &'a [OsString],
) -> Result<&'a [OsString], ParseError> {
    let (name, value) = match long.iter().position(|byte| *byte == b'=') {
        Some(end) => (&long[..end], Some(OsStr::from_bytes(&long[end + 1..]))),
        None => (long, None),
    };
    let text = String::from_utf8_lossy(name);
    if name.is_empty() || name[0] == b'-' {
        let text = format!("bad flag syntax: --{}", String::from_utf8_lossy(long));
        return Err(ParseError { mistake: Mistake::BadSyntax, text });
    }
    let flag = (name.len() > 1).then(|| find(tables.1, name).or_else(|| find(tables.0, name)));
    let flag = flag
        .flatten()
        .ok_or_else(|| ParseError::unknown(&text, format!("unknown flag: --{text}")))?;
    match (value, flag.kind, after.split_first()) {
        (Some(value), _, _) => keep(call, tables, flag, value).map(|()| after),
        (None, Kind::Switch, _) => keep(call, tables, flag, OsStr::new("true")).map(|()| after),
        (None, _, Some((value, after))) => keep(call, tables, flag, value).map(|()| after),
        (None, _, None) => {
            Err(ParseError::bad_value(flag, format!("flag needs an argument: --{text}")))
        }
    }
}

/// Parses the letters after a single dash: switches, of which the last one may instead be a flag with a value.
fn take_short<'a>(
    call: &mut Call,
    tables: Tables,
    letters: &[u8],
    after: &'a [OsString],
) -> Result<&'a [OsString], ParseError> {
    let text = String::from_utf8_lossy(letters);
    for (place, letter) in letters.iter().enumerate() {
        let name = std::slice::from_ref(letter);
        let flag = find(tables.1, name).or_else(|| find(tables.0, name));
        let letter = char::from(*letter);
        let flag = flag.ok_or_else(|| {
            ParseError::unknown(&text, format!("unknown shorthand flag: {letter:?} in -{text}"))
        })?;
        let behind = &letters[place + 1..];
        let value = behind.strip_prefix(b"=").or((flag.kind != Kind::Switch).then_some(behind));
        match (value, after.split_first()) {
            (None, _) => keep(call, tables, flag, OsStr::new("true"))?,
            (Some(value), _) if !behind.is_empty() => {
                return keep(call, tables, flag, OsStr::from_bytes(value)).map(|()| after);
            }
            (Some(_), Some((value, after))) => {
                return keep(call, tables, flag, value).map(|()| after);
            }
            (Some(_), None) => {
                let text = format!("flag needs an argument: {letter:?} in -{text}");
                return Err(ParseError::bad_value(flag, text));
            }
        }
    }
    Ok(after)
}

/// The error message of Go's package `pflag` for an invalid value.
fn refusal(flag: &Flag, value: &OsStr, error: ValueError) -> String {
    let value = value.to_string_lossy();
    let names: Vec<String> = {
        let mut names: Vec<String> = flag.spellings().collect();
        names.sort_by_key(String::len);
        names
    };
    let why = match (flag.kind, error) {
        (Kind::Switch, _) => format!("strconv.ParseBool: parsing {value:?}: invalid syntax"),
        (Kind::Time, _) if value.parse::<f64>().is_ok() => {
            format!("time: missing unit in duration {value:?}")
        }
        (Kind::Time, _) => format!("time: invalid duration {value:?}"),
        (_, ValueError::Syntax) => format!("strconv.ParseInt: parsing {value:?}: invalid syntax"),
        (_, ValueError::Range) => {
            format!("strconv.ParseInt: parsing {value:?}: value out of range")
        }
    };
    format!("invalid argument {value:?} for {:?} flag: {why}", names.join(", "))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::stop::Stop;

    const GLOBALS: &[Flag] = &[
        Flag::new(&["write-out", "w"], Kind::Text, "").or("simple"),
        Flag::new(&["hex"], Kind::Switch, ""),
        Flag::new(&["command-timeout"], Kind::Time, "").or("5s"),
    ];
    const FLAGS: &[Flag] = &[
        Flag::number(&["limit"], ""),
        Flag::new(&["interactive", "i"], Kind::Switch, ""),
        Flag::new(&["all", "a"], Kind::Switch, ""),
    ];
    fn nothing(_: &Call) -> Result<(), Stop> {
        Ok(())
    }
    static COMMAND: Command = Command::new("get", "", "", FLAGS, nothing);

    fn args(text: &str) -> Vec<OsString> {
        text.split_whitespace().map(OsString::from).collect()
    }

    #[track_caller]
    fn arguments(text: &str, expected: &str) -> Call {
        let call = parse(GLOBALS, &[&COMMAND], &args(text)).unwrap();
        assert_eq!(call.arguments, args(expected), "{text}");
        call
    }

    #[test]
    fn flags_may_appear_in_any_position() {
        for text in
            ["-w json k", "k -wjson", "k -w=json", "--write-out json k", "k --write-out=json"]
        {
            assert_eq!(arguments(text, "k").globals.string("write-out"), "json", "{text}");
        }
        assert_eq!(arguments("k --limit -5 l", "k l").flags.number("limit"), -5);
        let both = arguments("k -ai", "k").flags;
        assert!(both.is("interactive") && both.is("all"));
        assert!(!arguments("k --interactive=false", "k").flags.is("interactive"));
        assert_eq!(arguments("k - --hex -- -v --hex", "k - -v --hex").separator, Some(2));
    }

    #[test]
    fn go_style_commands_accept_long_flags_with_one_dash() {
        static GO: Command = COMMAND.with_go_flags();
        let call = parse(GLOBALS, &[&GO], &args("-limit 3 k -all=false -hex -w=json")).unwrap();
        assert_eq!((call.flags.number("limit"), call.flags.is("all")), (3, false));
        assert!(call.globals.is("hex") && call.globals.string("write-out") == "json");
        assert_eq!(call.arguments, args("k"));
    }

    #[test]
    fn omitted_flags_have_their_default_values() {
        let call = arguments("k", "k");
        assert_eq!(call.globals.string("write-out"), "simple");
        assert_eq!(call.globals.time("command-timeout"), Some(Duration::from_secs(5)));
        assert_eq!((call.flags.number("limit"), call.globals.is("hex")), (0, false));
        assert!(!call.globals.is_given("write-out"));
    }

    #[test]
    fn parse_errors_match_go() {
        for (text, expected) in [
            ("--nosuch", "unknown flag: --nosuch"),
            ("-v", "unknown shorthand flag: 'v' in -v"),
            ("-ix", "unknown shorthand flag: 'x' in -ix"),
            ("--=x", "bad flag syntax: --=x"),
            ("--limit", "flag needs an argument: --limit"),
            ("-w", "flag needs an argument: 'w' in -w"),
            ("--limit x", {
                r#"invalid argument "x" for "--limit" flag: strconv.ParseInt: parsing "x": invalid syntax"#
            }),
            ("-i=x", {
                r#"invalid argument "x" for "-i, --interactive" flag: strconv.ParseBool: parsing "x": invalid syntax"#
            }),
            ("--command-timeout 5", {
                r#"invalid argument "5" for "--command-timeout" flag: time: missing unit in duration "5""#
            }),
        ] {
            assert_eq!(
                parse(GLOBALS, &[&COMMAND], &args(text)).unwrap_err().text,
                expected,
                "{text}"
            );
        }
    }
}
