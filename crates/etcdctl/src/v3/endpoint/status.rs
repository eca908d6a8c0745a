//! `endpoint status`: prints the status of members.

use cli::{Call, Command, Stop, note};
use client::v3::etcdserverpb::StatusRequest;

use super::CLUSTER;
use crate::v3::session::{self, FAILED, Session};
use crate::v3::show::Statuses;

pub(super) const COMMAND: Command =
    Command::new("status", "", "print the status of members", &[CLUSTER], run).with_details(
        "Prints endpoint, ID, version, size of the database, whether it leads, whether it is a learner, raft\n\
         term, raft index, applied index, errors.",
    );

fn run(call: &Call) -> Result<(), Stop> {
    session::run(call, async |session: Session| {
        let (mut found, mut failures) = (Vec::new(), Vec::new());
        for endpoint in session.endpoints().await? {
            let status = match session.at(&endpoint) {
                Ok(client) => client.status(StatusRequest {}).await,
                Err(error) => Err(error),
            };
            match status {
                Ok(status) => found.push((endpoint, status)),
                Err(error) => {
                    note(&format!("Failed to get the status of endpoint {endpoint} ({error})"));
                    failures.push((endpoint, error.to_string()));
                }
            }
        }
        session.show(&Statuses(found))?;
        if failures.is_empty() {
            return Ok(());
        }
        Err(session.explain(Stop::silent(FAILED), failures).await)
    })
}
