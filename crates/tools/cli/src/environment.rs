//! Reads environment variables that set flags of the program. `ETCDCTL_WRITE_OUT` sets `--write-out`, for example.
//!
//! Source:     Go's etcdctl.

use std::ffi::OsString;

use crate::call::Call;
use crate::grammar::Flag;
use crate::parse;

/// Environment variables that have the program's prefix but did not set a flag.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Leftovers {
    /// Variables that were ignored because their flag was given on the command line.
    pub shadowed: Vec<String>,
    /// Variables whose values are not valid for their flag, as `NAME=value`.
    pub refused: Vec<String>,
    /// Variables for which there is no flag, as `NAME=value`, or `NAME=***` if the value may be a secret.
    pub unknown: Vec<String>,
}

impl Call {
    /// Sets each flag of the program that is not on the command line from its variable. The name of the variable is
    /// `prefix` and the first name of the flag in capitals. Empty variables are ignored.
    pub fn read_environment(
        &mut self,
        prefix: &str,
        environment: impl IntoIterator<Item = (OsString, OsString)>,
    ) -> Leftovers {
        let mut leftovers = Leftovers::default();
        for (name, value) in environment {
            let name = name.to_string_lossy().into_owned();
            let Some(rest) = name.strip_prefix(prefix) else { continue };
            let is_named = |flag: &&Flag| flag.names[0].to_uppercase().replace('-', "_") == rest;
            let Some(flag) = self.globals.table().iter().find(is_named) else {
                let value = value.to_string_lossy();
                let shown = if is_harmless(&name, &value) { &value } else { "***" };
                leftovers.unknown.push(format!("{name}={shown}"));
                continue;
            };
            if value.is_empty() {
                continue;
            }
            if self.globals.is_given(flag.names[0]) {
                leftovers.shadowed.push(name);
                continue;
            }
            match parse::read(flag.kind, &value) {
                Ok(read) => self.globals.push(flag, read),
                Err(_) => leftovers.refused.push(format!("{name}={}", value.to_string_lossy())),
            }
        }
        leftovers.shadowed.sort_unstable();
        leftovers.refused.sort_unstable();
        leftovers.unknown.sort_unstable();
        leftovers
    }
}

/// Whether the value of an unknown variable may be printed. No list could hold every misspelling of
/// `PASSWORD`, so this lists what is harmless.
fn is_harmless(name: &str, value: &str) -> bool {
    const SUFFIXES: &str = "API BYTES CA CERT DIR ENDPOINT ENDPOINTS FILE FORMAT HOST OUT OUTPUT \
                            PATH PORT TIME TIMEOUT VER VERSION";
    let is_setting = SUFFIXES.split(' ').any(|suffix| name.ends_with(suffix))
        && !["PASS", "PWD", "SECRET", "TOKEN"].iter().any(|arg| name.contains(arg));
    // A URL may contain a password, and PEM text a key.
    matches!(value, "" | "0" | "1" | "true" | "false")
        || (is_setting && !value.contains(['@', '\n']))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::grammar::Kind;
    use crate::parse::posix;

    const FLAGS: &[Flag] = &[
        Flag::new(&["write-out", "w"], Kind::Text, ""),
        Flag::new(&["hex"], Kind::Switch, ""),
        Flag::new(&["user"], Kind::Text, ""),
    ];

    fn read(args: &[&str], variables: &[(&str, &str)]) -> (Call, Leftovers) {
        let args: Vec<OsString> = args.iter().map(Into::into).collect();
        let mut call = posix::parse(FLAGS, &[], &args).unwrap();
        let variables = variables.iter().map(|(name, value)| (name.into(), value.into()));
        let leftovers = call.read_environment("ETCDCTL_", variables);
        (call, leftovers)
    }

    #[test]
    fn environment_variables_set_flags() {
        let variables = [
            ("ETCDCTL_WRITE_OUT", "json"),
            ("ETCDCTL_HEX", "true"),
            ("ETCDCTL_USER", ""),
            ("X", "1"),
        ];
        let (call, leftovers) = read(&[], &variables);
        assert_eq!(
            (call.globals.string("write-out").as_str(), call.globals.is("hex")),
            ("json", true)
        );
        assert_eq!(leftovers, Leftovers::default());
        assert!(!call.globals.is_given("user"));
    }

    #[test]
    fn shadowed_unknown_and_invalid_variables_are_reported() {
        let variables =
            [("ETCDCTL_WRITE_OUT", "json"), ("ETCDCTL_BOGUS", "1"), ("ETCDCTL_HEX", "maybe")];
        let (call, leftovers) = read(&["-w", "table"], &variables);
        assert_eq!(call.globals.string("write-out"), "table");
        assert_eq!(leftovers.shadowed, ["ETCDCTL_WRITE_OUT"]);
        assert_eq!(leftovers.unknown, ["ETCDCTL_BOGUS=1"]);
        assert_eq!(leftovers.refused, ["ETCDCTL_HEX=maybe"]);
        assert!(!call.globals.is("hex"));
    }
}
