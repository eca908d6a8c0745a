//! Lets concurrent calls share one login, which continues even if they are all cancelled.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;

use crate::v3::error::Error;
use crate::v3::health;

/// A login outlives its callers, so it needs a timeout of its own.
pub(super) const LOGIN_TIMEOUT: Duration = Duration::from_secs(60);
/// How long the result of a login is kept if all its callers were cancelled.
const UNCLAIMED_TIME: Duration = Duration::from_secs(1);

/// The login at one member whose result no caller has seen yet.
#[derive(Default)]
pub(in crate::v3) struct PendingLogin(Mutex<Option<Receiver>>);

/// Receives the outcome of a login. The value is `None` while the login runs.
type Receiver = watch::Receiver<Option<Outcome>>;

#[derive(Clone)]
struct Outcome {
    ended_at: Instant,
    /// The token is `None` if auth is disabled.
    result: Result<Option<String>, Error>,
}

impl PendingLogin {
    /// Waits for the pending login. If there is none, spawns the one that `start` returns.
    pub(super) async fn join<F>(&self, start: impl FnOnce() -> F) -> Result<Option<String>, Error>
    where
        F: Future<Output = Result<Option<String>, Error>> + Send + 'static,
    {
        self.discard_if(|pending| pending.borrow().as_ref().is_some_and(Outcome::is_stale));
        let mut login = self.lock().get_or_insert_with(|| spawn(start())).clone();

        let outcome = match login.wait_for(Option::is_some).await {
            Ok(outcome) => outcome.clone(),
            Err(_) => None,
        };

        // This caller has seen the result. A newer login that has started meanwhile must stay.
        self.discard_if(|pending| pending.same_channel(&login));
        outcome.ok_or_else(health::silent)?.result
    }

    fn discard_if(&self, condition: impl FnOnce(&Receiver) -> bool) {
        let mut pending = self.lock();
        if pending.as_ref().is_some_and(condition) {
            *pending = None;
        }
    }

    fn lock(&self) -> MutexGuard<'_, Option<Receiver>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Outcome {
    /// Whether this result is useless to a caller that arrives now.
    fn is_stale(&self) -> bool {
        // A login stores its token in `Login`, where callers look first. If a caller still needs a
        // login, that token has been refused.
        let has_token = matches!(self.result, Ok(Some(_)));
        has_token || self.ended_at.elapsed() > UNCLAIMED_TIME
    }
}

fn spawn(login: impl Future<Output = Result<Option<String>, Error>> + Send + 'static) -> Receiver {
    let (sender, receiver) = watch::channel(None);
    let login = tokio::time::timeout(LOGIN_TIMEOUT, login);
    tokio::spawn(async move {
        let result = login.await.unwrap_or_else(|_| Err(health::silent()));
        sender.send_replace(Some(Outcome { ended_at: Instant::now(), result }));
    });
    receiver
}
