//! `doctor`: says what is wrong with a cluster, and what to do about it.
//!
//! Uses:       `diagnosis` for the findings.
//! Never:      writes a key, or needs a quorum for anything but a login.
//! Source:     docs/guides/doctor.md.

mod held_back;
mod metrics;
mod probe;
mod survey;
mod verdict;

use std::time::Instant;

use cli::{Call, Command, Stop};
use diagnosis::Severity;

use super::advice;
use super::session::{self, Session};
use held_back::HeldBack;
pub(crate) use survey::{Depth, examine};
use verdict::Verdict;

/// The exit codes are those of monitoring plugins.
const WARNING: i32 = 1;
const CRITICAL: i32 = 2;
const UNKNOWN: i32 = 3;

pub(super) const COMMAND: Command = Command::new(
    "doctor",
    "",
    "find what is wrong with the cluster, and say how to fix it",
    &[],
    run,
)
.with_details(
    "Checks all members, also without a quorum and on Go's etcd. Supports -w json.\n\
             Exits with 0 if the cluster is healthy, 1 for a warning, 2 for a critical finding,\n\
             and 3 if the cluster or a member cannot be checked.",
);

fn run(call: &Call) -> Result<(), Stop> {
    crate::runtime::run(async {
        match report(call).await {
            Ok(None) => Ok(()),
            Ok(Some(Severity::Warning)) => Err(Stop::silent(WARNING)),
            Ok(Some(Severity::Critical)) => Err(Stop::silent(CRITICAL)),
            Ok(Some(Severity::Unknown)) => Err(Stop::silent(UNKNOWN)),
            // The usual codes for errors would be read as findings.
            Err(stop) => {
                let _usual_code = stop.report();
                Err(Stop::silent(UNKNOWN))
            }
        }
    })
}

/// Prints the findings, and returns the worst severity.
async fn report(call: &Call) -> Result<Option<Severity>, Stop> {
    if !call.arguments.is_empty() {
        return Err(Stop::error(UNKNOWN, "doctor takes no arguments"));
    }
    let session = Session::open(session::with_environment(call)?).await?;
    let client = &session.client;
    let began = Instant::now();
    let (cluster, members) = match survey::thorough(client).await {
        Ok(surveyed) => surveyed,
        Err(error) => {
            let Some(cluster) = survey::leaderless(client).await else {
                let stop = session::failed(error);
                let hints = advice::explain(client, client.dial_timeout(), stop.text()).await;
                return Err(stop.with_hints(hints));
            };
            (cluster, Vec::new())
        }
    };
    let verdict = Verdict::new(cluster, HeldBack::collect(&members, began.elapsed()).await);
    session.show(&verdict)?;
    Ok(verdict.severity())
}
