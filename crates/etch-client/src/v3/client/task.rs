//! Work that makes progress whether or not its owner polls it.

use std::pin::Pin;
use std::task::{Context, Poll};

use tonic::Status;

use crate::owned_task::OwnedTask;

/// An [`OwnedTask`] that reports its runtime's shutdown as a failed request.
pub(in crate::v3) struct Task<T>(OwnedTask<T>);

impl<T: Send + 'static> Task<T> {
    pub(in crate::v3) fn spawn(work: impl Future<Output = T> + Send + 'static) -> Self {
        Self(OwnedTask::spawn(work))
    }
}

impl<T, E: From<Status>> Future for Task<Result<T, E>> {
    type Output = Result<T, E>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let stopped = || Err(Status::unavailable("the client's runtime has shut down").into());
        Pin::new(&mut self.0).poll(context).map(|result| result.unwrap_or_else(stopped))
    }
}
