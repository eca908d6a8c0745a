//! A client that logs in as root, and moves to the next member or the proxy after each error.

use std::net::SocketAddr;
use std::time::Duration;

use e2e::v3::CallError;
use e2e::{Client, TIMEOUT, until};
use proto::etcdserverpb::{AuthenticateRequest, AuthenticateResponse};

/// A client gives up early on a member that is paused or cut off.
pub(super) const CALL_TIMEOUT: Duration = Duration::from_secs(1);
/// A connection is replaced after this many calls, even if it works.
const CALLS_PER_CONNECTION: usize = 50;

/// The addresses of the members and of the proxy.
pub(super) type Routes = [SocketAddr; super::MEMBERS + 1];

pub(super) struct Session {
    routes: Routes,
    /// The number of connections so far, plus the position of the first route.
    turn: usize,
    /// The connection with its token, and the number of calls that it has made.
    connection: Option<(Client, usize)>,
}

impl Session {
    pub(super) fn new(routes: Routes, first_route: usize) -> Self {
        Self { routes, turn: first_route, connection: None }
    }

    /// Repeats a call until it succeeds. A call that has failed may have taken effect.
    #[track_caller]
    pub(super) fn retry<T>(
        &mut self,
        what: &str,
        mut call: impl FnMut(&Client) -> Result<T, CallError>,
    ) -> T {
        let mut last_error = None;
        let result =
            until(TIMEOUT, || self.attempt(&mut call).map_err(|it| last_error = Some(it)).ok());
        result.unwrap_or_else(|| panic!("{what} has failed for {TIMEOUT:?}: {last_error:?}"))
    }

    /// Makes a call once. After an error, the next call uses the next route.
    pub(super) fn attempt<T>(
        &mut self,
        call: impl FnOnce(&Client) -> Result<T, CallError>,
    ) -> Result<T, CallError> {
        let (client, calls) = match self.connection.take() {
            Some((client, calls)) if calls < CALLS_PER_CONNECTION => (client, calls),
            _ => {
                let route = self.routes[self.turn % self.routes.len()];
                self.turn += 1;
                (log_in(&Client::new(route).with_timeout(CALL_TIMEOUT), "root")?, 0)
            }
        };

        let result = call(&client)?;
        self.connection = Some((client, calls + 1));
        Ok(result)
    }

    /// Closes the connection, so that the next call uses the next route.
    pub(super) fn move_on(&mut self) {
        self.connection = None;
    }
}

/// Returns a client on the same connection, for a user whose password is `NAME-password`.
pub(super) fn log_in(client: &Client, name: &str) -> Result<Client, CallError> {
    let request = AuthenticateRequest { name: name.into(), password: format!("{name}-password") };
    let response: AuthenticateResponse =
        client.with_token(None).unary("/etcdserverpb.Auth/Authenticate", &request)?;
    Ok(client.with_token(Some(&response.token)))
}
