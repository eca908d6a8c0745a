//! `lock`: holds a lock until it is interrupted, or while a command runs.
//!
//! Source:     Go's etcdctl.

mod command;
mod timeout;

use std::time::{Duration, Instant};

use cli::{Call, Command, Flag, Kind, Stop};
use etch_client::etcdserverpb::RangeRequest;
use etch_client::{Error, ErrorKind, Lock, Session as Lease};
use futures_util::FutureExt as _;

use crate::shared::session::{self, BAD_ARGUMENTS, FAILED, Session, failed};
use crate::shared::signals::{Addressee, Signals};
pub(super) use command::{KILL_FLAG, KILL_TIMEOUT_FLAG, Tenure};

const FLAGS: &[Flag] = &[
    Flag::number(
        &["ttl"],
        "seconds after which the lock is released if etcdctl cannot renew its lease",
    )
    .or("10"),
    KILL_FLAG,
    KILL_TIMEOUT_FLAG,
    Flag::new(
        &["timeout"],
        Kind::Time,
        "exit with 75 if others still hold the lock after this time; 0 does not wait",
    ),
];

pub(crate) const COMMAND: Command = Command::new(
    "lock",
    "<name> [command [args...]]",
    "hold a lock until interrupted, or while a command runs",
    FLAGS,
    run,
)
.with_details(
    "Prints its key when it has the lock, and releases the lock on Ctrl-C. With a command, runs\n\
     it instead and exits with its exit code. The command gets the variables ETCD_LOCK_KEY and\n\
     ETCD_LOCK_REV. After a signal, and before the lease can expire, the command and its\n\
     descendants are stopped first.",
);

fn run(call: &Call) -> Result<(), Stop> {
    if call.arguments.is_empty() {
        let text = "lock takes a lock name argument and an optional command to execute";
        return Err(Stop::error(BAD_ARGUMENTS, text));
    }
    let name = name(call)?;
    session::run(call, async |session: Session| {
        let mut signals = Signals::catch(Addressee::OwnProcess)?;
        let ttl = session.call.flags.number("ttl");
        let lease = Lease::new(&session.client, ttl).await.map_err(failed)?;
        let lock = tokio::select! {
            lock = Lock::acquire(&lease, name) => lock.map_err(|it| not_won(it, &lease, LOST)),
            stop = timeout::expire(&session, name, lease.lease()) => Err(stop),
            _ = signals.next_stop(drop) => Err(Stop::error(FAILED, "context canceled")),
        };
        let held = async { hold(&session, &lease, lock?, &mut signals).await }.await;
        close(lease, held).await
    })
}

/// Returns the name of a lock or election. With its invalid bytes replaced, it would be another
/// name than Go's clients use, and not exclude them.
pub(super) fn name(call: &Call) -> Result<&str, Stop> {
    let bytes = call.bytes(0);
    str::from_utf8(bytes).map_err(|_| {
        let text = format!("the name {} is not UTF-8; use one that is", cli::escape(bytes));
        Stop::error(BAD_ARGUMENTS, text)
    })
}

/// Why a lock or leadership is given up, if no request or command has failed.
pub(super) enum End {
    /// There is no command, and a signal has arrived.
    Interrupted,
    /// The command has exited with 0 in time.
    Succeeded,
    /// There is no command, and the key is gone. `expired` is the message if the lease is gone too.
    KeyGone { expired: &'static str },
}

/// Revokes the lease, which deletes the key. An earlier failure takes precedence.
pub(super) async fn close(lease: Lease, result: Result<End, Stop>) -> Result<(), Stop> {
    // After its deadline, the lease is about to expire anyway.
    let deadline = lease.deadline();
    let closed = tokio::time::timeout_at((deadline + CLOSE_TIME).into(), lease.close()).await;
    let closed = closed.unwrap_or(Err(Error::DeadlineExceeded { last: None }));

    match (result?, closed) {
        (End::KeyGone { .. }, Ok(())) => {
            Err(Stop::error(FAILED, "the key was deleted, so another process may have taken over"))
        }
        (End::KeyGone { expired }, Err(_)) => Err(Stop::error(FAILED, expired)),
        (_, Ok(())) => Ok(()),
        (End::Interrupted, Err(error)) => Err(failed(error)),
        // The lease cannot have expired yet, so somebody revoked it while the command ran.
        (End::Succeeded, Err(error))
            if error.kind() == ErrorKind::LeaseNotFound && Instant::now() < deadline =>
        {
            Err(Stop::error(FAILED, "session expired"))
        }
        // A failure would make the caller run the command a second time.
        (End::Succeeded, Err(error)) => {
            cli::note(&format!("the command has succeeded; its lease is left to expire: {error}"));
            Ok(())
        }
    }
}

/// How long after a lease's deadline a revocation is given up.
const CLOSE_TIME: Duration = Duration::from_secs(1);
const LOST: &str = "lock lost on init";

/// Returns the error of a failed wait. `deleted` is the message for a key that was deleted meanwhile.
pub(super) fn not_won(error: Error, lease: &Lease, deleted: &str) -> Stop {
    match (error, lease.expired().now_or_never()) {
        (Error::SessionExpired, None) => Stop::error(FAILED, deleted),
        (error, _) => failed(error),
    }
}

/// Returns when the caller should revoke the lease, which releases the lock.
async fn hold(
    session: &Session,
    lease: &Lease,
    lock: Lock<'_>,
    signals: &mut Signals,
) -> Result<End, Stop> {
    let request = RangeRequest { key: lock.key().to_vec().into(), ..RangeRequest::default() };
    let response = session.client.range(request).await.map_err(failed)?;
    if response.kvs.is_empty() {
        return Err(Stop::error(FAILED, LOST));
    }
    if session.call.arguments.len() > 1 {
        let turn = Tenure {
            name: "lock",
            lease,
            key: lock.key(),
            revision: lock.token(),
            kill_timeout: session.call.flags.time("kill-timeout").unwrap_or_default(),
        };
        turn.run(&session.call.arguments[1..], lock.lost(), signals).await?;
        return Ok(End::Succeeded);
    }
    if lease.expired().now_or_never().is_none() {
        session.show(&response)?;
    }
    hold_until_stopped(lease, lock.lost(), "session expired", signals).await
}

/// Holds a lock or leadership without a command. `expired` is the message for the end of the lease.
pub(super) async fn hold_until_stopped(
    lease: &Lease,
    lost: impl Future<Output = ()>,
    expired: &'static str,
    signals: &mut Signals,
) -> Result<End, Stop> {
    tokio::select! {
        biased;
        () = lease.expired() => Err(Stop::error(FAILED, expired)),
        () = lost => Ok(End::KeyGone { expired }),
        _ = signals.next_stop(drop) => Ok(End::Interrupted),
    }
}
