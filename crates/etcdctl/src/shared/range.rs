//! The keys to which a command applies: a single key, or all keys in a range.
//!
//! Source:     Go's etcdctl.

use cli::{Call, Flag, Kind, Stop};
use etch_client::prefix_end;

use super::session::BAD_ARGUMENTS;

pub(crate) const PREFIX: Flag =
    Flag::new(&["prefix"], Kind::Switch, "all keys with the prefix <key>");
pub(crate) const FROM_KEY: Flag =
    Flag::new(&["from-key"], Kind::Switch, "<key> and all greater keys, in byte order");

/// A range of keys, as in requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Range {
    pub(crate) key: Vec<u8>,
    /// The end of the range, which is not part of it. Empty for a single key; `\0` if the range has
    /// no end.
    pub(crate) end: Vec<u8>,
}

impl Range {
    /// Creates the range from the first two arguments, `--prefix` and `--from-key`.
    pub(crate) fn of(call: &Call) -> Result<Self, Stop> {
        let fail = |text: &str| Err(Stop::error(BAD_ARGUMENTS, text));
        let (is_prefix, is_from) = (call.flags.is("prefix"), call.flags.is("from-key"));
        if is_prefix && is_from {
            return fail("`--prefix` and `--from-key` cannot be set at the same time, choose one");
        }
        if call.arguments.len() > 1 && (is_prefix || is_from) {
            return fail(
                "too many arguments, only accept one argument when `--prefix` or `--from-key` is set",
            );
        }
        let key = call.bytes(0);
        Ok(match (is_prefix, is_from) {
            (true, _) => Self::with_prefix(key),
            (_, true) => Self { end: vec![0], ..Self::with_prefix(key) },
            _ => Self { key: key.to_vec(), end: call.bytes(1).to_vec() },
        })
    }

    /// Returns the range of all keys with a prefix.
    pub(crate) fn with_prefix(prefix: &[u8]) -> Self {
        // Keys cannot be empty, so the lowest possible key is a single zero byte.
        let key = if prefix.is_empty() { vec![0] } else { prefix.to_vec() };
        Self { key, end: prefix_end(prefix) }
    }
}
