//! Holds the connections that arrive before the member serves clients.
//!
//! Clients and load balancers choose a member by whether it completes a TLS or HTTP/2 handshake. So
//! a held connection is not read, just as if it were still in the listener's backlog. Only browsers
//! and `etcdctl` asking why the member waits are let through.
//!
//! Source:     docs/decisions/0074-findings.md.

mod hello;

use std::io;
use std::os::fd::{AsRawFd as _, RawFd};

use frontend::Router;
use nix::sys::socket::{MsgFlags, recv};
use tokio::io::Interest;
use tokio::net::{TcpStream, UnixStream};

use crate::clients::{self, Socket};
use crate::secure::TLS_HANDSHAKE;

/// How much of a connection is inspected. A browser's TLS hello has about 2 KiB. A connection that
/// shows its purpose only later is held.
const PEEK_MAX_BYTES: usize = 4096;
/// The prefixes of the HTTP requests that get a response before the member is ready.
const REQUEST_STARTS: [&[u8]; 4] = [b"GET /etch/", b"GET /console", b"POST /console", b"GET / "];
const HTTP2_START: &[u8] = b"PRI ";

/// Holds a connection until `router` opens, unless it is exempt. Returns `None` if the client hangs
/// up or the member stops first. `is_crowded` tells whether connections are becoming scarce.
pub(crate) async fn hold(
    socket: Socket,
    router: &mut Router,
    is_crowded: impl Fn() -> bool,
) -> Option<Socket> {
    let watched = Watched::new(socket).ok()?;
    let may_proceed = tokio::select! {
        biased;
        is_open = router.open() => is_open,
        exempt = watched.wait_until_exempt(is_crowded) => exempt.is_ok(),
    };

    let socket = watched.into_socket().ok()?;
    may_proceed.then_some(socket)
}

/// A [`Socket`] that is registered with the async runtime.
enum Watched {
    Tcp(TcpStream),
    Unix(UnixStream),
}

impl Watched {
    fn new(socket: Socket) -> io::Result<Self> {
        Ok(match socket {
            Socket::Tcp(stream) => {
                clients::set_socket_options(&stream)?;
                Self::Tcp(TcpStream::from_std(stream)?)
            }
            Socket::Unix(stream) => {
                stream.set_nonblocking(true)?;
                Self::Unix(UnixStream::from_std(stream)?)
            }
        })
    }

    fn into_socket(self) -> io::Result<Socket> {
        match self {
            Self::Tcp(stream) => stream.into_std().map(Socket::Tcp),
            Self::Unix(stream) => stream.into_std().map(Socket::Unix),
        }
    }

    /// Returns when the first bytes show that the connection need not be held; never for other
    /// clients. Fails if the client hangs up.
    async fn wait_until_exempt(&self, is_crowded: impl Fn() -> bool) -> io::Result<()> {
        let interest = Interest::READABLE;
        loop {
            let ready = match self {
                Self::Tcp(stream) => stream.ready(interest).await?,
                Self::Unix(stream) => stream.ready(interest).await?,
            };
            if ready.is_read_closed() {
                return self.after_last_byte(is_crowded()).await;
            }

            let checked = match self {
                Self::Tcp(stream) => stream.try_io(interest, || check_head(stream.as_raw_fd())),
                Self::Unix(stream) => stream.try_io(interest, || check_head(stream.as_raw_fd())),
            };
            match checked {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                checked => return checked,
            }
        }
    }

    /// Like [`Self::wait_until_exempt`], for a client that has closed its side of the connection. A
    /// plain HTTP/1 client may still wait for the response, so its connection is held. But a health
    /// check that has given up looks the same. So the connection is dropped if `is_crowded`, which
    /// leaves room for `doctor`.
    async fn after_last_byte(&self, is_crowded: bool) -> io::Result<()> {
        let head = peek(match self {
            Self::Tcp(stream) => stream.as_raw_fd(),
            Self::Unix(stream) => stream.as_raw_fd(),
        })?;

        let is_http1 =
            !matches!(head[..], [] | [TLS_HANDSHAKE, ..]) && !head.starts_with(HTTP2_START);
        if !is_http1 || is_crowded {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        if is_exempt(&head) { Ok(()) } else { std::future::pending().await }
    }
}

/// Whether the client has sent anything that has not been read.
pub(crate) fn has_data(socket: RawFd) -> bool {
    peek(socket).is_ok_and(|head| !head.is_empty())
}

fn peek(socket: RawFd) -> io::Result<Vec<u8>> {
    let mut head = vec![0; PEEK_MAX_BYTES];
    let length = recv(socket, &mut head, MsgFlags::MSG_PEEK | MsgFlags::MSG_DONTWAIT)?;
    head.truncate(length);
    Ok(head)
}

/// Fails with `WouldBlock` unless the bytes so far are exempt. The bytes stay in the socket, and
/// that error makes the runtime wait for more of them or for a hang-up.
fn check_head(socket: RawFd) -> io::Result<()> {
    if is_exempt(&peek(socket)?) { Ok(()) } else { Err(io::ErrorKind::WouldBlock.into()) }
}

fn is_exempt(head: &[u8]) -> bool {
    if head.first() == Some(&TLS_HANDSHAKE) {
        return hello::is_exempt(head);
    }
    REQUEST_STARTS.iter().any(|start| head.starts_with(start))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_browsers_and_questions_about_the_start_are_exempt() {
        for (head, expected) in [
            (&b""[..], false),
            (b"GET /cons", false),
            (b"GET /console/ HTTP/1.1", true),
            (b"GET /etch/waiting HTTP/1.1", true),
            (b"GET /health HTTP/1.1", false),
            (b"PUT /v2/keys/k?value=v", false),
            (b"PRI * HTTP/2.0", false),
        ] {
            assert_eq!(is_exempt(head), expected, "{}", head.escape_ascii());
        }
    }
}
