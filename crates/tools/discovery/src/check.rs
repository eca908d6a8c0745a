//! Health checks for an instance.

mod command;
mod network;

use std::sync::Arc;
use std::time::Duration;

use gonet::Address;
use gourl::Url;
use tls::ClientSettings;

use network::{Protocol, Target};

/// Options shared by all kinds of check.
#[derive(Clone, Debug)]
pub struct CheckSettings {
    /// The timeout for one check.
    pub timeout: Duration,
    /// Which certificates `https` and `grpcs` accept.
    pub tls: ClientSettings,
}

/// Why a string is not a valid check.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CheckSyntaxError {
    /// The text has none of the known forms.
    #[error("expected tcp, /PATH, an http or https URL, grpc, cmd:COMMAND or none")]
    Kind,
    /// The host, port or path of a URL is invalid.
    #[error("expected SCHEME://[HOST][:PORT][/PATH], without a user or spaces")]
    Url,
    /// The file with the CA certificates cannot be used.
    #[error("{0}")]
    Tls(String),
}

/// A health check.
#[derive(Clone)]
pub struct Check {
    text: String,
    kind: Kind,
    timeout: Duration,
}

impl PartialEq for Check {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text && self.timeout == other.timeout
    }
}

impl std::fmt::Debug for Check {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.text.fmt(formatter)
    }
}

#[derive(Clone)]
enum Kind {
    Network(Arc<Target>),
    Command(String),
}

impl Check {
    /// Reads `tcp`, `http`, `https`, `grpc` or `grpcs`, each perhaps with `://[HOST][:PORT][/PATH]`;
    /// `/PATH` for HTTP; or `cmd:COMMAND`. For gRPC the path names a service. `none` gives `None`.
    ///
    /// # Errors
    /// See [`CheckSyntaxError`].
    pub fn parse(text: &str, settings: &CheckSettings) -> Result<Option<Self>, CheckSyntaxError> {
        let kind = match text.strip_prefix("cmd:") {
            Some(line) if line.trim().is_empty() => return Err(CheckSyntaxError::Kind),
            Some(line) => Kind::Command(line.to_owned()),
            None if text == "none" => return Ok(None),
            None => Kind::Network(Arc::new(target(text, &settings.tls)?)),
        };
        Ok(Some(Self { text: text.to_owned(), kind, timeout: settings.timeout }))
    }

    /// Checks the instance at this host and port once. Dropping the future kills a command.
    ///
    /// # Errors
    /// Why the check has failed, in one short line for the user.
    pub async fn run(&self, host: &str, port: u16) -> Result<(), String> {
        let instance = Address::new(host, port);
        let check = async {
            match &self.kind {
                Kind::Network(target) => target.check(&instance).await,
                Kind::Command(line) => command::check(line, &instance).await,
            }
        };
        match tokio::time::timeout(self.timeout, Box::pin(check)).await {
            Ok(outcome) => outcome.map_err(|reason| one_line(&reason)),
            Err(_) => Err(format!("no result within {:?}", self.timeout)),
        }
    }
}

/// Maximum length of the reason for a failure, in characters.
const REASON_MAX_CHARS: usize = 300;

pub(crate) fn one_line(text: &str) -> String {
    let plain = |c: char| if c.is_control() { ' ' } else { c };
    text.trim().chars().take(REASON_MAX_CHARS).map(plain).collect()
}

fn target(text: &str, settings: &ClientSettings) -> Result<Target, CheckSyntaxError> {
    // A check is a URL, only its path, or only its scheme.
    let url = Url::split(text);
    let (scheme, url) = match url.scheme() {
        Some(scheme) => (scheme, &url),
        None if text.starts_with('/') => ("http", &url),
        None => (text, &Url::default()),
    };
    let path = url.rest.strip_prefix(url.host).filter(|_| url.user.is_none());
    let path = path.filter(|it| it.is_empty() || !url.path.is_empty());
    let path = path.ok_or(CheckSyntaxError::Url)?;

    let protocol = match scheme {
        "tcp" if path.is_empty() => Protocol::Tcp,
        "tcp" => return Err(CheckSyntaxError::Url),
        "http" | "https" if path.is_empty() => Protocol::Http(http::Uri::from_static("/")),
        "http" | "https" => Protocol::Http(path.parse().map_err(|_| CheckSyntaxError::Url)?),
        "grpc" | "grpcs" => Protocol::Grpc(path.trim_start_matches('/').to_owned()),
        _ => return Err(CheckSyntaxError::Kind),
    };
    let (host, port) = host_and_port(url).ok_or(CheckSyntaxError::Url)?;
    // As in any URL, a host without a port has the port of the scheme.
    let port = port.or(match scheme {
        "http" if host.is_some() => Some(80),
        "https" if host.is_some() => Some(443),
        _ => None,
    });
    let tls = match scheme {
        "https" => Some(tls::client(settings, tls::Alpn::Http1)),
        "grpcs" => Some(tls::client(settings, tls::Alpn::Http2)),
        _ => None,
    };
    let tls = tls.transpose().map_err(|error| CheckSyntaxError::Tls(error.to_string()))?;
    Ok(Target { protocol, host, port, tls })
}

fn host_and_port(url: &Url<'_>) -> Option<(Option<String>, Option<u16>)> {
    let port = match url.port() {
        Some(port) => Some(port.parse().ok().filter(|port| *port != 0)?),
        None => None,
    };
    let host = match url.hostname() {
        host if url.host.starts_with('[') => {
            Some(host.parse::<std::net::Ipv6Addr>().ok()?.to_string())
        }
        host if host.is_empty() => None,
        host => Some(skydns::check_name(&host).is_ok().then_some(host)?),
    };
    Some((host, port))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn health_check_specifications_are_parsed() {
        let tls = ClientSettings { skip_verify: true, ..ClientSettings::default() };
        let settings = CheckSettings { timeout: Duration::ZERO, tls };
        for (text, expected) in [
            ("none", Ok("none")),
            ("tcp", Ok("Tcp me:8")),
            ("tcp://:9", Ok("Tcp me:9")),
            ("http", Ok("Http(/) me:8")),
            ("/up?to=http://x", Ok("Http(/up?to=http://x) me:8")),
            ("http://a.lan/up", Ok("Http(/up) a.lan:80")),
            ("https:///up", Ok("Http(/up) me:8 TLS")),
            ("https://[::1]", Ok("Http(/) ::1:443 TLS")),
            ("grpc", Ok(r#"Grpc("") me:8"#)),
            ("grpcs://10.0.0.1:9/shop.Cart", Ok(r#"Grpc("shop.Cart") 10.0.0.1:9 TLS"#)),
            ("cmd:test -e /up", Ok("test -e /up")),
            ("", Err(CheckSyntaxError::Kind)),
            ("cmd: ", Err(CheckSyntaxError::Kind)),
            ("curl http://a", Err(CheckSyntaxError::Kind)),
            ("tcp://a/b", Err(CheckSyntaxError::Url)),
            ("http://a:0", Err(CheckSyntaxError::Url)),
            ("http://a:65536", Err(CheckSyntaxError::Url)),
            ("http://me@a", Err(CheckSyntaxError::Url)),
            ("/a b\r\nX: y", Err(CheckSyntaxError::Url)),
        ] {
            let shown = Check::parse(text, &settings).map(|check| match check.map(|it| it.kind) {
                None => "none".to_owned(),
                Some(Kind::Command(line)) => line,
                Some(Kind::Network(target)) => {
                    let Address { host, port } = target.address(&Address::new("me", 8));
                    let tls = if target.tls.is_some() { " TLS" } else { "" };
                    format!("{:?} {host}:{port}{tls}", target.protocol)
                }
            });
            assert_eq!(shown, expected.map(str::to_owned), "{text}");
        }
    }
}
