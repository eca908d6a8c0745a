//! Logs the user in, and again whenever a member refuses the auth token. Every call and every
//! stream goes through [`Client::signed`].
//!
//! Invariants: a member that refuses a token has not carried the request out, so any request may be
//!             retried.
//! Source:     etcd's v3 API.

mod pending;

use std::future::Future;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use rpc::raw;
use tokio::time::Instant;
use tonic::metadata::{MetadataMap, MetadataValue};
use tonic::transport::Channel;
use tonic::{Code, Request, Status};

use super::balance::Member;
use super::client::{Client, Method};
use super::config::User;
use super::error::Error;
use super::etcdserverpb::{AuthenticateRequest, AuthenticateResponse};
use super::failover::Failover;
use super::health::{self, Fitness};
use super::outage::Outage;
use crate::Credentials;
use crate::Reason;
pub(super) use pending::PendingLogin;

/// How many times a request is retried after [`Refusal::Invalid`].
const RENEWALS_MAX: usize = 2;
/// How long a request is retried after [`Refusal::Outdated`], unless its own timeout is shorter.
const OUTDATED_RETRY_TIME: Duration = Duration::from_secs(60);
/// Each of those retries waits this much longer than the previous one.
const OUTDATED_BACKOFF_STEP: Duration = Duration::from_millis(1);

/// How long a password source may lag behind the cluster; less than [`pending::LOGIN_TIMEOUT`].
const SOURCE_TIMEOUT: Duration = Duration::from_secs(50);
const SOURCE_POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Members ignore this token while auth is disabled, and refuse it afterwards, which triggers a login.
/// A request without any token would then run as the user in the client's certificate.
const PLACEHOLDER_TOKEN: &str = "auth-disabled";

/// Why a member has refused a token.
pub(super) enum Refusal {
    /// It is missing, expired or revoked.
    Invalid,
    /// Some user or role has changed. This can happen to any number of new tokens in a row.
    Outdated,
}

/// The auth token that the clones of a client share.
pub(super) struct Login {
    state: Mutex<State>,
    /// The password of the last successful login.
    accepted_password: Mutex<Option<String>>,
    rejection: Mutex<Option<Rejection>>,
}

/// The cluster's rejection of the current password.
#[derive(Clone)]
struct Rejection {
    error: Error,
    /// Until when a login waits for the password source to return another password.
    waits_until: Instant,
}

enum State {
    LoggedOut,
    Token(String),
    /// Auth is disabled, and requests carry [`PLACEHOLDER_TOKEN`].
    Disabled,
    /// Either auth has been enabled, or the server checks tokens even while it is disabled.
    PlaceholderRefused,
    /// Auth is disabled, but the server refuses [`PLACEHOLDER_TOKEN`].
    DisabledWithoutToken,
}

impl Login {
    pub(super) fn new(user: Option<&User>) -> Self {
        let state = match user {
            Some(User::Token(token)) => State::Token(token.clone()),
            Some(User::Password { .. }) | None => State::LoggedOut,
        };
        Self {
            state: Mutex::new(state),
            accepted_password: Mutex::default(),
            rejection: Mutex::default(),
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn accepted_password(&self) -> MutexGuard<'_, Option<String>> {
        self.accepted_password.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn rejection(&self) -> MutexGuard<'_, Option<Rejection>> {
        self.rejection.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn keep(&self, token: String, password: &str) {
        *self.rejection() = None;
        *self.accepted_password() = Some(password.to_owned());
        *self.state() = State::Token(token);
    }

    /// Records that a login has found auth disabled.
    fn keep_disabled(&self) {
        let mut state = self.state();
        match *state {
            State::LoggedOut => *state = State::Disabled,
            State::PlaceholderRefused => *state = State::DisabledWithoutToken,
            State::Token(_) | State::Disabled | State::DisabledWithoutToken => {}
        }
    }

    fn forget_disabled(&self) {
        let mut state = self.state();
        if matches!(*state, State::Disabled | State::DisabledWithoutToken) {
            *state = State::LoggedOut;
        }
    }

    /// Discards a refused token, unless another call has replaced it already.
    fn forget(&self, refused: Option<&str>) {
        let mut state = self.state();
        *state = match (&*state, refused) {
            (State::Token(token), Some(refused)) if token == refused => State::LoggedOut,
            (State::Disabled, Some(PLACEHOLDER_TOKEN)) => State::PlaceholderRefused,
            (State::Disabled | State::DisabledWithoutToken, None) => State::LoggedOut,
            _ => return,
        };
    }
}

impl Client {
    /// Requests an auth token for the user immediately, instead of before the first request. If
    /// this future is dropped, the login continues, and the next call joins it.
    ///
    /// # Errors
    /// Fails if the cluster refuses the user, or if no member responds.
    pub async fn authenticate(&self) -> Result<(), Error> {
        if !self.has_password() {
            return Ok(());
        }

        // Auth may have been enabled since the last login, so ask the cluster again.
        self.login().forget_disabled();

        let mut failover = Failover::for_time(self.dial_timeout());
        let login = failover.run(self, |member| Box::pin(async move { self.token(&member).await }));
        match self.in_time(login).await {
            Some(Ok(_)) => Ok(()),
            Some(Err(error)) if !error.is_passing() || error.is_from_learner() => Err(error),
            Some(Err(_)) | None => Err(self.timed_out(failover.last_error)),
        }
    }

    /// Whether the client has an auth token. After a login with a password, that shows that auth is
    /// enabled.
    #[must_use]
    pub fn has_token(&self) -> bool {
        matches!(*self.login().state(), State::Token(_))
    }

    /// Returns the error of a call that has timed out after `last_error`. While a login waits for a
    /// new password, the rejection of the old one is the cause.
    pub(super) fn timed_out(&self, last_error: Option<Error>) -> Error {
        let rejection = self.login().rejection().clone();
        let last = match rejection {
            Some(rejection) if Instant::now() < rejection.waits_until => Some(rejection.error),
            _ => last_error,
        };
        Error::DeadlineExceeded { last: last.map(Box::new) }
    }

    /// Calls `send` with the metadata that names the user. If the member refuses the token, logs in
    /// again and retries. `refusal` recognises a refusal that arrives as a message.
    pub(super) async fn signed<T, F>(
        &self,
        member: &Member,
        refusal: impl Fn(&T) -> Option<Refusal>,
        send: impl Fn(MetadataMap) -> F,
    ) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        let mut renewals = 0;
        let mut outdated_since = None;
        let mut backoff = Duration::ZERO;

        loop {
            let token = self.token(member).await?;
            let outcome = send(self.metadata(token.as_deref())?).await;

            let refusal = match &outcome {
                Ok(response) => refusal(response),
                Err(error) if error.is(Reason::OutdatedToken) => Some(Refusal::Outdated),
                Err(error) if error.asks_for_token() => Some(Refusal::Invalid),
                Err(_) => None,
            };
            let Some(refusal) = refusal else { return outcome };

            // Without a password, the client cannot get another token.
            if !self.has_password() {
                return outcome;
            }

            match refusal {
                Refusal::Invalid if renewals < RENEWALS_MAX => renewals += 1,
                Refusal::Invalid => return outcome,
                Refusal::Outdated => {
                    let outdated_for = outdated_since.get_or_insert_with(Instant::now).elapsed();
                    if outdated_for > OUTDATED_RETRY_TIME {
                        return outcome;
                    }

                    drop(outcome);
                    tokio::time::sleep(backoff).await;
                    backoff += OUTDATED_BACKOFF_STEP;

                    // Unlike a JWT, a simple token does not record the revision of the users and
                    // roles. So a new token would be no better.
                    if token.as_deref().is_some_and(is_simple) {
                        continue;
                    }
                }
            }

            self.login().forget(token.as_deref());
        }
    }

    /// Whether a stream that has ended with this error may work again after a new login.
    pub(super) fn can_renew(&self, error: &Error) -> bool {
        error.asks_for_token() && self.has_password()
    }

    pub(super) fn has_password(&self) -> bool {
        matches!(self.user(), Some(User::Password { .. }))
    }

    /// Returns the token for the next request, if it needs one. Logs in at `member` if necessary.
    async fn token(&self, member: &Member) -> Result<Option<String>, Error> {
        match &*self.login().state() {
            State::Token(token) => return Ok(Some(token.clone())),
            State::Disabled => return Ok(Some(PLACEHOLDER_TOKEN.to_owned())),
            // Once auth is enabled, a request without a token is refused, which triggers a login.
            // But if the client has a certificate, the member runs that request as the
            // certificate's user. So a client with TLS settings logs in before each request.
            State::DisabledWithoutToken if !self.has_tls_settings() => return Ok(None),
            State::DisabledWithoutToken | State::LoggedOut | State::PlaceholderRefused => {}
        }

        let Some(credentials) = self.credentials() else { return Ok(None) };
        let log_in = || self.clone().log_in(member.channel.clone(), credentials);
        if let Some(token) = member.login.join(log_in).await? {
            return Ok(Some(token));
        }

        // The login has found auth disabled, but auth may be enabled before this request arrives. A
        // login at another member may even have got a token meanwhile.
        Ok(match &*self.login().state() {
            State::Token(token) => Some(token.clone()),
            State::DisabledWithoutToken => None,
            State::Disabled | State::LoggedOut | State::PlaceholderRefused => {
                Some(PLACEHOLDER_TOKEN.to_owned())
            }
        })
    }

    /// Requests a token. While a password is being changed, either the password source or the
    /// cluster may get the new password first.
    async fn log_in(
        self,
        channel: Channel,
        credentials: Credentials,
    ) -> Result<Option<String>, Error> {
        let Credentials { user, password } = credentials;

        // If only the source has the new password, the cluster still expects the previous one. The
        // cluster may get the new password between these two attempts, so the new password is tried
        // once more below.
        let accepted = self.login().accepted_password().clone();
        if let Some(previous) = accepted.filter(|accepted| *accepted != password) {
            for password in [&password, &previous] {
                match self.request_token(&channel, &user, password).await {
                    Err(error) if error.is(Reason::WrongPassword) => {}
                    outcome => return outcome,
                }
            }
        }

        let outcome = self.request_token(&channel, &user, &password).await;

        // If only the cluster has the new password, wait for the source to get it. A client that
        // has never logged in does not wait, so that a wrong password fails at once.
        let has_logged_in = self.login().accepted_password().is_some();
        if let Err(error) = &outcome
            && error.is(Reason::WrongPassword)
            && has_logged_in
            && let Some(next) = self.next_password(&password, error).await
        {
            return self.request_token(&channel, &user, &next).await;
        }
        outcome
    }

    /// Waits for the password source to catch up with the cluster.
    async fn next_password(&self, rejected: &str, error: &Error) -> Option<String> {
        let source = self.password_source.as_ref()?;
        let began = Instant::now();
        let rejection = Rejection { error: error.clone(), waits_until: began + SOURCE_TIMEOUT };
        *self.login().rejection() = Some(rejection);

        let mut outage = Outage::default();
        while began.elapsed() < SOURCE_TIMEOUT {
            outage.record(self, error);
            tokio::time::sleep(SOURCE_POLL_INTERVAL).await;

            let password = source();
            if password != rejected {
                return Some(password);
            }
        }
        None
    }

    /// Sends `Authenticate`, and stores the token. Returns `None` if auth is disabled.
    async fn request_token(
        &self,
        channel: &Channel,
        name: &str,
        password: &str,
    ) -> Result<Option<String>, Error> {
        let request = AuthenticateRequest { name: name.into(), password: password.into() };
        let method = Method::Unary("/etcdserverpb.Auth/Authenticate");
        let send = |channel| self.exchange(channel, method, Request::new(raw::encode(&request)));
        let mut response = send(channel).await;

        // By default a learner refuses logins. That learner may be the only endpoint left to this
        // client, so look for a voter among the endpoints of the original client.
        let others = self.original_members().all();
        let is_from_learner =
            response.as_ref().is_err_and(|status| Error::from(status.clone()).is_from_learner());
        if is_from_learner && let Ok((Fitness::Working, voter)) = health::choose(others).await {
            response = send(&others[voter].channel).await;
        }

        match response.and_then(|response| response.decode::<AuthenticateResponse>()) {
            Ok(response) => {
                self.login().keep(response.token.clone(), password);
                Ok(Some(response.token))
            }
            // Auth is disabled, so there is no token. `Self::token` decides what requests carry.
            Err(status) if is_without_auth(&status) => {
                self.login().keep_disabled();
                Ok(None)
            }
            Err(status) => Err(status.into()),
        }
    }

    fn metadata(&self, token: Option<&str>) -> Result<MetadataMap, Status> {
        let mut metadata = MetadataMap::new();
        let token = token.map(|token| ("token", token));
        let extra = self.metadata.iter().map(|(name, value)| (*name, &**value));

        for (name, value) in token.into_iter().chain(extra) {
            let value = MetadataValue::try_from(value).map_err(|_| {
                Status::invalid_argument(format!("the {name} is not a valid header value"))
            })?;
            metadata.insert(name, value);
        }
        Ok(metadata)
    }
}

/// A simple token has the form `RANDOM.INDEX`, unlike a JWT.
fn is_simple(token: &str) -> bool {
    token.split_once('.').is_some_and(|(_, index)| index.parse::<u64>().is_ok())
}

fn is_without_auth(status: &Status) -> bool {
    Reason::of(status.message()) == Some(Reason::AuthDisabled)
        || status.code() == Code::Unimplemented
}

#[cfg(test)]
mod tests {
    use crate::{Client, Config};

    #[tokio::test]
    async fn a_client_that_is_narrowed_twice_sends_both_headers() {
        let client = Client::new(Config::new(vec!["127.0.0.1:1".to_owned()])).unwrap();
        let metadata = client.requiring_leader().reverting().metadata(None).unwrap();

        assert!(metadata.contains_key("hasleader"));
        assert!(metadata.contains_key("etch-cause"));
    }
}
