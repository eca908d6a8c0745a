//! TLS for clients.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use rustls::client::Resumption;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::ServerName;
use rustls::sign::CertifiedKey;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use crate::error::TlsError;
use crate::files;
use crate::pem::Pem;
use crate::reload::Watched;
use crate::suites::{self, Version};
use crate::verify::{ServerVerifier, Signatures, no_name};
use crate::x509::Outline;

/// Stands for the path of [`Pem`] data in errors.
const IN_MEMORY: &str = "<memory>";

static FORBIDS_NAMES: AtomicBool = AtomicBool::new(false);

/// TLS settings of a client.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClientSettings {
    /// CA certificates to verify servers with (`--ca-file`, `--cacert`); those of the system if
    /// `None`.
    pub ca: Option<PathBuf>,
    /// Certificate of the client; requires `key`.
    pub cert: Option<PathBuf>,
    /// Private key of the certificate.
    pub key: Option<PathBuf>,
    /// Accept any server certificate.
    pub skip_verify: bool,
    /// The name that the server certificate must be valid for, instead of the host in the URL.
    pub server_name: Option<String>,
    /// Cipher suites for TLS 1.2; all if empty.
    pub cipher_suites: Vec<String>,
    /// The lowest and the highest version; `None` allows all.
    pub versions: Option<(Version, Version)>,
}

/// A member that serves no clients yet completes the handshake if the client offers this protocol.
/// No server selects it.
pub const WAITING_PROTOCOL: &[u8] = b"etch-waiting";

/// The protocol to use inside TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Alpn {
    /// HTTP/1.1.
    Http1,
    /// HTTP/2, for gRPC.
    Http2,
}

/// Creates TLS connections; cheap to clone. Each one uses the latest valid certificate, key and CA
/// files.
#[derive(Clone)]
pub struct Connector {
    tls: Arc<Watched<Loaded>>,
    /// Held while checking the files, so that a slow file system occupies only one thread.
    turn: Arc<tokio::sync::Mutex<()>>,
    name: Option<String>,
}

/// Everything that depends on the files.
struct Loaded {
    config: rustls::ClientConfig,
    /// Each connection gets a copy with its host.
    verifier: ServerVerifier,
}

/// Reads the certificate and key files of a client.
///
/// # Errors
/// [`TlsError`] if a file cannot be used, or if only one of certificate and key is given.
pub fn client(settings: &ClientSettings, alpn: Alpn) -> Result<Connector, TlsError> {
    client_with_pem(settings, &Pem::default(), alpn)
}

/// Like [`client`], but ignores the files that `pem` replaces.
///
/// # Errors
/// As [`client`], and if `pem` cannot be used.
pub fn client_with_pem(
    settings: &ClientSettings,
    pem: &Pem,
    alpn: Alpn,
) -> Result<Connector, TlsError> {
    let protocols: &[&[u8]] = match alpn {
        Alpn::Http1 => &[b"http/1.1"],
        Alpn::Http2 => &[b"h2"],
    };
    connector(settings, pem, protocols)
}

/// Like [`client_with_pem`] for HTTP/1.1, but also offers [`WAITING_PROTOCOL`].
///
/// # Errors
/// As [`client_with_pem`].
pub fn client_for_waiting_member(
    settings: &ClientSettings,
    pem: &Pem,
) -> Result<Connector, TlsError> {
    connector(settings, pem, &[b"http/1.1", WAITING_PROTOCOL])
}

fn connector(
    settings: &ClientSettings,
    pem: &Pem,
    protocols: &'static [&'static [u8]],
) -> Result<Connector, TlsError> {
    let ca = settings.ca.iter().filter(|_| pem.ca.is_none());
    let identity = settings.cert.iter().chain(&settings.key).filter(|_| pem.identity.is_none());
    let paths = ca.chain(identity).cloned().collect();
    let (owned, pem) = (settings.clone(), pem.clone());
    let tls = Watched::new(paths, move || load(&owned, &pem, protocols))?;
    Ok(Connector { tls: Arc::new(tls), turn: Arc::default(), name: settings.server_name.clone() })
}

/// Makes all connectors of this process treat a client certificate with a common name as invalid.
/// A proxy calls this, so that a renewal cannot give its clients the rights of a user.
pub fn forbid_client_names() {
    FORBIDS_NAMES.store(true, Ordering::Relaxed);
}

fn load(settings: &ClientSettings, pem: &Pem, protocols: &[&[u8]]) -> Result<Loaded, TlsError> {
    let mut provider = files::provider();
    suites::choose(&mut Arc::make_mut(&mut provider).cipher_suites, &settings.cipher_suites);
    let (min, max) = settings.versions.unwrap_or((Version::Tls12, Version::Tls13));
    let authorities = (!settings.skip_verify).then(|| match &pem.ca {
        Some(ca) => files::authorities_in(ca, IN_MEMORY.as_ref()),
        None => files::authorities(settings.ca.as_deref()),
    });
    let verifier = ServerVerifier {
        authorities: authorities.transpose()?.map(Arc::new),
        host: String::new(),
        signatures: Signatures(provider.signature_verification_algorithms),
    };
    let builder = rustls::ClientConfig::builder_with_provider(Arc::clone(&provider))
        .with_protocol_versions(&Version::between(min, max))?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier.clone()));
    let mut config = match identity(settings, pem, &provider)? {
        None => builder.with_no_client_auth(),
        Some(identity) => {
            if FORBIDS_NAMES.load(Ordering::Relaxed)
                && let Some(name) =
                    identity.cert.first().and_then(|it| Outline::parse(it)?.common_name())
            {
                let message = format!("cert has non empty Common Name ({name})");
                tracing::error!("{message}: every client would act as this user");
                return Err(rustls::Error::General(message).into());
            }
            let only = rustls::sign::SingleCertAndKey::from(identity);
            builder.with_client_cert_resolver(Arc::new(only))
        }
    };
    config.alpn_protocols = protocols.iter().map(|protocol| protocol.to_vec()).collect();
    // A resumed session would outlive the certificates that it began with.
    config.resumption = Resumption::disabled();
    Ok(Loaded { config, verifier })
}

fn identity(
    settings: &ClientSettings,
    pem: &Pem,
    provider: &CryptoProvider,
) -> Result<Option<CertifiedKey>, TlsError> {
    if let Some((chain, key)) = &pem.identity {
        return files::identity_in(chain, key, IN_MEMORY.as_ref(), provider).map(Some);
    }
    match (&settings.cert, &settings.key) {
        (None, None) => Ok(None),
        (Some(cert), Some(key)) => files::identity(cert, key, provider).map(Some),
        (cert, key) => Err(TlsError::OnlyOne {
            key: key.clone().unwrap_or_default(),
            cert: cert.clone().unwrap_or_default(),
        }),
    }
}

impl Connector {
    /// Reads the files again if they have changed, on another thread. [`Connector::connect`] does
    /// this itself.
    pub async fn refresh(&self) {
        let tls = Arc::clone(&self.tls);
        match tokio::runtime::Handle::try_current() {
            Ok(runtime) if tls.may_change() => {
                let turn = Arc::clone(&self.turn).lock_owned().await;
                let refresh = move || {
                    tls.refresh();
                    drop(turn);
                };
                drop(runtime.spawn_blocking(refresh).await);
            }
            _ => _ = tls.refresh(),
        }
    }

    /// Performs a TLS handshake on a connection to `host`, which is a name or an address, with or
    /// without brackets.
    ///
    /// # Errors
    /// The reason for the failure; [`crate::words`] returns Go's text for it. With TLS 1.3 the
    /// server may refuse the client's certificate later; the first read then fails.
    pub async fn connect<S>(&self, host: &str, stream: S) -> io::Result<TlsStream<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let host = self.name.as_deref().unwrap_or(host);
        let host = host.trim_start_matches('[').trim_end_matches(']').to_owned();
        let name = ServerName::try_from(host.clone()).unwrap_or_else(|_| no_name());
        self.refresh().await;
        let loaded = self.tls.value();
        let (mut config, verifier) = (loaded.config.clone(), loaded.verifier.clone());
        config.dangerous().set_certificate_verifier(Arc::new(ServerVerifier { host, ..verifier }));
        TlsConnector::from(Arc::new(config)).connect(name, stream).await
    }
}

impl std::fmt::Debug for Connector {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Connector").field("name", &self.name).finish_non_exhaustive()
    }
}
