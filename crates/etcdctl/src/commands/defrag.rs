//! `defrag`: rewrites the databases of running members without their unused space, or that of a stopped member.
//!
//! Source:     Go's etcdctl.

use std::path::Path;

use cli::{Call, Command, ElapsedTime, Flag, Kind, Stop, note, print};
use etch_client::etcdserverpb::DefragmentRequest;

use super::endpoint::{CLUSTER, targets};
use crate::shared::advice;
use crate::shared::session::{self, FAILED, Session};

pub(crate) const COMMAND: Command = Command::new(
    "defrag",
    "",
    "shrink databases by removing their unused space",
    &[CLUSTER, Flag::new(&["data-dir"], Kind::Path, "data directory of a stopped member")],
    run,
)
.with_details("A member may block requests while this runs, so defragment one member at a time.");

fn run(call: &Call) -> Result<(), Stop> {
    if let Some(data_dir) = call.flags.text("data-dir") {
        offline::check_argument_count(call)?;
        return offline::defragment(Path::new(data_dir));
    }
    session::run(call, async |session: Session| {
        let mut failures = Vec::new();
        for (endpoint, client) in targets(&session).await? {
            let done = match client {
                Ok(client) => ElapsedTime::show("defragmenting")
                    .during(client.defragment(DefragmentRequest {}).await),
                Err(error) => Err(error),
            };
            match done {
                Ok(_) => print(&format!("Finished defragmenting etcd member[{endpoint}]\n"))?,
                Err(error) => {
                    note(&format!("Failed to defragment etcd member[{endpoint}] ({error})"));
                    failures.push((endpoint, error));
                }
            }
        }
        if failures.is_empty() {
            return Ok(());
        }
        Err(advice::explain_members(&session, Stop::silent(FAILED), failures).await)
    })
}
