//! The syntax and error messages of Go's package `flag`, for the server and the tools.
//!
//! `-name v`, `--name v` and `--name=v` are equivalent. A boolean flag takes a value only with `=`.
//! `--` or the first argument that is not a flag ends the flags.

use std::borrow::Cow;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;

/// Start of the error message for an unknown flag; its name follows.
pub const UNDEFINED: &str = "flag provided but not defined: -";

/// An argument that has the form of a flag.
#[derive(Debug)]
pub struct FlagArgument<'a> {
    argument: &'a OsStr,
    /// The name without its dashes.
    pub name: Cow<'a, str>,
    value: Option<&'a OsStr>,
}

impl<'a> FlagArgument<'a> {
    /// Removes the next flag from `rest`. Returns `None` where the flags end, and removes a `--`.
    pub fn take(rest: &mut &'a [impl AsRef<OsStr>]) -> Option<Self> {
        let flag = Self::parse(rest.first()?.as_ref())?;
        *rest = &rest[1..];
        (flag.argument != "--").then_some(flag)
    }

    /// Returns `None` if `argument` is `-` or does not begin with a dash.
    #[must_use]
    pub fn parse(argument: &'a OsStr) -> Option<Self> {
        let body = argument.as_bytes().strip_prefix(b"-").filter(|body| !body.is_empty())?;
        let mut parts = body.strip_prefix(b"-").unwrap_or(body).splitn(2, |byte| *byte == b'=');
        let name = String::from_utf8_lossy(parts.next()?);
        Some(Self { argument, name, value: parts.next().map(OsStr::from_bytes) })
    }

    /// Returns the flag's value, and removes it from `rest` if it is a separate argument.
    ///
    /// # Errors
    /// Go's message if the value is missing.
    pub fn take_value(
        &self,
        is_boolean: bool,
        rest: &mut &'a [impl AsRef<OsStr>],
    ) -> Result<&'a OsStr, String> {
        self.value
            .or(is_boolean.then_some(OsStr::new("true")))
            .or_else(|| rest.split_off_first().map(AsRef::as_ref))
            .ok_or_else(|| format!("flag needs an argument: -{}", self.name))
    }

    /// Returns the error message for a name that no flag has.
    #[must_use]
    pub fn unknown(&self) -> String {
        if self.name.is_empty() || self.name.starts_with('-') {
            return format!("bad flag syntax: {}", self.argument.display());
        }
        format!("{UNDEFINED}{}", self.name)
    }

    /// Returns the error message for a value that the flag rejects.
    #[must_use]
    pub fn invalid(&self, is_boolean: bool, value: &str, reason: &str) -> String {
        if is_boolean {
            format!("invalid boolean value {value:?} for -{}: {reason}", self.name)
        } else {
            format!("invalid value {value:?} for flag -{}: {reason}", self.name)
        }
    }
}
