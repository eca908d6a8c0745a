//! `member add`: adds a member.
//!
//! Source:     etcdctl 3.4.

use cli::{Command, Stop, note, print};

use super::{peer_urls, refusal};
use crate::lone_member;
use crate::v2::session::{self, Call};

pub(crate) const COMMAND: Command =
    Command::new("add", "<name> <peerURL>", "add a member to the cluster", &[], |call| {
        session::run(call, run)
    });

async fn run(call: &Call) -> Result<(), Stop> {
    if call.arguments.len() != 2 {
        return Err(Stop::plain("Provide a name and a single member peerURL"));
    }
    let (name, urls) = (call.arg(0), peer_urls(&[&call.arg(1)])?);
    let client = call.connect().await?;
    // If the list of members cannot be read, the member is added without the warning.
    if call.in_time(client.members()).await.is_ok_and(|members| members.len() == 1) {
        note(&lone_member::warning("ETCDCTL_API=3 etcdctl", &name, &urls));
    }
    let added = match call.in_time(client.add_member(&urls)).await {
        Ok(added) => added,
        Err(error) => return Err(refusal(call, &client, error, |error| Stop::plain(error)).await),
    };
    print(&format!("Added member named {name} with ID {} to cluster\n", added.id))?;
    let members = call.in_time(client.members()).await.map_err(Stop::plain)?;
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
