//! `lease`: creates, renews and revokes leases.
//!
//! Source:     Go's etcdctl.

use std::time::Duration;

use cli::{Call, Command, Flag, Kind, Stop, print};
use etch_client::KeepAlive;
use etch_client::etcdserverpb::{
    LeaseGrantRequest, LeaseLeasesRequest, LeaseRevokeRequest, LeaseTimeToLiveRequest,
};
use tokio::time::{sleep, timeout};

use crate::shared::number::parse_signed;
use crate::shared::session::{self, BAD_ARGUMENTS, BAD_CONNECTION, FAILED, Session, stop};
use crate::shared::show;
use crate::shared::show::{Done, Remaining};

pub(crate) const COMMAND: Command = Command::group(
    "lease",
    "manage leases, which delete their keys when they expire",
    &[GRANT, REVOKE, TIME_TO_LIVE, LIST, KEEP_ALIVE],
);

const GRANT: Command =
    Command::new("grant", "<ttl>", "create a lease that expires after <ttl> seconds", &[], grant);

fn grant(call: &Call) -> Result<(), Stop> {
    if call.arguments.len() != 1 {
        return Err(Stop::error(BAD_ARGUMENTS, "lease grant command needs TTL argument"));
    }
    let ttl = parse_signed(&call.arg(0), 10)
        .map_err(|error| Stop::error(BAD_ARGUMENTS, format!("bad TTL ({error})")))?;
    session::run(call, async |session: Session| {
        let granted = session.client.lease_grant(LeaseGrantRequest { ttl, id: 0 }).await;
        let failed = |error: etch_client::Error| {
            Stop::error(FAILED, format!("failed to grant lease ({error})")).caused_by(error)
        };
        session.show(&granted.map_err(failed)?)
    })
}

const REVOKE: Command =
    Command::new("revoke", "<leaseID>", "revoke a lease and delete its keys", &[], revoke);

fn revoke(call: &Call) -> Result<(), Stop> {
    if call.arguments.len() != 1 {
        return Err(Stop::error(BAD_ARGUMENTS, "lease revoke command needs 1 argument"));
    }
    let id = id_of(&call.arg(0))?;
    session::run(call, async |session: Session| {
        let revoked = session.client.lease_revoke(LeaseRevokeRequest { id }).await;
        let failed = |error: etch_client::Error| {
            Stop::error(FAILED, format!("failed to revoke lease ({error})")).caused_by(error)
        };
        let header = revoked.map_err(failed)?.header;
        session.show(&Done { text: format!("lease {id:016x} revoked"), header, has_fields: true })
    })
}

const TIME_TO_LIVE_FLAGS: &[Flag] =
    &[Flag::new(&["keys"], Kind::Switch, "also list the keys of the lease")];

const TIME_TO_LIVE: Command = Command::new(
    "timetolive",
    "<leaseID>",
    "print the remaining time of a lease",
    TIME_TO_LIVE_FLAGS,
    time_to_live,
);

fn time_to_live(call: &Call) -> Result<(), Stop> {
    if call.arguments.len() != 1 {
        let text = "lease timetolive command needs lease ID as argument";
        return Err(Stop::error(BAD_ARGUMENTS, text));
    }
    let id = id_of(&call.arg(0))?;
    let with_keys = call.flags.is("keys");
    session::run(call, async |session: Session| {
        let request = LeaseTimeToLiveRequest { id, keys: with_keys };
        let response = session.client.lease_time_to_live(request).await;
        let response = response.map_err(|error| stop(BAD_CONNECTION, error))?;
        session.show(&Remaining { response, with_keys })
    })
}

const LIST: Command = Command::new("list", "", "list all leases", &[], list);

fn list(call: &Call) -> Result<(), Stop> {
    session::run(call, async |session: Session| {
        let found = session.client.lease_leases(LeaseLeasesRequest {}).await;
        session.show(&found.map_err(|error| stop(BAD_CONNECTION, error))?)
    })
}

/// Go's client looks for overdue responses at this interval, and so may wait that much longer.
const SLACK: Duration = Duration::from_secs(1);

const KEEP_ALIVE_FLAGS: &[Flag] =
    &[Flag::new(&["once"], Kind::Switch, "renew the lease only once")];

const KEEP_ALIVE: Command = Command::new(
    "keep-alive",
    "<leaseID>",
    "renew a lease until it expires or the command is interrupted",
    KEEP_ALIVE_FLAGS,
    keep_alive,
);

fn keep_alive(call: &Call) -> Result<(), Stop> {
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
                let status =
                    etch_client::Status::not_found("etcdserver: requested lease not found");
                return Err(stop(BAD_CONNECTION, status.into()));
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
    loop {
        // The lease may still exist, because a new leader extends it.
        let renewed = timeout(time_limit, keep_alive.renew()).await.map_err(|_| {
            Stop::error(BAD_CONNECTION, "the lease could not be renewed within its TTL")
        })?;
        let renewed = renewed.map_err(|error| stop(BAD_CONNECTION, error))?;
        let Ok(ttl @ 1..) = u64::try_from(renewed.ttl) else { break };
        printed = session.show(&renewed);
        let interval = Duration::from_secs(ttl) / 3;
        time_limit = interval * 2 + SLACK;
        sleep(interval).await;
    }
    printed
}

/// Parses the ID of a lease, which is written in hexadecimal digits.
pub(super) fn parse_id(text: &str) -> Result<i64, String> {
    parse_signed(text, 16)
}

/// Parses an argument that is the ID of a lease.
fn id_of(text: &str) -> Result<i64, Stop> {
    parse_id(text).map_err(|error| {
        Stop::error(BAD_ARGUMENTS, format!("bad lease ID arg ({error}), expecting ID in Hex"))
    })
}
