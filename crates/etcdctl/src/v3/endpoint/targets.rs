//! Chooses the endpoints of a command that has the flag `--cluster`.

use cli::{Stop, hint};
use etch_client::etcdserverpb::{Member, MemberListRequest};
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

    let listed = client.member_list(MemberListRequest { linearizable: true }).await;
    let listed = listed.map_err(|error| {
        let text = "failed to fetch endpoints from etcd cluster member list";
        Stop::error(FAILED, format!("{text}: {error}"))
    })?;
    let members = &listed.members;
    // A gRPC proxy lists proxies, with the ID 0, in place of the members. As in Go's etcdctl, these
    // become the targets.
    if members.iter().all(|member| member.id == 0) {
        hint(
            "a gRPC proxy lists only proxies, so this does not cover each member; use the endpoint of a member",
        );
        let urls = members.iter().flat_map(|proxy| &proxy.client_urls);
        return Ok(urls.map(|url| target(client, url)).collect());
    }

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
