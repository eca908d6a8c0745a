//! Settings through which the members of a new cluster find each other: in another cluster or in DNS.

use std::time::Duration;

use crate::flags::Flags;
use crate::load::ConfigError;

/// The SRV records that list the members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SrvBootstrap {
    /// `--discovery-srv`.
    pub domain: String,
    /// `--discovery-srv-name`; may be empty.
    pub name: String,
}

/// The v3 cluster in which the members register.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct V3Bootstrap {
    /// `--discovery-token`. It is also the token of the new cluster.
    pub token: String,
    /// `--discovery-endpoints`.
    pub endpoints: Vec<String>,
    /// Name and password.
    pub user: Option<(String, String)>,
    /// The certificates for the endpoints.
    pub tls: tls::ClientSettings,
    /// Whether endpoints without a scheme use TLS.
    pub is_tls_default: bool,
    /// `--discovery-dial-timeout`.
    pub dial_timeout: Duration,
    /// `--discovery-request-timeout`.
    pub request_timeout: Duration,
    /// `--discovery-keepalive-time` and `--discovery-keepalive-timeout`.
    pub keep_alive: (Duration, Duration),
}

impl SrvBootstrap {
    pub(crate) fn read(flags: &Flags) -> Option<Self> {
        Some(Self { domain: flags.discovery_srv.clone()?, name: flags.discovery_srv_name.clone() })
    }
}

impl V3Bootstrap {
    pub(crate) fn read(flags: &Flags) -> Result<Option<Self>, ConfigError> {
        let (token, endpoints) =
            (flags.discovery_token.as_str(), flags.discovery_endpoints.clone());
        if token.is_empty() != endpoints.is_empty() {
            let text = "both --discovery-token and --discovery-endpoints must be set";
            return Err(ConfigError::Verify(text.to_owned()));
        }
        let (name, password) =
            match (flags.discovery_user.as_str(), flags.discovery_password.as_str()) {
                (user, "") => user.split_once(':').unwrap_or((user, "")),
                both => both,
            };
        let tls = tls::ClientSettings {
            ca: flags.discovery_cacert.clone(),
            cert: flags.discovery_cert.clone(),
            key: flags.discovery_key.clone(),
            skip_verify: flags.discovery_insecure_skip_tls_verify,
            ..tls::ClientSettings::default()
        };
        let service = Self {
            token: token.to_owned(),
            endpoints,
            user: (!name.is_empty()).then(|| (name.to_owned(), password.to_owned())),
            is_tls_default: !flags.discovery_insecure_transport
                || tls != tls::ClientSettings::default(),
            tls,
            dial_timeout: flags.discovery_dial_timeout,
            request_timeout: flags.discovery_request_timeout,
            keep_alive: (flags.discovery_keepalive_time, flags.discovery_keepalive_timeout),
        };
        Ok((!token.is_empty()).then_some(service))
    }
}

/// The discovery service, and what to do when the cluster is full.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct V2Bootstrap {
    /// `--discovery`: the URL of a v2 directory. The text is stored exactly as given, because it is
    /// also the token of the cluster.
    pub url: String,
    /// `--discovery-proxy`: an HTTP proxy for requests to the service.
    pub proxy: Option<String>,
    /// `--discovery-fallback`.
    pub fallback: Fallback,
}

impl V2Bootstrap {
    pub(crate) fn read(flags: &Flags) -> Option<Self> {
        let url = flags.discovery.clone()?;
        Some(Self { url, proxy: flags.discovery_proxy.clone(), fallback: flags.discovery_fallback })
    }
}

/// `--discovery-fallback`: what a member does when the cluster is full.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fallback {
    /// The member exits.
    Exit,
    /// The member becomes a proxy for the full cluster.
    Proxy,
}
