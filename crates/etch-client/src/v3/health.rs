//! Finds a member that works before a request is sent to it.
//!
//! An open connection proves nothing: the kernel accepts connections for a paused process, and a
//! learner or a partitioned member responds but cannot write. A write must not be sent twice, so the
//! client first sends gRPC's health check, which needs no login.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{BoxFuture, Shared};
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use http::uri::PathAndQuery;
use rpc::raw::Raw;
use tokio::time::{Instant, sleep};
use tonic::metadata::MetadataValue;
use tonic::transport::Channel;
use tonic::{Request, Status};

use super::balance::Member;
use super::error::Error;
use crate::Reason;

const HEALTH_CHECK: &str = "/grpc.health.v1.Health/Check";
/// How long a successful check is cached.
const VALID_TIME: Duration = Duration::from_secs(1);
/// How long a check runs before the next member is checked in parallel.
const HEAD_START: Duration = Duration::from_millis(300);
/// How long to wait for a further result, once all checks have started and one has returned.
const GRACE_TIME: Duration = Duration::from_secs(1);
/// How long a member may be silent during a check, in addition to the connection timeout.
pub(super) const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
/// The encoded response of a Go member that is being defragmented.
const NOT_SERVING: &[u8] = &[8, 2];

/// The result of a member's health check, ordered from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Fitness {
    Working,
    /// It has no leader, or says that it is not serving.
    Degraded,
    Learner,
}

type Check = Shared<BoxFuture<'static, Result<Fitness, Error>>>;

/// The latest check of one member, which concurrent calls share.
pub(super) struct Health {
    timeout: Duration,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    passed_at: Option<Instant>,
    running: Option<Check>,
}

impl Health {
    pub(super) fn new(dial_timeout: Duration) -> Self {
        Self { timeout: dial_timeout.saturating_add(RESPONSE_TIMEOUT), state: Arc::default() }
    }

    /// Makes the next request check the member again.
    pub(super) fn forget(&self) {
        lock(&self.state).passed_at = None;
    }

    fn has_passed(&self) -> bool {
        lock(&self.state).passed_at.is_some_and(|time| time.elapsed() < VALID_TIME)
    }
}

impl Member {
    /// Checks this member, unless it has just passed. The check continues if the caller gives up,
    /// so that a slow member eventually passes.
    pub(super) async fn check(&self) -> Result<Fitness, Error> {
        if self.health.has_passed() {
            return Ok(Fitness::Working);
        }

        let start = || self.start_check();
        let check = lock(&self.health.state).running.get_or_insert_with(start).clone();
        check.await
    }

    /// Spawns a check, which stores its own result.
    fn start_check(&self) -> Check {
        let state = Arc::clone(&self.health.state);
        let activity = self.activity.clone();
        let timeout = self.health.timeout;
        let check = send_check(self.channel.clone());

        let task = tokio::spawn(async move {
            let result =
                activity.unless_silent(timeout, check).await.unwrap_or_else(|| Err(silent()));

            // Only success is cached, so that a member is used again as soon as it has recovered.
            let has_passed = matches!(result, Ok(Fitness::Working));
            let passed_at = has_passed.then(Instant::now);
            *lock(&state) = State { passed_at, running: None };
            result
        });
        task.map(|result| result.unwrap_or_else(|_| Err(silent()))).boxed().shared()
    }

    /// Like [`Self::check`], but fails for a port that speaks HTTP/2 without serving etcd's API.
    pub(super) async fn check_is_etcd(&self) -> Result<(), Error> {
        // An error from etcd also proves that the port serves etcd's API.
        let call = async |path| match send_empty(self.channel.clone(), path).await {
            Err(error) if !error.is_from_etcd() => Err(error),
            _ => Ok(()),
        };
        let calls = async {
            match call(HEALTH_CHECK).await {
                // A proxy may forward only etcd's own methods.
                Err(error) if !error.is_passing() => call("/etcdserverpb.KV/Range").await,
                result => result,
            }
        };

        // The error is `Unavailable`, so that the failover continues with the next endpoint.
        match self.activity.unless_silent(self.health.timeout, calls).await.ok_or_else(silent)? {
            Err(error) if !error.is_passing() => {
                let message = format!("{} does not serve etcd's v3 API: {error}", self.name);
                Err(Status::unavailable(message).into())
            }
            result => result,
        }
    }
}

/// Returns the position of the first member that works, or else of the best one that responds.
///
/// # Errors
/// The failure of one member, if none responds.
pub(super) async fn choose(members: &[Arc<Member>]) -> Result<(Fitness, usize), Error> {
    if members.first().is_some_and(|first| first.health.has_passed()) {
        return Ok((Fitness::Working, 0));
    }

    let mut unchecked = members.iter().enumerate();
    let mut checks = FuturesUnordered::new();
    let mut best = Err(Error::NoEndpoints);
    loop {
        // One more check starts after each result, and whenever `HEAD_START` passes without one.
        if let Some((position, member)) = unchecked.next() {
            checks.push(async move { (position, member.check().await) });
        }

        // Once all checks have started and one has returned, a hung member must not hold up the
        // request for its whole timeout.
        let is_in_grace_time = unchecked.len() == 0 && checks.len() < members.len();
        let (position, result) = tokio::select! {
            ended = checks.next() => match ended {
                Some(ended) => ended,
                None => return best,
            },
            () = sleep(HEAD_START), if unchecked.len() > 0 => continue,
            () = sleep(GRACE_TIME), if is_in_grace_time => return best,
        };

        best = match (result, best) {
            (Ok(Fitness::Working), _) => {
                // The members before this one are slow or unfit. Later requests try them last.
                for skipped in &members[..position] {
                    skipped.set_healthy(false);
                }
                return Ok((Fitness::Working, position));
            }
            (Ok(fitness), Ok(best)) => Ok(best.min((fitness, position))),
            (Ok(fitness), Err(_)) => Ok((fitness, position)),
            (Err(_), Ok(best)) => Ok(best),
            (Err(error), Err(_)) => Err(error),
        };
    }
}

/// The error for a member that does not respond.
pub(super) fn silent() -> Error {
    Status::unavailable("timed out waiting for a response").into()
}

async fn send_empty(channel: Channel, path: &'static str) -> Result<Bytes, Error> {
    let mut grpc = tonic::client::Grpc::new(channel);
    grpc.ready().await.map_err(|error| Status::from_error(Box::new(error)))?;

    // With this header, a member without a leader rejects the request.
    let mut request = Request::new(Bytes::new());
    request.metadata_mut().insert("hasleader", MetadataValue::from_static("true"));
    Ok(grpc.unary(request, PathAndQuery::from_static(path), Raw).await?.into_inner())
}

async fn send_check(channel: Channel) -> Result<Fitness, Error> {
    match send_empty(channel, HEALTH_CHECK).await {
        Ok(response) if response == NOT_SERVING => Ok(Fitness::Degraded),
        Err(error) if error.is_from_learner() => Ok(Fitness::Learner),
        Err(error) if error.is(Reason::NoLeader) => Ok(Fitness::Degraded),
        Err(error) if error.is_passing() => Err(error),
        // A proxy may not know the method.
        Ok(_) | Err(_) => Ok(Fitness::Working),
    }
}

fn lock(state: &Mutex<State>) -> MutexGuard<'_, State> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}
