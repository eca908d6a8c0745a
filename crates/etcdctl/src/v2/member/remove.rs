//! `member remove`: removes a member.
//!
//! Source:     etcdctl 3.4.

use cli::{Command, Stop, print};
use client::{Error, Member};

use super::refusal;
use crate::v2::session::{self, Call};

pub(crate) const COMMAND: Command =
    Command::new("remove", "<memberID>", "remove a member permanently", &[], |call| {
        session::run(call, run)
    });

async fn run(call: &Call) -> Result<(), Stop> {
    if call.arguments.len() != 1 {
        return Err(Stop::plain("Provide a single member ID"));
    }
    let id = call.arg(0);
    let client = call.connect().await?;
    let members = call.in_time(client.members()).await.map_err(|error| {
        Stop::plain(format_args!("Error while verifying ID against known members: {error}"))
    })?;
    if !members.iter().any(|member| member.id == id) {
        let hints = members.iter().filter(|member| !id.is_empty() && member.name == id).map(hint);
        let missing = format!("Couldn't find a member in the cluster with an ID of {id}.");
        return Err(Stop::plain(missing).after(&hints.collect::<String>()));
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
    format!(
        "Found a member named {name}; if this is correct, please use its ID, eg:\n\tetcdctl member \
         remove {id}\nFor more details, read the documentation at \
         https://github.com/etcd-io/etcd/blob/master/Documentation/runtime-configuration.md\
         #remove-a-member\n\n"
    )
}
