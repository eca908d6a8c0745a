//! `lease keep-alive`: renews a lease until it expires or the command is interrupted.

use std::time::Duration;

use cli::{Call, Command, Flag, Kind, Stop, print};
use client::v3::KeepAlive;
use tokio::time::{sleep, timeout};

use super::id_of;
use crate::v3::session::{self, BAD_ARGUMENTS, BAD_CONNECTION, Session, stop};
use crate::v3::show;

/// Go's client looks for overdue responses at this interval, and so may wait that much longer.
const SLACK: Duration = Duration::from_secs(1);

const FLAGS: &[Flag] = &[Flag::new(&["once"], Kind::Switch, "renew the lease only once")];

pub(super) const COMMAND: Command = Command::new(
    "keep-alive",
    "<leaseID>",
    "renew a lease until it expires or the command is interrupted",
    FLAGS,
    run,
);

fn run(call: &Call) -> Result<(), Stop> {
    if call.arguments.len() != 1 {
        let text = "lease keep-alive command needs lease ID as argument";
        return Err(Stop::error(BAD_ARGUMENTS, text));
    }
    let id = id_of(&call.arg(0))?;
    session::run(call, async |session: Session| {
        let mut keep_alive = session.client.keep_alive(id);
        if session.call.flags.is("once") {
            let renewed = keep_alive.renew().await;
            let renewed = renewed.map_err(|error| stop(BAD_CONNECTION, error))?;
            if renewed.ttl <= 0 {
                let text = "etcdserver: requested lease not found";
                return Err(Stop::error(BAD_CONNECTION, text));
            }
            return session.show(&renewed);
        }
        renew_until_expired(&session, keep_alive).await?;
        if session.format.kind == show::Kind::Simple {
            print(&format!("lease {id:016x} expired or revoked.\n"))?;
        }
        Ok(())
    })
}

/// Nothing relies on this command to notice an expiry first. So unlike `KeepAlive::run`, it counts
/// the TTL from each response, and keeps the lease over a slower network.
async fn renew_until_expired(session: &Session, mut keep_alive: KeepAlive) -> Result<(), Stop> {
    let mut time_limit = Duration::MAX;
    let mut printed = Ok(());
    while let Ok(renewed) = timeout(time_limit, keep_alive.renew()).await {
        let renewed = renewed.map_err(|error| stop(BAD_CONNECTION, error))?;
        let Ok(ttl @ 1..) = u64::try_from(renewed.ttl) else { break };
        printed = session.show(&renewed);
        let interval = Duration::from_secs(ttl) / 3;
        time_limit = interval * 2 + SLACK;
        sleep(interval).await;
    }
    printed
}
