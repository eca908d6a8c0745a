//! `endpoint`: asks individual members for their health, status or hash.
//!
//! Source:     Go's etcdctl.

mod health;
mod targets;

use cli::{Call, Command, ElapsedTime, Flag, Kind, Stop, note};
use etch_client::etcdserverpb::{HashKvRequest, StatusRequest};

pub(super) use self::targets::targets;
use crate::shared::advice;
use crate::shared::session::{self, FAILED, Session};
use crate::shared::show::{Hashes, Statuses};

pub(crate) const COMMAND: Command = Command::group(
    "endpoint",
    "query the health, status or hash of members",
    &[health::COMMAND, STATUS, HASH_KV],
);

pub(super) const CLUSTER: Flag = Flag::new(
    &["cluster"],
    Kind::Switch,
    "query all members of the cluster, not only those in --endpoints",
);

const STATUS: Command =
    Command::new("status", "", "print the status of members", &[CLUSTER], status).with_details(
        "Prints endpoint, ID, version, size of the database, whether it leads, whether it is a learner, raft\n\
         term, raft index, applied index, errors.",
    );

fn status(call: &Call) -> Result<(), Stop> {
    session::run(call, async |session: Session| {
        let (mut found, mut failures) = (Vec::new(), Vec::new());
        for (endpoint, client) in targets(&session).await? {
            let status = match client {
                Ok(client) => client.status(StatusRequest {}).await,
                Err(error) => Err(error),
            };
            match status {
                Ok(status) => found.push((endpoint, status)),
                Err(error) => {
                    note(&format!("Failed to get the status of endpoint {endpoint} ({error})"));
                    failures.push((endpoint, error));
                }
            }
        }
        session.show(&Statuses(found))?;
        if failures.is_empty() {
            return Ok(());
        }
        Err(advice::explain_members(&session, Stop::silent(FAILED), failures).await)
    })
}

const HASH_KV_FLAGS: &[Flag] =
    &[CLUSTER, Flag::number(&["rev"], "newest revision to include; 0 means all revisions")];

const HASH_KV: Command =
    Command::new("hashkv", "", "print a hash of each member's keys", HASH_KV_FLAGS, hash_kv)
        .with_details("Members with the same keys and history have the same hash.");

fn hash_kv(call: &Call) -> Result<(), Stop> {
    session::run(call, async |session: Session| {
        let revision = session.call.flags.number("rev");
        let (mut found, mut failures) = (Vec::new(), Vec::new());
        for (endpoint, client) in targets(&session).await? {
            let hash = match client {
                Ok(client) => ElapsedTime::show("hashing")
                    .during(client.hash_kv(HashKvRequest { revision }).await),
                Err(error) => Err(error),
            };
            match hash {
                Ok(hash) => found.push((endpoint, hash)),
                Err(error) => {
                    note(&format!("Failed to get the hash of endpoint {endpoint} ({error})"));
                    failures.push((endpoint, error));
                }
            }
        }
        session.show(&Hashes(found))?;
        let Some((_, last)) = failures.last() else { return Ok(()) };
        Err(advice::explain_members(&session, Stop::error(FAILED, last), failures).await)
    })
}
