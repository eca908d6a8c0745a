//! `move-leader`: makes another member the leader.
//!
//! Source:     Go's etcdctl.

use cli::{Call, Command, Stop};
use etch_client::Client;
use etch_client::etcdserverpb::{MoveLeaderRequest, StatusRequest};
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;

use crate::shared::number::parse_unsigned;
use crate::shared::session::{self, BAD_ARGUMENTS, Session, failed};
use crate::shared::show::Done;

pub(crate) const COMMAND: Command =
    Command::new("move-leader", "<memberID>", "transfer leadership to another member", &[], run)
        .with_details("--endpoints must include the current leader.");

fn run(call: &Call) -> Result<(), Stop> {
    if call.arguments.len() != 1 {
        return Err(Stop::error(BAD_ARGUMENTS, "move-leader command needs 1 argument"));
    }
    let target = parse_unsigned(&call.arg(0), 16);
    let target_id = target.map_err(|error| Stop::error(BAD_ARGUMENTS, error))?;
    session::run(call, async |session: Session| {
        let endpoints = session.client.endpoints();
        let ask =
            async |client: Client| client.status(StatusRequest {}).await.map(|it| (client, it));
        let mut statuses: FuturesUnordered<_> =
            endpoints.iter().map(|it| ask(session.client.only(it))).collect();
        let mut failure = None;
        while let Some(status) = statuses.next().await {
            let Ok((client, status)) = status.map_err(|error| failure = Some(error)) else {
                continue;
            };
            let leader = status.leader;
            if status.header.unwrap_or_default().member_id != leader {
                continue;
            }
            let moved =
                client.move_leader(MoveLeaderRequest { target_id }).await.map_err(failed)?;
            let text = format!("Leadership transferred from {leader:x} to {target_id:x}");
            return session.show(&Done { text, header: moved.header, has_fields: false });
        }
        failure.map(failed).map_or(Ok(()), Err)?;
        let list = endpoints.join(" ");
        Err(Stop::error(BAD_ARGUMENTS, format!("no leader endpoint given at [{list}]")).with_hint(
            "add the leader to --endpoints; `etcdctl endpoint status --cluster -w table` shows it",
        ))
    })
}
