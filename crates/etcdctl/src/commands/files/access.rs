//! `auth export`, `diff`, `apply` and `who`: the roles and users of v3 as a file.
//!
//! Uses:       only etcd's own calls, so it works with Go's members too.
//! Never:      reads or changes the password of an existing user.
//! Invariants: those of `plan`, even if a run is interrupted.
//! Source:     docs/guides/auth.md; docs/format/access-files.md.
//!
//! Reading order: `cluster`, `plan`, `preview`; then the commands.

mod apply;
mod cluster;
mod diff;
mod export;
mod plan;
mod preview;
mod who;

use std::path::Path;

use cli::{Call, Stop};
use keyfile::access::Access;

use super::source;

pub(crate) use apply::COMMAND as APPLY;
pub(crate) use diff::COMMAND as DIFF;
pub(crate) use export::COMMAND as EXPORT;
pub(crate) use who::COMMAND as WHO;

const USAGE: &str = "<file|->";

/// Reads the file in the only argument.
fn read_file(call: &Call) -> Result<Access, Stop> {
    super::expect_arguments(call, 1, "a file, or - for standard input")?;
    let path = Path::new(&call.arguments[0]);
    let parse = |bytes: Vec<u8>| Access::parse(&bytes, source::format_of(path));
    source::read_bytes(path).and_then(parse).map_err(|error| source::failed(path, &error))
}
