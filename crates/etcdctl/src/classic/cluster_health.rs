//! `cluster-health`: asks all members whether they are healthy.
//!
//! Source:     etcdctl 3.4.

use std::time::Duration;

use cli::{Command, Flag, Kind, Stop, print};
use etch_client::v2::{Client, Member};

use super::session::{self, Call};
use super::stop::{NOT_HEALTHY, SERVER, failed};
use super::watch;

/// Interval between checks with `--forever`.
const PAUSE: Duration = Duration::from_secs(10);

pub(crate) const COMMAND: Command = Command::new(
    "cluster-health",
    "",
    "check the health of all members",
    &[Flag::new(&["forever", "f"], Kind::Switch, "check every 10 seconds until interrupted")],
    |call| session::run(call, run),
);

async fn run(call: &Call) -> Result<(), Stop> {
    let is_forever = call.flags.is("forever");
    let client = call.connect_without_sync().await?;
    if is_forever {
        watch::end_on_signal(|| ())?;
    }
    let members = match client.members().await {
        Ok(members) => members,
        Err(error) => {
            print("cluster may be unhealthy: failed to list members\n")?;
            return Err(failed(SERVER, &error));
        }
    };
    loop {
        let mut healthy = 0;
        for member in &members {
            healthy += usize::from(check(&client, member, &members).await?);
        }
        let is_healthy = healthy == members.len();
        print(match healthy {
            _ if is_healthy => "cluster is healthy\n",
            0 => "cluster is unavailable\n",
            _ => "cluster is degraded\n",
        })?;
        if !is_forever {
            return if is_healthy { Ok(()) } else { Err(Stop::silent(NOT_HEALTHY)) };
        }
        print("\nnext check after 10 second...\n\n")?;
        tokio::time::sleep(PAUSE).await;
    }
}

/// Prints whether a member is healthy, and returns that.
async fn check(client: &Client, member: &Member, members: &[Member]) -> Result<bool, Stop> {
    let id = &member.id;
    if member.client_urls.is_empty() {
        print(&format!("member {id} is unreachable: no available published client urls\n"))?;
        return Ok(false);
    }

    let health = client.member_health(member, members).await;
    for (url, error) in &health.failures {
        print(&format!("failed to check the health of member {id} on {url}: {error}\n"))?;
    }

    let verdict = match &health.response {
        Some((url, true)) => format!("healthy: got healthy result from {url}"),
        Some((url, false)) => format!("unhealthy: got unhealthy result from {url}"),
        None => format!("unreachable: [{}] are all unreachable", member.client_urls.join(" ")),
    };
    print(&format!("member {id} is {verdict}\n"))?;
    Ok(matches!(health.response, Some((_, true))))
}
