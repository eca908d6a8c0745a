//! Hints for connection failures. The tools print Go's error messages, which explain neither the
//! cause nor the fix.

/// The names of the flags with which a command sets up TLS.
#[derive(Clone, Copy, Debug)]
pub struct TlsFlags {
    /// The flag for the trusted CA certificates.
    pub ca: &'static str,
    /// The flag for the client's certificate.
    pub cert: &'static str,
    /// The flag for the client's private key.
    pub key: &'static str,
}

impl TlsFlags {
    /// The flags of the v3 commands.
    pub const V3: Self = Self { ca: "--cacert", cert: "--cert", key: "--key" };
    /// The flags of the v2 commands.
    pub const V2: Self = Self { ca: "--ca-file", cert: "--cert-file", key: "--key-file" };
}

/// What has gone wrong with a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// Nothing listens at the address.
    Refused,
    /// The host name does not resolve.
    Name,
    /// The host is silent.
    Timeout,
    /// There is no route to the host.
    Unreachable,
    /// The TLS handshake has failed.
    Tls,
    /// The server has closed the connection, or speaks another protocol.
    Closed,
    /// Something else for which there is a hint.
    Other,
}

const NOT_RESPONDING: &str = "the host is not responding: check the address and any firewalls";

/// Fragments of the messages of Go's network and TLS libraries, and their hints. No other code of
/// the tools compares these messages. The first matching row wins.
const HINTS: &[(Fault, &[&str], &str)] = &[
    (
        Fault::Refused,
        &["connection refused"],
        "nothing is listening at that address: start the member, or use its client URL (port 2379 by default)",
    ),
    (
        Fault::Other,
        &["dial unix"],
        "no member is listening on that socket: check its path and its permissions",
    ),
    (
        Fault::Name,
        &["no such host", ": lookup "],
        "the host name does not resolve: check its spelling and this machine's DNS settings",
    ),
    (Fault::Timeout, &["i/o timeout"], NOT_RESPONDING),
    (Fault::Unreachable, &["no route to host", "network is unreachable"], NOT_RESPONDING),
    (
        Fault::Other,
        &["proxyconnect"],
        "the proxy in HTTP_PROXY or HTTPS_PROXY refused the connection: add the member's host to NO_PROXY",
    ),
    (
        Fault::Tls,
        &["does not look like a TLS handshake"],
        "that port does not use TLS: start the endpoint with http://",
    ),
    (
        Fault::Tls,
        &["x509: certificate signed by unknown authority"],
        "the server's certificate is from an untrusted CA: pass that CA's certificate with {ca}",
    ),
    (
        Fault::Tls,
        &[
            "x509: certificate is valid for",
            "IP SANs",
            "not valid for any names",
            "legacy Common Name",
        ],
        "the server's certificate is for other names: use one of them in the endpoint, or add this one to the \
         certificate",
    ),
    (
        Fault::Tls,
        &["x509: certificate has expired"],
        "the server's certificate or its CA is not valid now: renew it, or correct this machine's clock",
    ),
    (
        Fault::Tls,
        &["x509: "],
        "the server's certificate cannot be accepted: check it, and the CA in {ca}",
    ),
    (
        Fault::Tls,
        &["tls: certificate required", "alert: CertificateRequired"],
        "the server requires a client certificate: pass one with {cert} and {key}",
    ),
    (
        Fault::Tls,
        &["remote error: tls: ", "received fatal alert"],
        "the server rejected the handshake, and its log says why: {cert} and {key} must name a \
         valid client certificate from a CA in its --trusted-ca-file",
    ),
    (
        Fault::Other,
        &["KeyFile and CertFile must both be present"],
        "{cert} and {key} must be used together",
    ),
    (
        Fault::Other,
        &["unsupported protocol scheme", ": invalid host", ": invalid port"],
        "write endpoints as http://HOST:2379 or https://HOST:2379, separated by commas",
    ),
    (
        Fault::Closed,
        &["malformed HTTP response", "error reading from server", "connection reset", "EOF"],
        "the member has stopped, or the endpoint is wrong: it needs https:// if the member uses \
         TLS and http:// if not, and the client port (2379 by default), not the peer port (2380). \
         A waiting member reports why at /readyz",
    ),
];

/// Returns the hint for an error message that describes a connection failure.
#[must_use]
pub fn connection_hint(error: &str, flags: TlsFlags) -> Option<String> {
    let (_, _, hint) = row(error)?;
    Some(hint.replace("{ca}", flags.ca).replace("{cert}", flags.cert).replace("{key}", flags.key))
}

/// Returns the kind of the connection failure that an error message describes.
#[must_use]
pub fn connection_fault(error: &str) -> Option<Fault> {
    row(error).map(|(fault, ..)| *fault)
}

fn row(error: &str) -> Option<&'static (Fault, &'static [&'static str], &'static str)> {
    HINTS.iter().find(|(_, parts, _)| parts.iter().any(|part| error.contains(part)))
}
