//! One call: the caller, their permissions, and how the call is proposed to the log.

use std::net::SocketAddr;
use std::sync::Arc;

use auth::{Authorizer, Identity};
use bytes::Bytes;
use prost::Message as _;
use proto::etcdserverpb::{InternalRaftRequest, RequestHeader, ResponseHeader, TxnResponse};
use proto::stamp::{Author, Cause};
use runtime::access::{self, Checks, User, Verdict};
use runtime::{Handle, ProposeReply, Trail};
use shares::{Demand, Grant, Resource};
use types::{EtcdError, Revision};

use crate::audit::{self, Audited};
use crate::dispatch::Api;
use crate::error::Error;
use crate::services::login;
use crate::subjects::Subjects;
use crate::{METHODS, credentials, reply};

/// Number of the field `header` in an `InternalRaftRequest`.
const HEADER_FIELD: u32 = 100;
/// Size in bytes of that field without the name of the user.
const HEADER_MAX_BYTES: usize = 32;
/// How many times a write is proposed again because users or roles changed while it was in flight.
const RETRIES_MAX: usize = 64;

/// A client's credentials, address and call options.
#[derive(Clone, Debug, Default)]
pub struct Caller {
    /// The metadata `token`.
    pub token: Option<Bytes>,
    /// The metadata `authorization`: a token, or a name and a password as for the v2 API.
    pub authorization: Option<Bytes>,
    /// The common names in the client's verified certificate chain, its own first.
    pub certificate_names: Option<Arc<[String]>>,
    /// The same names, for recording authors even where they do not authenticate a user.
    pub shown_names: Option<Arc<[String]>>,
    /// Whether a proxy or a browser presents the certificate on behalf of somebody else. It then
    /// identifies no v3 user.
    pub is_relayed: bool,
    /// Whether the responses are converted to JSON, which takes more memory.
    pub wants_json: bool,
    /// Whether the metadata `etch-cause` is `revert`.
    pub is_revert: bool,
    /// The client's address, or `None` on a Unix socket.
    pub address: Option<SocketAddr>,
    /// Whether the call must fail if the member has no leader, even after waiting for an election.
    pub needs_leader: bool,
    /// Whether this client must log in, and so cannot use a store whose auth is off.
    pub needs_login: bool,
    /// Who may use the v2 store on the client's listener.
    pub v2: V2Access,
}

/// Who may use the v2 store, apart from the users of v2 auth.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum V2Access {
    /// Nobody: the v2 API is off, which also shuts out the users of v2 auth.
    #[default]
    Off,
    /// While v3 auth is on, only users with its role `root`.
    ForV3Root,
    /// Everybody.
    Open,
}

impl Caller {
    /// Returns the author to record for this client's changes, with or without a user.
    #[inline]
    #[must_use]
    pub fn author<'a>(&'a self, user: Option<&'a str>) -> Author<'a> {
        let certificate = || self.shown_names.as_ref()?.first().map(String::as_str);
        Author {
            cause: if self.is_revert { Cause::Revert } else { Cause::Client },
            address: self.address.map(|address| address.ip()),
            name: user.or_else(certificate).unwrap_or_default(),
            is_certificate: user.is_none(),
        }
    }

    pub(crate) fn token(&self) -> Option<&[u8]> {
        let token = self.token.as_ref().or(self.authorization.as_ref())?;
        Some(token.strip_prefix(b"Bearer ").unwrap_or(token))
    }

    pub(crate) fn name_and_password(&self) -> Option<(String, Vec<u8>)> {
        let (name, password) = credentials::parse(self.authorization.as_ref()?)?;
        Some((String::from_utf8_lossy(&name).into_owned(), password))
    }
}

/// What a permission check needs to know about the member and the client.
#[derive(Clone, Copy)]
pub(crate) struct Parties<'a> {
    api: &'a Api,
    caller: &'a Caller,
    /// The user that a password has identified.
    by_password: Option<&'a User>,
}

impl<'a> Parties<'a> {
    fn new(api: &'a Api, caller: &'a Caller, by_password: Option<&'a User>) -> Self {
        Self { api, caller, by_password }
    }

    /// Returns the user that the password, the token or the certificate identifies. Only the first
    /// of these that the client has counts. `revision` is the current auth revision.
    fn user(self, revision: u64) -> Result<Option<User>, EtcdError> {
        let Self { api, caller, by_password } = self;

        // A verified password counts until its user is deleted or gets a new password.
        if let Some(user) = by_password {
            let stored = api.handle.password(&user.name);
            if stored.is_none_or(|password| password.since > user.revision) {
                return Err(EtcdError::AuthFailed);
            }
            return Ok(Some(User { revision, ..user.clone() }));
        }

        if let Some(token) = caller.token() {
            let Some(user) = api.options.tokens.user(&api.handle, token, revision) else {
                return Err(EtcdError::InvalidAuthToken);
            };
            shares::Client::set_current_user(&user.name);
            return Ok(Some(user));
        }

        // A relayed certificate is presented on behalf of somebody else.
        if caller.is_relayed {
            return Ok(None);
        }
        let name = caller.certificate_names.as_ref().and_then(|names| names.first());
        Ok(name.map(|name| User { name: name.as_str().into(), revision }))
    }
}

impl access::Context for Parties<'_> {
    fn auth_revision(self) -> Option<u64> {
        self.api.handle.auth_revision()
    }

    fn identify(self, revision: u64) -> Result<Option<User>, EtcdError> {
        let user = self.user(revision)?;
        if let Some(user) = &user {
            Trail::note_user(&user.name);
        }
        Ok(user)
    }

    fn password(self, name: &str) -> Option<access::Password> {
        self.api.handle.password(name)
    }

    fn with_authorizer(
        self,
        identity: Identity<'_>,
        check: impl FnOnce(&Authorizer<'_>) -> Verdict,
    ) -> Verdict {
        self.api.handle.with_authorizer(identity, check)
    }

    fn has_leader(self) -> bool {
        self.api.handle.leader().is_some()
    }

    fn linearize(self) -> impl Future<Output = Verdict> + Send {
        self.api.handle.linearize()
    }
}

/// What a handler knows about its call.
pub(crate) struct Call {
    pub(crate) api: Arc<Api>,
    pub(crate) caller: Caller,
    pub(crate) checks: Checks,
    pub(crate) deadline: Option<tokio::time::Instant>,
    /// The memory that the handler has reserved for the response.
    pub(crate) memory: Option<Box<Grant>>,
    /// What the audit log will say about the call, if that is on.
    pub(crate) subjects: Option<Box<Subjects>>,
    /// The user as whom the call reads the v2 store.
    pub(crate) v2_user: Option<Box<str>>,
    /// The user that [`Call::accept_password`] has identified.
    by_password: Option<Box<User>>,
    /// Whether the call has proposed an entry, and so may have had an effect.
    has_proposed: bool,
}

/// A clone has the credentials, the v3 user and the deadline. The reserved memory and the audit
/// record stay with the original.
impl Clone for Call {
    fn clone(&self) -> Self {
        Self {
            checks: self.checks.clone(),
            deadline: self.deadline,
            by_password: self.by_password.clone(),
            ..Self::new(Arc::clone(&self.api), self.caller.clone())
        }
    }
}

impl Call {
    pub(crate) fn new(api: Arc<Api>, caller: Caller) -> Self {
        Self {
            api,
            caller,
            checks: Checks::default(),
            deadline: None,
            memory: None,
            subjects: None,
            v2_user: None,
            by_password: None,
            has_proposed: false,
        }
    }

    pub(crate) fn parties(&self) -> Parties<'_> {
        Parties::new(&self.api, &self.caller, self.by_password.as_deref())
    }

    pub(crate) fn handle(&self) -> &Handle {
        &self.api.handle
    }

    /// Returns the author of this call, whose user [`Call::authorize`] has identified.
    pub(crate) fn author(&self) -> Author<'_> {
        let v3_user = self.checks.user().map(|user| &*user.name);
        self.caller.author(self.v2_user.as_deref().or(v3_user))
    }

    /// Returns the header of a response that refers to this revision.
    pub(crate) fn header(&self, revision: Revision) -> ResponseHeader {
        reply::header(self.handle(), revision, self.handle().term())
    }

    /// Returns the header of a response that refers to the current revision.
    pub(crate) fn current_header(&self) -> ResponseHeader {
        self.header(self.handle().current_revision())
    }

    /// Returns the header of the response to a proposal.
    pub(crate) fn header_of(&self, done: &ProposeReply) -> ResponseHeader {
        reply::header(self.handle(), done.revision, done.term)
    }

    /// Refuses a client that needs a login while v3 auth is off.
    pub(crate) fn require_login_if_needed(&self) -> Result<(), Error> {
        if self.caller.needs_login && self.handle().auth_revision().is_none() {
            return Err(Error::needs_login());
        }
        Ok(())
    }

    /// Lets a name and a password in `authorization` identify the user, as plain HTTP routes do.
    pub(crate) async fn accept_password(&mut self) -> Result<(), Error> {
        let login = self.caller.name_and_password();
        if let Some((name, password)) = login
            && self.handle().auth_revision().is_some()
        {
            let revision = login::verify_password(self, &name, &password).await?.revision;
            self.by_password = Some(Box::new(User { name: name.into(), revision }));
        }
        Ok(())
    }

    /// Tells the audit log, if that is on, which branches of a transaction have run.
    pub(crate) fn note_branches(&mut self, response: &TxnResponse) {
        if let Some(subjects) = &mut self.subjects
            && let Some(transaction) = &mut subjects.transaction
        {
            transaction.complete(response);
        }
    }

    /// Records one request of a stream in the audit log, if that is on.
    pub(crate) fn audit_request(
        &self,
        method: &str,
        request: &impl prost::Message,
        verdict: Verdict,
    ) {
        let Some(audit) = self.api.audit() else { return };

        // The table locates subjects by field number, so the request is encoded again.
        let row = METHODS.iter().find(|row| row.name == method).expect("the method has a row");
        let subjects = &Subjects::of(row.subjects, &request.encode_to_vec().into());

        let error = verdict.err().map(EtcdError::text);
        let is_read = audit::is_read(method, subjects);
        audit.record(&Audited { author: self.author(), method, subjects, error, is_read });
    }

    /// Identifies the user of a watch or keep-alive stream.
    pub(crate) async fn open_stream(&mut self) -> Verdict {
        self.checks.open_stream(Parties::new(&self.api, &self.caller, None)).await
    }

    /// Checks one renewal of a keep-alive stream.
    pub(crate) async fn authorize_renewal(&mut self, lease: types::LeaseId) -> Verdict {
        self.checks.authorize_renewal(Parties::new(&self.api, &self.caller, None), lease).await
    }

    /// Identifies the user and checks a permission.
    pub(crate) fn authorize(
        &mut self,
        check: impl Fn(&Authorizer<'_>) -> Verdict,
    ) -> impl Future<Output = Verdict> {
        let parties = Parties::new(&self.api, &self.caller, self.by_password.as_deref());
        self.checks.authorize(parties, check)
    }

    /// Repeats the check after a read if users or roles have changed meanwhile.
    pub(crate) fn reauthorize(&mut self, check: impl Fn(&Authorizer<'_>) -> Verdict) -> Verdict {
        let parties = Parties::new(&self.api, &self.caller, self.by_password.as_deref());
        self.checks.reauthorize(parties, check)
    }

    /// Checks the user's current permissions during a long call, whose token may have expired.
    pub(crate) fn still_may(&self, check: impl FnOnce(&Authorizer<'_>) -> Verdict) -> Verdict {
        self.checks.still_may(self.parties(), check)
    }

    /// Proposes a request on behalf of the user identified by [`Call::authorize`], and waits until
    /// it is applied. `fill` sets the one field of the request.
    pub(crate) async fn propose(
        &mut self,
        fill: impl FnOnce(&mut InternalRaftRequest),
    ) -> Result<ProposeReply, EtcdError> {
        self.has_proposed = true;
        let mut encoded = self.encode(fill);
        let request_bytes = encoded.len();

        let mut retries = 0;
        loop {
            // Protobuf allows fields in any order. The header and the stamp are appended, so that a
            // retry can replace them without encoding the request again.
            let id = self.handle().next_id();
            let header = self.request_header(id.0);
            prost::encoding::message::encode(HEADER_FIELD, &header, &mut encoded);
            let stamp_bytes = self.handle().stamp(&mut encoded, &self.author());

            let data = Bytes::from(encoded);
            let outcome = self
                .handle()
                .propose_encoded(self.handle().client(), id, data.clone(), stamp_bytes)
                .await;

            // Apply may refuse an entry because users or roles have changed, or auth was enabled,
            // since the check. Such an entry had no effect, so it is safe to propose it again.
            let is_outdated =
                matches!(outcome, Err(EtcdError::AuthOldRevision | EtcdError::UserEmpty))
                    && !self.checks.is_current(self.parties());
            if !is_outdated || retries == RETRIES_MAX {
                return match outcome {
                    // Apply has left the key-value pairs out of this response, so read them now.
                    Ok(done) if matches!(done.response, apply::Response::Unread(_)) => {
                        Box::pin(self.complete(done)).await
                    }
                    outcome => outcome,
                };
            }

            let parties = Parties::new(&self.api, &self.caller, self.by_password.as_deref());
            self.checks.refresh_user(parties)?;
            encoded = data[..request_bytes].to_vec();
            retries += 1;
        }
    }

    /// Returns the header of a log entry, with which apply checks the user's permission again.
    #[inline]
    fn request_header(&self, id: u64) -> RequestHeader {
        match self.checks.user() {
            Some(user) => {
                RequestHeader { id, username: user.name.to_string(), auth_revision: user.revision }
            }
            None => RequestHeader { id, ..RequestHeader::default() },
        }
    }

    /// Reads the values that the response to a write lacks.
    async fn complete(&mut self, done: ProposeReply) -> Result<ProposeReply, EtcdError> {
        let reserved = self.memory.take().map(|grant| *grant);
        let (done, memory) = self.handle().complete(done, reserved).await?;
        self.memory = memory.map(Box::new);
        Ok(done)
    }

    /// Waits until a response of this size may be sent.
    pub(crate) async fn reserve_response(&mut self, bytes: usize) -> Result<Arc<Grant>, EtcdError> {
        let client = self.handle().client();
        let memory = match self.memory.take() {
            // The write is applied, so its response gets memory even if the pool is full. After a
            // rejection, the client would assume that the write had no effect.
            _ if self.has_proposed => {
                client.overdraw(Resource::ResponseMemory, Demand::to_send(bytes))
            }
            Some(memory) => *memory,
            None => client.acquire(Resource::ResponseMemory, Demand::to_send(bytes)).await?,
        };
        Ok(memory.into_transfer())
    }

    /// Encodes a request without its header. This is not done in a future, because the message
    /// would make that future large.
    fn encode(&self, fill: impl FnOnce(&mut InternalRaftRequest)) -> Vec<u8> {
        let mut request = InternalRaftRequest::default();
        fill(&mut request);

        // Leave room for the header and the stamp, so that appending them needs no copy.
        let name_bytes = self.checks.user().map_or(0, |user| user.name.len());
        let trailer_bytes = HEADER_MAX_BYTES + name_bytes + self.author().field_max_bytes();
        let mut encoded = Vec::with_capacity(request.encoded_len() + trailer_bytes);
        request.encode_raw(&mut encoded);
        encoded
    }
}
