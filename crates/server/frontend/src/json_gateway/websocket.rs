//! Calls over WebSocket (RFC 6455): each message is one request or one response.

use std::time::Duration;

use ::http::request::Parts;
use ::http::{HeaderValue, Method, StatusCode, header};
use api::{METHODS, Shape};
use bytes::Bytes;
use futures_util::{FutureExt as _, SinkExt as _, StreamExt as _, stream};
use httpserver::reply::{self, Reply};
use httpserver::{ClientProbe, Duplex};
use tokio::sync::mpsc;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::handshake::derive_accept_key;
use tokio_tungstenite::tungstenite::protocol::frame::Frame;
use tokio_tungstenite::tungstenite::protocol::frame::coding::{CloseCode, Data, OpCode};
use tokio_tungstenite::tungstenite::protocol::{CloseFrame, Message, Role, WebSocketConfig};

use super::exchange::{Chunk, Exchange};
use super::json;
use crate::http::Access;

/// Size of the read buffer, which each connection keeps while it is idle.
const READ_BUFFER_BYTES: usize = 4096;
/// Timeout for sending the frame that closes the connection.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) fn is_requested(parts: &Parts) -> bool {
    let Some(protocol) = parts.headers.get(header::UPGRADE) else { return false };
    parts.method == Method::GET && protocol.as_bytes().eq_ignore_ascii_case(b"websocket")
}

/// Handles the handshake. The call starts when the reply has been sent.
pub(super) fn accept(mut exchange: Exchange, access: &Access, parts: &Parts) -> Reply {
    let text = |name| parts.headers.get(name).map(|value| value.to_str().unwrap_or_default());

    // Browsers do not apply CORS to WebSocket, so the server checks the origin.
    if let (Some(allowed), Some(origin)) = (&access.origins, text(header::ORIGIN))
        && !allowed.contains(origin)
    {
        return reply::error(StatusCode::FORBIDDEN, "the origin is not listed in --cors");
    }
    let (Some(client), Some(key), Some("13")) = (
        parts.extensions.get::<ClientProbe>(),
        text(header::SEC_WEBSOCKET_KEY),
        text(header::SEC_WEBSOCKET_VERSION),
    ) else {
        return reply::error(StatusCode::BAD_REQUEST, "expected a WebSocket version 13 handshake");
    };

    let mut reply = reply::empty(StatusCode::SWITCHING_PROTOCOLS);
    let headers = reply.headers_mut();
    reply::set(headers, header::UPGRADE, "websocket");
    reply::set(headers, header::CONNECTION, "Upgrade");
    let accept = HeaderValue::try_from(derive_accept_key(key.as_bytes()));
    headers.insert(header::SEC_WEBSOCKET_ACCEPT, accept.expect("Base64 is a header value"));

    // Browsers cannot set `Authorization`, so they name the token as a protocol.
    if let Some(protocols) = text(header::SEC_WEBSOCKET_PROTOCOL)
        && let Some(token) = protocols.strip_prefix("Bearer,")
    {
        exchange.caller.token = Some(Bytes::copy_from_slice(token.trim().as_bytes()));
        reply::set(headers, header::SEC_WEBSOCKET_PROTOCOL, "Bearer");
    }

    client.upgrade(Box::new(|socket| serve(exchange, socket).boxed()));
    reply
}

/// Runs the call on an upgraded connection, until the call or the connection ends.
async fn serve(exchange: Exchange, socket: Box<dyn Duplex>) {
    let shape = METHODS[exchange.index].shape();
    let limit = Some(exchange.request_max_bytes());
    let config = WebSocketConfig::default()
        .read_buffer_size(READ_BUFFER_BYTES)
        .max_message_size(limit)
        .max_frame_size(limit);
    let socket = WebSocketStream::from_raw_socket(socket, Role::Server, Some(config)).await;
    let (mut output, mut input) = socket.split();

    // A call without a request stream starts only at the end of its body, which a WebSocket does not
    // signal. So the body of such a call ends after one message.
    let (sender, mut received) = mpsc::channel(1);
    let requests_max = if shape == Shape::BidiStream { usize::MAX } else { 1 };
    let requests = stream::poll_fn(move |context| received.poll_recv(context)).take(requests_max);
    let mut responses = exchange.start(requests.boxed(), None);

    // Reading continues after the call has stopped taking requests, to notice when the client leaves.
    let receive = async {
        while let Some(Ok(message)) = input.next().await {
            if message.is_text() || message.is_binary() {
                drop(sender.send(Ok(message.into_data())).await);
            }
        }
    };

    // A large response is one message, with a frame for each chunk.
    let send = async {
        let mut kind = Data::Text;
        while let Some(response) = responses.next().await {
            let Chunk { text, is_last } = response
                .unwrap_or_else(|error| Chunk { text: json::error(shape, &error), is_last: true });

            // A message needs no newline to separate it from the next one.
            let payload = text.slice(..text.trim_ascii_end().len());
            let frame = Frame::message(payload, OpCode::Data(kind), is_last);
            kind = if is_last { Data::Text } else { Data::Continue };

            if output.send(Message::Frame(frame)).await.is_err() {
                return;
            }
        }
    };

    let code = tokio::select! {
        // If the client has not closed the connection, its last message was malformed or too large.
        () = receive => CloseCode::Policy,
        () = send => CloseCode::Normal,
    };

    // End the call first, because a client that does not read can delay the close frame.
    drop(responses);
    let close = Message::Close(Some(CloseFrame { code, reason: "".into() }));
    drop(tokio::time::timeout(CLOSE_TIMEOUT, output.send(close)).await);
}
