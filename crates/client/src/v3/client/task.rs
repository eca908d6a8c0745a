//! Work that makes progress whether or not its owner polls it.

use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::task::JoinHandle;
use tonic::Status;

/// A spawned future that is aborted when this handle is dropped.
pub(in crate::v3) struct Task<T>(JoinHandle<T>);

impl<T: Send + 'static> Task<T> {
    pub(in crate::v3) fn spawn(work: impl Future<Output = T> + Send + 'static) -> Self {
        Self(tokio::spawn(work))
    }
}

impl<T, E: From<Status>> Future for Task<Result<T, E>> {
    type Output = Result<T, E>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        Pin::new(&mut self.0).poll(context).map(|joined| match joined {
            Ok(result) => result,
            Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
            Err(_) => Err(Status::unavailable("the client's runtime has shut down").into()),
        })
    }
}

impl<T> Drop for Task<T> {
    fn drop(&mut self) {
        self.0.abort();
    }
}
