//! `doctor`: says what is wrong with a cluster, and what to do about it.
//!
//! Uses:       `diagnosis` for the findings.
//! Never:      writes a key, or needs a quorum for anything but a login.
//! Source:     docs/guides/doctor.md.

mod held_back;
mod metrics;
mod probe;
mod route;
mod short_history;
mod survey;
mod verdict;
mod waiting;

use std::time::{Duration, Instant};

use cli::{Call, Command, Stop};
use diagnosis::Severity;
use etch_client::Fault;

use crate::shared::advice;
use crate::shared::session::{self, Session};
use held_back::HeldBack;
use short_history::ShortHistory;
pub(crate) use survey::{Depth, examine};
use verdict::Verdict;

/// The exit codes are those of monitoring plugins.
const WARNING: i32 = 1;
const CRITICAL: i32 = 2;
const UNKNOWN: i32 = 3;

/// For the notes, a member may take as long as the examination did, within these bounds. So a distant
/// one has time to respond, and an unreachable one costs little.
const NOTES_TIMEOUT_MIN: Duration = Duration::from_millis(250);
const NOTES_TIMEOUT_MAX: Duration = Duration::from_secs(2);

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
    crate::shared::runtime::run(async {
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
            let Some(cluster) = waiting::outage(client).await else {
                let stop = session::failed(error);
                let (mut hints, faults) =
                    advice::diagnose(client, client.dial_timeout(), &stop).await;
                hints.extend(other_causes(&faults));
                return Err(stop.with_hints(hints));
            };
            (cluster, Vec::new())
        }
    };

    let timeout = began.elapsed().clamp(NOTES_TIMEOUT_MIN, NOTES_TIMEOUT_MAX);
    let (held_back, short_history) = tokio::join!(
        HeldBack::collect(&members, timeout),
        ShortHistory::find(&members, timeout + NOTES_TIMEOUT_MIN),
    );
    let verdict = Verdict::new(cluster, held_back, short_history);
    session.show(&verdict)?;
    Ok(verdict.severity())
}

/// Returns a hint about further causes that have the same symptom as these faults. Only the
/// member's log tells them apart.
fn other_causes(faults: &[Fault]) -> Option<String> {
    let cause = if faults.contains(&Fault::Timeout) || faults.contains(&Fault::Unreachable) {
        "a member that still loads its data or looks for its cluster is silent too, and so is \
         Go's etcd until a majority has started"
    } else if faults.contains(&Fault::Closed) {
        "a member with too many client connections closes new ones too"
    } else {
        return None;
    };
    Some(format!("{cause}: read the end of the member's log"))
}
