//! Adds TLS to a connection.

use std::io;
use std::sync::OnceLock;
use std::time::Duration;

use tls::{Alpn, ClientSettings, Pem};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};

use super::{Dialer, Io, PREFACE, Stream, address};
use crate::{Endpoint, Failure, Fault};

/// How long to wait for a server's first bytes after the preface. Some proxies send none before the client's settings.
const GREETING_TIMEOUT: Duration = Duration::from_secs(1);

/// The TLS settings. The connector is only created when the first connection needs it, because loading all CAs of the
/// system takes longer than most commands.
pub(crate) struct Tls {
    settings: ClientSettings,
    pem: Pem,
    is_for_waiting_member: bool,
    made: OnceLock<Result<tls::Connector, String>>,
}

impl Tls {
    pub(crate) fn new(settings: ClientSettings, pem: Pem) -> Self {
        Self { settings, pem, is_for_waiting_member: false, made: OnceLock::new() }
    }

    /// Returns settings with which a member completes the handshake before it serves clients.
    #[cfg(feature = "v2")]
    pub(crate) fn for_waiting_member(&self) -> Self {
        Self { is_for_waiting_member: true, ..self.clone() }
    }

    /// Whether the settings contain something that only TLS needs.
    pub(crate) fn is_configured(&self) -> bool {
        self.has_certificates() || self.settings.server_name.is_some()
    }

    fn has_certificates(&self) -> bool {
        let ClientSettings { ca, cert, key, .. } = &self.settings;
        ca.is_some() || cert.is_some() || key.is_some() || !self.pem.is_empty()
    }
}

/// A clone makes its own connector, because its dialer may use another HTTP version.
impl Clone for Tls {
    fn clone(&self) -> Self {
        Self::new(self.settings.clone(), self.pem.clone())
    }
}

impl Dialer {
    /// Loads the configured certificates, so that errors in them are reported before any request is sent.
    pub(crate) fn check(&self, _: &[Endpoint]) -> Result<(), String> {
        if self.tls.has_certificates() { self.connector().map(drop) } else { Ok(()) }
    }

    fn connector(&self) -> Result<&tls::Connector, String> {
        let Tls { settings, pem, is_for_waiting_member, made } = &self.tls;
        let alpn = if self.is_http2 { Alpn::Http2 } else { Alpn::Http1 };
        let make = || {
            let connector = if *is_for_waiting_member {
                tls::client_for_waiting_member(settings, pem)
            } else {
                tls::client_with_pem(settings, pem, alpn)
            };
            connector.map_err(|error| error.to_string())
        };
        made.get_or_init(make).as_ref().map_err(Clone::clone)
    }

    pub(super) async fn handshake(&self, io: Box<dyn Io>, host: &str) -> Result<Stream, Failure> {
        let connector =
            self.connector().map_err(|message| Failure::Tls(Fault::TlsFiles.saying(message)))?;
        let server = address(host, 0);
        let failed = |error: io::Error| Failure::Tls(tls::cause(&error));
        let stream =
            self.in_time(connector.connect(server.server_name(), io)).await.map_err(failed)?;

        if self.is_http2 {
            let stream = greet(stream).await.map_err(failed)?;
            return Ok(Stream::new(Box::new(stream), false, PREFACE.len()));
        }

        let (_, session) = stream.get_ref();
        let certificate = session.peer_certificates().and_then(tls::CertificateEnd::first_of);
        Ok(Stream { certificate, ..Stream::new(Box::new(stream), false, 0) })
    }
}

/// Sends the HTTP/2 preface and waits for the server's first bytes. With TLS 1.3, the server
/// rejects a client certificate only after the client has finished its handshake. A write already
/// in flight by then would have an unknown outcome and could not be retried elsewhere.
async fn greet<S: Io>(stream: S) -> io::Result<BufReader<S>> {
    let mut stream = BufReader::new(stream);
    let sent = async { stream.write_all(PREFACE).await.and(stream.flush().await) }.await;

    // The server's TLS alert is more informative than the write error that may precede it.
    if let Ok(read) = tokio::time::timeout(GREETING_TIMEOUT, stream.fill_buf()).await {
        read?;
    }
    sent.map(|()| stream)
}
