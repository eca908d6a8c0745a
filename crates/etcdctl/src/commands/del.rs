//! `del`: deletes keys.
//!
//! Source:     Go's etcdctl.

use cli::{Call, Command, Flag, Kind, Stop, note};
use etch_client::etcdserverpb::DeleteRangeRequest;

use crate::shared::range::{self, Range};
use crate::shared::session::{self, BAD_ARGUMENTS, Session, failed};

const FLAGS: &[Flag] = &[
    range::PREFIX,
    range::FROM_KEY,
    Flag::new(&["prev-kv"], Kind::Switch, "print the pairs that were deleted"),
    Flag::new(
        &["range"],
        Kind::Switch,
        "confirm that a range is intended; without this, del prints a warning",
    ),
];

pub(crate) const COMMAND: Command =
    Command::new("del", "<key> [range_end]", "delete a key, or the keys of a range", FLAGS, run);

fn run(call: &Call) -> Result<(), Stop> {
    let request = request(call)?;
    session::run(call, async |session: Session| {
        let response = session.client.delete_range(request).await.map_err(failed)?;
        session.show(&response)
    })
}

/// Creates the request from the flags and arguments.
pub(super) fn request(call: &Call) -> Result<DeleteRangeRequest, Stop> {
    if !matches!(call.arguments.len(), 1 | 2) {
        let text = "del command needs one argument as key and an optional argument as range_end";
        return Err(Stop::error(BAD_ARGUMENTS, text));
    }
    let Range { key, end } = Range::of(call)?;
    if call.arguments.len() == 2 && !call.flags.is("range") {
        note(
            "In etcd v3.6, the operation will be suspended for a few seconds to provide the user time to verify range.",
        );
    }
    let prev_kv = call.flags.is("prev-kv");
    Ok(DeleteRangeRequest { key: key.into(), range_end: end.into(), prev_kv })
}
