//! The body of a gRPC response: the framed messages, then the trailers with the status.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use ::http::{HeaderMap, HeaderValue};
use api::{Answer, Chunks, Error, Message};
use bytes::{BufMut, Bytes};
use http_body::{Body, Frame};
use tonic::{Code, Status};
use types::error::GrpcCode;

use super::account::Account;
use super::frames::PREFIX_BYTES;
use super::status::status;

/// A larger response is encoded in chunks of this size while the client reads it. So a long list
/// is never copied as a whole, and other calls run between its chunks.
const CHUNK_BYTES: usize = 128 * 1024;

/// The body of a gRPC response. The default is empty, for a status that is sent in the headers.
#[derive(Default)]
pub struct Outgoing {
    /// `None` after the only message of a unary call.
    answer: Option<Answer>,
    /// The rest of that message, if it is large.
    chunks: Option<Chunks>,
    /// `None` after the trailers, and while chunks are sent.
    account: Option<Box<Account>>,
}

impl Outgoing {
    pub(super) fn new(answer: Answer, account: Box<Account>) -> Self {
        Self { answer: Some(answer), chunks: None, account: Some(account) }
    }

    /// Returns the prefix of a large message, if there is one. The call counts as answered from now
    /// on, because how long the rest takes is up to the client.
    fn begin_chunks(&mut self) -> Option<Result<Bytes, Error>> {
        let Some(Answer::One(message)) = self.answer.take() else { return None };
        let mut prefix = Vec::new();
        if let Err(error) = put_prefix(&mut prefix, &message) {
            return Some(Err(error));
        }
        if let Some(mut account) = self.account.take() {
            account.sent(1, message.encoded_len());
            account.end_with(Code::Ok);
        }
        self.chunks = Some(message.into_chunks(CHUNK_BYTES));
        Some(Ok(prefix.into()))
    }

    fn trailers(&mut self, error: Option<Error>) -> Result<Frame<Bytes>, Status> {
        let status = error.map(status);
        if let Some(mut account) = std::mem::take(self).account {
            account.end_with(status.as_ref().map_or(Code::Ok, Status::code));
        }
        let mut trailers = HeaderMap::with_capacity(1);
        if let Some(status) = status {
            status.add_header(&mut trailers)?;
            escape_like_go(&mut trailers);
        } else {
            trailers.insert(Status::GRPC_STATUS, HeaderValue::from_static("0"));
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
        if let Some(chunks) = &mut self.chunks {
            return Poll::Ready(Some(match chunks.next() {
                Some(chunk) => Ok(Frame::data(chunk.into())),
                None => self.trailers(None),
            }));
        }
        let Self { answer, account: Some(account), .. } = &mut *self else {
            return Poll::Ready(None);
        };
        let framed = match answer {
            Some(Answer::Many(responses)) => {
                ready!(responses.poll_batch(context)).map(|batch| frame(&batch?, account))
            }
            Some(Answer::One(message)) if message.encoded_len() <= CHUNK_BYTES => {
                let framed = frame(std::slice::from_ref(message), account);
                *answer = None;
                Some(framed)
            }
            Some(Answer::One(_)) | None => self.begin_chunks(),
        };
        Poll::Ready(Some(match framed {
            Some(Ok(data)) => Ok(Frame::data(data)),
            end => self.trailers(end.and_then(Result::err)),
        }))
    }

    fn is_end_stream(&self) -> bool {
        self.account.is_none() && self.chunks.is_none()
    }
}

/// Encodes messages, each behind its prefix.
fn frame(messages: &[Message], account: &mut Account) -> Result<Bytes, Error> {
    let bytes = messages.iter().map(Message::encoded_len).sum();
    let mut framed = Vec::with_capacity(bytes + messages.len() * PREFIX_BYTES);
    for message in messages {
        put_prefix(&mut framed, message)?;
        message.encode(&mut framed);
    }
    account.sent(messages.len(), bytes);
    Ok(framed.into())
}

#[inline]
fn put_prefix(framed: &mut Vec<u8>, message: &Message) -> Result<(), Error> {
    let length = u32::try_from(message.encoded_len()).map_err(|_| {
        let text = format!("grpc: message too large ({} bytes)", message.encoded_len());
        Error::new(GrpcCode::ResourceExhausted, text)
    })?;
    framed.put_u8(0);
    framed.put_u32(length);
    Ok(())
}

/// Percent-encodes the status message in the headers like grpc-go, which escapes more characters
/// than tonic.
pub(super) fn escape_like_go(headers: &mut HeaderMap) {
    let Some(message) = headers.get_mut("grpc-message") else { return };
    let bytes = message.as_bytes();
    let mut spelled = String::with_capacity(bytes.len());
    let mut at = 0;
    while let Some(byte) = bytes.get(at) {
        let hex = bytes.get(at + 1..at + 3).filter(|_| *byte == b'%');
        let hex = hex.and_then(|hex| std::str::from_utf8(hex).ok());
        let decoded = hex.and_then(|hex| u8::from_str_radix(hex, 16).ok());
        at += if decoded.is_some() { 3 } else { 1 };
        match decoded.unwrap_or(*byte) {
            plain @ b' '..=b'~' if plain != b'%' => spelled.push(char::from(plain)),
            other => spelled.push_str(&format!("%{other:02X}")),
        }
    }
    if let Ok(value) = HeaderValue::from_str(&spelled) {
        *message = value;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_are_escaped_like_in_go() {
        for (text, spelled) in [
            ("etcdserver: key is not provided", "etcdserver: key is not provided"),
            ("a \"b\" <c> 100%", "a \"b\" <c> 100%25"),
            ("é\n", "%C3%A9%0A"),
            ("", ""),
        ] {
            let mut headers = HeaderMap::new();
            Status::unknown(text).add_header(&mut headers).unwrap();
            escape_like_go(&mut headers);
            let found = headers.get("grpc-message").map(|value| value.to_str().unwrap());
            assert_eq!(found.unwrap_or_default(), spelled);
        }
    }
}
