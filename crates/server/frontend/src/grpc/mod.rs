//! The gRPC transport for the API, with the error messages that grpc-go itself would send.
//!
//! Owns:       the headers and the framing of a call, and its counters.
//! Uses:       `api::Api`, which handles the call.
//! Never:      knows what a method does, or who may call it.
//! Invariants: a message is never buffered beyond the receive limit; each call is counted once.
//! Source:     etcd's v3 API; grpc-go 1.82.

mod account;
pub(crate) mod frames;
pub(crate) mod metadata;
mod methods;
mod outgoing;
pub(crate) mod preamble;
mod stats;
pub(crate) mod status;

use std::sync::Arc;
use std::time::Duration;

use ::http::{HeaderMap, HeaderValue, Request, Response, header};
use api::{Api, Caller, Error, METHODS, Output, PendingCall, Requests, Shape};
use futures_util::FutureExt as _;
use httpserver::RequestBody;
use tokio::sync::Semaphore;
use tokio::time::Instant;
use tonic::Status;
use types::grpc_text;

use crate::traces::Tracer;
use frames::{Check, Frames};
use methods::Found;

pub use outgoing::Outgoing;
pub use stats::CallStats;

pub(crate) use account::{Account, Observers};
pub(crate) use stats::{BOUNDS_MS, CODES, MethodStats, Times, value};

/// Settings for observing gRPC calls.
#[derive(Clone, Debug)]
pub struct GrpcOptions {
    /// `--metrics=extensive`: also records how long calls take.
    pub extensive_metrics: bool,
    /// A unary call that takes longer than this causes a warning in the log,
    /// `--warning-unary-request-duration`.
    pub warning_unary_request_duration: Duration,
}

/// Handles the gRPC calls of a member.
pub struct Grpc {
    pub(crate) api: Arc<Api>,
    pub(crate) observers: Arc<Observers>,
    /// One permit for each call that may be open in the JSON gateway.
    pub(crate) gateway_calls: Arc<Semaphore>,
}

impl Grpc {
    /// Offers the methods of `api` over gRPC.
    #[must_use]
    pub fn new(api: Arc<Api>, options: &GrpcOptions) -> Self {
        let stats = Arc::new(CallStats::new(options.extensive_metrics));
        let slow = options.warning_unary_request_duration;
        let observers = Arc::new(Observers { stats, slow, tracer: None });
        let gateway_calls = Arc::new(Semaphore::new(Semaphore::MAX_PERMITS));
        Self { api, observers, gateway_calls }
    }

    /// Limits the open calls of the JSON gateway, `--max-concurrent-streams`. As in etcd, all its
    /// clients together count as one gRPC connection.
    #[must_use]
    pub fn with_gateway_calls_max(self, calls: u32) -> Self {
        let calls = usize::try_from(calls).unwrap_or(usize::MAX).min(Semaphore::MAX_PERMITS);
        Self { gateway_calls: Arc::new(Semaphore::new(calls)), ..self }
    }

    /// Traces the calls over gRPC and through the JSON gateway, if there is a tracer.
    #[must_use]
    pub fn with_tracer(mut self, tracer: Option<Tracer>) -> Self {
        Arc::make_mut(&mut self.observers).tracer = tracer;
        self
    }

    /// The counters of all calls.
    #[must_use]
    pub fn stats(&self) -> Arc<CallStats> {
        Arc::clone(&self.observers.stats)
    }

    /// Checks the headers of a call, and takes its request if that has arrived. `caller` has what
    /// the connection tells about the client. The error is the response to a refused call.
    pub(crate) fn accept(
        &self,
        request: Request<RequestBody>,
        mut caller: Caller,
    ) -> Result<Accepted, Box<Response<Outgoing>>> {
        let headers = request.headers();
        let path = request.uri().path();

        let preamble = preamble::read(request.method(), headers)
            .map_err(|refusal| without_body(refusal.into_response()))?;
        let index = match methods::find(path) {
            Found::Method(index) => index,
            unknown => {
                let status = Status::unimplemented(unknown_method_message(unknown, path));
                return Err(without_body(status.into_http()).into());
            }
        };
        let method = &METHODS[index];

        // The metrics are kept per method, so they omit the calls that were refused above.
        let version = metadata::read_all(&mut caller, headers);
        let observers = Arc::clone(&self.observers);
        let trace = self.observers.sample(headers);
        let reply = Reply {
            account: Account::open(observers, index, caller.address, trace),
            knows_3_6: metadata::knows_3_6(version),
            content_type: preamble.content_type.map(Box::new),
        };
        if let Err(error) = metadata::count_version(&self.observers.stats, method, version) {
            return Err(reply.response(Err(error.into())).into());
        }

        // If the deadline is too far away for the clock to represent, the call has none.
        let deadline = preamble.timeout.and_then(|timeout| Instant::now().checked_add(timeout));

        let limit = self.api.message_max_bytes();
        let check = Check::new(limit, preamble.encoding, method.shape(), self.stats(), index);
        let frames = Frames::new(request.into_body(), check);
        let requests = match method.shape() {
            Shape::Unary => Requests::unary(frames),
            Shape::ServerStream | Shape::BidiStream => Requests::Many(Box::pin(frames)),
        };

        Ok(Accepted { call: self.api.begin(method, caller, deadline, requests), reply })
    }
}

/// A gRPC call whose headers have passed the checks, and which has not run yet.
pub struct Accepted {
    call: PendingCall,
    reply: Reply,
}

impl Accepted {
    /// Runs the call. This is not an async function, because that future would hold a second copy
    /// of the call.
    #[inline]
    pub(crate) fn respond(self) -> impl Future<Output = Response<Outgoing>> {
        let Self { call, reply } = self;
        reply.account.trail.follow(call.respond()).map(|result| reply.response(result))
    }
}

/// What the response needs besides the result of the call.
struct Reply {
    /// The call's metrics.
    account: Box<Account>,
    /// Whether the client knows the error codes of etcd 3.6.
    knows_3_6: bool,
    /// `None` stands for `application/grpc`.
    content_type: Option<Box<HeaderValue>>,
}

impl Reply {
    fn response(self, result: Result<Output, Error>) -> Response<Outgoing> {
        let Self { mut account, knows_3_6, content_type } = self;

        let mut response = match result {
            // The call is not over until its messages are sent, so the body takes the account.
            Ok(output) => {
                let mut response = Response::new(Outgoing::new(output, account));
                *response.headers_mut() = HeaderMap::with_capacity(1);
                response
            }
            Err(error) => {
                let error = if knows_3_6 { error } else { status::before_3_6(error) };
                account.end_with(status::code(&error));
                without_body(status::status(error).into_http())
            }
        };

        let default = const { HeaderValue::from_static("application/grpc") };
        let content_type = content_type.map_or(default, |named| *named);
        response.headers_mut().insert(header::CONTENT_TYPE, content_type);
        response
    }
}

fn unknown_method_message(unknown: Found<'_>, path: &str) -> String {
    match unknown {
        Found::UnknownMethod { service, method } => grpc_text::unknown_method(service, method),
        Found::UnknownService(service) => grpc_text::unknown_service(service),
        Found::Method(_) | Found::Malformed => grpc_text::malformed_method(path),
    }
}

/// Completes a response whose headers have the status.
fn without_body(mut response: Response<()>) -> Response<Outgoing> {
    outgoing::escape_like_go(response.headers_mut());
    response.map(|()| Outgoing::default())
}
