//! Error texts of Go's `crypto/tls` and `crypto/x509`, because users and scripts search for them in
//! logs and in the output of `etcdctl`.

use std::io;

use rustls::pki_types::{ServerName, UnixTime};
use rustls::{AlertDescription, CertificateError, Error, InvalidMessage};
use x509_parser::time::ASN1Time;

/// Returns the text for a failed handshake or connection.
#[must_use]
pub fn words(error: &io::Error) -> String {
    match error.get_ref().and_then(|inner| inner.downcast_ref::<Error>()) {
        Some(error) => of_tls(error),
        None if error.kind() == io::ErrorKind::UnexpectedEof => "EOF".to_owned(),
        None => error.to_string(),
    }
}

fn of_tls(error: &Error) -> String {
    match error {
        Error::InvalidCertificate(error) => of_certificate(error),
        Error::AlertReceived(alert) => match of_alert(*alert) {
            Some(text) => format!("remote error: tls: {text}"),
            None => format!("remote error: tls: alert({})", u8::from(*alert)),
        },
        Error::InvalidMessage(InvalidMessage::InvalidContentType) => {
            "tls: first record does not look like a TLS handshake".to_owned()
        }
        Error::NoCertificatesPresented => "tls: client didn't provide a certificate".to_owned(),
        other => format!("tls: {other}"),
    }
}

fn of_certificate(error: &CertificateError) -> String {
    let validity = |now: &UnixTime, than: &str, bound: &UnixTime| {
        format!(
            "x509: certificate has expired or is not yet valid: current time {} is {than} {}",
            rfc3339(*now),
            rfc3339(*bound)
        )
    };
    match error {
        CertificateError::ExpiredContext { time, not_after } => validity(time, "after", not_after),
        CertificateError::NotValidYetContext { time, not_before } => {
            validity(time, "before", not_before)
        }
        CertificateError::UnknownIssuer | CertificateError::BadSignature => {
            "x509: certificate signed by unknown authority".to_owned()
        }
        // `webpki` refuses a CA certificate that a server presents as its own. This error is
        // returned only if the CA is unknown, because Go's rules accept such a certificate from a
        // known CA.
        CertificateError::Other(error) if error.to_string().contains("CaUsedAsEndEntity") => {
            "x509: certificate signed by unknown authority".to_owned()
        }
        CertificateError::NotValidForNameContext { expected, presented } => {
            of_name(expected, presented)
        }
        CertificateError::InvalidPurpose | CertificateError::InvalidPurposeContext { .. } => {
            "x509: certificate specifies an incompatible key usage".to_owned()
        }
        CertificateError::NotValidForName => "client certificate authentication failed".to_owned(),
        CertificateError::Revoked => "transport: certificate revoked".to_owned(),
        other => format!("x509: {other}"),
    }
}

/// Returns the error text for a certificate that is valid only for other names than the expected
/// one. `webpki` formats `presented` as `DnsName("a")` or `IpAddress(1.2.3.4)`.
fn of_name(expected: &ServerName<'_>, presented: &[String]) -> String {
    let of_kind = |kind: &str| -> Vec<&str> {
        let inner = presented
            .iter()
            .filter_map(|name| name.strip_prefix(kind)?.strip_prefix('(')?.strip_suffix(')'));
        inner.map(|name| name.trim_matches('"')).collect()
    };
    let wanted = expected.to_str();
    let is_address = matches!(expected, ServerName::IpAddress(_));
    let valid = of_kind(if is_address { "IpAddress" } else { "DnsName" });
    if !valid.is_empty() {
        return format!("x509: certificate is valid for {}, not {wanted}", valid.join(", "));
    }
    if is_address {
        return format!(
            "x509: cannot validate certificate for {wanted} because it doesn't contain any IP SANs"
        );
    }
    format!("x509: certificate is not valid for any names, but wanted to match {wanted}")
}

fn rfc3339(time: UnixTime) -> String {
    let seconds = i64::try_from(time.as_secs()).unwrap_or(i64::MAX);
    let Ok(time) = ASN1Time::from_timestamp(seconds) else { return format!("{seconds}") };
    let time = time.to_datetime();
    let (month, day) = (u8::from(time.month()), time.day());
    let (hour, minute, second) = time.to_hms();
    format!("{:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}Z", time.year())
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
