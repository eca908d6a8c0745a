//! TLS settings of the listeners, and of the connections to peers.
//!
//! Source:     messages and notes of 3.5.1.

use std::path::PathBuf;

use tls::suites::Version;
use tls::{ClientSettings, ServerSettings, TlsError};

use crate::build::Reader;
use crate::load::{ConfigError, Note};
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

/// The listeners for clients or for peers.
struct Side {
    /// `client` or `peer`, as used in messages and in the names of the certificate rule flags.
    name: &'static str,
    /// The prefix of the other TLS flags: `peer-` or empty.
    prefix: &'static str,
    urls: Vec<EndpointUrl>,
}

impl Security {
    pub(crate) fn read(
        reader: &Reader<'_>,
        config: &Config,
        notes: &mut Vec<Note>,
    ) -> Result<Self, ConfigError> {
        let mut urls = [&config.listen_client_urls[..], &config.listen_client_http_urls].concat();
        urls.extend(config.listen_metrics_urls.iter().filter(|it| it.scheme().is_tls()).cloned());
        urls.extend(config.console.listen_urls.iter().filter(|it| it.scheme().is_tls()).cloned());
        let clients = Side { name: "client", prefix: "", urls };
        let peers = Side { name: "peer", prefix: "peer-", urls: config.listen_peer_urls.clone() };
        let made = [
            clients.self_signed(reader, config, notes)?,
            peers.self_signed(reader, config, notes)?,
        ];
        let for_clients = clients.settings(reader, made[0].as_ref())?;
        let for_peers = peers.settings(reader, made[1].as_ref())?;
        let given = |path: &PathBuf| Some(path.clone()).filter(|it| !it.as_os_str().is_empty());
        let (cert, key) =
            match (reader.path("peer-client-cert-file"), reader.path("peer-client-key-file")) {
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
            clients: clients.if_used(for_clients, &config.listen_metrics_urls, notes)?,
            peers: peers.if_used(for_peers, &[], notes)?,
            to_peers,
            checks_peer_addresses: !reader.switch("peer-skip-client-san-verification")?,
            self_signed: made.into_iter().flatten().collect(),
        })
    }
}

impl Side {
    fn self_signed(
        &self,
        reader: &Reader<'_>,
        config: &Config,
        notes: &mut Vec<Note>,
    ) -> Result<Option<SelfSigned>, ConfigError> {
        let Self { name, prefix, urls } = self;
        if !reader.switch(&format!("{prefix}auto-tls"))? {
            return Ok(None);
        }
        if reader.path(&format!("{prefix}cert-file")).is_some() {
            notes.push(Note::warn("ignoring auto TLS since certs given").with("kind", *name));
            return Ok(None);
        }
        if reader.switch(&format!("{prefix}client-cert-auth"))?
            || reader.path(&format!("{prefix}trusted-ca-file")).is_some()
        {
            notes.push(
                Note::warn("auto TLS does not verify client certificates").with("kind", *name),
            );
        }
        let hosts = urls.iter().filter(|url| !url.scheme().is_unix());
        Ok(Some(SelfSigned {
            directory: config.data_dir.join("fixtures").join(name),
            hosts: hosts.map(|url| url.host().to_owned()).collect(),
            years: reader.unsigned_or_default("self-signed-cert-validity")?,
        }))
    }

    fn settings(
        &self,
        reader: &Reader<'_>,
        made: Option<&SelfSigned>,
    ) -> Result<ServerSettings, ConfigError> {
        let Self { name, prefix, .. } = self;
        let file = |part: &str| match made {
            Some(made) => made.directory.join(format!("{part}.pem")),
            None => reader.text(&format!("{prefix}{part}-file")).into(),
        };
        let settings = ServerSettings {
            cert: file("cert"),
            key: file("key"),
            // As in etcd, a member without a real certificate does not request one from others.
            trusted_ca: reader.path(&format!("{prefix}trusted-ca-file")).filter(|_| made.is_none()),
            client_cert_auth: reader.switch(&format!("{prefix}client-cert-auth"))?
                && made.is_none(),
            revoked: reader.path(&format!("{name}-crl-file")),
            allowed_hosts: reader.list(&format!("{name}-cert-allowed-hostname")),
            allowed_names: reader.list(&format!("{name}-cert-allowed-cn")),
            offers_http2: prefix.is_empty(),
            cipher_suites: reader.list("cipher-suites"),
            min: version(reader.text("tls-min-version"), Version::Tls12)?,
            max: version(reader.text("tls-max-version"), Version::Tls13)?,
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
        let Self { name, prefix, urls } = self;
        let has = [&settings.cert, &settings.key].map(|path| !path.as_os_str().is_empty());
        note_plain(&settings, has != [false; 2], self, notes);
        let Some(secure) = urls.iter().find(|url| url.scheme().is_tls()) else { return Ok(None) };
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
        let names = settings.allowed_hosts.len() + settings.allowed_names.len();
        if (settings.revoked.is_some() || names > 0) && !settings.asks_for_certificates() {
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
    for url in side.urls.iter().filter(|url| !url.scheme().is_tls()) {
        let mut note = |message| notes.push(Note::warn(message).with(field, url.as_str()));
        if has_identity {
            note(
                "scheme is HTTP while key and cert files are present; ignoring key and cert files",
            );
        }
        if settings.client_cert_auth {
            note(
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
