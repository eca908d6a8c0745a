//! Sends requests to one of several endpoints: chooses the order, and decides which requests may be
//! retried.
//!
//! Owns:       the list of endpoints, and which one is asked first.
//! Invariants: a request that a member may have executed is sent again only if executing it
//!             twice has the same result as once.
//! Source:     etcdctl 3.4.

use std::future::Future;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use http::StatusCode;
use rand::seq::SliceRandom;
#[cfg(feature = "tls")]
use tls::ClientSettings;

use super::error::{Error, Unavailable};
use super::exchange::{Ask, Exchange, Reply};
use crate::Reason;
use crate::connect::{Connector, Dialer, Tls};
use crate::debug::debug_only;
use crate::endpoint::Endpoint;
use crate::http_proxy::HttpProxy;
use crate::{Credentials, Failure, PasswordSource};

/// Default connection timeout.
const DIAL_TIMEOUT: Duration = Duration::from_secs(30);

/// The settings of a [`Client`]. Start with [`Config::new`].
#[derive(Debug)]
pub struct Config {
    /// The endpoints to ask, in any order.
    pub endpoints: Vec<Endpoint>,
    /// The user; `None` for requests without a user, which have the permissions of the role
    /// `guest`.
    pub credentials: Option<Credentials>,
    /// Timeout for the response headers. Watches have no limit.
    pub header_timeout: Option<Duration>,
    /// Connection timeout.
    pub dial_timeout: Duration,
    /// The trusted CAs for https, and the client's own certificate.
    #[cfg(feature = "tls")]
    pub tls: ClientSettings,
    /// The HTTP proxy, and the requests for which it is used.
    pub http_proxy: HttpProxy,
    /// A function that is called for each request, with an equivalent curl command.
    pub trace: Option<fn(&str)>,
}

impl Config {
    /// Default settings: no user, the CAs of the system, no proxy, and 30 seconds to open a connection.
    #[must_use]
    pub fn new(endpoints: Vec<Endpoint>) -> Self {
        Self {
            endpoints,
            credentials: None,
            header_timeout: None,
            dial_timeout: DIAL_TIMEOUT,
            #[cfg(feature = "tls")]
            tls: ClientSettings::default(),
            http_proxy: HttpProxy::default(),
            trace: None,
        }
    }
}

/// Whether a request may be sent to the next endpoint after it has failed at one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Repeat {
    /// The request may always be sent again.
    Freely,
    /// The request may be sent again only if it was certainly not executed.
    Unsent,
}

/// A client for all members of a cluster. Clones share connections and endpoints.
#[derive(Clone)]
pub struct Client {
    exchange: Arc<Exchange>,
    chosen: Arc<Mutex<Chosen>>,
}

debug_only!(Client, |it| { endpoints: it.endpoints() });

#[derive(Clone, Debug)]
struct Chosen {
    endpoints: Vec<Endpoint>,
    /// Position of the endpoint that is asked first.
    first: usize,
}

impl Client {
    /// Creates a client. No request is sent yet.
    ///
    /// # Errors
    /// Fails if there is no endpoint, or if a certificate or key file cannot be used.
    pub fn new(config: Config) -> Result<Self, Error> {
        #[cfg(feature = "tls")]
        let tls = Tls::new(config.tls.clone(), tls::Pem::default());
        #[cfg(not(feature = "tls"))]
        let tls = Tls;
        Self::build(config, tls)
    }

    /// Like [`Client::new`], with certificates from memory.
    ///
    /// # Errors
    /// As [`Client::new`], and [`Error::Tls`] if `pem` cannot be used.
    #[cfg(feature = "tls")]
    pub fn new_with_pem(config: Config, pem: tls::Pem) -> Result<Self, Error> {
        let tls = Tls::new(config.tls.clone(), pem);
        Self::build(config, tls)
    }

    pub(crate) fn build(config: Config, tls: Tls) -> Result<Self, Error> {
        let dialer = Dialer {
            timeout: config.dial_timeout,
            http_proxy: config.http_proxy,
            tls,
            is_http2: false,
        };
        dialer.check(&config.endpoints).map_err(Error::Tls)?;

        let connector = Connector(Arc::new(dialer));
        let exchange =
            Exchange::new(connector, config.header_timeout, config.credentials, config.trace);
        let chosen = Chosen { endpoints: Vec::new(), first: 0 };
        let client = Self { exchange: Arc::new(exchange), chosen: Arc::new(Mutex::new(chosen)) };
        client.set_endpoints(config.endpoints)?;
        Ok(client)
    }

    /// Returns a client that gets the password for [`Config::credentials`] from `source` before each
    /// request. With `None`, it uses the configured password.
    #[must_use]
    pub fn with_password_source(&self, source: Option<PasswordSource>) -> Self {
        Self { exchange: Arc::new(self.exchange.with_password_source(source)), ..self.clone() }
    }

    /// The endpoints of the client, in the order in which they are tried.
    #[must_use]
    pub fn endpoints(&self) -> Vec<Endpoint> {
        self.chosen().endpoints
    }

    /// Replaces the endpoints. They are put in a random order, so that clients spread over the members.
    ///
    /// # Errors
    /// Fails if the list is empty; the old endpoints stay in use then.
    pub fn set_endpoints(&self, mut endpoints: Vec<Endpoint>) -> Result<(), Error> {
        if endpoints.is_empty() {
            return Err(Error::NoEndpoints);
        }
        endpoints.shuffle(&mut rand::rng());
        *self.chosen.lock().unwrap_or_else(PoisonError::into_inner) =
            Chosen { endpoints, first: 0 };
        Ok(())
    }

    /// Rotates to the next endpoint. Call this after a timeout, because a hung endpoint returns no
    /// error that would trigger the rotation.
    pub fn move_on(&self) {
        let mut chosen = self.chosen.lock().unwrap_or_else(PoisonError::into_inner);
        chosen.first = (chosen.first + 1) % chosen.endpoints.len();
    }

    /// Asks the members for their client URLs, and uses these as endpoints.
    ///
    /// # Errors
    /// Fails if no endpoint responds, or if no member has published a client URL; the old endpoints
    /// stay in use then.
    pub async fn sync(&self) -> Result<(), Error> {
        let members = self.members().await?;
        let urls = members.iter().flat_map(|member| &member.client_urls);
        let found = urls.map(|url| Endpoint::parse(url)).collect::<Result<Vec<_>, _>>()?;

        // `set_endpoints` would shuffle an unchanged list for nothing.
        let sorted_urls = |endpoints: &[Endpoint]| {
            let mut urls: Vec<String> = endpoints.iter().map(ToString::to_string).collect();
            urls.sort_unstable();
            urls
        };
        if sorted_urls(&found) == sorted_urls(&self.endpoints()) {
            return Ok(());
        }

        // Only the endpoint that has just responded is known to work, so it stays the first.
        let Chosen { endpoints, first } = self.chosen();
        self.set_endpoints(found)?;
        let shuffled = self.endpoints();
        if let Some(position) = shuffled.iter().position(|new| *new == endpoints[first]) {
            self.begin_with(&shuffled, position);
        }
        Ok(())
    }

    /// Sends a request to each endpoint in turn until one responds.
    pub(crate) async fn send(&self, ask: &dyn Ask, repeat: Repeat) -> Result<Reply, Error> {
        let Chosen { endpoints, first } = self.chosen();
        let mut failures = Vec::new();

        for position in (first..endpoints.len()).chain(0..first) {
            let endpoint = &endpoints[position];
            let failure = match self.exchange.ask(endpoint, ask).await {
                Ok(reply) if !reply.status.is_server_error() => {
                    self.begin_with(&endpoints, position);
                    return Ok(reply);
                }
                Ok(reply) => server_error(endpoint, &reply),
                Err(failure) => failure,
            };

            // A request that may have been executed is retried only if it is safe to repeat.
            // Otherwise the next request begins with another endpoint, because this endpoint would
            // probably fail again.
            let may_retry = repeat == Repeat::Freely || failure.is_unsent();
            failures.push(failure);
            if !may_retry {
                self.begin_with(&endpoints, (position + 1) % endpoints.len());
                break;
            }
        }
        Err(Unavailable(failures).into())
    }

    /// Sends a request to only this endpoint, without credentials and without calling `trace`.
    pub(crate) async fn ask_one(
        &self,
        endpoint: &Endpoint,
        ask: &dyn Ask,
    ) -> Result<Reply, Failure> {
        self.exchange.anonymous().ask(endpoint, ask).await
    }

    /// Like [`Self::ask_one`], but with credentials. These are left out for a plain `endpoint` if
    /// any of the client's own endpoints uses TLS.
    pub(super) async fn ask_one_as_user(
        &self,
        endpoint: &Endpoint,
        ask: &dyn Ask,
    ) -> Result<Reply, Failure> {
        if !endpoint.is_tls() && self.endpoints().iter().any(Endpoint::is_tls) {
            return self.ask_one(endpoint, ask).await;
        }
        self.exchange.untraced().ask(endpoint, ask).await
    }

    fn chosen(&self) -> Chosen {
        self.chosen.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Makes the next request begin with `endpoints[position]`. `endpoints` is the caller's copy of
    /// the client's list.
    fn begin_with(&self, endpoints: &[Endpoint], position: usize) {
        let mut chosen = self.chosen.lock().unwrap_or_else(PoisonError::into_inner);

        // The list may have been replaced since it was copied. The position may then be that of
        // another endpoint, or be past the end.
        if chosen.endpoints.get(position) == Some(&endpoints[position]) {
            chosen.first = position;
        }
    }
}

/// Like Go's client, takes status 500 and 503 as a sign that the cluster has no leader, unless
/// the member says that it refuses v2 writes or is overloaded.
fn server_error(endpoint: &Endpoint, reply: &Reply) -> Failure {
    let super::error::KeyError { cause, message, .. } =
        serde_json::from_slice(&reply.body).unwrap_or_default();
    let is_refusal =
        |text: &String| matches!(Reason::of(text), Some(Reason::NoV2Writes | Reason::Overloaded));
    if let Some(reason) = [cause, message].into_iter().find(is_refusal) {
        return Failure::Server { endpoint: endpoint.to_string(), reason };
    }

    let status = reply.status;
    if matches!(status, StatusCode::INTERNAL_SERVER_ERROR | StatusCode::SERVICE_UNAVAILABLE) {
        return Failure::NoLeader(endpoint.to_string());
    }

    let reason = status.canonical_reason().unwrap_or_default().to_owned();
    Failure::Server { endpoint: endpoint.to_string(), reason }
}

/// Runs the future `work`, and cancels it if it takes longer than `time`.
///
/// # Errors
/// [`Error::DeadlineExceeded`] if `work` was cancelled; otherwise the error of `work`.
pub async fn within<T>(
    time: Duration,
    work: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    tokio::time::timeout(time, work).await.unwrap_or(Err(Error::DeadlineExceeded))
}
