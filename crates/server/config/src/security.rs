//! TLS settings of the listeners, and of the connections to peers.
//!
//! Source:     messages and notes of 3.5.1.

use std::path::PathBuf;

use tls::suites::Version;
use tls::{ClientSettings, ServerSettings, TlsError};

use crate::flags::Flags;
use crate::load::{ConfigError, Note};
use crate::proxy::ProxyMode;
use crate::settings::Config;
use crate::url::EndpointUrl;

/// All TLS settings of a member.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Security {
    /// For the listeners of clients and metrics; `None` if none of them uses TLS.
    pub clients: Option<ServerSettings>,
    /// For the listeners of peers; `None` if none of them uses TLS.
    pub peers: Option<ServerSettings>,
    /// For connections to peers.
    pub to_peers: ClientSettings,
    /// Whether a peer's address must be in its certificate.
    pub checks_peer_addresses: bool,
    /// The certificates that must be made before the other settings can be used.
    pub self_signed: Vec<SelfSigned>,
}

/// The arguments for [`tls::self_signed`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SelfSigned {
    /// Directory of the two files.
    pub directory: PathBuf,
    /// The hosts of the listeners.
    pub hosts: Vec<String>,
    /// `--self-signed-cert-validity`.
    pub years: u64,
}

/// The listeners for clients or for peers, with their flags.
struct Side<'a> {
    /// `client` or `peer`, as used in messages.
    name: &'static str,
    /// The prefix of the flags, for messages: `peer-` or empty.
    prefix: &'static str,
    urls: Vec<EndpointUrl>,
    auto_tls: bool,
    cert: &'a Option<PathBuf>,
    key: &'a Option<PathBuf>,
    trusted_ca: &'a Option<PathBuf>,
    client_cert_auth: bool,
    revoked: &'a Option<PathBuf>,
    allowed_hosts: &'a [String],
    allowed_names: &'a [String],
    /// A v2 proxy uses the files for its own connections, even if it listens without TLS.
    is_proxy: bool,
}

impl Security {
    pub(crate) fn read(config: &Config, notes: &mut Vec<Note>) -> Result<Self, ConfigError> {
        let flags = &config.flags;
        let clients = Side::clients(flags);
        let peers = Side::peers(flags);
        let made = [clients.self_signed(flags, notes), peers.self_signed(flags, notes)];
        let for_clients = clients.settings(flags, made[0].as_ref())?;
        let for_peers = peers.settings(flags, made[1].as_ref())?;
        let given = |path: &PathBuf| Some(path.clone()).filter(|it| !it.as_os_str().is_empty());
        let (cert, key) =
            match (flags.peer_client_cert_file.clone(), flags.peer_client_key_file.clone()) {
                (None, None) => (given(&for_peers.cert), given(&for_peers.key)),
                separate => separate,
            };
        let ca = for_peers.trusted_ca.clone();
        // Without a CA file, verify peers against the SRV domain: a forged record could name a host
        // for which the attacker has a public certificate.
        let domain = config.srv_bootstrap.as_ref().filter(|_| ca.is_none());
        let to_peers = ClientSettings {
            ca,
            cert,
            key,
            skip_verify: made[1].is_some(),
            server_name: domain.map(|srv| srv.domain.clone()),
            cipher_suites: for_peers.cipher_suites.clone(),
            versions: Some((for_peers.min, for_peers.max)),
        };
        Ok(Self {
            clients: clients.if_used(for_clients, &config.flags.listen_metrics_urls, notes)?,
            peers: peers.if_used(for_peers, &[], notes)?,
            to_peers,
            checks_peer_addresses: !flags.peer_skip_client_san_verification,
            self_signed: made.into_iter().flatten().collect(),
        })
    }
}

impl<'a> Side<'a> {
    fn clients(flags: &'a Flags) -> Self {
        let mut urls = [&flags.listen_client_urls[..], &flags.listen_client_http_urls].concat();
        let others = flags.listen_metrics_urls.iter().chain(&flags.listen_console_urls);
        urls.extend(others.filter(|it| it.scheme().is_tls()).cloned());
        Self {
            name: "client",
            prefix: "",
            urls,
            auto_tls: flags.auto_tls,
            cert: &flags.cert_file,
            key: &flags.key_file,
            trusted_ca: &flags.trusted_ca_file,
            client_cert_auth: flags.client_cert_auth,
            revoked: &flags.client_crl_file,
            allowed_hosts: &flags.client_cert_allowed_hostname,
            allowed_names: &flags.client_cert_allowed_cn,
            is_proxy: flags.proxy != ProxyMode::Off,
        }
    }

    fn peers(flags: &'a Flags) -> Self {
        Self {
            name: "peer",
            prefix: "peer-",
            urls: flags.listen_peer_urls.clone(),
            auto_tls: flags.peer_auto_tls,
            cert: &flags.peer_cert_file,
            key: &flags.peer_key_file,
            trusted_ca: &flags.peer_trusted_ca_file,
            client_cert_auth: flags.peer_client_cert_auth,
            revoked: &flags.peer_crl_file,
            allowed_hosts: &flags.peer_cert_allowed_hostname,
            allowed_names: &flags.peer_cert_allowed_cn,
            is_proxy: flags.proxy != ProxyMode::Off,
        }
    }

    fn self_signed(&self, flags: &Flags, notes: &mut Vec<Note>) -> Option<SelfSigned> {
        if !self.auto_tls {
            return None;
        }
        let mut warn = |message| notes.push(Note::warn(message).with("kind", self.name));
        if self.cert.is_some() {
            warn("ignoring auto TLS since certs given");
            return None;
        }
        if self.client_cert_auth || self.trusted_ca.is_some() {
            warn("auto TLS does not verify client certificates");
        }
        let hosts = self.urls.iter().filter(|url| !url.scheme().is_unix());
        Some(SelfSigned {
            directory: flags.data_dir.join("fixtures").join(self.name),
            hosts: hosts.map(|url| url.host().to_owned()).collect(),
            years: flags.self_signed_cert_validity.get(),
        })
    }

    fn settings(
        &self,
        flags: &Flags,
        made: Option<&SelfSigned>,
    ) -> Result<ServerSettings, ConfigError> {
        let file = |name: &str, given: &Option<PathBuf>| match made {
            Some(made) => made.directory.join(name),
            None => given.clone().unwrap_or_default(),
        };
        let settings = ServerSettings {
            cert: file("cert.pem", self.cert),
            key: file("key.pem", self.key),
            // As in etcd, a member without a real certificate does not request one from others.
            trusted_ca: self.trusted_ca.clone().filter(|_| made.is_none()),
            client_cert_auth: self.client_cert_auth && made.is_none(),
            revoked: self.revoked.clone(),
            allowed_hosts: self.allowed_hosts.to_vec(),
            allowed_names: self.allowed_names.to_vec(),
            offers_http2: self.prefix.is_empty(),
            cipher_suites: flags.cipher_suites.clone(),
            min: version(&flags.tls_min_version, Version::Tls12)?,
            max: version(&flags.tls_max_version, Version::Tls13)?,
        };
        settings.check().map_err(refusal)?;
        Ok(settings)
    }

    /// Returns the settings if a listener needs them. `metrics` are the listeners for metrics.
    fn if_used(
        &self,
        settings: ServerSettings,
        metrics: &[EndpointUrl],
        notes: &mut Vec<Note>,
    ) -> Result<Option<ServerSettings>, ConfigError> {
        let Self { name, prefix, urls, .. } = self;
        let has = [&settings.cert, &settings.key].map(|path| !path.as_os_str().is_empty());
        note_plain(&settings, has != [false; 2], self, notes);
        let names = settings.allowed_hosts.len() + settings.allowed_names.len();
        let has_rules = settings.revoked.is_some() || names > 0;
        let Some(secure) = urls.iter().find(|url| url.scheme().is_tls()) else {
            let message = "rules for client certificates have no effect without an https listener";
            notes.extend(has_rules.then(|| Note::warn(message).with("kind", *name)));
            return Ok(None);
        };
        match has {
            [true, true] => {}
            [false, false] if metrics.contains(secure) => {
                return Err(ConfigError::Verify(format!(
                    "client TLS key/cert (--cert-file, --key-file) must be provided for metrics \
                     secure url {secure}"
                )));
            }
            [false, false] => {
                return Err(ConfigError::Verify(format!(
                    "TLS key/cert (--{prefix}cert-file, --{prefix}key-file) must be provided for \
                     {name} url {secure} with HTTPS scheme"
                )));
            }
            _ => return Err(refusal(TlsError::OnlyOne { key: settings.key, cert: settings.cert })),
        }
        if has_rules && !settings.asks_for_certificates() {
            let message = "rules for client certificates have no effect without --client-cert-auth \
                           or --trusted-ca-file";
            notes.push(Note::warn(message).with("kind", *name));
        }
        Ok(Some(settings))
    }
}

/// Adds a note for each listener without TLS, for which the TLS flags have no effect.
fn note_plain(settings: &ServerSettings, has_identity: bool, side: &Side, notes: &mut Vec<Note>) {
    let field = if side.prefix.is_empty() { "client-url" } else { "peer-url" };
    let has_tls = side.urls.iter().any(|url| url.scheme().is_tls());
    for url in side.urls.iter().filter(|url| !url.scheme().is_tls()) {
        let mut note = |is_advice, message| {
            notes.push(Note { is_advice, ..Note::warn(message) }.with(field, url.as_str()));
        };
        if has_identity {
            note(
                has_tls || side.is_proxy,
                "scheme is HTTP while key and cert files are present; ignoring key and cert files",
            );
        }
        if settings.client_cert_auth || (settings.trusted_ca.is_some() && !side.is_proxy) {
            // A plain listener for local tools is common. Any other one defeats the certificates.
            let is_local = url.scheme().is_unix()
                || url.host() == "localhost"
                || url.host().parse().is_ok_and(|ip: std::net::IpAddr| ip.is_loopback());
            note(
                has_tls && is_local,
                "scheme is HTTP while --client-cert-auth is enabled; ignoring client cert auth for \
                 this URL",
            );
        }
    }
}

fn version(name: &str, default: Version) -> Result<Version, ConfigError> {
    if name.is_empty() { Ok(default) } else { Version::parse(name).map_err(refusal) }
}

fn refusal(error: TlsError) -> ConfigError {
    ConfigError::Verify(error.to_string())
}

#[cfg(test)]
mod tests;
