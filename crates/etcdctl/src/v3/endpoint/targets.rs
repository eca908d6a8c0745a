//! Chooses the endpoints of a command that has the flag `--cluster`.

use cli::Stop;
use etch_client::etcdserverpb::Member;
use etch_client::{Client, Error, Failure};
use futures_util::future::join_all;

use crate::v3::session::{FAILED, Session};

/// An endpoint, with a client that asks only it, or with the reason why it cannot be asked.
pub(crate) type Target = (String, Result<Client, Error>);

/// Returns the client URLs of all members with `--cluster`, and otherwise the user's endpoints.
pub(crate) async fn targets(session: &Session) -> Result<Vec<Target>, Stop> {
    let client = &session.client;
    if !session.call.flags.is("cluster") {
        return Ok(client.endpoints().iter().map(|endpoint| target(client, endpoint)).collect());
    }

    // A gRPC proxy lists itself, and a command that asked only it would pass for all members.
    let members = &client.cluster_members(true).await.map_err(|error| {
        let text = "failed to fetch endpoints from etcd cluster member list";
        Stop::error(FAILED, format!("{text}: {error}"))
    })?;

    let targets = join_all(members.iter().map(|member| targets_of(client, member, members))).await;
    Ok(targets.into_iter().flatten().collect())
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
            vec![(first_url.clone(), Err(Error::Unsent(Failure::Dial(text))))]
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
