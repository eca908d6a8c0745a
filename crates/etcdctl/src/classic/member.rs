//! `member`: the commands for members.
//!
//! Source:     etcdctl 3.4.

use cli::{Command, Stop, escape, note, print};
use config::EndpointUrl;
use etch_client::Reason;
use etch_client::v2::{Client, Error, Failure, Member};

use super::advice;
use super::session::{self, Call};
use super::stop::{misused, refused};
use crate::shared::lone_member;

pub(crate) const COMMAND: Command =
    Command::group("member", "list, add, remove and update members", &[LIST, ADD, REMOVE, UPDATE]);

const LIST: Command = Command::new("list", "", "list the members of the cluster", &[], |call| {
    session::run(call, list)
});

async fn list(call: &Call) -> Result<(), Stop> {
    if !call.arguments.is_empty() {
        return Err(misused("No arguments accepted"));
    }
    let client = call.connect().await?;
    let members = call.in_time(client.members()).await.map_err(refused)?;
    let leader = call.in_time(client.leader()).await;
    let leader = leader.map_err(|error| {
        Stop::plain(format_args!("Failed to get leader:  {error}")).caused_by(error)
    })?;
    let lines: Vec<String> =
        members.iter().map(|member| escape(line(member, &leader).as_bytes()) + "\n").collect();
    print(&lines.concat())
}

fn line(member: &Member, leader: &Member) -> String {
    let Member { id, name, peer_urls, client_urls } = member;
    let peer_urls = peer_urls.join(",");
    if name.is_empty() {
        return format!("{id}[unstarted]: peerURLs={peer_urls}");
    }
    let (client_urls, is_leader) = (client_urls.join(","), *id == leader.id);
    format!("{id}: name={name} peerURLs={peer_urls} clientURLs={client_urls} isLeader={is_leader}")
}

const ADD: Command =
    Command::new("add", "<name> <peerURL>", "add a member to the cluster", &[], |call| {
        session::run(call, add)
    });

async fn add(call: &Call) -> Result<(), Stop> {
    if call.arguments.len() != 2 {
        return Err(misused("Provide a name and a single member peerURL"));
    }
    let (name, urls) = (call.arg(0), peer_urls(&[&call.arg(1)])?);
    let client = call.connect().await?;
    // If the list of members cannot be read, the member is added without the warning.
    if call.in_time(client.members()).await.is_ok_and(|members| members.len() == 1) {
        note(&lone_member::warning(&name));
    }
    let added = match call.in_time(client.add_member(&urls)).await {
        Ok(added) => added,
        Err(error) => return Err(refusal(call, &client, error, |error| Stop::plain(error)).await),
    };
    print(&format!("Added member named {name} with ID {} to cluster\n", added.id))?;
    let members = call.in_time(client.members()).await.map_err(refused)?;
    let cluster: Vec<String> = members
        .iter()
        .flat_map(|member| {
            let name = if member.id == added.id { &name } else { &member.name };
            member.peer_urls.iter().map(move |url| format!("{name}={url}"))
        })
        .collect();
    print(&format!(
        "\nETCD_NAME={name:?}\nETCD_INITIAL_CLUSTER={:?}\nETCD_INITIAL_CLUSTER_STATE=\"existing\"\n",
        cluster.join(",")
    ))
}

const REMOVE: Command =
    Command::new("remove", "<memberID>", "remove a member permanently", &[], |call| {
        session::run(call, remove)
    });

async fn remove(call: &Call) -> Result<(), Stop> {
    if call.arguments.len() != 1 {
        return Err(misused("Provide a single member ID"));
    }
    let id = call.arg(0);
    let client = call.connect().await?;
    let members = call.in_time(client.members()).await.map_err(|error| {
        Stop::plain(format_args!("Error while verifying ID against known members: {error}"))
            .caused_by(error)
    })?;
    if !members.iter().any(|member| member.id == id) {
        let hints = members.iter().filter(|member| !id.is_empty() && member.name == id).map(hint);
        let missing = format!("Couldn't find a member in the cluster with an ID of {id}.");
        return Err(Stop::plain(missing)
            .after(&hints.collect::<String>())
            .with_hints(advice::of_reason(Reason::MemberNotFound)));
    }
    if let Err(error) = call.in_time(client.remove_member(&id)).await {
        let text = |error: &Error| {
            Stop::new(1, format!("Received an error trying to remove member {id}: {error}"))
        };
        return Err(refusal(call, &client, error, text).await);
    }
    print(&format!("Removed member {id} from cluster\n"))
}

/// A hint with the command that removes the member by its ID, for a user who has typed its name.
fn hint(member: &Member) -> String {
    let Member { id, name, .. } = member;
    let command = crate::shared::isolated::direct(&format!("etcdctl member remove {id}"));
    format!(
        "Found a member named {name}; if this is correct, please use its ID, eg:\n\t{command}\n\
         For more details, read the documentation at \
         https://github.com/etcd-io/etcd/blob/master/Documentation/runtime-configuration.md\
         #remove-a-member\n\n"
    )
}

const UPDATE: Command = Command::new(
    "update",
    "<memberID> <peerURLs>",
    "change the peer URLs of a member",
    &[],
    |call| session::run(call, update),
);

async fn update(call: &Call) -> Result<(), Stop> {
    if call.arguments.len() != 2 {
        return Err(misused(
            "Provide an ID and a list of comma separated peerURL (0xabcd \
             http://example.com,http://example1.com)",
        ));
    }
    let (id, list) = (call.arg(0), call.arg(1));
    let urls = peer_urls(&list.split(',').collect::<Vec<_>>())?;
    let client = call.connect().await?;
    let updated: Result<(), Error> = call.in_time(client.update_member(&id, &urls)).await;
    if let Err(error) = updated {
        return Err(refusal(call, &client, error, |error| Stop::plain(error)).await);
    }
    print(&format!("Updated member with ID {id} in cluster\n"))
}

/// Checks the URLs before they are sent, because a server would refuse wrong ones with only a
/// status code.
fn peer_urls(texts: &[&str]) -> Result<Vec<String>, Stop> {
    let mut urls = Vec::new();
    for text in texts {
        urls.push(EndpointUrl::parse(text).map_err(misused)?.as_str().to_owned());
    }
    urls.sort_unstable();
    Ok(urls)
}

/// Builds the error for a failed membership change. `text` formats its first line.
///
/// A member responds with status 500 if the change would risk the majority. Go's client mistakes
/// that status for a missing leader. If there is a leader, the error gets the message for other
/// server errors, and hints name the members that are down.
async fn refusal(
    call: &Call,
    client: &Client,
    mut error: Error,
    text: impl Fn(&Error) -> Stop,
) -> Stop {
    let is_refusal = |failure: &Failure| matches!(failure, Failure::NoLeader(_));
    let Error::Unavailable(failures) = &mut error else { return text(&error).caused_by(error) };
    if !failures.0.iter().any(is_refusal) || call.in_time(client.leader()).await.is_err() {
        return text(&error).caused_by(error);
    }
    for failure in &mut failures.0 {
        if let Failure::NoLeader(endpoint) = failure {
            let (endpoint, reason) = (endpoint.clone(), "Internal Server Error".to_owned());
            *failure = Failure::Server { endpoint, reason };
        }
    }
    let mut stop = text(&error).with_hint(
        "the cluster has a leader, but refuses changes that would risk its majority: while members are down, or \
         connected for less than 5 s",
    );
    let members = call.in_time(client.members()).await.unwrap_or_default();
    for member in &members {
        if client.member_health(member, &members).await.response.is_none() {
            let Member { id, name, .. } = member;
            let remedy = format!("start it, or run `etcdctl member remove {id}` first");
            stop = stop.with_hint(&format!("member {name:?} ({id}) is not responding: {remedy}"));
        }
    }
    stop
}
