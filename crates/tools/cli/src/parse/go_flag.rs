//! Parses words like Go's package `flag` and the v2 commands of etcdctl 3.4. A flag has one dash or two, and its value
//! follows after `=` or as the next word. Flags of a command may be before, between and after its arguments.
//!
//! Invariants: an unknown word with a dash is an error before the first argument, but an argument after it, so that
//!             `set /k -1` stores `-1`.
//! Source:     api-v2.md 6.1; error texts of Go's package `flag`.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;

use super::{Mistake, Parsed, read};
use crate::call::Flags;
use crate::grammar::{Flag, HELP, Kind};

/// Start of the error message for an unknown flag; the name of the flag follows.
pub(crate) const UNDEFINED: &str = "flag provided but not defined: -";

/// Parses flags up to the first argument. That argument and all words after it are not parsed.
pub(crate) fn leading(flags: &'static [Flag], words: &[OsString]) -> Result<Parsed, String> {
    let mut parsed = Parsed::of(flags);
    let mut rest = words;
    while let Some((word, after)) = rest.split_first() {
        if word == "--" {
            rest = after;
            break;
        }
        let Some(spelled) = Spelled::of(word) else { break };
        let flag = spelled.flag(flags).ok_or_else(|| spelled.refusal())?;
        rest = take(flag, &spelled, after, &mut parsed.flags)?;
    }
    parsed.arguments = rest.to_vec();
    Ok(parsed)
}

/// Parses flags at any place before `--`.
pub(crate) fn anywhere(flags: &'static [Flag], words: &[OsString]) -> Result<Parsed, String> {
    let mut parsed = Parsed::of(flags);
    let mut rest = words;
    while let Some((word, after)) = rest.split_first() {
        if word == "--" {
            parsed.separator = Some(parsed.arguments.len());
            parsed.arguments.extend_from_slice(after);
            break;
        }
        let spelled = Spelled::of(word);
        rest = match spelled.as_ref().and_then(|spelled| Some((spelled, spelled.flag(flags)?))) {
            Some((spelled, flag)) => take(flag, spelled, after, &mut parsed.flags)?,
            None => {
                if let Some(spelled) = spelled.filter(|_| parsed.arguments.is_empty()) {
                    return Err(spelled.refusal());
                }
                parsed.arguments.push(word.clone());
                after
            }
        };
    }
    Ok(parsed)
}

/// A word with the form of a flag.
struct Spelled<'a> {
    word: &'a OsStr,
    name: &'a [u8],
    value: Option<&'a OsStr>,
}

impl<'a> Spelled<'a> {
    fn of(word: &'a OsStr) -> Option<Self> {
        let bytes = word.as_bytes();
        let name = bytes.strip_prefix(b"-").filter(|name| !name.is_empty())?;
        let name = name.strip_prefix(b"-").unwrap_or(name);
        let end = name.iter().position(|byte| *byte == b'=');
        let (name, value) = match end {
            Some(end) => (&name[..end], Some(OsStr::from_bytes(&name[end + 1..]))),
            None => (name, None),
        };
        Some(Self { word, name, value })
    }

    fn flag(&self, flags: &'static [Flag]) -> Option<&'static Flag> {
        let mut all = flags.iter().chain([&HELP]);
        all.find(|flag| flag.names.iter().any(|name| name.as_bytes() == self.name))
    }

    fn refusal(&self) -> String {
        if self.name.is_empty() || self.name.starts_with(b"-") {
            return format!("bad flag syntax: {}", self.word.to_string_lossy());
        }
        format!("{UNDEFINED}{}", String::from_utf8_lossy(self.name))
    }
}

/// Stores the value of a flag. Returns the words that come after the flag and its value.
fn take<'a>(
    flag: &'static Flag,
    spelled: &Spelled<'_>,
    after: &'a [OsString],
    flags: &mut Flags,
) -> Result<&'a [OsString], String> {
    let name = String::from_utf8_lossy(spelled.name);
    let (value, after) = match (spelled.value, flag.kind, after.split_first()) {
        (Some(value), _, _) => (value, after),
        (None, Kind::Switch, _) => (OsStr::new("true"), after),
        (None, _, Some((value, after))) => (value.as_os_str(), after),
        (None, _, None) => return Err(format!("flag needs an argument: -{name}")),
    };
    let value = read(flag.kind, value).map_err(|mistake| {
        let text = value.to_string_lossy();
        let why = match mistake {
            Mistake::Range => "value out of range",
            Mistake::Syntax => "parse error",
        };
        match flag.kind {
            Kind::Switch => format!("invalid boolean value {text:?} for -{name}: {why}"),
            _ => format!("invalid value {text:?} for flag -{name}: {why}"),
        }
    })?;
    flags.push(flag, value);
    Ok(after)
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

    fn words(text: &str) -> Vec<OsString> {
        text.split_whitespace().map(OsString::from).collect()
    }

    #[track_caller]
    fn arguments(text: &str, expected: &str) -> Parsed {
        let parsed = anywhere(FLAGS, &words(text)).unwrap();
        assert_eq!(parsed.arguments, words(expected), "{text}");
        parsed
    }

    #[test]
    fn flags_stand_anywhere() {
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
    fn flags_of_the_program_end_at_the_command() {
        let parsed = leading(FLAGS, &words("--ttl 1 -r set -r --ttl 2")).unwrap();
        assert_eq!((parsed.flags.number("ttl"), parsed.arguments), (1, words("set -r --ttl 2")));
    }

    #[test]
    fn mistakes_in_the_words_of_go() {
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
            assert_eq!(anywhere(FLAGS, &words(text)).unwrap_err(), expected, "{text}");
        }
    }
}
