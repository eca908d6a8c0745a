//! TLS for servers.
//!
//! Owns:       the server certificate, and the rules for client certificates.
//! Invariants: changed files are noticed at each handshake, so a renewed certificate needs no
//!             restart; a client certificate is verified on every connection, and sessions are
//!             never resumed.
//! Source:     Go's etcd.

use std::io;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;

use rustls::pki_types::UnixTime;
use rustls::server::{ClientHello, NoServerSessionStorage, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::LazyConfigAcceptor;
use tokio_rustls::server::TlsStream;

use crate::error::TlsError;
use crate::files;
use crate::reload::Watched;
use crate::revocable::{Revocable, Revocations};
use crate::revoked::Revoked;
use crate::suites::{self, Version};
use crate::verify::{ClientVerifier, Signatures};
use crate::x509::{Certificate, is_host};

/// TLS settings of a server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerSettings {
    /// `--cert-file`.
    pub cert: PathBuf,
    /// `--key-file`.
    pub key: PathBuf,
    /// `--trusted-ca-file`: CA certificates to verify client certificates with. If it is given,
    /// clients need a certificate.
    pub trusted_ca: Option<PathBuf>,
    /// `--client-cert-auth`: clients need a certificate. Without a CA file, the CA certificates of
    /// the system are used.
    pub client_cert_auth: bool,
    /// `--client-crl-file`.
    pub revoked: Option<PathBuf>,
    /// `--client-cert-allowed-hostname`: a client certificate must be valid for one of these names.
    pub allowed_hosts: Vec<String>,
    /// `--peer-cert-allowed-cn`: the common name of a client certificate must be one of these.
    pub allowed_names: Vec<String>,
    /// Whether HTTP/2 is offered in the handshake.
    pub offers_http2: bool,
    /// `--cipher-suites`; all if empty.
    pub cipher_suites: Vec<String>,
    /// `--tls-min-version`.
    pub min: Version,
    /// `--tls-max-version`.
    pub max: Version,
}

impl ServerSettings {
    /// Returns settings with this certificate and defaults for everything else.
    #[must_use]
    pub fn new(cert: PathBuf, key: PathBuf) -> Self {
        Self {
            cert,
            key,
            trusted_ca: None,
            client_cert_auth: false,
            revoked: None,
            allowed_hosts: Vec::new(),
            allowed_names: Vec::new(),
            offers_http2: true,
            cipher_suites: Vec::new(),
            min: Version::Tls12,
            max: Version::Tls13,
        }
    }

    /// Checks the settings without reading files.
    ///
    /// # Errors
    /// [`TlsError`] with etcd's text.
    pub fn check(&self) -> Result<(), TlsError> {
        suites::check(&self.cipher_suites)?;
        if !self.allowed_names.is_empty() && !self.allowed_hosts.is_empty() {
            return Err(TlsError::NamesAndHosts);
        }
        if self.min > self.max {
            return Err(TlsError::Versions { min: self.min.name(), max: self.max.name() });
        }
        if self.min == Version::Tls13 && !self.cipher_suites.is_empty() {
            return Err(TlsError::SuitesWithoutUse);
        }
        Ok(())
    }

    /// Returns whether clients need a certificate.
    #[must_use]
    pub fn asks_for_certificates(&self) -> bool {
        self.client_cert_auth || self.trusted_ca.is_some()
    }
}

/// Accepts TLS connections; cheap to clone.
#[derive(Clone)]
pub struct Acceptor(Arc<Inner>);

struct Inner {
    trust: Watched<Trust>,
    identity: Arc<Identity>,
    revoked: Option<Arc<Revocations>>,
    /// Lock that is held while checking for changed files, so that many clients that connect at
    /// once do not start many threads.
    turn: tokio::sync::Mutex<()>,
}

/// Everything that depends on the CA file.
struct Trust {
    config: Arc<rustls::ServerConfig>,
    verifier: Option<Arc<ClientVerifier>>,
}

/// A connection after the handshake.
#[derive(Debug)]
pub struct Accepted<S> {
    /// The decrypted stream of the connection. Serve it through [`Acceptor::until_revoked`].
    pub stream: TlsStream<S>,
    /// Common names in the chain of the client's certificate, starting with its own; `None` if
    /// clients need no certificate.
    pub names: Option<Arc<[String]>>,
}

impl<S> Accepted<S> {
    /// Returns the addresses and the DNS names for which the client's certificate is valid.
    pub fn client_hosts(&self) -> (Vec<IpAddr>, Vec<String>) {
        let first = self.stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
        let parsed = first.and_then(|der| Certificate::parse(der));
        let names = parsed.map(|it| it.extensions.names).unwrap_or_default();
        let addresses = names.addresses.iter().map(IpAddr::to_canonical).collect();
        (addresses, names.dns.iter().map(|name| name.to_lowercase()).collect())
    }
}

/// Reads the certificate and key files of a server.
///
/// # Errors
/// [`TlsError`] if settings or files cannot be used.
pub fn server(settings: &ServerSettings) -> Result<Acceptor, TlsError> {
    settings.check()?;
    let identity = Arc::new(Identity::new(settings)?);
    let revoked = settings.revoked.clone().filter(|_| settings.asks_for_certificates());
    let revoked = revoked.map(Revocations::watch).transpose()?;
    let parts =
        (settings.clone(), Arc::clone(&identity), revoked.as_ref().map(|it| Arc::clone(&it.list)));
    let read = move || trust(&parts.0, &parts.1, parts.2.clone());
    let trust = Watched::new(settings.trusted_ca.iter().cloned().collect(), read)?;
    Ok(Acceptor(Arc::new(Inner { trust, identity, revoked, turn: tokio::sync::Mutex::default() })))
}

fn trust(
    settings: &ServerSettings,
    identity: &Arc<Identity>,
    revoked: Option<Arc<Watched<Revoked>>>,
) -> Result<Trust, TlsError> {
    let mut provider = files::provider();
    suites::choose(&mut Arc::make_mut(&mut provider).cipher_suites, &settings.cipher_suites);
    let versions = Version::between(settings.min, settings.max);
    let builder = rustls::ServerConfig::builder_with_provider(Arc::clone(&provider))
        .with_protocol_versions(&versions)?;
    let mut verifier = None;
    let builder = if settings.asks_for_certificates() {
        let made = Arc::new(ClientVerifier::new(
            files::authorities(settings.trusted_ca.as_deref())?,
            revoked,
            hosts(&settings.allowed_hosts)?,
            settings.allowed_names.clone(),
            Signatures(provider.signature_verification_algorithms),
        ));
        verifier = Some(Arc::clone(&made));
        builder.with_client_cert_verifier(made)
    } else {
        builder.with_no_client_auth()
    };
    let shown = Arc::clone(identity) as Arc<dyn ResolvesServerCert>;
    let mut config = builder.with_cert_resolver(shown);
    if settings.offers_http2 {
        config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    }
    if verifier.is_some() {
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
    }
    Ok(Trust { config: Arc::new(config), verifier })
}

pub(crate) fn watch_revoked(path: PathBuf) -> Result<Arc<Watched<Revoked>>, TlsError> {
    let paths = vec![path.clone()];
    Ok(Arc::new(Watched::new(paths, move || Revoked::read(&path))?))
}

fn hosts(names: &[String]) -> Result<Vec<String>, TlsError> {
    match names.iter().find(|name| !is_host(name)) {
        Some(name) => Err(rustls::Error::General(format!("{name:?} is not a host name")).into()),
        None => Ok(names.to_vec()),
    }
}

impl Acceptor {
    /// Performs a TLS handshake with a client. The caller must limit its duration.
    ///
    /// # Errors
    /// Why the handshake failed; [`crate::words`] returns Go's text for it.
    pub async fn accept<S>(&self, stream: S) -> io::Result<Accepted<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        self.accept_naming(stream, &mut String::new()).await
    }

    /// Like [`Acceptor::accept`]. Sets `server_name` to the name that the client has asked for,
    /// even if the handshake fails after that.
    ///
    /// # Errors
    /// As [`Acceptor::accept`].
    pub async fn accept_naming<S>(
        &self,
        stream: S,
        server_name: &mut String,
    ) -> io::Result<Accepted<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let begun = LazyConfigAcceptor::new(rustls::server::Acceptor::default(), stream).await?;
        begun.client_hello().server_name().unwrap_or_default().clone_into(server_name);
        self.refresh().await;
        let trust = self.0.trust.value();
        let stream = begun.into_stream(Arc::clone(&trust.config)).await?;
        let presented = stream.get_ref().1.peer_certificates().unwrap_or_default();
        // The handshake does not hand out the chain that it has verified, so it is built again.
        let names = trust.verifier.as_ref().map(|verifier| {
            let none = rustls::Error::NoCertificatesPresented;
            let (leaf, others) = presented.split_first().ok_or(none)?;
            verifier.admit(leaf, others, UnixTime::now()).map(Arc::from)
        });
        let names =
            names.transpose().map_err(|it| io::Error::new(io::ErrorKind::InvalidData, it))?;
        Ok(Accepted { stream, names })
    }

    /// Returns the stream of a connection. It fails within a second after the CRL lists a
    /// certificate that the client has presented. As in Go, expiry does not end a connection.
    pub fn until_revoked<S: Unpin>(&self, accepted: Accepted<S>) -> Revocable<TlsStream<S>> {
        Revocable::new(accepted.stream, self.0.revoked.as_ref())
    }

    /// Checks for changed files on another thread, because the check blocks and the calling thread
    /// serves other clients.
    pub async fn refresh(&self) {
        let _turn = self.0.turn.lock().await;
        let inner = Arc::clone(&self.0);
        let looked = tokio::task::spawn_blocking(move || {
            inner.identity.0.refresh();
            inner.trust.refresh();
            if let Some(revoked) = &inner.revoked {
                revoked.list.refresh();
            }
        });
        drop(looked.await);
    }
}

impl std::fmt::Debug for Acceptor {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Acceptor").field("identity", &self.0.identity).finish_non_exhaustive()
    }
}

/// The server certificate. Certificate and key cannot be replaced in one step, so the latest
/// matching pair is used.
#[derive(Debug)]
struct Identity(Watched<CertifiedKey>);

impl Identity {
    fn new(settings: &ServerSettings) -> Result<Self, TlsError> {
        let (cert, key) = (settings.cert.clone(), settings.key.clone());
        let provider = files::provider();
        let paths = vec![cert.clone(), key.clone()];
        let read = move || files::identity(&cert, &key, &provider);
        Watched::new(paths, read).map(Self)
    }
}

impl ResolvesServerCert for Identity {
    fn resolve(&self, _hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(self.0.value())
    }
}
