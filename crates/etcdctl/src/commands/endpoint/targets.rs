//! Chooses the endpoints of a command that has the flag `--cluster`.

use cli::Stop;
use etch_client::etcdserverpb::{Member, MemberListRequest};
use etch_client::{Client, Error, Failure};
use futures_util::future::join_all;

use crate::shared::session::{FAILED, Session};

/// An endpoint, with a client that asks only it, or with the reason why it cannot be asked.
pub(crate) type Target = (String, Result<Client, Error>);

/// Returns the client URLs of all members with `--cluster`, and otherwise the user's endpoints.
pub(crate) async fn targets(session: &Session) -> Result<Vec<Target>, Stop> {
    let client = &session.client;
    if !session.call.flags.is("cluster") {
        return Ok(client.endpoints().iter().map(|endpoint| target(client, endpoint)).collect());
    }

    let listed = client.member_list(MemberListRequest { linearizable: true }).await;
    let mut members = listed
        .map_err(|error| {
            let text = "failed to fetch endpoints from etcd cluster member list";
            Stop::error(FAILED, format!("{text}: {error}")).caused_by(error)
        })?
        .members;

    // A gRPC proxy lists itself, with the ID 0, in place of the members.
    if members.iter().all(|member| member.id == 0) {
        // Asking only the proxy would pass one member off as the whole cluster.
        members = members_behind_proxy(client).await.ok_or_else(|| {
            Stop::error(FAILED, "the members behind this gRPC proxy are unknown or out of reach")
                .with_hint(
                    "give a member's URL in --endpoints; to ask only the proxy, omit --cluster",
                )
        })?;
    }

    let targets = join_all(members.iter().map(|member| targets_of(client, member, &members))).await;
    Ok(targets.into_iter().flatten().collect())
}

/// Returns the members if the proxy tells them, and if this machine can reach any of them.
async fn members_behind_proxy(client: &Client) -> Option<Vec<Member>> {
    let members = client.cluster_members(true).await.ok()?;
    let urls = members.iter().flat_map(|member| member.client_urls.clone()).collect();
    client.with_members(urls).ok()?.check_connection().await.ok()?;
    Some(members)
}

async fn targets_of(client: &Client, member: &Member, members: &[Member]) -> Vec<Target> {
    // Like Go's etcdctl, use each URL, even those that several members advertise.
    let Some(first_url) = member.client_urls.first() else { return Vec::new() };
    if client.has_own_url(member, members).await {
        return member.client_urls.iter().map(|url| target(client, url)).collect();
    }

    // All URLs of this member may lead to another one, whose result would be taken for its own.
    match client.reach_member(member, members).await {
        Ok(reached) => vec![(reached.endpoints().concat(), Ok(reached))],
        Err(error) => {
            let text = format!("cannot reach member {:x} ({:?}): {error}", member.id, member.name);
            let failure = Failure::WrongMember(error.fault().saying(text));
            vec![(first_url.clone(), Err(Error::Unsent(failure)))]
        }
    }
}

fn target(client: &Client, endpoint: &str) -> Target {
    let is_given = client.endpoints().iter().any(|given| given == endpoint);
    let client = if is_given {
        Ok(client.only(endpoint))
    } else {
        client.with_members(vec![endpoint.to_owned()])
    };
    (endpoint.to_owned(), client)
}
