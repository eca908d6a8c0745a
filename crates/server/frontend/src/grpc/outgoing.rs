//! The body of a gRPC response: the framed messages, then the trailers with the status.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use ::http::{HeaderMap, HeaderValue};
use api::{Error, Output};
use bytes::Bytes;
use http_body::{Body, Frame};
use percent_encoding::{AsciiSet, CONTROLS, percent_decode, percent_encode};
use shares::Transfer;
use tonic::{Code, Status};

use super::account::Account;
use super::status::status;

/// The body of a gRPC response. The default is empty, for a status that is sent in the headers.
#[derive(Default)]
pub struct Outgoing {
    /// What is left to send before the trailers.
    response: Option<Output>,
    /// The second chunk of the latest batch, until it is sent.
    tail: Option<Bytes>,
    /// `None` after the trailers, and once the first bytes of a large response are sent.
    account: Option<Box<Account>>,
    /// Tracks the client's progress in reading the latest large response or batch.
    pub(crate) transfer: Option<Arc<Transfer>>,
}

impl Outgoing {
    pub(super) fn new(response: Output, account: Box<Account>) -> Self {
        Self { response: Some(response), account: Some(account), ..Self::default() }
    }

    /// Ends the call, and returns the trailers with its status.
    fn trailers(&mut self, error: Option<Error>) -> Result<Frame<Bytes>, Status> {
        let status = error.map(status);

        // Nothing follows the trailers. Dropping the account counts the call as ended.
        if let Some(mut account) = std::mem::take(self).account {
            account.end_with(status.as_ref().map_or(Code::Ok, Status::code));
        }

        let mut trailers = HeaderMap::with_capacity(1);
        if let Some(status) = status {
            status.add_header(&mut trailers)?;
            escape_like_go(&mut trailers);
        } else {
            trailers.insert(Status::GRPC_STATUS, const { HeaderValue::from_static("0") });
        }
        Ok(Frame::trailers(trailers))
    }
}

impl Body for Outgoing {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let Self { response, tail, account, transfer } = &mut *self;
        if let Some(tail) = tail.take() {
            return Poll::Ready(Some(Ok(Frame::data(tail))));
        }

        let batch = match response {
            Some(Output::One(batch)) => {
                let batch = std::mem::take(batch);
                *response = None;
                Some(Ok(batch))
            }
            Some(Output::Many(responses)) => ready!(responses.poll_batch(context)),
            Some(Output::Large(large)) => {
                // The call counts as served now, because how long the rest takes is up to the
                // client.
                if let Some(mut account) = account.take() {
                    *transfer = large.transfer();
                    account.sent(1, large.encoded_len);
                    account.end_with(Code::Ok);
                }
                if let Some(chunk) = large.next_framed() {
                    return Poll::Ready(Some(Ok(Frame::data(chunk))));
                }
                None
            }
            // The trailers have been sent, or the status was in the headers.
            None if account.is_none() => return Poll::Ready(None),
            None => None,
        };

        let frame = match (batch, account) {
            (Some(Ok(batch)), Some(account)) => {
                *transfer = batch.memory().and_then(|memory| memory.transfer());
                account.sent(batch.count(), batch.encoded_len());
                let (chunk, rest) = batch.into_framed();
                *tail = rest;
                Ok(Frame::data(chunk))
            }
            (Some(Err(error)), _) => self.trailers(Some(error)),
            (None, _) | (Some(Ok(_)), None) => self.trailers(None),
        };
        Poll::Ready(Some(frame))
    }

    fn is_end_stream(&self) -> bool {
        self.account.is_none() && self.response.is_none()
    }
}

/// Percent-encodes the status message in the headers like grpc-go, which escapes only `%` and the
/// bytes outside printable ASCII. tonic also escapes spaces, quotes and other punctuation.
pub(super) fn escape_like_go(headers: &mut HeaderMap) {
    const ESCAPED: &AsciiSet = &CONTROLS.add(b'%');
    let Some(message) = headers.get_mut("grpc-message") else { return };

    let decoded: Vec<u8> = percent_decode(message.as_bytes()).collect();
    let escaped: String = percent_encode(&decoded, ESCAPED).collect();
    if let Ok(value) = HeaderValue::from_str(&escaped) {
        *message = value;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn status_messages_are_escaped_like_in_go() {
        for (text, escaped) in [
            ("etcdserver: key is not provided", "etcdserver: key is not provided"),
            ("a \"b\" <c> 100%", "a \"b\" <c> 100%25"),
            ("é\n", "%C3%A9%0A"),
            ("", ""),
        ] {
            let mut headers = HeaderMap::new();
            Status::unknown(text).add_header(&mut headers).unwrap();
            escape_like_go(&mut headers);
            let found = headers.get("grpc-message").map(|value| value.to_str().unwrap());
            assert_eq!(found.unwrap_or_default(), escaped);
        }
    }

    #[test]
    fn only_printable_ascii_stays_unescaped() {
        for byte in 0..=u8::MAX {
            let escaped = format!("%{byte:02X}");
            let mut headers = HeaderMap::new();
            headers.insert("grpc-message", escaped.parse().unwrap());
            escape_like_go(&mut headers);
            let is_kept = matches!(byte, b' '..=b'~') && byte != b'%';
            let expected = if is_kept { char::from(byte).to_string() } else { escaped };
            assert_eq!(headers["grpc-message"], expected);
        }
    }
}
