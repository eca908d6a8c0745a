//! Joins the rows of [`methods::table`] with their checks and handlers.

use futures_util::StreamExt as _;
use proto::BAD_STREAM_MESSAGE;
use types::grpc_text::BAD_MESSAGE;

use crate::messages::{IntoBatch as _, Output, decode};
use crate::method::{Access, Handler, Method, OnLearner};
use crate::services;
use crate::subjects::Subject::*;
use crate::subjects::{ALARM_ACTION, ALARM_TYPE, DOWNGRADE_ACTION, PERMISSION};

/// Wraps a typed handler, so that it takes and returns the messages of any method.
macro_rules! handler {
    (BidiStream, $handler:path) => {
        Handler::BidiStream(|call, requests| {
            let requests = requests.map(|request| decode(request?, BAD_STREAM_MESSAGE));
            $handler(call, requests.boxed()).map(|response| response?.into_batch()).boxed()
        })
    };
    (ServerStream, $handler:path) => {
        Handler::ServerStream(|call, request| {
            Box::pin(async move {
                let responses = $handler(call, decode(request, BAD_MESSAGE)?).await?;
                Ok(responses.map(|response| response?.into_batch()).boxed())
            })
        })
    };
    ($unary:ident, $handler:path) => {
        Handler::$unary(|call, request| {
            // Allocating first lets the compiler build the future in place.
            let future = Box::write(Box::new_uninit(), async move {
                Output::of($handler(call, decode(request, BAD_MESSAGE)?).await?)
            });
            Box::into_pin(future)
        })
    };
}

macro_rules! rows {
    ($($service:literal {
        $($name:ident $shape:ident $access:ident $learner:ident $module:ident::$handler:ident ($($subject:expr),+) $paths:tt)*
    })*) => {
        &[$($(Method {
            service: $service,
            name: stringify!($name),
            gateway_paths: &$paths,
            access: Access::$access,
            on_learner: OnLearner::$learner,
            subjects: &[$($subject),+],
            handler: handler!($shape, services::$module::$handler),
        },)*)*]
    };
}

/// All methods, in the order of [`methods::METHODS`].
pub static METHODS: &[Method] = methods::table!(rows);

#[cfg(test)]
mod tests {
    use methods::{Shape, descriptors};

    use super::*;

    #[test]
    fn the_method_table_lists_every_rpc_with_its_streaming_type() {
        for service in descriptors().services() {
            for declared in service.methods() {
                let name = (service.full_name(), declared.name());
                let shape = match (declared.is_client_streaming(), declared.is_server_streaming()) {
                    (true, _) => Shape::BidiStream,
                    (false, true) => Shape::ServerStream,
                    (false, false) => Shape::Unary,
                };
                let row = METHODS.iter().find(|row| (row.service, row.name) == name);
                assert_eq!(row.map(Method::shape), Some(shape), "{name:?}");
            }
        }
    }

    #[test]
    fn learners_serve_the_same_methods_as_in_etcd() {
        let is_added =
            |name: &str| name.starts_with("grpc.reflection") || name.starts_with("etch.");
        let of_etcd = METHODS.iter().filter(|row| !is_added(row.service));
        let served = of_etcd.filter(|row| row.on_learner == OnLearner::Served);
        assert_eq!(served.map(|row| row.name).collect::<Vec<_>>(), ["Range", "Status", "Snapshot"]);
    }
}
