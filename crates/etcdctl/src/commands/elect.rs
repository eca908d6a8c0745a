//! `elect`: campaigns in an election, or observes who is the leader. The leader may run a command.
//!
//! Source:     Go's etcdctl.

use std::ffi::OsString;
use std::time::Instant;

use cli::{Call, Command, Flag, Kind, Stop};
use etch_client::etcdserverpb::RangeRequest;
use etch_client::{Election, Error, RangeResponse, Session as Lease};

use super::lock::{End, Tenure};
use crate::shared::session::{self, BAD_ARGUMENTS, FAILED, Session, failed};
use crate::shared::signals::{Addressee, Signals};

/// TTL of a session without a command, in seconds, as in Go's etcdctl. If this program cannot renew
/// its lease for this time, another candidate becomes the leader.
const TTL_SECONDS: i64 = 60;
const EXPIRED: &str = "elect: session expired";

const FLAGS: &[Flag] = &[
    Flag::new(&["listen", "l"], Kind::Switch, "observe the leader instead of campaigning"),
    Flag::number(
        &["ttl"],
        "with a command: seconds after which a leader that has died is replaced",
    )
    .or("10"),
    super::lock::KILL_FLAG,
    super::lock::KILL_TIMEOUT_FLAG,
];

pub(crate) const COMMAND: Command = Command::new(
    "elect",
    "<election> [proposal [-- command [args...]]]",
    "campaign to be the leader of an election, or observe its leader",
    FLAGS,
    run,
)
.with_details(
    "Waits until it is the leader, prints its key and proposal, and leads until interrupted. With\n\
     a command, runs it instead, resigns when it exits, and exits with its exit code. The command\n\
     gets the variables ETCD_LOCK_KEY and ETCD_LOCK_REV. After a signal, and before the lease can\n\
     expire, the command and its descendants are stopped first.",
);

fn run(call: &Call) -> Result<(), Stop> {
    let fail = |text: &str| Err(Stop::error(BAD_ARGUMENTS, text));
    let is_listener = call.flags.is("listen");
    // `--` starts the command only after the second argument. Elsewhere it just ends the flags.
    let args = if call.separator == Some(2) { 2 } else { call.arguments.len() };
    let command = &call.arguments[args..];
    match (args, is_listener) {
        (1, false) => return fail("no proposal argument but -l not set"),
        (2, true) => return fail("proposal given but -l is set"),
        (1 | 2, _) => {}
        _ => {
            return fail(
                "elect takes one election name argument and an optional proposal argument",
            );
        }
    }
    if command.is_empty() && call.flags.is_given("ttl") {
        return fail("--ttl needs a command: write elect NAME PROPOSAL -- COMMAND");
    }
    let name = super::lock::name(call)?;
    let ttl = if command.is_empty() { TTL_SECONDS } else { call.flags.number("ttl") };
    session::run(call, async |session: Session| {
        if is_listener {
            let mut ended = session::interrupted()?;
            return tokio::select! {
                stopped = listen(&session, name) => stopped,
                _ = ended.wait() => Ok(()),
            };
        }
        let mut signals = Signals::catch(Addressee::OwnProcess)?;
        let lease = Lease::new(&session.client, ttl).await.map_err(failed)?;
        let led = lead(&session, &lease, name, command, &mut signals).await;
        super::lock::close(lease, led).await
    })
}

/// The error that ends the observation of an election.
struct Stopped(Stop);

impl From<Error> for Stopped {
    fn from(error: Error) -> Self {
        Self(failed(error))
    }
}

async fn listen(session: &Session, name: &str) -> Result<(), Stop> {
    let observed = Election::observe(&session.client, name, |leader| {
        let response = RangeResponse { kvs: vec![leader.clone()], count: 1, ..Default::default() };
        session.show(&response).map_err(Stopped)
    });
    observed.await.map_err(|Stopped(stop)| stop)
}

/// Returns when the caller should revoke the lease, which ends the leadership.
async fn lead(
    session: &Session,
    lease: &Lease,
    name: &str,
    command: &[OsString],
    signals: &mut Signals,
) -> Result<End, Stop> {
    let election = tokio::select! {
        election = Election::campaign(lease, name, session.call.bytes(1)) => {
            election.map_err(|error| super::lock::not_won(error, lease, EXPIRED))?
        }
        _ = signals.next_stop(drop) => return Err(Stop::error(FAILED, "context canceled")),
    };
    let request = RangeRequest { key: election.key().to_vec().into(), ..RangeRequest::default() };
    let response = session.client.range(request).await.map_err(failed)?;
    // The leadership may have ended during that request.
    if response.kvs.is_empty() || lease.deadline() <= Instant::now() {
        return Err(Stop::error(FAILED, EXPIRED));
    }
    if !command.is_empty() {
        let turn = Tenure {
            name: "leadership",
            lease,
            key: election.key(),
            revision: election.token(),
            kill_timeout: session.call.flags.time("kill-timeout").unwrap_or_default(),
        };
        turn.run(command, election.lost(), signals).await?;
        return Ok(End::Succeeded);
    }
    session.show(&response)?;
    super::lock::hold_until_stopped(lease, election.lost(), EXPIRED, signals).await
}
