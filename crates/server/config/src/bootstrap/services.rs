//! Settings through which the members of a new cluster find each other: in another cluster or in DNS.

use std::time::Duration;

use crate::build::Reader;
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
    pub(crate) fn read(reader: &Reader<'_>) -> Option<Self> {
        let (domain, name) = (reader.text("discovery-srv"), reader.text("discovery-srv-name"));
        (!domain.is_empty()).then(|| Self { domain: domain.to_owned(), name: name.to_owned() })
    }
}

impl V3Bootstrap {
    pub(crate) fn read(reader: &Reader<'_>) -> Result<Option<Self>, ConfigError> {
        let (token, endpoints) =
            (reader.text("discovery-token"), reader.list("discovery-endpoints"));
        if token.is_empty() != endpoints.is_empty() {
            let text = "both --discovery-token and --discovery-endpoints must be set";
            return Err(ConfigError::Verify(text.to_owned()));
        }
        let (name, password) =
            match (reader.text("discovery-user"), reader.text("discovery-password")) {
                (user, "") => user.split_once(':').unwrap_or((user, "")),
                both => both,
            };
        let tls = tls::ClientSettings {
            ca: reader.path("discovery-cacert"),
            cert: reader.path("discovery-cert"),
            key: reader.path("discovery-key"),
            skip_verify: reader.switch("discovery-insecure-skip-tls-verify")?,
            ..tls::ClientSettings::default()
        };
        let service = Self {
            token: token.to_owned(),
            endpoints,
            user: (!name.is_empty()).then(|| (name.to_owned(), password.to_owned())),
            is_tls_default: !reader.switch("discovery-insecure-transport")?
                || tls != tls::ClientSettings::default(),
            tls,
            dial_timeout: reader.duration("discovery-dial-timeout")?,
            request_timeout: reader.duration("discovery-request-timeout")?,
            keep_alive: (
                reader.duration("discovery-keepalive-time")?,
                reader.duration("discovery-keepalive-timeout")?,
            ),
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

/// `--discovery-fallback`: what a member does when the cluster is full.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fallback {
    /// The member exits.
    Exit,
    /// The member becomes a proxy for the full cluster.
    Proxy,
}

impl Fallback {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        match text {
            "exit" => Some(Self::Exit),
            "proxy" => Some(Self::Proxy),
            _ => None,
        }
    }
}
