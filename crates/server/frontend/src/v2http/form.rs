//! Reads the parameters of a request for `/v2/keys` from the query and the form body.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use ::http::request::Parts;
use ::http::{Method, StatusCode, header};
use bytes::{Bytes, BytesMut};
use http_body::Body;
use http_body_util::{BodyExt, LengthLimitError, Limited};
use httpserver::reply::{self, Reply};
use types::limits::{
    REQUEST_SMALL_BYTES, V2_BODY_IDLE_SECONDS, V2_BODY_SECONDS, V2_FORM_MAX_BYTES,
};
use types::{V2Code, V2Error};

use crate::http::{form, media_type};
use crate::upload::Upload;

/// All parameters that requests for `/v2/keys` may have. Other parameters are dropped while
/// parsing, so that a body with millions of them needs no memory.
const NAMES: [&str; 14] = [
    "value",
    "dir",
    "ttl",
    "refresh",
    "prevExist",
    "prevValue",
    "prevIndex",
    "recursive",
    "sorted",
    "quorum",
    "wait",
    "waitIndex",
    "stream",
    "noValueOnSuccess",
];

/// The first value of each known parameter. Values from the form body take precedence over values
/// from the query.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Form(BTreeMap<&'static str, String>);

impl Form {
    /// Returns the value of a parameter, or `None` if the request does not have it.
    pub(super) fn value(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    /// Reads the parameters of a request like Go's `ParseForm`. Also returns the body, which holds
    /// the request's share of the memory.
    ///
    /// # Errors
    /// Fails if the body cannot be read, or with Go's message if the form cannot be parsed. An
    /// error in the body takes precedence over an error in the query.
    pub(super) async fn read<B>(parts: &Parts, body: B) -> Result<(Self, Bytes), V2Error>
    where
        B: Body<Data = Bytes> + Unpin + Send,
    {
        let body = match parts.method {
            Method::PUT | Method::POST => read_body(parts, body).await?,
            Method::DELETE => {
                discard_body(body).await?;
                Bytes::new()
            }
            _ => Bytes::new(),
        };

        let query = parts.uri.query().unwrap_or_default();
        let form = Self::parse(&body, query).map_err(invalid_form)?;
        Ok((form, body))
    }

    /// Parses a form body and a query.
    ///
    /// # Errors
    /// Go's error message for a form that cannot be parsed.
    pub(crate) fn parse(body: &[u8], query: &str) -> Result<Self, String> {
        let mut form = Self::default();
        form::each(body, |name, value| form.add(&name, value))?;
        form::each(query.as_bytes(), |name, value| form.add(&name, value))?;
        Ok(form)
    }

    /// Keeps a parameter, unless it is unknown or already has a value.
    fn add(&mut self, name: &str, value: String) {
        if let Some(known) = NAMES.into_iter().find(|known| *known == name) {
            self.0.entry(known).or_insert(value);
        }
    }
}

fn invalid_form(cause: impl Into<String>) -> V2Error {
    V2Error::new(V2Code::InvalidForm, cause, 0)
}

/// Reads a form body. As in Go, a body of another media type has no parameters.
async fn read_body<B>(parts: &Parts, body: B) -> Result<Bytes, V2Error>
where
    B: Body<Data = Bytes> + Unpin + Send,
{
    let content_type = parts.headers.get(header::CONTENT_TYPE);
    let is_form = media_type::is_form(content_type.map_or(b"", |value| value.as_bytes()))
        .map_err(invalid_form)?;
    if !is_form {
        discard_body(body).await?;
        return Ok(Bytes::new());
    }
    Ok(read_whole(body, V2_FORM_MAX_BYTES).await?)
}

/// Why a request body could not be read. The error messages are Go's.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum BodyError {
    #[error("http: POST too large")]
    TooLarge,
    #[error("i/o timeout")]
    Silent,
    #[error("unexpected EOF")]
    Broken,
    #[error("etcdserver: too many requests")]
    Busy,
}

impl BodyError {
    /// Returns the reply to a request with an unreadable body. Requests for keys get a different
    /// reply.
    pub(super) fn into_reply(self) -> Reply {
        let status = match self {
            Self::TooLarge => StatusCode::PAYLOAD_TOO_LARGE,
            Self::Busy => StatusCode::TOO_MANY_REQUESTS,
            Self::Silent | Self::Broken => StatusCode::BAD_REQUEST,
        };
        reply::message(status, &self.to_string())
    }
}

/// Converts a failure to read the body to the error format of `/v2/keys`.
impl From<BodyError> for V2Error {
    fn from(error: BodyError) -> Self {
        let code = match error {
            // The request is not at fault, so the client may send it again.
            BodyError::Busy => V2Code::RaftInternal,
            BodyError::TooLarge | BodyError::Silent | BodyError::Broken => V2Code::InvalidForm,
        };
        Self::new(code, error.to_string(), 0)
    }
}

/// Reads a request body of at most `max_bytes`.
pub(super) async fn read_whole<B>(body: B, max_bytes: usize) -> Result<Bytes, BodyError>
where
    B: Body<Data = Bytes> + Unpin + Send,
{
    // The original error is dropped, because only its kind matters. Keeping it in a box would need
    // `B::Error: Into<Box<dyn Error>>`.
    let body = body.map_err(|_| std::io::Error::from(std::io::ErrorKind::UnexpectedEof));
    collect(Limited::new(body, max_bytes), Duration::from_secs(V2_BODY_IDLE_SECONDS)).await
}

/// Reads an unused request body to its end and discards it. A write is executed only afterwards.
/// etcd does not wait, so on etcd a client that disconnects mid-request may clear the key's value.
///
/// # Errors
/// Fails if the body is incomplete, too slow or larger than the limit.
pub(super) async fn discard_body<B>(mut body: B) -> Result<(), BodyError>
where
    B: Body<Data = Bytes> + Unpin + Send,
{
    if body.is_end_stream() {
        return Ok(());
    }

    let idle = Duration::from_secs(V2_BODY_IDLE_SECONDS);
    let discard = async {
        let mut left = V2_FORM_MAX_BYTES;
        loop {
            let frame = match tokio::time::timeout(idle, body.frame()).await {
                Ok(Some(Ok(frame))) => frame,
                Ok(None) => return Ok(()),
                Ok(Some(Err(_))) => return Err(BodyError::Broken),
                Err(_elapsed) => return Err(BodyError::Silent),
            };
            let size = frame.data_ref().map_or(0, Bytes::len);
            left = left.checked_sub(size).ok_or(BodyError::TooLarge)?;
        }
    };

    // A body that trickles in is never idle for long, so the total time is limited too.
    let discarded = tokio::time::timeout(Duration::from_secs(V2_BODY_SECONDS), discard).await;
    discarded.map_err(|_| BodyError::Silent)?
}

/// Reads a request body. Fails if nothing arrives for the duration `idle`.
async fn collect<B>(mut body: Limited<B>, idle: Duration) -> Result<Bytes, BodyError>
where
    B: Body<Data = Bytes, Error = std::io::Error> + Unpin,
{
    // The length of the body as announced by the client, or the size limit if the client announced
    // none.
    let largest = usize::try_from(body.size_hint().upper().unwrap_or_default()).unwrap_or(0);
    let mut upload = Upload::default();
    // A body for which memory is reserved must arrive in time, because other requests wait for that
    // memory.
    let mut deadline: Option<Instant> = None;
    // Most bodies arrive in one chunk, which can be used without copying it.
    let mut first = Bytes::new();
    let mut all = BytesMut::new();

    loop {
        let timeout = match deadline {
            Some(deadline) => deadline.saturating_duration_since(Instant::now()).min(idle),
            None => idle,
        };
        let frame = match tokio::time::timeout(timeout, body.frame()).await {
            Ok(Some(Ok(frame))) => frame,
            Ok(None) => break,
            Ok(Some(Err(error))) if error.is::<LengthLimitError>() => {
                return Err(BodyError::TooLarge);
            }
            Ok(Some(Err(_))) => return Err(BodyError::Broken),
            Err(_elapsed) => return Err(BodyError::Silent),
        };
        let Ok(data) = frame.into_data() else { continue };
        upload.received(data.len());

        // Once the body turns out to be large, wait for the memory that all of it may need.
        let size = first.len() + all.len() + data.len();
        if size > REQUEST_SMALL_BYTES && deadline.is_none() {
            upload.reserve(largest).await.map_err(|_| BodyError::Busy)?;
            deadline = Some(Instant::now() + Duration::from_secs(V2_BODY_SECONDS));
            // One allocation: a buffer that grows by doubling would exceed the reservation.
            all.reserve(largest.saturating_sub(all.len()));
        }

        if first.is_empty() && all.is_empty() {
            first = data;
        } else {
            all.extend([std::mem::take(&mut first), data]);
        }
    }

    let whole = if all.is_empty() { first } else { all.freeze() };
    Ok(upload.finish(whole))
}

#[cfg(test)]
mod tests {
    use std::pin::Pin;
    use std::task::{Context, Poll};

    use http_body::Frame;

    use super::*;

    /// A test body that delivers one chunk and then neither continues nor ends.
    struct Halting(Option<Bytes>);

    impl Body for Halting {
        type Data = Bytes;
        type Error = std::io::Error;

        fn poll_frame(
            mut self: Pin<&mut Self>,
            _context: &mut Context<'_>,
        ) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
            self.0.take().map_or(Poll::Pending, |part| Poll::Ready(Some(Ok(Frame::data(part)))))
        }
    }

    #[tokio::test]
    async fn a_stalled_body_is_refused() {
        let body = Halting(Some(Bytes::from_static(b"value=")));
        let collected = collect(Limited::new(body, 100), Duration::from_millis(20)).await;
        assert_eq!(collected, Err(BodyError::Silent));
    }
}
