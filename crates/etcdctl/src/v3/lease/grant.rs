//! `lease grant`: creates a lease.

use cli::{Call, Command, Stop};
use client::v3::etcdserverpb::LeaseGrantRequest;

use crate::v3::number::parse_signed;
use crate::v3::session::{self, BAD_ARGUMENTS, FAILED, Session};

pub(super) const COMMAND: Command =
    Command::new("grant", "<ttl>", "create a lease that expires after <ttl> seconds", &[], run);

fn run(call: &Call) -> Result<(), Stop> {
    if call.arguments.len() != 1 {
        return Err(Stop::error(BAD_ARGUMENTS, "lease grant command needs TTL argument"));
    }
    let ttl = parse_signed(&call.arg(0), 10)
        .map_err(|error| Stop::error(BAD_ARGUMENTS, format!("bad TTL ({error})")))?;
    session::run(call, async |session: Session| {
        let granted = session.client.lease_grant(LeaseGrantRequest { ttl, id: 0 }).await;
        let failed = |error| Stop::error(FAILED, format!("failed to grant lease ({error})"));
        session.show(&granted.map_err(failed)?)
    })
}
