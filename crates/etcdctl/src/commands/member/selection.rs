//! Finds the member that an argument names.

use cli::Stop;
use etch_client::etcdserverpb::Member;

use crate::shared::session::{BAD_ARGUMENTS, FAILED};

/// Returns the member with this name or hexadecimal ID, if there is one. Fails for an ambiguous
/// argument, and for an empty one, which an unset shell variable produces.
pub(super) fn select<'a>(members: &'a [Member], wanted: &str) -> Result<Option<&'a Member>, Stop> {
    if wanted.trim().is_empty() {
        return Err(Stop::error(BAD_ARGUMENTS, "member name is empty")
            .with_hint("name an unstarted member by its ID from `etcdctl member list`"));
    }
    let id = u64::from_str_radix(wanted, 16).ok();
    let found: Vec<_> =
        members.iter().filter(|it| it.name == wanted || Some(it.id) == id).collect();
    if found.len() > 1 {
        let text = format!("{} members have the name or ID {wanted:?}", found.len());
        return Err(Stop::error(FAILED, text).with_hint("use an ID from `etcdctl member list`"));
    }
    Ok(found.first().copied())
}
