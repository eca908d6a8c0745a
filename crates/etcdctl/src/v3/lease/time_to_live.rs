//! `lease timetolive`: prints the remaining time of a lease.

use cli::{Call, Command, Flag, Kind, Stop};
use client::v3::etcdserverpb::LeaseTimeToLiveRequest;

use super::id_of;
use crate::v3::session::{self, BAD_ARGUMENTS, BAD_CONNECTION, Session, stop};
use crate::v3::show::Remaining;

const FLAGS: &[Flag] = &[Flag::new(&["keys"], Kind::Switch, "also list the keys of the lease")];

pub(super) const COMMAND: Command =
    Command::new("timetolive", "<leaseID>", "print the remaining time of a lease", FLAGS, run);

fn run(call: &Call) -> Result<(), Stop> {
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
