//! Connections to members, with TLS if their URLs require it.
//!
//! Uses:       `gonet` and `peers` to connect, `tls` for encryption.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;

use config::Config;
use peers::{BoxFuture, BoxedIo, Connector, PeerUrl, PlainConnector, Scheme};
use tls::{Alpn, ClientSettings, Revocations, TlsError};
use tokio::sync::OnceCell;

use crate::peer_tls::read_ahead;
use crate::renewal;

/// Connects to the URLs of members, with or without TLS.
pub(crate) struct Dialer {
    settings: ClientSettings,
    /// Most members never need the system's CA certificates, which take long to read.
    tls: OnceCell<tls::Connector>,
    /// The address from which connections are made, unless the system chooses it.
    local: Option<IpAddr>,
    /// `--peer-crl-file`. A peer sends its raft messages on the connections that this member opens.
    revocations: Option<Arc<Revocations>>,
}

/// Reads the certificate files named in `settings`; `None` if there are none.
pub(crate) fn connector(settings: &ClientSettings) -> Result<Option<tls::Connector>, TlsError> {
    let has_files = settings.ca.is_some() || settings.cert.is_some() || settings.key.is_some();
    has_files.then(|| tls::client(settings, Alpn::Http1)).transpose()
}

impl Dialer {
    /// Creates a dialer and reads the certificate files named in `settings`.
    pub(crate) fn new(settings: &ClientSettings) -> Result<Self, TlsError> {
        let tls = connector(settings)?;

        // Expiry warnings and metrics must follow the files even while no connection is opened.
        if let Some(tls) = tls.clone() {
            let paths = [&settings.ca, &settings.cert, &settings.key].into_iter().flatten();
            renewal::on_change(paths, move || {
                let tls = tls.clone();
                async move { tls.refresh().await }
            });
        }

        Ok(Self {
            settings: settings.clone(),
            tls: OnceCell::new_with(tls),
            local: None,
            revocations: None,
        })
    }

    /// Creates the dialer for peer URLs.
    pub(crate) fn to_peers(config: &Config) -> Result<Self, TlsError> {
        // With this feature gate, connections come from the first advertised IP address.
        let local = if config.gates.is_on("SetMemberLocalAddr") {
            let urls = config.flags.initial_advertise_peer_urls.iter();
            let mut addresses = urls.filter_map(|url| url.host().parse::<IpAddr>().ok());
            addresses.find(|address| !address.is_unspecified())
        } else {
            None
        };

        // The revocation list applies only if the peer listener asks for certificates.
        let crl = match &config.security.peers {
            Some(listener) if listener.asks_for_certificates() => listener.revoked.clone(),
            _ => None,
        };
        let revocations = crl.map(Revocations::watch).transpose()?;

        Ok(Self { local, revocations, ..Self::new(&config.security.to_peers)? })
    }

    async fn connect_plain(&self, url: &PeerUrl) -> io::Result<BoxedIo> {
        if url.scheme() != Scheme::Http {
            return PlainConnector.connect(url).await;
        }
        let dialer = gonet::Dialer { local: self.local, timeout: None };
        let stream = dialer.connect(&url.tcp_address()?).await?;
        peers::set_socket_options(&stream)?;
        Ok(Box::new(stream))
    }
}

impl Connector for Dialer {
    fn connect<'a>(&'a self, url: &'a PeerUrl) -> BoxFuture<'a, io::Result<BoxedIo>> {
        Box::pin(async move {
            let plain = url.without_tls();
            let stream = self.connect_plain(&plain).await?;
            let host = match url.scheme() {
                Scheme::Http | Scheme::Unix => return Ok(stream),
                Scheme::Https => url.tcp_address()?.server_name().to_owned(),
                Scheme::Unixs => "localhost".to_owned(),
            };

            let tls = self.tls.get_or_try_init(async || tls::client(&self.settings, Alpn::Http1));
            let tls = tls.await.map_err(|error| {
                io::Error::other(gonet::Fault::TlsFiles.saying(types::with_causes(&error)))
            })?;
            let secure = tls.connect(&host, read_ahead(stream)).await;
            let secure = secure.map_err(|error| io::Error::other(tls::cause(&error)))?;

            Ok(match &self.revocations {
                Some(revocations) => {
                    Box::new(tls::Worded(revocations.until_revoked(secure))) as BoxedIo
                }
                None => Box::new(tls::Worded(secure)),
            })
        })
    }
}
