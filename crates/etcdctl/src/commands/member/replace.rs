//! `member replace`: gives a member that has lost its data a new ID.

use std::time::{Duration, Instant};

use cli::{Call, Command, Stop, note, print};
use etch_client::Reason;
use etch_client::etcdserverpb::{Member, MemberAddRequest, MemberRemoveRequest};

use super::selection::select;
use super::{PEER_URLS, peer_urls, settings};
use crate::shared::session::{self, BAD_ARGUMENTS, FAILED, Session, failed};
use crate::shared::show::{Added, Kind as Format};

/// Allows for the five seconds that members must be connected before they accept an addition.
const TIMEOUT: Duration = Duration::from_secs(15);
const PAUSE: Duration = Duration::from_millis(250);

pub(super) const COMMAND: Command =
    Command::new("replace", "<name or memberID>", "replace a member that has lost its data", &[PEER_URLS], run)
    .with_details(
        "Removes the member, and adds one with a new ID and the same peer URLs, unless others are given.\n\
         Start it with an empty data directory.",
    );

fn run(call: &Call) -> Result<(), Stop> {
    if call.arguments.len() != 1 {
        return Err(Stop::error(BAD_ARGUMENTS, "member name or ID is not provided"));
    }
    let given =
        (!call.flags.string("peer-urls").is_empty()).then(|| peer_urls(call)).transpose()?;
    session::run(call, async |session: Session| {
        let old = find(&session, &call.arg(0)).await?;

        // A stored URL may end in a slash, which would be refused only after the removal.
        let stored = old.peer_urls.iter().map(|url| url.trim_end_matches('/').to_owned());
        let urls = given.clone().unwrap_or_else(|| stored.collect());

        session.client.member_remove(MemberRemoveRequest { id: old.id }).await.map_err(failed)?;
        let request = MemberAddRequest { peer_urls: urls.clone(), is_learner: old.is_learner };
        let deadline = Instant::now() + TIMEOUT;
        let added = loop {
            match session.client.member_add(request.clone()).await {
                Ok(added) => break added,
                Err(error) if error.is(Reason::Unhealthy) && Instant::now() < deadline => {
                    tokio::time::sleep(PAUSE).await;
                }
                Err(error) => {
                    note(
                        "the member was removed, but its replacement was not added; use `member add`",
                    );
                    return Err(failed(error));
                }
            }
        };
        let settings = settings(&old.name, &urls, &added);
        session.show(&Added(added))?;
        if session.format.kind == Format::Simple { print(&settings) } else { Ok(()) }
    })
}

async fn find(session: &Session, wanted: &str) -> Result<Member, Stop> {
    let members = session.client.cluster_members(true).await.map_err(failed)?;
    let found = select(&members, wanted)?.cloned();
    found.ok_or_else(|| Stop::error(FAILED, format!("0 members have the name or ID {wanted:?}")))
}
