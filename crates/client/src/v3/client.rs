//! Sends requests: decides which ones are repeated, adds the auth token, and limits the time.
//!
//! Source:     api-v3.md 1.4 and 7.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use http::uri::PathAndQuery;
use rand::rngs::SmallRng;
use rand::{Rng as _, SeedableRng as _};
use tokio::time::Instant;
use tonic::client::Grpc;
use tonic::metadata::MetadataValue;
use tonic::transport::Channel;
use tonic::{Request, Status};
use tonic_prost::ProstCodec;

use super::balance::{Member, Members};
use super::config::{Config, User};
use super::error::Error;
use super::etcdserverpb::{AuthenticateRequest, AuthenticateResponse};

/// Shortest pause before the members are tried again after all of them have failed, in milliseconds.
const PAUSE_MIN_MS: u64 = 25;
/// Longest pause before the members are tried again after all of them have failed, in milliseconds.
const PAUSE_MAX_MS: u64 = 100;

/// Whether a request may be sent again if a member may already have carried it out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Repeat {
    /// The request may be sent again, because carrying it out twice has the same result as once.
    Freely,
    /// The request may be sent again only if it was certainly not carried out.
    Unsent,
}

/// A method, and the way in which its answer arrives.
pub(super) struct Method<A> {
    pub(super) path: &'static str,
    /// Adds a chunk to the answer. `None` if the answer is a single message.
    pub(super) append: Option<fn(&mut A, A)>,
}

/// A client for all members of a cluster. Clones share connections and the auth token.
#[derive(Clone)]
pub struct Client {
    shared: Arc<Shared>,
    members: Arc<Members>,
    /// Longest time for a call, including retries.
    time_limit: Option<Duration>,
}

struct Shared {
    config: Config,
    token: Mutex<Option<String>>,
    /// Lock that is held while a new token is requested, so that concurrent calls request only one.
    renewal: tokio::sync::Mutex<()>,
}

impl Client {
    /// Creates a client. No request is sent yet.
    ///
    /// # Errors
    /// Fails if there is no endpoint, if one is invalid, or if a certificate or key file cannot be used.
    pub fn new(config: Config) -> Result<Self, Error> {
        let members = Arc::new(Members::new(&config)?);
        let token = match &config.user {
            Some(User::Token(token)) => Some(token.clone()),
            Some(User::Password { .. }) | None => None,
        };
        let shared = Shared { config, token: Mutex::new(token), renewal: Default::default() };
        Ok(Self { shared: Arc::new(shared), members, time_limit: None })
    }

    /// Returns a client whose calls end with [`Error::DeadlineExceeded`] after this time. Streams have no limit.
    #[must_use]
    pub fn with_time_limit(&self, limit: Option<Duration>) -> Self {
        Self { time_limit: limit, ..self.clone() }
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
        let client = Self::new(Config { endpoints, ..self.shared.config.clone() })?;
        Ok(client.with_time_limit(self.time_limit))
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
    pub fn v2(&self) -> Result<crate::Client, crate::Error> {
        let config = &self.shared.config;
        let endpoints = self.members.names().into_iter().map(|name| {
            let url = super::balance::url(&name, config);
            crate::Endpoint::parse(&url)
        });
        let mut settings = crate::Config::new(endpoints.collect::<Result<_, _>>()?);
        settings.dial_timeout = config.dial_timeout;
        settings.tls = config.tls.clone();
        settings.http_proxy = config.http_proxy.clone();
        crate::Client::new(settings)
    }

    /// Requests an auth token for the user immediately, instead of before the first request.
    ///
    /// # Errors
    /// Fails if the cluster refuses the user, or if no member answers.
    pub async fn authenticate(&self) -> Result<(), Error> {
        if !matches!(self.user(), Some(User::Password { .. })) {
            return Ok(());
        }
        let mut last = None;
        for member in self.members.in_turn() {
            match self.token(&member).await {
                Ok(_) => return Ok(()),
                Err(error) if error.is_passing() => {
                    member.set_healthy(false);
                    last = Some(Box::new(error));
                }
                Err(error) => return Err(error),
            }
        }
        Err(Error::DeadlineExceeded { last })
    }

    pub(super) fn user(&self) -> Option<&User> {
        self.shared.config.user.as_ref()
    }

    /// Sends a request to one member after the other until one answers, or until it must not be repeated.
    pub(super) async fn call<Q, A>(
        &self,
        path: &'static str,
        repeat: Repeat,
        request: Q,
    ) -> Result<A, Error>
    where
        Q: prost::Message + Clone + 'static,
        A: prost::Message + Default + 'static,
    {
        self.call_method(&Method { path, append: None }, repeat, request).await
    }

    /// Like [`Self::call`], also for an answer in chunks. A repetition starts at the first chunk.
    pub(super) async fn call_method<Q, A>(
        &self,
        method: &Method<A>,
        repeat: Repeat,
        request: Q,
    ) -> Result<A, Error>
    where
        Q: prost::Message + Clone + 'static,
        A: prost::Message + Default + 'static,
    {
        let deadline = self.time_limit.map(|limit| Instant::now() + limit);
        let mut last = None;
        let work = self.call_until_answered(method, repeat, request, deadline, &mut last);
        let answer = match deadline {
            Some(deadline) => tokio::time::timeout_at(deadline, work).await.ok(),
            None => Some(work.await),
        };
        match answer {
            Some(answer) => answer,
            None => Err(Error::DeadlineExceeded { last: last.map(Box::new) }),
        }
    }

    async fn call_until_answered<Q, A>(
        &self,
        method: &Method<A>,
        repeat: Repeat,
        request: Q,
        deadline: Option<Instant>,
        last: &mut Option<Error>,
    ) -> Result<A, Error>
    where
        Q: prost::Message + Clone + 'static,
        A: prost::Message + Default + 'static,
    {
        let mut has_new_token = false;
        loop {
            let members = self.members.in_turn();
            if members.is_empty() {
                return Err(Error::NoEndpoints);
            }
            for member in &members {
                let mut outcome = self.call_member(member, method, request.clone(), deadline).await;
                if !has_new_token && outcome.as_ref().is_err_and(|it| self.can_renew(it)) {
                    has_new_token = true;
                    self.forget_token();
                    outcome = self.call_member(member, method, request.clone(), deadline).await;
                }
                match outcome {
                    Ok(answer) => {
                        member.set_healthy(true);
                        return Ok(answer);
                    }
                    Err(error) if error.is_passing() => {
                        member.set_healthy(false);
                        if repeat == Repeat::Unsent && !error.is_unsent() {
                            return Err(error);
                        }
                        *last = Some(error);
                    }
                    Err(error) => return Err(error),
                }
            }
            let pause = SmallRng::from_os_rng().random_range(PAUSE_MIN_MS..=PAUSE_MAX_MS);
            tokio::time::sleep(Duration::from_millis(pause)).await;
        }
    }

    async fn call_member<Q, A>(
        &self,
        member: &Member,
        method: &Method<A>,
        request: Q,
        deadline: Option<Instant>,
    ) -> Result<A, Error>
    where
        Q: prost::Message + 'static,
        A: prost::Message + Default + 'static,
    {
        let mut request = Request::new(request);
        if let Some(deadline) = deadline {
            request.set_timeout(deadline.saturating_duration_since(Instant::now()));
        }
        self.sign(member, request.metadata_mut()).await?;
        Ok(self.exchange(member, method, request).await?)
    }

    async fn exchange<Q, A>(
        &self,
        member: &Member,
        method: &Method<A>,
        request: Request<Q>,
    ) -> Result<A, Status>
    where
        Q: prost::Message + 'static,
        A: prost::Message + Default + 'static,
    {
        let (bytes, max) = (request.get_ref().encoded_len(), self.shared.config.request_max_bytes);
        if bytes > max {
            let text = format!("trying to send message larger than max ({bytes} vs. {max})");
            return Err(Status::resource_exhausted(text));
        }
        let mut grpc = self.ready(member).await?;
        let path = PathAndQuery::from_static(method.path);
        let codec = ProstCodec::<Q, A>::default();
        let Some(append) = method.append else {
            return Ok(grpc.unary(request, path, codec).await?.into_inner());
        };
        let mut chunks = grpc.server_streaming(request, path, codec).await?.into_inner();
        let mut answer = A::default();
        while let Some(chunk) = chunks.message().await? {
            append(&mut answer, chunk);
        }
        Ok(answer)
    }

    /// Returns the connection to a member as soon as it can take a request.
    pub(super) async fn ready(&self, member: &Member) -> Result<Grpc<Channel>, Status> {
        let config = &self.shared.config;
        let mut grpc = Grpc::new(member.channel.clone())
            .max_encoding_message_size(config.request_max_bytes)
            .max_decoding_message_size(config.response_max_bytes);
        grpc.ready().await.map_err(|error| Status::from_error(Box::new(error)))?;
        Ok(grpc)
    }

    /// The members in the order in which a stream should try them.
    #[must_use]
    pub fn members_in_turn(&self) -> Vec<Arc<Member>> {
        self.members.in_turn()
    }

    /// Adds the auth token to a request. If there is none yet, it is requested first.
    pub(super) async fn sign(
        &self,
        member: &Member,
        metadata: &mut tonic::metadata::MetadataMap,
    ) -> Result<(), Error> {
        if let Some(token) = self.token(member).await? {
            let token = MetadataValue::try_from(token)
                .map_err(|_| Status::invalid_argument("the token is no header value"))?;
            metadata.insert("token", token);
        }
        Ok(())
    }

    async fn token(&self, member: &Member) -> Result<Option<String>, Error> {
        let Some(User::Password { name, password }) = self.user() else { return Ok(self.known()) };
        if let Some(token) = self.known() {
            return Ok(Some(token));
        }
        let _one_at_a_time = self.shared.renewal.lock().await;
        if let Some(token) = self.known() {
            return Ok(Some(token));
        }
        let request = AuthenticateRequest { name: name.clone(), password: password.clone() };
        let method = &Method { path: "/etcdserverpb.Auth/Authenticate", append: None };
        let answer: Result<AuthenticateResponse, _> =
            self.exchange(member, method, Request::new(request)).await;
        match answer {
            Ok(answer) => {
                self.keep_token(Some(answer.token.clone()));
                Ok(Some(answer.token))
            }
            // If auth is disabled, requests of a user need no token.
            Err(status) if is_without_auth(&status) => Ok(None),
            Err(status) => Err(status.into()),
        }
    }

    fn known(&self) -> Option<String> {
        self.shared.token.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    fn keep_token(&self, token: Option<String>) {
        *self.shared.token.lock().unwrap_or_else(PoisonError::into_inner) = token;
    }

    /// Discards the token, so that the next call requests a new one.
    pub(super) fn forget_token(&self) {
        self.keep_token(None);
    }

    pub(super) fn can_renew(&self, error: &Error) -> bool {
        error.asks_for_token() && matches!(self.user(), Some(User::Password { .. }))
    }
}

fn is_without_auth(status: &Status) -> bool {
    status.message() == "etcdserver: authentication is not enabled"
        || status.code() == tonic::Code::Unimplemented
}
