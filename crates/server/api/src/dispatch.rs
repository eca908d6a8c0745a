//! The steps that every call takes before its handler runs.

use std::borrow::Cow;
use std::pin::pin;
use std::sync::{Arc, Once};
use std::time::Duration;

use bytes::Bytes;
use futures_util::{StreamExt as _, TryStreamExt as _};
use methods::Shape;
use runtime::Handle;
use tokio::time::{Instant, timeout_at};
use types::{EtcdError, limits};

use crate::audit::{self, Audit, Audited, NO_RESPONSE};
use crate::call::{Call, Caller};
use crate::error::{Error, Result};
use crate::interruption::interrupted;
use crate::messages::{Output, Requests, Responses};
use crate::method::{Access, Handler, Method, OnLearner};
use crate::passwords::{self, Passwords};
use crate::services::browse::Browsing;
use crate::services::load::{Load, count_call, count_messages, load_counter};
use crate::services::snapshot::SnapshotSlots;
use crate::shared_roots::RootFromFile;
use crate::subjects::{Subject, Subjects, note_in_trail};
use crate::tokens::TokenIssuer;
use crate::v2_admission::require_highest_root;

/// Settings of the services. The default has the defaults of the flags.
pub struct Options {
    /// Maximum number of operations in a transaction, `--max-txn-ops`.
    pub max_txn_ops: usize,
    /// Interval between progress notifications to watchers, `--watch-progress-notify-interval`.
    pub watch_progress_notify_interval: Duration,
    /// `--auth-token`.
    pub tokens: TokenIssuer,
    /// `--bcrypt-cost`, from 4 to 31.
    pub bcrypt_cost: u32,
    /// Whether `MemberList` needs no login while auth is on, `--auth-open-member-list`.
    pub is_member_list_open: bool,
    /// The DNS settings, from which the console derives the names of services.
    pub dns: Option<proto::etch::Dns>,
    /// Where requests are recorded, `--audit-log`.
    pub audit: Option<Arc<dyn Audit>>,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            max_txn_ops: 128,
            dns: None,
            watch_progress_notify_interval: Duration::from_secs(600),
            tokens: TokenIssuer::Simple,
            bcrypt_cost: passwords::DEFAULT_COST,
            is_member_list_open: false,
            audit: None,
        }
    }
}

/// The services of one member.
pub struct Api {
    pub(crate) handle: Handle,
    pub(crate) options: Options,
    pub(crate) passwords: Passwords,
    pub(crate) root_from_file: RootFromFile,
    pub(crate) snapshots: SnapshotSlots,
    pub(crate) browsing: Browsing,
    /// Traffic counters for `etcdctl top`.
    pub load: Load,
    member_list_warning: Once,
}

/// A call that has not run yet.
pub struct PendingCall {
    call: Call,
    method: &'static Method,
    requests: Requests,
    /// The error for the audit log.
    error: Option<Cow<'static, str>>,
}

/// A call is recorded even if its client leaves.
impl Drop for PendingCall {
    #[inline]
    fn drop(&mut self) {
        let Self { call, method, error, .. } = self;
        let (Some(mut subjects), Some(audit)) = (call.subjects.take(), call.api.audit()) else {
            return;
        };
        match method.subjects {
            [Subject::Local] => subjects.member = Some(call.handle().local()),
            [Subject::Caller] => {
                subjects.user = call.checks.user().map(|it| it.name.to_string().into())
            }
            _ => {}
        }
        let (author, error) = (call.author(), error.as_deref());
        let is_read = audit::is_read(method.name, &subjects);
        audit.record(&Audited { author, method: method.name, subjects: &subjects, error, is_read });
    }
}

impl Api {
    /// Creates the services of a member.
    #[must_use]
    pub fn new(handle: Handle, options: Options) -> Arc<Self> {
        let passwords = Passwords::new(options.bcrypt_cost);
        let (snapshots, browsing) = (SnapshotSlots::new(), Browsing::default());
        let (load, member_list_warning) = (Load::default(), Once::new());
        let api = Arc::new(Self {
            handle,
            options,
            passwords,
            root_from_file: RootFromFile::default(),
            snapshots,
            browsing,
            load,
            member_list_warning,
        });
        api.handle.count_load_with(load_counter(Arc::downgrade(&api)));
        api
    }

    /// The member whose services these are.
    #[must_use]
    pub fn handle(&self) -> &Handle {
        &self.handle
    }

    /// Where requests are recorded, if anywhere.
    #[must_use]
    pub fn audit(&self) -> Option<&dyn Audit> {
        self.options.audit.as_deref()
    }

    /// Size in bytes of the largest encoded request that may be passed to [`Api::begin`].
    #[must_use]
    pub fn message_max_bytes(&self) -> usize {
        let request_max = self.handle.options().max_request_bytes;
        usize::try_from(request_max.saturating_add(limits::GRPC_OVERHEAD_BYTES))
            .unwrap_or(usize::MAX)
    }

    /// Prepares a call. A method with a single request reads only the first of `requests`.
    #[must_use]
    pub fn begin(
        self: &Arc<Self>,
        method: &'static Method,
        caller: Caller,
        deadline: Option<Instant>,
        requests: Requests,
    ) -> PendingCall {
        let mut call = Call::new(Arc::clone(self), caller);
        (call.deadline, call.subjects) = (deadline, self.audit().map(|_| Box::default()));
        PendingCall { call, method, requests, error: Some(NO_RESPONSE.into()) }
    }
}

impl PendingCall {
    /// Runs the call. Dropping the future cancels it.
    ///
    /// # Errors
    /// The error for the client.
    #[expect(clippy::manual_async_fn, reason = "an async function holds its arguments twice")]
    #[inline]
    pub fn respond(mut self) -> impl Future<Output = Result<Output>> {
        async move {
            let deadline = self.call.deadline;
            let response = {
                let response = pin!(self.run());
                match deadline {
                    None => response.await,
                    Some(at) => timeout_at(at, response)
                        .await
                        .unwrap_or_else(|_| Err(Error::deadline_exceeded())),
                }
            };
            self.note_outcome(&response);
            response
        }
    }

    #[inline]
    fn note_outcome(&mut self, response: &Result<Output>) {
        self.error = response.as_ref().err().map(|error| error.message.clone());
    }

    async fn run(&mut self) -> Result<Output> {
        let (call, method, requests) = (&mut self.call, self.method, &mut self.requests);
        // The request is read before the checks, so that a slow one cannot outlast its credentials,
        // and so that a rejected one has its subjects. Its errors come after theirs.
        let request = match method.handler {
            Handler::BidiStream(_) => Ok(Bytes::new()),
            _ => requests.first().await.map(|it| without_share_if_open_ended(method, it)),
        };
        if let (Some(subjects), Ok(request)) = (&mut call.subjects, &request) {
            **subjects = Subjects::of(method.subjects, request);
        }
        if method.on_learner == OnLearner::Refused && call.handle().is_restricted_learner() {
            return Err(EtcdError::NotSupportedForLearner.into());
        }
        // etch detects a dead leader much sooner than etcd, so a member is often leaderless just
        // when that leader's clients fail over to it. Rejecting them at once would end watches that
        // survive on etcd.
        if call.caller.needs_leader
            && call.handle().leader().is_none()
            && !Box::pin(call.handle().finds_leader()).await
        {
            return Err(EtcdError::NoLeader.into());
        }
        check_access(call, method.access).await?;
        let (request, access) = (request?, method.access);
        // An open stream remembers its user. The handler rejects any other client in etcd's way.
        let login = match (access, method.shape()) {
            (Access::Keys, Shape::BidiStream) => call.open_stream().await,
            (Access::Keys, Shape::ServerStream) => call.authorize(|may| may.login()).await,
            _ => Ok(()),
        };
        let access = if login.is_ok() { access } else { Access::Anyone };
        let batches = match method.handler {
            Handler::Unary(handler) | Handler::Waiting(handler) => {
                note_in_trail(method, &request);
                // A large request keeps its share of the memory for as long as it exists.
                let is_large = request.len() > limits::REQUEST_SMALL_BYTES;
                let kept = (is_large || call.api.load.is_on()).then(|| request.clone());
                let mut response = handler(call, request).await;
                if let Some(request) = kept.filter(|_| call.api.load.is_on()) {
                    count_call(call, method, &request, response.as_ref().ok());
                }
                if let Ok(Output::Large(large)) = &mut response {
                    large.memory = Some(Box::pin(call.reserve_response(large.encoded_len)).await?);
                }
                return response;
            }
            Handler::ServerStream(handler) => {
                if call.api.load.is_on() {
                    count_call(call, method, &request, None);
                }
                handler(call.clone(), request).await?
            }
            Handler::BidiStream(handler) => {
                let sender = call.clone();
                let counted = requests
                    .take_all()
                    .inspect_ok(move |it| count_messages(&sender, method, 1, it.len(), 0));
                handler(call.clone(), counted.boxed())
            }
        };
        let (call, receiver) = (call.clone(), call.clone());
        let sent = Box::new(move |bytes| count_messages(&receiver, method, 0, 0, bytes));
        // A watch stream waits a little for its user to come back; see `grace`.
        let ends_at_logout = method.service != "etcdserverpb.Watch";
        let interrupt =
            async move { interrupted(&call, access, ends_at_logout, call.deadline).await };
        Ok(Output::Many(Responses::new(batches, Box::pin(interrupt), sent)))
    }
}

/// Copies a large request out of the request memory, which a call must not hold indefinitely.
#[inline]
fn without_share_if_open_ended(method: &Method, request: Bytes) -> Bytes {
    if request.len() > limits::REQUEST_SMALL_BYTES && method.is_open_ended() {
        return Bytes::copy_from_slice(&request);
    }
    request
}

async fn check_access(call: &mut Call, access: Access) -> Result<()> {
    if !matches!(access, Access::Anyone | Access::Store) {
        call.require_login_if_needed()?;
    }
    match access {
        Access::Anyone | Access::Keys | Access::Store => Ok(()),
        Access::User => Ok(call.authorize(|may| may.login()).await?),
        Access::MemberList => check_member_list(call).await,
        Access::Root => Ok(call.authorize(|may| may.root()).await?),
        Access::HighestRoot => Box::pin(require_highest_root(call)).await,
    }
}

/// Older releases of etcd list the members without a login, and some clients rely on that.
async fn check_member_list(call: &mut Call) -> Result<()> {
    if call.api.options.is_member_list_open {
        return Ok(());
    }
    let verdict = call.authorize(|may| may.login()).await;
    if verdict == Err(EtcdError::UserEmpty) {
        call.api.member_list_warning.call_once(|| {
            tracing::warn!(
                "remote-addr" = call.caller.address.map(tracing::field::display),
                "refused to list the members for a client without a login; if it cannot log in \
                 first (Patroni up to 4.1.0), upgrade it or start all members with \
                 --auth-open-member-list"
            );
        });
    }
    Ok(verdict?)
}
