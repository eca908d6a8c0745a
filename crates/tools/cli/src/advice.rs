//! Hints for connection failures. The tools print Go's error messages, which explain neither the
//! cause nor the fix.

use gonet::Fault;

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

/// Returns the hint for a connection failure.
#[must_use]
pub fn connection_hint(fault: Fault, flags: TlsFlags) -> Option<String> {
    let hint = match fault {
        Fault::Refused => {
            "nothing is listening at that address: start the member, or use its client URL (port \
             2379 by default)"
        }
        Fault::Socket => {
            "no member is listening on that socket: check its path and its permissions"
        }
        Fault::Name => {
            "the host name does not resolve: check its spelling and this machine's DNS settings"
        }
        Fault::Timeout | Fault::Unreachable => {
            "the host is not responding: check the address and any firewalls"
        }
        Fault::Proxy => {
            "the proxy in HTTP_PROXY or HTTPS_PROXY refused the connection: add the member's host \
             to NO_PROXY"
        }
        Fault::NoTls => "that port does not use TLS: start the endpoint with http://",
        Fault::UnknownAuthority => {
            "the server's certificate is from an untrusted CA: pass that CA's certificate with {ca}"
        }
        Fault::OtherHost => {
            "the server's certificate is for other names: use one of them in the endpoint, or add \
             this one to the certificate"
        }
        Fault::Expired => {
            "the server's certificate or its CA is not valid now: renew it, or correct this \
             machine's clock"
        }
        Fault::Certificate => {
            "the server's certificate cannot be accepted: check it, and the CA in {ca}"
        }
        Fault::CertificateRequired => {
            "the server requires a client certificate: pass one with {cert} and {key}"
        }
        Fault::Rejected => {
            "the server rejected the handshake, and its log says why: {cert} and {key} must name a \
             valid client certificate from a CA in its --trusted-ca-file"
        }
        Fault::TlsFiles => {
            "{ca} and {cert} must be PEM files with certificates; {key} must hold the key of {cert}"
        }
        Fault::Endpoint => {
            "write endpoints as http://HOST:2379 or https://HOST:2379, separated by commas"
        }
        Fault::Closed => {
            "the member has stopped, or the endpoint is wrong: it needs https:// if the member uses \
             TLS and http:// if not, and the client port (2379 by default), not the peer port (2380). \
             A waiting member reports why at /readyz"
        }
        _ => return None,
    };
    Some(hint.replace("{ca}", flags.ca).replace("{cert}", flags.cert).replace("{key}", flags.key))
}
