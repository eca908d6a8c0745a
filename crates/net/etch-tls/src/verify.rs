//! Applies the rules of [`crate::x509`] to `rustls` handshakes, and adds etcd's own rules for
//! clients: revocation lists and allowed names.

use std::fmt;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use gonet::Fault;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{CertificateDer, ServerName, SubjectPublicKeyInfoDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};

use crate::reload::Watched;
use crate::revoked::{Revoked, Serial};
use crate::x509::{Authorities, Certificate, Presented, Purpose, VerifyError, check_host};

/// The error for a client whose name is not on the list. rustls answers it with the alert `bad
/// certificate`, as Go does.
const NAME_NOT_ALLOWED: CertificateError = CertificateError::NotValidForName;

/// Stands in where `rustls` demands a server name and none applies. It is never sent.
pub(crate) fn no_name() -> ServerName<'static> {
    ServerName::from(Ipv4Addr::UNSPECIFIED)
}

/// Encodes a fault as the expected name in an error of `rustls`, which has no other field for it.
pub(crate) fn label(fault: Fault) -> ServerName<'static> {
    ServerName::from(Ipv4Addr::from(fault as u32))
}

pub(crate) fn seconds(time: UnixTime) -> i64 {
    i64::try_from(time.as_secs()).unwrap_or(i64::MAX)
}

/// The variant decides which alert the other side gets; [`crate::words`] restores the text.
impl From<VerifyError> for Error {
    fn from(refusal: VerifyError) -> Self {
        let time = |it: i64| UnixTime::since_unix_epoch(Duration::from_secs(it.unsigned_abs()));
        Self::InvalidCertificate(match refusal {
            VerifyError::UnknownAuthority => CertificateError::UnknownIssuer,
            VerifyError::Purpose => CertificateError::InvalidPurpose,
            VerifyError::Validity { now, bound } if now < bound => {
                CertificateError::NotValidYetContext { time: time(now), not_before: time(bound) }
            }
            VerifyError::Validity { now, bound: bound @ 0.. } => {
                CertificateError::ExpiredContext { time: time(now), not_after: time(bound) }
            }
            // No other variant both carries a message and causes Go's alert, `bad certificate`.
            other => CertificateError::NotValidForNameContext {
                expected: label(other.fault()),
                presented: vec![other.to_string()],
            },
        })
    }
}

/// Verifies client certificates.
pub(crate) struct ClientVerifier {
    authorities: Authorities,
    issuers: Vec<DistinguishedName>,
    revoked: Option<Arc<Watched<Revoked>>>,
    /// The certificate must be valid for at least one of these names. If there are none, it may be
    /// valid for any name.
    hosts: Vec<String>,
    /// The common name must be one of these, unless there are none.
    names: Vec<String>,
    signatures: Signatures,
}

impl ClientVerifier {
    pub(crate) fn new(
        authorities: Authorities,
        revoked: Option<Arc<Watched<Revoked>>>,
        hosts: Vec<String>,
        names: Vec<String>,
        signatures: Signatures,
    ) -> Self {
        let issuers = authorities.issuers().map(|name| name.to_vec().into()).collect();
        Self { authorities, issuers, revoked, hosts, names, signatures }
    }

    /// Verifies a client, and returns the common names in its chain. The client's own name comes
    /// first even if it is empty, so that a CA's name is never mistaken for it.
    pub(crate) fn admit(
        &self,
        leaf: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<Vec<String>, Error> {
        let presented = Presented::parse(leaf, others)?;
        let chain = self.authorities.verify(&presented, Purpose::Client, seconds(now))?;
        let Presented { leaf, others } = &presented;
        if let Some(revoked) = self.revoked.as_ref().map(|list| list.value())
            && others.iter().chain([leaf]).any(|it| revoked.contains(&Serial::of(it)))
        {
            return Err(CertificateError::Revoked.into());
        }
        let is_host = |host: &String| check_host(leaf, host).is_ok();
        let is_name = |name: &String| !name.is_empty() && *name == leaf.common_name;
        let has_host = self.hosts.is_empty() || self.hosts.iter().any(is_host);
        let has_name = self.names.is_empty() || self.names.iter().any(is_name);
        if !has_host || !has_name {
            return Err(NAME_NOT_ALLOWED.into());
        }
        Ok(chain.iter().map(|it| it.common_name.clone()).collect())
    }
}

impl ClientCertVerifier for ClientVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.issuers
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.admit(end_entity, intermediates, now).map(|_| ClientCertVerified::assertion())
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
#[derive(Clone)]
pub(crate) struct ServerVerifier {
    /// `None` accepts every certificate: `--insecure-skip-tls-verify`.
    pub(crate) authorities: Option<Arc<Authorities>>,
    /// The host that the certificate must be valid for. The server name of the handshake cannot
    /// express every host, such as `etcd.1`.
    pub(crate) host: String,
    pub(crate) signatures: Signatures,
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if let Some(authorities) = &self.authorities {
            let presented = Presented::parse(end_entity, intermediates)?;
            authorities.verify(&presented, Purpose::Server(&self.host), seconds(now))?;
        }
        Ok(ServerCertVerified::assertion())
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

impl fmt::Debug for ServerVerifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ServerVerifier")
    }
}

/// Verifies the signatures of a handshake. The `rustls` equivalents would parse the certificate by
/// stricter rules than Go's.
#[derive(Clone, Copy)]
pub(crate) struct Signatures(pub(crate) WebPkiSupportedAlgorithms);

impl Signatures {
    fn verify_tls12(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let key = Certificate::parse(cert).ok_or(VerifyError::Malformed)?.key;
        let of_scheme = self.0.mapping.iter().filter(|(scheme, _)| *scheme == signed.scheme);
        let mut algorithms = of_scheme
            .flat_map(|(_, algorithms)| *algorithms)
            .filter(|one| key.is_usable() && *one.public_key_alg_id() == *key.algorithm);
        if algorithms.any(|it| it.verify_signature(&key.bytes, message, signed.signature()).is_ok())
        {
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
        let key = Certificate::parse(cert).ok_or(VerifyError::Malformed)?.key;
        let key = SubjectPublicKeyInfoDer::from(key.info);
        verify_tls13_signature_with_raw_key(message, &key, signed, &self.0)
    }
}
