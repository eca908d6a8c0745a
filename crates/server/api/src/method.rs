//! One row of the table of methods.

use bytes::Bytes;
use futures_util::future::BoxFuture;
use methods::Shape;

use crate::call::Call;
use crate::error::Result;
use crate::messages::{Batch, Output, Stream};
use crate::subjects::Subject;

/// One method of the API.
#[derive(Debug)]
pub struct Method {
    /// Full name of the gRPC service.
    pub service: &'static str,
    /// Name of the method within its service.
    pub name: &'static str,
    /// Paths of the JSON gateway, without the leading `/v3/`.
    pub gateway_paths: &'static [&'static str],
    pub(crate) access: Access,
    pub(crate) on_learner: OnLearner,
    pub(crate) subjects: &'static [Subject],
    pub(crate) handler: Handler,
}

/// Who may call a method while auth is on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Access {
    Anyone,
    /// A user with permissions for the keys in the request, which the handler checks.
    Keys,
    /// A user of the store, v2 or v3, that the request names, which the handler checks.
    Store,
    /// Any user; the handler may require more.
    User,
    /// Any user, or anyone with `--auth-open-member-list`.
    MemberList,
    Root,
    /// Like `Root`, but the client must be root in v2 too while v2 auth is on.
    HighestRoot,
}

/// What a learner does with a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OnLearner {
    /// The handler runs, and may still refuse the request.
    Served,
    Refused,
}

type Unary = for<'a> fn(&'a mut Call, Bytes) -> BoxFuture<'a, Result<Output>>;

/// The function that serves a call, with the decoding of its requests.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Handler {
    Unary(Unary),
    /// A unary method that may take long by design, and so is not logged as a slow request.
    Waiting(Unary),
    ServerStream(fn(Call, Bytes) -> BoxFuture<'static, Result<Stream<Batch>>>),
    BidiStream(fn(Call, Stream<Bytes>) -> Stream<Batch>),
}

impl Method {
    /// Which sides of a call are streams.
    #[must_use]
    pub fn shape(&self) -> Shape {
        match self.handler {
            Handler::Unary(_) | Handler::Waiting(_) => Shape::Unary,
            Handler::ServerStream(_) => Shape::ServerStream,
            Handler::BidiStream(_) => Shape::BidiStream,
        }
    }

    /// Whether a call may last as long as its client stays connected.
    #[must_use]
    pub fn is_open_ended(&self) -> bool {
        !matches!(self.handler, Handler::Unary(_))
    }
}
