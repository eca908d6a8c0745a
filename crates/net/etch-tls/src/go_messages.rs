//! Error messages of Go's `crypto/tls` and `crypto/x509`, because users and scripts search for them
//! in logs and in the output of `etcdctl`.

use std::io;

use gonet::{Cause, Fault};
use rustls::{AlertDescription, CertificateError, Error, InvalidMessage};

use crate::verify::{label, seconds};
use crate::x509::{VerifyError, validity_text};

/// Returns the text for a failed handshake or connection.
#[must_use]
pub fn words(error: &io::Error) -> String {
    cause(error).text
}

/// Like [`words`], with the kind of the failure.
#[must_use]
pub fn cause(error: &io::Error) -> Cause {
    match error.get_ref().and_then(|inner| inner.downcast_ref::<Error>()) {
        Some(error) => of_tls(error),
        None if error.kind() == io::ErrorKind::UnexpectedEof => Fault::Closed.saying("EOF"),
        None => Fault::of(error).saying(error.to_string()),
    }
}

/// Returns whether the other side has merely closed or reset the connection. Health checks do that,
/// and so do clients that drop a connection that they no longer need.
#[must_use]
pub fn is_hang_up(error: &io::Error) -> bool {
    use io::ErrorKind::{BrokenPipe, ConnectionAborted, ConnectionReset, UnexpectedEof};
    match error.get_ref().and_then(|inner| inner.downcast_ref::<Error>()) {
        Some(Error::AlertReceived(alert)) => {
            matches!(alert, AlertDescription::CloseNotify | AlertDescription::UserCanceled)
        }
        _ => {
            matches!(error.kind(), UnexpectedEof | ConnectionReset | ConnectionAborted | BrokenPipe)
        }
    }
}

fn of_tls(error: &Error) -> Cause {
    match error {
        Error::InvalidCertificate(error) => of_certificate(error),
        Error::AlertReceived(alert) => {
            let is_required = *alert == AlertDescription::CertificateRequired;
            let fault = if is_required { Fault::CertificateRequired } else { Fault::Rejected };
            fault.saying(match of_alert(*alert) {
                Some(text) => format!("remote error: tls: {text}"),
                None => format!("remote error: tls: alert({})", u8::from(*alert)),
            })
        }
        Error::InvalidMessage(InvalidMessage::InvalidContentType) => {
            Fault::NoTls.saying("tls: first record does not look like a TLS handshake")
        }
        Error::NoCertificatesPresented => {
            Fault::Tls.saying("tls: client didn't provide a certificate")
        }
        other => Fault::Tls.saying(format!("tls: {other}")),
    }
}

/// Undoes the conversion of a [`VerifyError`] into an error of `rustls`.
fn of_certificate(error: &CertificateError) -> Cause {
    let refused = |text: &str| Fault::Certificate.saying(text);
    match error {
        CertificateError::ExpiredContext { time, not_after: bound }
        | CertificateError::NotValidYetContext { time, not_before: bound } => {
            Fault::Expired.saying(validity_text(seconds(*time), seconds(*bound)))
        }
        CertificateError::UnknownIssuer => {
            Fault::UnknownAuthority.saying(VerifyError::UnknownAuthority.to_string())
        }
        CertificateError::InvalidPurpose => refused(&VerifyError::Purpose.to_string()),
        CertificateError::NotValidForNameContext { expected, presented } => {
            let fault =
                [Fault::OtherHost, Fault::Expired].into_iter().find(|it| label(*it) == *expected);
            fault.unwrap_or(Fault::Certificate).saying(presented.concat())
        }
        CertificateError::BadSignature => {
            refused("tls: invalid signature by the certificate's key")
        }
        CertificateError::NotValidForName => refused("client certificate authentication failed"),
        CertificateError::Revoked => refused("transport: certificate revoked"),
        other => refused(&format!("x509: {other}")),
    }
}

fn of_alert(alert: AlertDescription) -> Option<&'static str> {
    Some(match alert {
        AlertDescription::CloseNotify => "close notify",
        AlertDescription::UnexpectedMessage => "unexpected message",
        AlertDescription::BadRecordMac => "bad record MAC",
        AlertDescription::RecordOverflow => "record overflow",
        AlertDescription::HandshakeFailure => "handshake failure",
        AlertDescription::BadCertificate => "bad certificate",
        AlertDescription::UnsupportedCertificate => "unsupported certificate",
        AlertDescription::CertificateRevoked => "revoked certificate",
        AlertDescription::CertificateExpired => "expired certificate",
        AlertDescription::CertificateUnknown => "unknown certificate",
        AlertDescription::IllegalParameter => "illegal parameter",
        AlertDescription::UnknownCA => "unknown certificate authority",
        AlertDescription::AccessDenied => "access denied",
        AlertDescription::DecodeError => "error decoding message",
        AlertDescription::DecryptError => "error decrypting message",
        AlertDescription::ProtocolVersion => "protocol version not supported",
        AlertDescription::InsufficientSecurity => "insufficient security level",
        AlertDescription::InternalError => "internal error",
        AlertDescription::UserCanceled => "user canceled",
        AlertDescription::MissingExtension => "missing extension",
        AlertDescription::UnsupportedExtension => "unsupported extension",
        AlertDescription::UnrecognisedName => "unrecognized name",
        AlertDescription::CertificateRequired => "certificate required",
        AlertDescription::NoApplicationProtocol => "no application protocol",
        _ => return None,
    })
}
