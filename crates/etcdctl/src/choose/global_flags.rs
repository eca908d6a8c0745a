//! Lets a command of one API use the global flags of the other, and v3's commands the variables of
//! v2, so that a shell needs to be set up only once.
//!
//! Invariants: a command's own flags and variables win over those of the other API.
//! Source:     decision 0042.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt as _;

use cli::{Call, Flag, Kind};

use super::Api;
use crate::{classic, commands};

/// The v2 name and the v3 name of each global flag that the APIs name differently. For a v3 name,
/// the first row counts.
pub(crate) const RENAMED: &[(&str, &str)] = &[
    ("endpoints", "endpoints"),
    ("endpoint", "endpoints"),
    ("peers", "endpoints"),
    ("ca-file", "cacert"),
    ("cert-file", "cert"),
    ("key-file", "key"),
    ("username", "user"),
    ("output", "write-out"),
    ("timeout", "dial-timeout"),
    ("total-timeout", "command-timeout"),
];

/// The v2 and the v3 names of the flags whose v2 variables apply to v3's commands too.
const INHERITED: [(&str, &str); 6] = [
    ("endpoint", "endpoints"),
    ("peers", "endpoints"),
    ("ca-file", "cacert"),
    ("cert-file", "cert"),
    ("key-file", "key"),
    ("username", "user"),
];

/// A global flag of either API on the command line.
struct Given<'a> {
    /// Its first name in the table.
    name: &'static str,
    /// `None` for a switch without `=`.
    value: Option<&'a OsStr>,
}

/// Returns the arguments after the global flags at the beginning.
pub(crate) fn skip(args: &[OsString]) -> &[OsString] {
    split(args).1
}

/// Rewrites the global flags at the beginning with the names of `api`. A flag that has no
/// equivalent is kept, so that the parser refuses it.
pub(crate) fn translate(args: &[OsString], api: Api) -> Vec<OsString> {
    let (flags, rest) = split(args);
    let value_of = |name| flags.iter().rfind(|flag| flag.name == name).and_then(|flag| flag.value);

    // With v3's `--user NAME`, the password may be in v3's variable too.
    let lacks_password = value_of("user").is_some_and(|user| !user.as_bytes().contains(&b':'));
    let stored = variable("password").filter(|_| lacks_password);
    let password = value_of("password").or(stored.as_deref());

    let mut translated = Vec::new();
    for &Given { name, value } in &flags {
        let name = match (api, name) {
            // v3's commands never ask for other endpoints than the given ones.
            (Api::V3, "no-sync") => continue,
            (Api::V3, _) => RENAMED.iter().find(|(old, _)| *old == name).map_or(name, |row| row.1),
            // v2 takes the password as a part of the user.
            (Api::V2, "password") if flags.iter().any(|flag| flag.name == "user") => continue,
            (Api::V2, _) => RENAMED.iter().find(|(_, new)| *new == name).map_or(name, |row| row.0),
        };
        let mut arg = OsString::from(format!("--{name}"));
        if let Some(value) = value {
            arg.extend([OsStr::new("="), value]);
        }
        if let Some(password) = password.filter(|_| name == "username") {
            arg.extend([OsStr::new(":"), password]);
        }
        translated.push(arg);
    }
    translated.extend_from_slice(rest);
    translated
}

/// Splits the command line after the global flags at its beginning.
fn split(args: &[OsString]) -> (Vec<Given<'_>>, &[OsString]) {
    let mut flags = Vec::new();
    let mut rest = args;
    while let Some((given, after)) = take(rest) {
        flags.push(given);
        rest = after;
    }
    (flags, rest)
}

/// Takes a global flag and its value from the beginning of the arguments.
fn take(args: &[OsString]) -> Option<(Given<'_>, &[OsString])> {
    let (arg, rest) = args.split_first()?;
    let arg = arg.as_bytes();
    let arg = arg.strip_prefix(b"--").or_else(|| arg.strip_prefix(b"-"))?;
    let mut parts = arg.splitn(2, |byte| *byte == b'=');
    let (name, value) = (parts.next()?, parts.next().map(OsStr::from_bytes));

    let is_named = |flag: &&Flag| flag.names.iter().any(|known| known.as_bytes() == name);
    let flag = commands::PROGRAM.globals.iter().chain(classic::PROGRAM.globals).find(is_named)?;
    let name = flag.names[0];
    if value.is_some() || flag.kind == Kind::Switch {
        return Some((Given { name, value }, rest));
    }
    let (value, rest) = rest.split_first()?;
    Some((Given { name, value: Some(value) }, rest))
}

/// Fills the unset flags of a v3 command from v2's variables. `ETCDCTL_API=3` leaves only those for
/// the endpoints, without which the command would act on another cluster.
pub(crate) fn apply_v2_variables(call: &mut Call, selected: Option<Api>) {
    for (old, new) in INHERITED {
        let is_set = call.globals.is_given(new) || variable(new).is_some();
        let applies = new == "endpoints" || selected != Some(Api::V3);
        if let Some(value) = variable(old).filter(|_| applies && !is_set) {
            call.globals.set_text(new, value);
        }
    }
}

fn variable_name(flag: &str) -> String {
    format!("ETCDCTL_{}", flag.to_uppercase().replace('-', "_"))
}

/// Returns the variable that stands for a global flag, unless it is empty.
pub(crate) fn variable(flag: &str) -> Option<OsString> {
    std::env::var_os(variable_name(flag)).filter(|value| !value.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_flags_before_the_command_are_renamed() {
        for (api, line, expected) in [
            (Api::V3, "-C a --no-sync -u=b:c du -u", "--endpoints=a --user=b:c du -u"),
            (Api::V3, "-o json -debug --cacert a du", "--write-out=json --debug --cacert=a du"),
            (Api::V2, "--password b --user a ls", "--username=a:b ls"),
            (Api::V2, "-w json --endpoints a ls", "--output=json --endpoints=a ls"),
            (Api::V2, "--password b --hex ls", "--password=b --hex ls"),
            (Api::V2, "--bogus --user a ls", "--bogus --user a ls"),
            (Api::V2, "--user", "--user"),
        ] {
            let args: Vec<OsString> = line.split(' ').map(OsString::from).collect();
            assert_eq!(translate(&args, api).join(OsStr::new(" ")), expected, "{line}");
        }
    }
}
