//! The settings of the console.

use std::net::IpAddr;

use crate::settings::Config;
use crate::url::EndpointUrl;

/// The colours that can mark a cluster.
pub const COLORS: &[&str] = &["none", "red", "orange", "yellow", "green", "blue", "purple"];
const NAME_MAX_CHARS: usize = 64;

/// What distinguishes one cluster's console from another's.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Label {
    /// May be empty.
    pub name: String,
    /// One of [`COLORS`], except `none`.
    pub color: Option<&'static str>,
}

impl Label {
    /// Validates the flags `{prefix}name` and `{prefix}color`.
    ///
    /// # Errors
    /// Returns a message that names the invalid flag.
    pub fn parse(prefix: &str, name: &str, color: &str) -> Result<Self, String> {
        if name.chars().count() > NAME_MAX_CHARS || name.contains(char::is_control) {
            return Err(format!(
                "invalid {prefix}name {name:?}: expected at most {NAME_MAX_CHARS} printable characters"
            ));
        }
        let Some(&color) = COLORS.iter().find(|known| **known == color) else {
            let colors = COLORS.join(", ");
            return Err(format!("invalid {prefix}color {color:?}: expected one of {colors}"));
        };
        Ok(Self { name: name.to_owned(), color: (color != "none").then_some(color) })
    }
}

/// Checks one of the `--console-hosts`.
pub(crate) fn check_host(host: &str) -> Result<(), String> {
    if host.bytes().all(|it| it.is_ascii_alphanumeric() || b"-._".contains(&it)) {
        return Ok(());
    }
    Err(format!("invalid --console-hosts {host:?}: expected a host name without scheme or port"))
}

impl Config {
    /// Whether TLS clients must present a certificate.
    #[must_use]
    pub fn needs_client_certificates(&self) -> bool {
        self.security.clients.as_ref().is_some_and(|tls| tls.asks_for_certificates())
    }

    /// Whether everyone who can reach this console URL can also reach a client port. If not, the
    /// console requires auth at this URL.
    #[must_use]
    pub fn is_as_open_as_clients(&self, console: &EndpointUrl) -> bool {
        let needs_certificates = self.needs_client_certificates();
        let admits_all = |client: &EndpointUrl| {
            !(needs_certificates && client.scheme().is_tls()) || console.scheme().is_tls()
        };
        let mut clients =
            self.flags.listen_client_urls.iter().chain(&self.flags.listen_client_http_urls);
        clients.any(|client| admits_all(client) && is_reached_from(client, console))
    }
}

/// Whether all who reach the address of `console` also reach that of `client`.
fn is_reached_from(client: &EndpointUrl, console: &EndpointUrl) -> bool {
    let address = |url: &EndpointUrl| url.host().parse::<IpAddr>().ok();
    let is_loopback = |url: &EndpointUrl| {
        url.host() == "localhost" || address(url).is_some_and(|it| it.is_loopback())
    };
    // The permissions of two socket files may differ, whereas all processes reach a TCP port.
    !client.scheme().is_unix()
        && (console.scheme().is_unix()
            || is_loopback(console)
            || client.host() == console.host()
            || address(client).is_some_and(|it| it.is_unspecified()))
}

#[cfg(test)]
mod tests {
    use crate::load::{Outcome, parse};

    #[test]
    fn a_console_listener_more_exposed_than_the_client_listeners_is_detected() {
        let certificates = "--trusted-ca-file=ca";
        for (client, console, flag, is_open) in [
            ("http://127.0.0.1:1", "http://localhost:2", "", true),
            ("http://127.0.0.1:1", "http://0.0.0.0:2", "", false),
            ("http://10.0.0.1:1", "http://10.0.0.1:2", "", true),
            ("http://10.0.0.1:1", "http://10.0.1.1:2", "", false),
            ("http://0.0.0.0:1", "http://10.0.1.1:2", "", true),
            ("unix://socket:1", "http://127.0.0.1:2", "", false),
            ("https://0.0.0.0:1", "http://127.0.0.1:2", "", true),
            ("https://0.0.0.0:1", "http://127.0.0.1:2", certificates, false),
            ("https://0.0.0.0:1", "https://0.0.0.0:2", certificates, true),
        ] {
            let line = format!(
                "--listen-client-urls={client} --advertise-client-urls={client} \
                 --listen-console-urls={console} --cert-file=c --key-file=k {flag}"
            );
            let arguments: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
            let Ok(Outcome::Run { config, .. }) = parse(&arguments, &[], &|| None) else {
                panic!("not a start: {line}");
            };
            assert_eq!(
                config.is_as_open_as_clients(&config.flags.listen_console_urls[0]),
                is_open,
                "{line}"
            );
        }
    }
}
