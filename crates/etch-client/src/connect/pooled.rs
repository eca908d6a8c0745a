//! Adapts connections to hyper's HTTP/1.1 pool.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use http::Uri;
use hyper_util::client::legacy::connect::{Connected, Connection};

use super::{Dialer, Stream};
use crate::Failure;

/// A [`Dialer`] with the interface that hyper needs.
#[derive(Clone)]
pub(crate) struct Connector(pub(crate) Arc<Dialer>);

impl tower::Service<Uri> for Connector {
    type Response = Stream;
    type Error = Failure;
    type Future = Pin<Box<dyn Future<Output = Result<Stream, Failure>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Failure>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let dialer = Arc::clone(&self.0);
        Box::pin(async move { dialer.connect(&uri).await })
    }
}

impl Connection for Stream {
    fn connected(&self) -> Connected {
        let connected = Connected::new().proxy(self.is_proxied);
        #[cfg(feature = "tls")]
        let connected = connected.extra(self.certificate.clone());
        connected
    }
}
