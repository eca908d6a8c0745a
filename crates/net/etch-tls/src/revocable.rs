//! Closes open connections whose peer's certificate has been revoked.

use std::io::{self, IoSlice};
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;

use rustls::pki_types::CertificateDer;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::oneshot;
use tokio_rustls::client::TlsStream as ClientStream;
use tokio_rustls::server::TlsStream as ServerStream;

use crate::error::TlsError;
use crate::reload::Watched;
use crate::revoked::{Revoked, Serial};
use crate::server::watch_revoked;
use crate::x509::Certificate;

/// How often open connections are checked against the CRL file.
const INTERVAL: Duration = Duration::from_millis(500);

/// A CRL, and the open connections to which it applies.
pub struct Revocations {
    pub(crate) list: Arc<Watched<Revoked>>,
    connections: Mutex<Vec<Connection>>,
}

struct Connection {
    name: String,
    serials: Vec<Serial>,
    permits: Permits,
}

/// Dropping these fails a connection's writes and reads, which may wait in different tasks.
///
/// The fields are dropped in order. Writes must fail first, or a handler whose read has failed could
/// still send its error message to the peer.
struct Permits {
    write: oneshot::Sender<()>,
    _read: oneshot::Sender<()>,
}

impl Revocations {
    /// Reads a CRL file, and starts a thread that checks the connections until the result is dropped.
    ///
    /// # Errors
    /// The file is invalid, or the thread cannot start.
    pub fn watch(path: PathBuf) -> Result<Arc<Self>, TlsError> {
        let list = watch_revoked(path)?;
        let revocations = Arc::new(Self { list, connections: Mutex::default() });
        let weak = Arc::downgrade(&revocations);
        std::thread::Builder::new()
            .name("tls-crl".into())
            .spawn(move || {
                loop {
                    std::thread::sleep(INTERVAL);
                    let Some(revocations) = weak.upgrade() else { return };
                    revocations.check();
                }
            })
            .map_err(|error| rustls::Error::General(format!("watch the CRL: {error}")))?;
        Ok(revocations)
    }

    /// Applies the CRL to the server's certificates of a connection that this process has opened.
    pub fn until_revoked<S: Unpin>(
        self: &Arc<Self>,
        stream: ClientStream<S>,
    ) -> Revocable<ClientStream<S>> {
        Revocable {
            registration: Some(self.register(stream.get_ref().1.peer_certificates())),
            stream,
        }
    }

    /// Also runs if the list is unchanged, because a handshake may have overlapped the last change.
    fn check(&self) {
        self.list.refresh();
        let list = self.list.value();
        let mut connections = self.connections.lock().unwrap_or_else(PoisonError::into_inner);
        connections.retain(|it| !it.permits.write.is_closed());
        let is_revoked = |it: &mut Connection| it.serials.iter().any(|one| list.contains(one));
        for Connection { name, .. } in connections.extract_if(.., is_revoked) {
            tracing::warn!(common_name = name, "closing connection with a revoked certificate");
        }
    }

    fn register(self: &Arc<Self>, presented: Option<&[CertificateDer<'_>]>) -> Registration {
        let chain = Vec::from_iter(
            presented.into_iter().flatten().filter_map(|der| Certificate::parse(der)),
        );
        let (read_permit, read) = oneshot::channel();
        let (write_permit, write) = oneshot::channel();
        let serials: Vec<Serial> = chain.iter().map(Serial::of).collect();
        if !serials.iter().any(|serial| self.list.value().contains(serial)) {
            self.connections.lock().unwrap_or_else(PoisonError::into_inner).push(Connection {
                name: chain.first().map(|it| it.common_name.clone()).unwrap_or_default(),
                serials,
                permits: Permits { write: write_permit, _read: read_permit },
            });
        }
        Registration { read, write, _revocations: Arc::clone(self) }
    }
}

/// A connection whose reads and writes fail once the other side's certificate is revoked.
pub struct Revocable<S> {
    stream: S,
    /// `None` if the listener has no CRL.
    registration: Option<Registration>,
}

struct Registration {
    read: oneshot::Receiver<()>,
    write: oneshot::Receiver<()>,
    /// A connection may outlive its listener.
    _revocations: Arc<Revocations>,
}

impl<S> Revocable<ServerStream<S>> {
    pub(crate) fn new(stream: ServerStream<S>, revocations: Option<&Arc<Revocations>>) -> Self {
        let registration =
            revocations.map(|it| it.register(stream.get_ref().1.peer_certificates()));
        Self { stream, registration }
    }
}

impl<S: Unpin> Revocable<S> {
    fn writer(&mut self, context: &mut Context<'_>) -> io::Result<Pin<&mut S>> {
        if let Some(registration) = &mut self.registration {
            check(&mut registration.write, context)?;
        }
        Ok(Pin::new(&mut self.stream))
    }
}

fn check(permit: &mut oneshot::Receiver<()>, context: &mut Context<'_>) -> io::Result<()> {
    if permit.is_terminated() || Pin::new(permit).poll(context).is_ready() {
        return Err(io::Error::new(io::ErrorKind::ConnectionAborted, "tls: certificate revoked"));
    }
    Ok(())
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncRead for Revocable<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if let Some(registration) = &mut self.registration {
            check(&mut registration.read, context)?;
        }
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for Revocable<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.writer(context)?.poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.writer(context)?.poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.writer(context)?.poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.writer(context)?.poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};
    use std::task::{Wake, Waker};

    use super::*;

    /// Stands in for a handler that tries to write as soon as its read has failed.
    struct Handler {
        write: Mutex<oneshot::Receiver<()>>,
        was_rejected: AtomicBool,
    }

    impl Wake for Handler {
        fn wake(self: Arc<Self>) {
            let result =
                check(&mut self.write.lock().unwrap(), &mut Context::from_waker(Waker::noop()));
            self.was_rejected.store(result.is_err(), Ordering::Relaxed);
        }
    }

    #[test]
    fn nothing_can_be_written_once_a_read_has_failed() {
        let ((read_permit, mut read), (write_permit, write)) =
            (oneshot::channel(), oneshot::channel());
        let handler = Arc::new(Handler { write: Mutex::new(write), was_rejected: false.into() });
        check(&mut read, &mut Context::from_waker(&Arc::clone(&handler).into())).unwrap();

        drop(Permits { write: write_permit, _read: read_permit });
        assert!(handler.was_rejected.load(Ordering::Relaxed));
    }
}
