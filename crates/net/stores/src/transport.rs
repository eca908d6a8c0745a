//! The HTTP layer under `object_store`: timeouts on a lack of progress, and checked replies.

use std::io::{self, ErrorKind};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{BoxFuture, Either, select};
use http_body::{Body, Frame};
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse,
    HttpResponseBody, HttpService, ReqwestConnector,
};
use object_store::{ClientOptions, PutPayload};
use tokio::sync::Notify;
use tokio::time::{Instant, Sleep, sleep};

use crate::replies::{Request, without_invalid_names};

/// A request fails after this long without progress.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// A request without a response after this time, plus that for its upload, is sent a second time.
const HEDGE_DELAY: Duration = Duration::from_secs(2);
/// The time for a chunk at the lowest supported speed, in milliseconds.
const CHUNK_MAX_MS: u64 = 1_000;
/// An upload makes progress in steps of this size.
const CHUNK_BYTES: usize = 64 << 10;
/// Socket buffers hide the progress of up to this much of an upload. They get a second per chunk
/// to drain, which allows for 0.5 Mbit/s.
const BUFFERED_BYTES_MAX: usize = 4 << 20;

/// Makes the HTTP clients of one bucket.
#[derive(Clone, Debug, Default)]
pub(crate) struct Connector {
    is_server_known: Arc<AtomicBool>,
}

#[derive(Debug)]
struct Service {
    inner: HttpClient,
    connector: Connector,
    /// The milliseconds that a chunk may take before its request is sent a second time: four
    /// times as many as in the last upload.
    chunk_ms: AtomicU64,
}

/// A piece of an upload. The connection drops it when it has written it.
struct Chunk(Bytes, Arc<Notify>);

/// A response body that fails when it stalls.
struct Download {
    body: HttpResponseBody,
    timer: Pin<Box<Sleep>>,
}

impl Connector {
    /// Whether the server has ever sent a valid 2xx reply, or a 5xx status. If so, a failure is more
    /// likely an outage than a wrong setting.
    pub(crate) fn is_server_known(&self) -> bool {
        self.is_server_known.load(Ordering::Relaxed)
    }
}

impl HttpConnector for Connector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let inner = ReqwestConnector::default().connect(options)?;
        Ok(HttpClient::new(Service {
            inner,
            connector: self.clone(),
            chunk_ms: CHUNK_MAX_MS.into(),
        }))
    }
}

impl HttpService for Service {
    fn call<'a: 'b, 'b>(
        &'a self,
        request: HttpRequest,
    ) -> BoxFuture<'b, Result<HttpResponse, HttpError>> {
        Box::pin(async move {
            // Downloads run many at a time, and so delay each other on a slow link.
            if is_download(&request) {
                self.send(request).await
            } else {
                self.send_hedged(request).await
            }
        })
    }
}

impl Service {
    /// Repeats an overdue request on another connection. The first attempt continues, so a slow
    /// server still succeeds. All requests are idempotent.
    async fn send_hedged(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let chunks = (request.body().content_length() / CHUNK_BYTES) as u64;
        let upload_time = Duration::from_millis(chunks * self.chunk_ms.load(Ordering::Relaxed));
        let began = Instant::now();
        let mut first = pin!(self.send(request.clone()));
        let response = match tokio::time::timeout(HEDGE_DELAY + upload_time, &mut first).await {
            Ok(response) => response,
            Err(_) => match select(first, pin!(self.send(request))).await {
                Either::Right((Err(_), first)) => first.await,
                Either::Left((response, _)) | Either::Right((response, _)) => response,
            },
        };
        let allowed_ms = u64::try_from(4 * began.elapsed().as_millis()).unwrap_or(u64::MAX);
        if let Some(chunk_ms) = allowed_ms.checked_div(chunks) {
            self.chunk_ms.store(chunk_ms.min(CHUNK_MAX_MS), Ordering::Relaxed);
        }
        response
    }

    /// Reads and checks the whole response, unless it is a download.
    async fn send(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let (asked, is_download) = (Request::of(&request), is_download(&request));
        let (head, body) = self.upload(request).await?.into_parts();
        let mut body =
            HttpResponseBody::new(Download { body, timer: Box::pin(sleep(IDLE_TIMEOUT)) });

        if !is_download {
            let mut content = body.bytes().await?;
            if matches!(asked, Request::List { .. }) {
                content = without_invalid_names(&String::from_utf8_lossy(&content)).into();
            }
            let checked = asked.check(head.status, &String::from_utf8_lossy(&content));
            checked.map_err(|reply| HttpError::new(HttpErrorKind::Decode, reply))?;
            body = content.into();
        }

        if head.status.is_success() || head.status.is_server_error() {
            self.connector.is_server_known.store(true, Ordering::Relaxed);
        }
        Ok(HttpResponse::from_parts(head, body))
    }

    async fn upload(&self, mut request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let progress = Arc::new(Notify::new());
        let buffered_chunks = request.body().content_length().min(BUFFERED_BYTES_MAX) / CHUNK_BYTES;
        if buffered_chunks > 0 {
            let content = HttpResponseBody::new(request.body().clone()).bytes().await?;
            let chunk =
                |part| Bytes::from_owner(Chunk(content.slice_ref(part), Arc::clone(&progress)));
            *request.body_mut() =
                content.chunks(CHUNK_BYTES).map(chunk).collect::<PutPayload>().into();
        }
        let timeout = IDLE_TIMEOUT + Duration::from_secs(buffered_chunks as u64);
        let mut response = pin!(self.inner.execute(request));
        loop {
            tokio::select! {
                response = &mut response => return response,
                () = progress.notified() => {}
                () = sleep(timeout) => return Err(stalled(timeout)),
            }
        }
    }
}

impl AsRef<[u8]> for Chunk {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl Drop for Chunk {
    fn drop(&mut self) {
        self.1.notify_one();
    }
}

impl Body for Download {
    type Data = Bytes;
    type Error = HttpError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, HttpError>>> {
        if let Poll::Ready(frame) = Pin::new(&mut self.body).poll_frame(context) {
            self.timer.as_mut().reset(Instant::now() + IDLE_TIMEOUT);
            return Poll::Ready(frame);
        }
        ready!(self.timer.as_mut().poll(context));
        Poll::Ready(Some(Err(stalled(IDLE_TIMEOUT))))
    }
}

fn is_download(request: &HttpRequest) -> bool {
    request.method() == "GET" && matches!(Request::of(request), Request::Other)
}

fn stalled(timeout: Duration) -> HttpError {
    let message = format!("no progress for {} s", timeout.as_secs());
    HttpError::new(HttpErrorKind::Timeout, io::Error::new(ErrorKind::TimedOut, message))
}
