//! `lease revoke`: revokes a lease, which deletes its keys.

use cli::{Call, Command, Stop};
use client::v3::etcdserverpb::LeaseRevokeRequest;

use super::id_of;
use crate::v3::session::{self, BAD_ARGUMENTS, FAILED, Session};
use crate::v3::show::Done;

pub(super) const COMMAND: Command =
    Command::new("revoke", "<leaseID>", "revoke a lease and delete its keys", &[], run);

fn run(call: &Call) -> Result<(), Stop> {
    if call.arguments.len() != 1 {
        return Err(Stop::error(BAD_ARGUMENTS, "lease revoke command needs 1 argument"));
    }
    let id = id_of(&call.arg(0))?;
    session::run(call, async |session: Session| {
        let revoked = session.client.lease_revoke(LeaseRevokeRequest { id }).await;
        let failed = |error| Stop::error(FAILED, format!("failed to revoke lease ({error})"));
        let header = revoked.map_err(failed)?.header;
        session.show(&Done { text: format!("lease {id:016x} revoked"), header, has_fields: true })
    })
}
