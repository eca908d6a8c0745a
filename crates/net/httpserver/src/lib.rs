//! Serves client connections over HTTP/1 and HTTP/2, for members and proxies. It corrects the
//! requests that Go's server accepts and hyper or h2 do not, counts those that they still refuse,
//! and limits the number of idle connections.
//!
//! Owns:       connections with their time limits, pings and flow control; received bytes that
//!             hyper may not read yet; the list of idle connections.
//! Uses:       `hyper` for HTTP/1, `h2` for HTTP/2; a [`Handler`] for the responses.
//! Never:      buffers a whole request body; decides whether a request is permitted.
//! Invariants: hyper and this crate agree where each request begins. hyper reports the length of
//!             each body, and if it does not, the connection ends.
//! Source:     RFC 9112; Go `net/http` and `net/url`, compared with etcd 3.4.23;
//!             docs/decisions/0041-http2-without-hyper.md.

mod server;

mod client_stream;
mod input;

mod http1;
mod http2;

mod authority;
mod disconnects;
mod drained_body;
mod frames;
mod origin;
mod refusals;
pub mod reply;
mod request_hook;
mod slots;
mod target;
mod web_pages;

pub use authority::host_name;
pub use client_stream::ClientStream;
pub use drained_body::DrainedBody;
pub use input::Input;
pub use origin::{authority_of, is_from_other_origin};
pub use refusals::refused_requests;
pub use request_hook::RequestHook;
pub use server::{
    Call, ClientProbe, Duplex, Handler, Limits, PendingRequest, Pings, RequestBody, ResponseBody,
    ResponseFuture, Upgrade, serve_connection,
};
pub use slots::{Busy, ConnectionSlot, ConnectionSlots};
pub use web_pages::WebPages;
