//! `service run`: starts an instance, and registers it while it is healthy.
//!
//! Source:     decision 0060.

use std::os::unix::process::ExitStatusExt as _;
use std::pin::pin;
use std::process::ExitStatus;

use cli::{Call, Command, Stop};
use tokio::sync::oneshot;

use super::login;
use super::process::Process;
use super::registration::{Registration, say};
use super::settings::{FLAGS, Settings, bad};
use super::signals::{Addressee, Signals};
use crate::v3::session::Session;

/// Shells add the number of the signal that has ended a process to this exit code.
const ENDED_BY_SIGNAL: i32 = 128;

pub(super) const COMMAND: Command = Command::new(
    "run",
    "<name> -- <command> [args...]",
    "run a command, and register it while it is healthy",
    FLAGS,
    run,
)
.with_details(
    "At Ctrl-C or SIGTERM, takes the entry out, waits for --drain, and only then passes the signal on; a second\n\
     signal does not wait. Exits with the exit code of the command.\n\
     Example: etcdctl service run web --port 8000 -- python3 -m http.server 8000",
);

fn run(call: &Call) -> Result<(), Stop> {
    if call.separator != Some(1) || call.arguments.len() < 2 {
        return Err(bad("service run takes the name of a service, then -- and a command"));
    }
    let settings = Settings::of(call)?;
    login::run(call, async |session: Session| {
        let signals = Signals::catch(Addressee::Child)?;
        let process = Process::start(&call.arguments[1..])?;
        let registration = Registration::new(&session, &settings);
        let status = Box::pin(supervise(&settings, registration, &process, signals)).await?;
        match status.code().unwrap_or(ENDED_BY_SIGNAL + status.signal().unwrap_or(0)) {
            0 => Ok(()),
            code => Err(Stop::silent(code)),
        }
    })
}

/// Returns when the process has ended and the entries have been taken out.
async fn supervise(
    settings: &Settings,
    registration: Registration<'_>,
    process: &Process,
    mut signals: Signals,
) -> Result<ExitStatus, Stop> {
    let forward = |signal| process.signal(signal);
    let mut ended = pin!(process.ended());
    let first = tokio::select! {
        never = registration.keep() => match never {},
        signal = signals.next_stop(forward) => signal,
        status = &mut ended => {
            registration.close().await;
            return status;
        }
    };

    let (sender, closed) = oneshot::channel();
    let close = async { sender.send(registration.close().await) };
    let stop = async {
        let drained = async {
            let drain = closed.await.unwrap_or_default();
            if !drain.is_zero() {
                say(&settings.service, &format!("passing {first} on in {drain:?}"));
            }
            tokio::time::sleep(drain).await;
        };
        process.stop(tokio::select! {
            () = drained => first,
            second = signals.next_stop(forward) => second,
        });
        loop {
            process.stop(signals.next_stop(forward).await);
        }
    };
    let end = async {
        tokio::select! {
            status = ended => status,
            never = stop => never,
        }
    };
    tokio::join!(close, end).1
}
