//! Verifies the certificates of servers and clients: first with `webpki`, then with the additional
//! rules of Go.

use std::fmt;
use std::path::Path;
use std::sync::Arc;

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::verify_server_name;
use rustls::crypto::{
    CryptoProvider, WebPkiSupportedAlgorithms, verify_tls12_signature,
    verify_tls13_signature_with_raw_key,
};
use rustls::pki_types::{CertificateDer, ServerName, SubjectPublicKeyInfoDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};
use x509_parser::prelude::{
    CertificateRevocationList, FromDer, X509Certificate, X509Version, parse_x509_pem,
};

use crate::authorities::{Authorities, Purpose, common_name};
use crate::error::TlsError;
use crate::files;
use crate::watched::Watched;

/// The error for a client whose name is not on the list. rustls answers it with the alert `bad
/// certificate`, as Go does. For the name of a server, `webpki` has another variant.
const NAME_NOT_ALLOWED: CertificateError = CertificateError::NotValidForName;

/// Serial numbers of revoked certificates, without leading zeros. As in etcd, their issuer is
/// ignored.
pub(crate) type Revoked = std::collections::BTreeSet<Vec<u8>>;

/// Reads a revocation list in PEM or DER format.
pub(crate) fn revoked(path: &Path) -> Result<Revoked, TlsError> {
    let bytes = files::read(path)?;
    let pem = parse_x509_pem(&bytes).ok().map(|(_, pem)| pem.contents);
    let (_, list) = CertificateRevocationList::from_der(pem.as_deref().unwrap_or(&bytes))
        .map_err(|_| TlsError::BadRevocations(path.to_owned()))?;
    Ok(list.iter_revoked_certificates().map(|one| bare(one.raw_serial())).collect())
}

fn bare(serial: &[u8]) -> Vec<u8> {
    serial.iter().copied().skip_while(|byte| *byte == 0).collect()
}

/// Verifies client certificates.
pub(crate) struct ClientVerifier {
    /// `None` when the CA file has only certificates that may not sign others.
    webpki: Option<Arc<dyn ClientCertVerifier>>,
    authorities: Arc<Authorities>,
    revoked: Option<Arc<Watched<Revoked>>>,
    /// The certificate must be valid for at least one of these names. If there are none, it may be
    /// valid for any name.
    hosts: Vec<ServerName<'static>>,
    /// The common name must be one of these, unless there are none.
    names: Vec<String>,
    signatures: Signatures,
}

impl ClientVerifier {
    pub(crate) fn new(
        authorities: Arc<Authorities>,
        revoked: Option<Arc<Watched<Revoked>>>,
        hosts: Vec<ServerName<'static>>,
        names: Vec<String>,
        provider: &Arc<CryptoProvider>,
    ) -> Result<Self, TlsError> {
        let roots = Arc::clone(authorities.store());
        let build = || {
            let builder = WebPkiClientVerifier::builder_with_provider(roots, Arc::clone(provider));
            builder.build().map_err(|error| Error::General(error.to_string()))
        };
        let webpki = (!authorities.store().is_empty()).then(build).transpose()?;
        let signatures = Signatures(provider.signature_verification_algorithms);
        Ok(Self { webpki, authorities, revoked, hosts, names, signatures })
    }

    fn check_revoked(&self, presented: &[&CertificateDer<'_>]) -> Result<(), Error> {
        let Some(revoked) = &self.revoked else { return Ok(()) };
        let revoked = revoked.value();
        let is_revoked = |one: &&CertificateDer<'_>| {
            let parsed = X509Certificate::from_der(one);
            parsed.is_ok_and(|(_, parsed)| revoked.contains(&bare(parsed.raw_serial())))
        };
        if presented.iter().any(is_revoked) {
            return Err(CertificateError::Revoked.into());
        }
        Ok(())
    }

    fn check_host(&self, certificate: &CertificateDer<'_>) -> Result<(), Error> {
        if self.hosts.is_empty() {
            return Ok(());
        }
        let parsed = ParsedCertificate::try_from(certificate)?;
        if self.hosts.iter().any(|host| verify_server_name(&parsed, host).is_ok()) {
            return Ok(());
        }
        Err(NAME_NOT_ALLOWED.into())
    }
}

impl ClientCertVerifier for ClientVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.webpki.as_ref().map_or(&[], |webpki| webpki.root_hint_subjects())
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let verified = match &self.webpki {
            Some(webpki) => webpki.verify_client_cert(end_entity, intermediates, now),
            None => Err(CertificateError::UnknownIssuer.into()),
        };
        if verified.is_err() && !self.authorities.accepts_like_go(end_entity, Purpose::Client, now)
        {
            return verified;
        }
        let presented: Vec<_> = std::iter::once(end_entity).chain(intermediates).collect();
        self.check_revoked(&presented)?;
        self.check_host(end_entity)?;
        let name = common_name(&parse(end_entity)?.1);
        if !self.names.is_empty() && !name.is_some_and(|name| self.names.contains(&name)) {
            return Err(NAME_NOT_ALLOWED.into());
        }
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.signatures.verify_tls12(message, cert, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.signatures.verify_tls13(message, cert, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.signatures.0.supported_schemes()
    }
}

impl fmt::Debug for ClientVerifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClientVerifier").finish_non_exhaustive()
    }
}

/// Verifies server certificates.
pub(crate) enum ServerVerifier {
    /// Verifies servers with CA certificates. If there are none, there is no `webpki` verifier.
    Strict {
        webpki: Option<Arc<WebPkiServerVerifier>>,
        authorities: Authorities,
        signatures: Signatures,
    },
    /// Accepts every certificate: `--insecure-skip-tls-verify`.
    Blind(Signatures),
}

impl ServerVerifier {
    pub(crate) fn strict(
        authorities: Authorities,
        provider: &Arc<CryptoProvider>,
    ) -> Result<Self, TlsError> {
        let roots = Arc::clone(authorities.store());
        let build = || {
            let builder = WebPkiServerVerifier::builder_with_provider(roots, Arc::clone(provider));
            builder.build().map_err(|error| Error::General(error.to_string()))
        };
        let webpki = (!authorities.store().is_empty()).then(build).transpose()?;
        let signatures = Signatures(provider.signature_verification_algorithms);
        Ok(Self::Strict { webpki, authorities, signatures })
    }

    fn signatures(&self) -> &Signatures {
        match self {
            Self::Strict { signatures, .. } | Self::Blind(signatures) => signatures,
        }
    }
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let Self::Strict { webpki, authorities, .. } = self else {
            return Ok(ServerCertVerified::assertion());
        };
        let verified = match webpki {
            Some(webpki) => webpki.verify_server_cert(end_entity, intermediates, name, ocsp, now),
            None => Err(CertificateError::UnknownIssuer.into()),
        };
        if verified.is_err() && authorities.accepts_like_go(end_entity, Purpose::Server, now) {
            verify_server_name(&ParsedCertificate::try_from(end_entity)?, name)?;
            return Ok(ServerCertVerified::assertion());
        }
        verified
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.signatures().verify_tls12(message, cert, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.signatures().verify_tls13(message, cert, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.signatures().0.supported_schemes()
    }
}

impl fmt::Debug for ServerVerifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ServerVerifier")
    }
}

/// Verifies the signatures of a handshake, also for certificates of version 1.
pub(crate) struct Signatures(pub(crate) WebPkiSupportedAlgorithms);

impl Signatures {
    fn verify_tls12(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let (_, parsed) = parse(cert)?;
        if parsed.version() != X509Version::V1 {
            return verify_tls12_signature(message, cert, signed, &self.0);
        }
        let key = &parsed.public_key().subject_public_key.data;
        let of_scheme = self.0.mapping.iter().filter(|(scheme, _)| *scheme == signed.scheme);
        let mut algorithms = of_scheme.flat_map(|(_, algorithms)| *algorithms);
        if algorithms.any(|one| one.verify_signature(key, message, signed.signature()).is_ok()) {
            return Ok(HandshakeSignatureValid::assertion());
        }
        Err(CertificateError::BadSignature.into())
    }

    fn verify_tls13(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let (_, parsed) = parse(cert)?;
        let key = SubjectPublicKeyInfoDer::from(parsed.public_key().raw);
        verify_tls13_signature_with_raw_key(message, &key, signed, &self.0)
    }
}

fn parse<'a>(cert: &'a CertificateDer<'_>) -> Result<(&'a [u8], X509Certificate<'a>), Error> {
    X509Certificate::from_der(cert).map_err(|_| CertificateError::BadEncoding.into())
}
