//! `member retire`: scales a cluster down without endangering its quorum.

use std::time::{Duration, Instant};

use cli::{Call, Command, Stop, print};
use etch_client::etcdserverpb::{
    Member, MemberListRequest, MemberRemoveRequest, MoveLeaderRequest, StatusRequest,
};
use etch_client::{Client, Error};
use futures_util::future::join_all;

use super::selection::select;
use crate::shared::session::{self, BAD_ARGUMENTS, FAILED, Session, failed};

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
    "Transfers leadership to a remaining member. Fails unless a majority of those are reachable\n\
     and healthy. Names that are not members are skipped, so the command can be repeated.",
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
            let members = client.cluster_members(true).await.map_err(failed)?;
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
    let members = [leaving, staying].concat();
    let (going, kept) =
        tokio::join!(healthy(session, leaving, &members), healthy(session, staying, &members));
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

/// Returns the voters among `candidates` that are healthy. `members` is the whole member list.
async fn healthy(session: &Session, candidates: &[Member], members: &[Member]) -> Vec<Healthy> {
    let check = async |member: &Member| {
        let reached = session.client.reach_member(member, members).await?;
        // The member must authenticate the user itself, because the user's endpoints may be removed.
        let client = session.client.with_endpoints(reached.endpoints())?;
        client.member_list(MemberListRequest { linearizable: true }).await?;

        let status = client.status(StatusRequest {}).await?;
        // This is a new connection, which a load balancer may have passed to another member.
        let id = status.header.unwrap_or_default().member_id;
        let healthy = Healthy { id, leads: status.leader == id, client };
        Ok::<_, Error>((id == member.id).then_some(healthy))
    };
    let voters = candidates.iter().filter(|member| !member.is_learner);
    let checks = voters.map(|member| tokio::time::timeout(CHECK_TIMEOUT, check(member)));
    join_all(checks).await.into_iter().filter_map(|outcome| outcome.ok()?.ok()?).collect()
}
