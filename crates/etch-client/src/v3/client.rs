//! The client and its settings, and the path of a call.
//!
//! A call goes through `call_method` (timeout and failover), `call_member` (auth token) and
//! `exchange` (one gRPC request).
//!
//! Source:     etcd's v3 API.

mod task;

use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use http::uri::PathAndQuery;
use rpc::raw::{self, Raw};
use tokio::time::Instant;
use tonic::client::Grpc;
use tonic::transport::Channel;
use tonic::{Extensions, Request, Status};

use super::balance::{Member, Members};
use super::config::{Config, User};
use super::error::Error;
use super::failover::Failover;
use super::health;
use super::login::Login;
use super::outage::{Outage, Reporter};
use crate::connect::Tls;
use crate::debug::debug_only;
#[cfg(feature = "v2")]
use crate::v2;
use crate::{Credentials, PasswordSource};
pub(super) use task::Task;

/// Whether a request may be sent again if a member may already have carried it out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Repeat {
    /// The request may be sent again, because carrying it out twice has the same result as once.
    Freely,
    /// The request may be sent again only if it was certainly not carried out.
    Unsent,
}

/// A method, and the way in which its response arrives.
#[derive(Clone, Copy)]
pub(super) enum Method {
    /// The response is a single message.
    Unary(&'static str),
    /// The response is a stream of chunks.
    Chunked(&'static str),
}

/// The encoded messages of a response.
pub(super) struct Chunks(pub(super) Vec<Bytes>);

impl Chunks {
    /// Decodes the response of a [`Method::Unary`].
    pub(super) fn decode<A: prost::Message + Default>(&self) -> Result<A, Status> {
        self.0.first().map_or_else(|| Ok(A::default()), raw::decode)
    }
}

/// A client for all members of a cluster. Clones share connections and the auth token.
#[derive(Clone)]
pub struct Client {
    shared: Arc<Shared>,
    members: Arc<Members>,
    /// Longest time for a call, including retries.
    time_limit: Option<Duration>,
    response_max_bytes: usize,
    reporter: Option<Reporter>,
    pub(super) password_source: Option<PasswordSource>,
    /// The names and values that are sent with each request.
    pub(super) metadata: Vec<(&'static str, Arc<str>)>,
}

debug_only!(Client, |it| { endpoints: it.endpoints(), user: it.user(), time_limit: it.time_limit });

struct Shared {
    config: Config,
    tls: Tls,
    login: Login,
    /// The endpoints with which the client was created.
    members: Arc<Members>,
}

impl Client {
    /// Creates a client. No request is sent yet.
    ///
    /// # Errors
    /// Fails if there is no endpoint, if one is invalid, or if a certificate or key file cannot be used.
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

    fn build(config: Config, tls: Tls) -> Result<Self, Error> {
        let members = Arc::new(Members::new(&config, tls.clone())?);
        let response_max_bytes = config.response_max_bytes;

        let shared = Arc::new(Shared {
            login: Login::new(config.user.as_ref()),
            config,
            tls,
            members: Arc::clone(&members),
        });
        Ok(Self {
            shared,
            members,
            time_limit: None,
            response_max_bytes,
            reporter: None,
            password_source: None,
            metadata: Vec::new(),
        })
    }

    /// Returns a client whose calls end with [`Error::DeadlineExceeded`] after this time. Streams have no limit.
    #[must_use]
    pub fn with_time_limit(&self, limit: Option<Duration>) -> Self {
        Self { time_limit: limit, ..self.clone() }
    }

    /// Returns a client that rejects responses larger than `bytes` without downloading them. This
    /// can only lower the current limit.
    #[must_use]
    pub fn with_response_limit(&self, bytes: usize) -> Self {
        Self { response_max_bytes: self.response_max_bytes.min(bytes), ..self.clone() }
    }

    /// Returns a client that calls `report` when a stream, or a call without a timeout, has found
    /// no working member for some seconds. `report` receives the last error, once per outage.
    #[must_use]
    pub fn with_outage_report(&self, report: impl Fn(&Error) + Send + Sync + 'static) -> Self {
        Self { reporter: Some(Arc::new(report)), ..self.clone() }
    }

    /// Returns a client that gets the password for [`User::Password`] from `source` at each login.
    /// If the cluster rejects it, the last accepted password is tried, so the source may change
    /// before the cluster does, or up to 50 s later. With `None`,
    /// the client uses the configured password.
    #[must_use]
    pub fn with_password_source(&self, source: Option<PasswordSource>) -> Self {
        Self { password_source: source, ..self.clone() }
    }

    /// Whether the client may have a certificate.
    pub(super) fn has_tls_settings(&self) -> bool {
        self.shared.tls.is_configured()
    }

    /// Returns the user's name and current password.
    pub(super) fn credentials(&self) -> Option<Credentials> {
        let User::Password { name, password } = self.user()? else { return None };
        let password = match &self.password_source {
            Some(source) => source(),
            None => password.clone(),
        };
        Some(Credentials { user: name.clone(), password })
    }

    /// Returns a client for a stream's own reads. They wait through an outage, which the stream reports.
    pub(super) fn for_background(&self) -> Self {
        Self { time_limit: None, reporter: None, ..self.clone() }
    }

    pub(super) fn with_metadata(&self, name: &'static str, value: String) -> Self {
        let mut client = self.clone();
        client.metadata.push((name, value.into()));
        client
    }

    /// Returns a client that asks only one of its endpoints.
    #[must_use]
    pub fn only(&self, endpoint: &str) -> Self {
        Self { members: Arc::new(self.members.only(endpoint)), ..self.clone() }
    }

    /// Returns a client for other endpoints, with the same settings and user.
    ///
    /// # Errors
    /// See [`Client::new`].
    pub fn with_endpoints(&self, endpoints: Vec<String>) -> Result<Self, Error> {
        let config = Config { endpoints, ..self.shared.config.clone() };
        let client = Self::build(config, self.shared.tls.clone())?;
        Ok(Self { shared: client.shared, members: client.members, ..self.clone() })
    }

    /// Returns a client for other members of the same cluster. It shares this client's login, so it
    /// also works with a learner, which cannot authenticate users.
    ///
    /// # Errors
    /// See [`Client::new`].
    pub fn with_members(&self, endpoints: Vec<String>) -> Result<Self, Error> {
        Ok(Self { members: self.with_endpoints(endpoints)?.members, ..self.clone() })
    }

    /// Returns a client that sends its password as v2 requires, and does not log in to v3. A user
    /// of v2 need not exist in v3, where the login would then fail.
    pub(super) fn as_v2_user(&self) -> Result<Self, Error> {
        if self.credentials().is_none() {
            return Ok(self.clone());
        }

        let config = Config { user: None, ..self.shared.config.clone() };
        let shared = Self::build(config, self.shared.tls.clone())?.shared;
        Ok(Self { shared, ..self.for_store(true) })
    }

    pub(super) fn members(&self) -> &Members {
        &self.members
    }

    /// The members before [`Client::only`] or [`Client::with_members`].
    pub(super) fn original_members(&self) -> &Members {
        &self.shared.members
    }

    /// The timeout for opening a connection.
    #[must_use]
    pub fn dial_timeout(&self) -> Duration {
        self.shared.config.dial_timeout
    }

    /// The endpoints of the client, as the user wrote them.
    #[must_use]
    pub fn endpoints(&self) -> Vec<String> {
        self.members.names()
    }

    /// Returns a client for the v2 API of the same members. It has the same TLS settings, but no user.
    ///
    /// # Errors
    /// Fails if an endpoint is invalid.
    #[cfg(feature = "v2")]
    pub fn v2(&self) -> Result<v2::Client, v2::Error> {
        self.v2_with(None, self.shared.tls.clone())
    }

    /// Like [`Client::v2`], with the name and password of this client's user, if it has them.
    ///
    /// # Errors
    /// Fails if an endpoint is invalid.
    #[cfg(feature = "v2")]
    pub fn v2_as_user(&self) -> Result<v2::Client, v2::Error> {
        self.v2_with(self.credentials(), self.shared.tls.clone())
    }

    /// Asks one of the endpoints why it serves no clients, and returns the body of `/etch/waiting`.
    /// This needs no login. Returns `None` if the member is ready, runs Go's etcd, or does not
    /// respond within the dial timeout.
    #[cfg(feature = "v2")]
    pub async fn waiting_report(&self) -> Option<String> {
        let client = self.v2_with(None, self.shared.tls.for_waiting_member()).ok()?;
        let body = client.unavailable_body("/etch/waiting");
        tokio::time::timeout(self.dial_timeout(), body).await.ok()?
    }

    #[cfg(feature = "v2")]
    fn v2_with(&self, user: Option<Credentials>, tls: Tls) -> Result<v2::Client, v2::Error> {
        let config = &self.shared.config;
        let is_tls_default = config.is_tls_default || self.shared.tls.is_configured();
        let endpoints = self.members.names().into_iter().map(|name| {
            let url = super::balance::url(&name, is_tls_default);
            crate::Endpoint::parse(&url)
        });

        let mut settings = v2::Config::new(endpoints.collect::<Result<_, _>>()?);
        settings.credentials = user;
        settings.dial_timeout = config.dial_timeout;
        settings.http_proxy = config.http_proxy.clone();

        let client = v2::Client::build(settings, tls)?;
        Ok(client.with_password_source(self.password_source.clone()))
    }

    pub(super) fn login(&self) -> &Login {
        &self.shared.login
    }

    pub(super) fn report(&self, error: &Error) {
        if let Some(report) = &self.reporter {
            report(error);
        }
    }

    /// Returns the result of `work`; `None` if it takes longer than the timeout.
    pub(super) async fn in_time<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        match self.time_limit {
            Some(limit) => tokio::time::timeout(limit, work).await.ok(),
            None => Some(work.await),
        }
    }

    /// The user who sends the requests.
    #[must_use]
    pub fn user(&self) -> Option<&User> {
        self.shared.config.user.as_ref()
    }

    /// Sends a request to one member after the other until one responds, or until it must not be
    /// repeated.
    pub(super) async fn call<A: prost::Message + Default>(
        &self,
        path: &'static str,
        repeat: Repeat,
        request: impl prost::Message,
    ) -> Result<A, Error> {
        match self.call_method(Method::Unary(path), repeat, raw::encode(&request)).await {
            Ok(response) => Ok(response.decode()?),
            Err(error) if path.starts_with("/etch.") => Err(error.of_own_service()),
            Err(error) => Err(error),
        }
    }

    /// Sends a request to the first endpoint, and does not retry if that fails.
    pub(super) async fn call_once<A: prost::Message + Default>(
        &self,
        path: &'static str,
        request: impl prost::Message,
    ) -> Result<A, Error> {
        let member = self.members.all().first().ok_or(Error::NoEndpoints)?;
        let deadline = self.time_limit.map(|limit| Instant::now() + limit);
        let request = raw::encode(&request);
        let is_sent = AtomicBool::new(false);

        let attempt = self.call_member(member, Method::Unary(path), &request, deadline, &is_sent);
        let response = self.in_time(attempt).await.ok_or(Error::DeadlineExceeded { last: None })?;
        Ok(response?.decode()?)
    }

    /// Like [`Self::call`], also for a response in chunks. A retry starts at the first chunk. The
    /// future is boxed, or else each caller would compile all of it again.
    pub(super) fn call_method(
        &self,
        method: Method,
        repeat: Repeat,
        request: Bytes,
    ) -> BoxFuture<'_, Result<Chunks, Error>> {
        Box::pin(async move {
            let deadline = self.time_limit.map(|limit| Instant::now() + limit);
            let request = &request;
            let is_sent = &AtomicBool::new(false);

            let mut failover = Failover {
                is_sent: (repeat == Repeat::Unsent).then_some(is_sent),
                // Without a timeout, the caller would never learn why the call does not return.
                outage: deadline.is_none().then(Outage::default),
                ..Failover::default()
            };
            let attempts = failover.run(self, |member| {
                Box::pin(async move {
                    self.call_member(&member, method, request, deadline, is_sent).await
                })
            });
            let outcome = self.in_time(attempts).await;
            // A timeout cancels `Failover::run` in the middle of an attempt, so end that attempt
            // here.
            failover.end_attempt();

            // A hung member keeps its connection open. Try it last from now on, or every call that
            // starts with it will time out.
            if let Some(member) = failover.last_member
                && !matches!(outcome, Some(Ok(_)))
                && deadline.is_some_and(|deadline| Instant::now() >= deadline)
            {
                member.set_healthy(false);
            }

            match outcome {
                Some(response) => response,
                None => Err(self.timed_out(failover.last_error)),
            }
        })
    }

    /// Sends a request to one member, with the user's auth token. `is_sent` is true while the
    /// member may have carried the request out.
    async fn call_member(
        &self,
        member: &Member,
        method: Method,
        request: &Bytes,
        deadline: Option<Instant>,
        is_sent: &AtomicBool,
    ) -> Result<Chunks, Error> {
        let send = |metadata| async move {
            let mut request = Request::from_parts(metadata, Extensions::new(), request.clone());
            if let Some(deadline) = deadline {
                request.set_timeout(deadline.saturating_duration_since(Instant::now()));
            }

            is_sent.store(true, Ordering::Relaxed);
            let response =
                self.exchange(&member.channel, method, request).await.map_err(Error::from);

            // A write whose token was refused had no effect, so it may fail over if the next login
            // fails.
            let is_token_refused = response.as_ref().is_err_and(Error::asks_for_token);
            is_sent.store(!is_token_refused, Ordering::Relaxed);
            response
        };
        self.signed(member, |_| None, send).await
    }

    /// Sends a request to one member, once. The response is read even if the caller stops polling,
    /// so that it does not occupy the flow-control window that all calls share.
    pub(super) fn exchange(
        &self,
        channel: &Channel,
        method: Method,
        request: Request<Bytes>,
    ) -> Task<Result<Chunks, Status>> {
        let bytes = request.get_ref().len();
        let max = self.shared.config.request_max_bytes;
        let ready = self.ready(channel);

        Task::spawn(async move {
            if bytes > max {
                let text = format!("trying to send message larger than max ({bytes} vs. {max})");
                return Err(Status::resource_exhausted(text));
            }

            let mut grpc = ready.await?;
            let (Method::Unary(path) | Method::Chunked(path)) = method;
            let path = PathAndQuery::from_static(path);
            if let Method::Unary(_) = method {
                let response = grpc.unary(request, path, Raw).await?.into_inner();
                return Ok(Chunks(vec![response]));
            }

            let mut stream = grpc.server_streaming(request, path, Raw).await?.into_inner();
            let mut chunks = Vec::new();
            while let Some(chunk) = stream.message().await? {
                chunks.push(chunk);
            }
            Ok(Chunks(chunks))
        })
    }

    /// Returns a connection as soon as it can take a request.
    pub(super) fn ready(
        &self,
        channel: &Channel,
    ) -> impl Future<Output = Result<Grpc<Channel>, Status>> + use<> {
        let config = &self.shared.config;
        let mut grpc = Grpc::new(channel.clone())
            .max_encoding_message_size(config.request_max_bytes)
            .max_decoding_message_size(self.response_max_bytes);
        async move {
            grpc.ready().await.map_err(|error| Status::from_error(Box::new(error)))?;
            Ok(grpc)
        }
    }

    /// The members in the order in which a stream should try them.
    #[must_use]
    pub fn members_in_turn(&self) -> Vec<Arc<Member>> {
        self.members.in_turn()
    }

    /// Like [`Client::members_in_turn`], but begins with a member that passes a health check.
    pub async fn reachable_first(&self) -> Vec<Arc<Member>> {
        let mut members = self.members.in_turn();
        if members.len() > 1
            && let Ok((_, position)) = health::choose(&members).await
        {
            members.rotate_left(position);
        }
        members
    }
}
