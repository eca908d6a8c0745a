//! `member update`: changes the peer URLs of a member.
//!
//! Source:     etcdctl 3.4.

use cli::{Command, Stop, print};
use client::Error;

use super::{peer_urls, refusal};
use crate::v2::session::{self, Call};

pub(crate) const COMMAND: Command = Command::new(
    "update",
    "<memberID> <peerURLs>",
    "change the peer URLs of a member",
    &[],
    |call| session::run(call, run),
);

async fn run(call: &Call) -> Result<(), Stop> {
    if call.arguments.len() != 2 {
        return Err(Stop::plain(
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
