//! `compaction`: removes old revisions.
//!
//! Source:     Go's etcdctl.

use cli::{Call, Command, ElapsedTime, Flag, Kind, Stop, print};
use etch_client::etcdserverpb::CompactionRequest;

use crate::shared::number::parse_signed;
use crate::shared::session::{self, BAD_ARGUMENTS, FAILED, Session, failed};

const FLAGS: &[Flag] = &[Flag::new(
    &["physical"],
    Kind::Switch,
    "wait until the old revisions are removed from the database",
)];

pub(crate) const COMMAND: Command = Command::new(
    "compaction",
    "<revision>",
    "remove the history of keys before a revision",
    FLAGS,
    run,
);

fn run(call: &Call) -> Result<(), Stop> {
    if call.arguments.len() != 1 {
        return Err(Stop::error(BAD_ARGUMENTS, "compaction command needs 1 argument"));
    }
    let revision = parse_signed(&call.arg(0), 10).map_err(|error| Stop::error(FAILED, error))?;
    let physical = call.flags.is("physical");
    session::run(call, async |session: Session| {
        let request = CompactionRequest { revision, physical };
        ElapsedTime::show("compacting")
            .during(session.client.compact(request).await)
            .map_err(failed)?;
        print(&format!("compacted revision {revision}\n"))
    })
}
