//! Parses the arguments and flags that the `cert` commands share.

use std::ffi::OsStr;

use anyhow::{Context as _, Result, ensure};
use cli::{Call, Flag, Kind};
use goflag::duration::parse_with_days;

use crate::pki::{Address, STATE_FILE};

pub(super) const VALID: Flag =
    Flag::new(&["valid"], Kind::Text, "lifetime of the certificates, such as 24h or 90d")
        .or("365d");

/// A hundred years. Certificates have no dates after the year 9999.
const DAYS_MAX: i64 = 36_500;
/// X.509 allows no longer common name.
const NAME_BYTES_MAX: usize = 64;

/// Returns the directory, which is the first argument, and the other arguments. There must be at
/// least `least` of those.
pub(super) fn split(call: &Call, least: usize) -> Result<(&str, Vec<&str>)> {
    let arguments = call.arguments.iter().map(|argument| text(argument));
    let mut arguments = arguments.collect::<Result<Vec<_>>>()?;

    let is_complete = arguments.len() > least && !arguments[0].is_empty();
    ensure!(is_complete, "missing argument; {}", call.usage("etcdutl"));
    Ok((arguments.remove(0), arguments))
}

/// Returns a duration flag in seconds.
pub(super) fn seconds(call: &Call, flag: &str) -> Result<i64> {
    let value = call.flags.string(flag);
    let seconds =
        parse_with_days(&value).and_then(|duration| i64::try_from(duration.as_secs()).ok());
    seconds.filter(|seconds| (1..=DAYS_MAX * 86_400).contains(seconds)).with_context(|| {
        format!("invalid --{flag} {value:?}: expected a duration such as 24h or 90d, from 1s to {DAYS_MAX}d")
    })
}

pub(super) fn install_dir(call: &Call) -> Result<Option<String>> {
    if !call.flags.is_given("install-dir") {
        return Ok(None);
    }

    let path = text(call.flags.text("install-dir").unwrap_or_default())?;
    ensure!(path.starts_with('/'), "invalid --install-dir {path:?}: expected an absolute path");
    Ok(Some(path.trim_end_matches('/').to_owned()))
}

/// Checks a name that becomes both a user's name and a directory's.
pub(super) fn client(name: &str) -> Result<&str> {
    let is_valid = (1..=NAME_BYTES_MAX).contains(&name.len())
        && !name.contains('/')
        && !name.starts_with(['.', '-'])
        && name.trim() == name
        && !name.eq_ignore_ascii_case(STATE_FILE);
    ensure!(
        is_valid,
        "invalid name {name:?}: expected 1 to {NAME_BYTES_MAX} bytes without a slash, not beginning with \
         a dot or hyphen, without spaces around it, and other than {STATE_FILE}"
    );
    Ok(name)
}

/// Parses `NAME=ADDRESS`.
pub(super) fn member(argument: &str) -> Result<(&str, Address)> {
    let invalid = || format!("invalid member {argument:?}");
    let parts = argument.split_once('=');
    let (name, address) =
        parts.context("expected NAME=HOST, such as m1=10.0.0.1").with_context(invalid)?;

    // The name also becomes a part of `initial-cluster`, where commas separate the members.
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    ensure!(
        name.bytes().all(is_plain),
        "{}: a name has only letters, digits, '.', '_' and '-'",
        invalid()
    );
    Ok((client(name)?, address.parse().with_context(invalid)?))
}

/// Arguments end up in YAML and in scripts, which hold only text.
fn text(argument: &OsStr) -> Result<&str> {
    let text = argument.to_str().filter(|text| !text.contains(char::is_control));
    let shown = || cli::escape(argument.as_encoded_bytes());
    text.with_context(|| {
        format!("invalid argument \"{}\": expected UTF-8 without control characters", shown())
    })
}
