//! Why a certificate is refused. Where Go has a message for the case, ours begins with it.

use chrono::DateTime;
use gonet::Fault;

/// The other side chooses the names in its certificate, so only this many characters are shown.
const SHOWN_CHARACTERS_MAX: usize = 1024;

/// The reason for a refusal. Names in it have passed through [`shown`].
#[derive(Debug, thiserror::Error)]
pub(crate) enum VerifyError {
    #[error(
        "x509: malformed certificate, or one with an unsupported key; reissue it with an RSA \
         (2048 to 8192 bits), P-256, P-384, P-521 or Ed25519 key"
    )]
    Malformed,
    #[error(
        "x509: the key of \"{0}\" is too weak or unsupported; use RSA (2048 to 8192 bits), P-256, \
         P-384, P-521 or Ed25519"
    )]
    Key(String),
    #[error(
        "x509: \"{0}\" is signed with an insecure or unsupported algorithm, such as SHA-1; sign it \
         again with SHA-256"
    )]
    Algorithm(String),
    #[error("x509: certificate signed by unknown authority")]
    UnknownAuthority,
    #[error("{}", validity_text(*now, *bound))]
    Validity { now: i64, bound: i64 },
    #[error("{}; renew the CA certificate \"{name}\"", validity_text(*now, *bound))]
    ValidityOfCa { now: i64, bound: i64, name: String },
    #[error("x509: unhandled critical extension in \"{0}\"; issue it again without that extension")]
    CriticalExtension(String),
    #[error(
        "x509: certificate is not authorized to sign other certificates: \"{0}\" needs CA:TRUE and \
         the key usage keyCertSign"
    )]
    NoCa(String),
    #[error(
        "x509: too many intermediates for path length constraint of \"{0}\"; use a shorter chain"
    )]
    PathLength(String),
    #[error("x509: certificate specifies an incompatible key usage")]
    Purpose,
    #[error(
        "x509: certificate specifies an incompatible key usage: the CA \"{name}\" needs the \
         extended key usage {usage}"
    )]
    PurposeOfCa { name: String, usage: &'static str },
    #[error(
        "x509: a root or intermediate certificate is not authorized to sign for this name: {name} \
         is outside the name constraints of \"{ca}\"; leave the name out, or use another CA"
    )]
    Constraint { name: String, ca: String },
    #[error(
        "x509: no valid chains built: invalid policies; the certificate needs a policy that all \
         its CAs allow"
    )]
    Policy,
    #[error("x509: the chain takes too much work to verify; send fewer certificates or names")]
    TooMuchWork,
    #[error("x509: certificate relies on legacy Common Name field, use SANs instead")]
    OnlyCommonName,
    #[error("x509: cannot validate certificate for {0} because it doesn't contain any IP SANs")]
    NoAddresses(String),
    #[error("x509: certificate is not valid for any names, but wanted to match {0}")]
    NoNames(String),
    #[error("x509: certificate is valid for {valid}, not {wanted}")]
    OtherHost { valid: String, wanted: String },
}

impl VerifyError {
    pub(crate) fn fault(&self) -> Fault {
        match self {
            Self::Validity { .. } | Self::ValidityOfCa { .. } => Fault::Expired,
            Self::OnlyCommonName
            | Self::NoAddresses(_)
            | Self::NoNames(_)
            | Self::OtherHost { .. } => Fault::OtherHost,
            _ => Fault::Certificate,
        }
    }
}

/// Sanitizes a name from a certificate for a log or a terminal.
pub(super) fn shown(name: &str) -> String {
    let mut escaped = name.escape_debug();
    let start: String = escaped.by_ref().take(SHOWN_CHARACTERS_MAX).collect();
    if escaped.next().is_some() { start + "..." } else { start }
}

/// Formats the error for a certificate that has expired or is not valid yet. `now` and `bound` are
/// in seconds since 1970.
pub(crate) fn validity_text(now: i64, bound: i64) -> String {
    let than = if now < bound { "before" } else { "after" };
    let (now, bound) = (rfc3339(now), rfc3339(bound));
    format!(
        "x509: certificate has expired or is not yet valid: current time {now} is {than} {bound}"
    )
}

fn rfc3339(seconds: i64) -> String {
    DateTime::from_timestamp(seconds, 0)
        .map_or_else(|| seconds.to_string(), |time| time.format("%FT%TZ").to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_in_error_messages_are_escaped_and_truncated() {
        assert_eq!(shown("a\n\x1b[0m\"ü"), "a\\n\\u{1b}[0m\\\"ü");
        assert_eq!(shown(&"a".repeat(60_000)).len(), SHOWN_CHARACTERS_MAX + 3);
    }
}
