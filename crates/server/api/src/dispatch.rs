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
use crate::messages::{Batch, Output, Requests, Responses, Stream};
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
    /// The error for the audit log. It is [`NO_RESPONSE`] until the call has an outcome.
    error: Option<Cow<'static, str>>,
}

/// Writes the audit record. This happens on drop, so that a call is recorded even if its client
/// disconnects.
impl Drop for PendingCall {
    #[inline]
    fn drop(&mut self) {
        let Self { call, method, error, .. } = self;
        let (Some(mut subjects), Some(audit)) = (call.subjects.take(), call.api.audit()) else {
            return;
        };

        // The local member and the calling user are not in the request, so they are added here.
        match method.subjects {
            [Subject::Local] => subjects.member = Some(call.handle().local()),
            [Subject::Caller] => {
                subjects.user = call.checks.user().map(|user| user.name.to_string().into());
            }
            _ => {}
        }

        let author = call.author();
        let error = error.as_deref();
        let is_read = audit::is_read(method.name, &subjects);
        audit.record(&Audited { author, method: method.name, subjects: &subjects, error, is_read });
    }
}

impl Api {
    /// Creates the services of a member.
    #[must_use]
    pub fn new(handle: Handle, options: Options) -> Arc<Self> {
        let api = Arc::new(Self {
            handle,
            passwords: Passwords::new(options.bcrypt_cost),
            options,
            root_from_file: RootFromFile::default(),
            snapshots: SnapshotSlots::new(),
            browsing: Browsing::default(),
            load: Load::default(),
            member_list_warning: Once::new(),
        });

        // The reference is weak, because `api` owns the handle that stores the callback.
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
        call.deadline = deadline;
        if self.audit().is_some() {
            call.subjects = Some(Box::default());
        }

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

    /// Reads the request, runs the checks in the method's row of the table, and calls the handler.
    async fn run(&mut self) -> Result<Output> {
        let call = &mut self.call;
        let method = self.method;
        let requests = &mut self.requests;

        // The request is read before the checks. Otherwise a slow upload could outlast the client's
        // credentials, and the audit record of a rejected call would have no subjects.
        let request = match method.handler {
            Handler::BidiStream(_) => Ok(Bytes::new()),
            _ => requests.first().await.map(|request| without_share_if_open_ended(method, request)),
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

        // A failed check takes precedence over a failure to read the request.
        check_access(call, method.access).await?;
        let request = request?;

        // A stream identifies its user now, because it may outlive the token. If that fails, the
        // stream is not ended here: its handler rejects the client in the way that etcd does.
        let login = match (method.access, method.shape()) {
            (Access::Keys, Shape::BidiStream) => call.open_stream().await,
            (Access::Keys, Shape::ServerStream) => call.authorize(|may| may.login()).await,
            _ => Ok(()),
        };
        let access = if login.is_ok() { method.access } else { Access::Anyone };

        let batches = match method.handler {
            Handler::Unary(handler) | Handler::Waiting(handler) => {
                note_in_trail(method, &request);

                // A large request holds its share of memory only while its bytes exist, so the
                // bytes are kept until the handler returns. While `top` runs, it needs the bytes of
                // every request.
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
                let counted_call = call.clone();
                let counted = requests.take_all().inspect_ok(move |request| {
                    count_messages(&counted_call, method, 1, request.len(), 0);
                });
                handler(call.clone(), counted.boxed())
            }
        };
        Ok(Output::Many(stream_responses(call, method, access, batches)))
    }
}

/// Wraps the responses of a streaming handler, so that `top` counts them and the server can end the
/// stream. `access` is what the client needs for as long as the stream is open.
fn stream_responses(
    call: &Call,
    method: &'static Method,
    access: Access,
    batches: Stream<Batch>,
) -> Responses {
    let counted_call = call.clone();
    let sent = Box::new(move |bytes| count_messages(&counted_call, method, 0, 0, bytes));

    // A watch stream checks the login itself, because it waits a little for its user to come back;
    // see `grace`.
    let ends_at_logout = method.service != "etcdserverpb.Watch";
    let call = call.clone();
    let interrupt = async move { interrupted(&call, access, ends_at_logout, call.deadline).await };

    Responses::new(batches, Box::pin(interrupt), sent)
}

/// The bytes of a large request hold a share of the request memory, which an open-ended call must
/// not keep indefinitely. So such a call gets a copy, which holds no share.
#[inline]
fn without_share_if_open_ended(method: &Method, request: Bytes) -> Bytes {
    if request.len() > limits::REQUEST_SMALL_BYTES && method.is_open_ended() {
        return Bytes::copy_from_slice(&request);
    }
    request
}

async fn check_access(call: &mut Call, access: Access) -> Result<()> {
    // With `Store`, only the handler knows whether v2 auth or v3 auth applies.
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
