//! `member retire`: scales a cluster down without endangering its quorum.

use std::time::{Duration, Instant};

use cli::{Call, Command, Stop, print};
use etch_client::etcdserverpb::{
    Member, MemberListRequest, MemberRemoveRequest, MoveLeaderRequest, StatusRequest,
};
use etch_client::{Client, Error};
use futures_util::future::join_all;

use super::selection::select;
use crate::v3::session::{self, BAD_ARGUMENTS, FAILED, Session, failed};

/// Allows for the five seconds that members must be connected before they accept a removal.
const TIMEOUT_MIN: Duration = Duration::from_secs(10);
const CHECK_TIMEOUT: Duration = Duration::from_secs(3);
const PAUSE: Duration = Duration::from_millis(250);

pub(super) const COMMAND: Command = Command::new(
    "retire",
    "<name or memberID>...",
    "remove members one at a time, keeping a quorum",
    &[],
    run,
)
.with_details(
    "Transfers leadership to a remaining member. Fails unless a majority of those are healthy at\n\
     their advertised client URLs. Names that are not members are skipped, so the command can be\n\
     repeated.",
);

/// A voter that has served a linearizable request.
struct Healthy {
    id: u64,
    leads: bool,
    client: Client,
}

fn run(call: &Call) -> Result<(), Stop> {
    let names: Vec<_> =
        (0..call.arguments.len()).map(|index| call.arg(index).to_string()).collect();
    if names.is_empty() {
        return Err(Stop::error(BAD_ARGUMENTS, "member name is not provided"));
    }
    session::run(call, async |session: Session| {
        let timeout =
            session.call.globals.time("command-timeout").unwrap_or_default().max(TIMEOUT_MIN);
        let (mut client, mut began) = (session.client.clone(), Instant::now());
        loop {
            let listed = client.member_list(MemberListRequest { linearizable: true }).await;
            let members = listed.map_err(failed)?.members;
            let mut ids = Vec::new();
            for name in &names {
                ids.extend(select(&members, name)?.map(|it| it.id));
            }
            let (leaving, staying): (Vec<_>, Vec<_>) =
                members.into_iter().partition(|it| ids.contains(&it.id));
            if leaving.is_empty() {
                return print(&format!(
                    "None of these names is a member now; the cluster has {}\n",
                    staying.len()
                ));
            }
            if staying.iter().all(|it| it.is_learner) {
                return Err(Stop::error(FAILED, "no voter would remain; name fewer members"));
            }
            match remove_one(&session, &leaving, &staying).await {
                Ok((Member { id, name, .. }, leader)) => {
                    print(&format!("Member {id:x} ({name:?}) removed\n"))?;
                    // Switch to the leader, because all the given endpoints may be about to be
                    // removed.
                    (client, began) = (leader, Instant::now());
                }
                Err(stop) if began.elapsed() >= timeout => return Err(stop),
                Err(_) => tokio::time::sleep(PAUSE).await,
            }
        }
    })
}

/// Returns the removed member, and a client for one that remains.
async fn remove_one<'a>(
    session: &Session,
    leaving: &'a [Member],
    staying: &[Member],
) -> Result<(&'a Member, Client), Stop> {
    let (going, kept) = tokio::join!(healthy(session, leaving), healthy(session, staying));
    let voters = staying.iter().filter(|it| !it.is_learner).count();
    if 2 * kept.len() <= voters {
        let text =
            format!("only {} of the {voters} voters that would remain are healthy", kept.len());
        return Err(Stop::error(FAILED, text)
            .with_hint("`etcdctl endpoint health --cluster` lists the others"));
    }
    let leader = kept.iter().find(|it| it.leads).unwrap_or(&kept[0]);
    if let Some(former) = going.iter().find(|it| it.leads) {
        former
            .client
            .move_leader(MoveLeaderRequest { target_id: leader.id })
            .await
            .map_err(failed)?;
    }
    // Unhealthy members are removed first, so that each step has a healthy majority.
    let next = leaving
        .iter()
        .find(|member| going.iter().all(|it| it.id != member.id))
        .unwrap_or(&leaving[0]);
    leader.client.member_remove(MemberRemoveRequest { id: next.id }).await.map_err(failed)?;
    Ok((next, leader.client.clone()))
}

async fn healthy(session: &Session, members: &[Member]) -> Vec<Healthy> {
    let check = async |member: &Member| {
        let client = session.client.with_endpoints(member.client_urls.clone())?;
        client.member_list(MemberListRequest { linearizable: true }).await?;
        let status = client.status(StatusRequest {}).await?;
        let id = status.header.unwrap_or_default().member_id;
        Ok::<_, Error>((id == member.id).then_some(Healthy {
            id,
            leads: status.leader == id,
            client,
        }))
    };
    let checks = members
        .iter()
        .filter(|it| !it.is_learner)
        .map(|it| tokio::time::timeout(CHECK_TIMEOUT, check(it)));
    join_all(checks).await.into_iter().filter_map(|it| it.ok()?.ok()?).collect()
}
