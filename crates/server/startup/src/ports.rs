//! Decides what each listen URL serves, and with which TLS settings.

use std::collections::BTreeMap;
use std::sync::Arc;

use config::url::texts;
use config::{Config, EndpointUrl};
use frontend::Scope;
use peers::{Handshake, Transport};
use tls::Acceptor;

use crate::error::StartError;
use crate::listeners::{Bound, bind};
use crate::peer_tls::PeerTls;
use crate::port_zero::ChosenPorts;
use crate::renewal;
use crate::secure::ListenerProtocol;

/// The listeners of a member that has not started yet.
#[derive(Clone, Copy)]
pub(crate) struct Ports<'a> {
    pub(crate) peers: &'a [PeerPort],
    pub(crate) clients: &'a [ClientPort],
}

/// A listener for clients, metrics or the console.
pub(crate) struct ClientPort {
    pub(crate) bound: Bound,
    pub(crate) protocol: ListenerProtocol,
    pub(crate) scope: Scope,
}

/// Returns further descriptors for the same sockets.
pub(crate) fn duplicate(ports: &[ClientPort]) -> Result<Vec<ClientPort>, StartError> {
    let failed = |source| StartError::System { operation: "duplicate a listener", source };
    let duplicate = |ClientPort { bound, protocol, scope }: &ClientPort| {
        Ok(ClientPort {
            bound: bound.try_clone().map_err(failed)?,
            protocol: protocol.clone(),
            scope: *scope,
        })
    };
    ports.iter().map(duplicate).collect()
}

/// A listener for peers.
pub(crate) struct PeerPort {
    pub(crate) bound: Bound,
    /// `None` without TLS.
    pub(crate) handshake: Option<Arc<dyn Handshake>>,
}

impl PeerPort {
    /// Serves peers until the transport stops.
    pub(crate) fn serve(self, transport: Transport) -> Result<(), StartError> {
        let failed = |source| StartError::System { operation: "serve peers", source };
        let listener = self.bound.into_peer_listener().map_err(failed)?;
        tokio::spawn(async move {
            transport.serve_secured(listener, self.handshake, std::future::pending()).await
        });
        Ok(())
    }
}

/// Binds the peer URLs, and replaces port 0 in `config`.
pub(crate) fn for_peers(config: &mut Config) -> Result<Vec<PeerPort>, StartError> {
    let acceptor = config.security.peers.as_ref().map(renewal::acceptor).transpose()?;
    let checks_addresses = config.security.checks_peer_addresses;
    let tls = acceptor.map(|acceptor| Arc::new(PeerTls { acceptor, checks_addresses }) as _);

    let mut ports = Vec::new();
    let mut chosen = ChosenPorts::default();
    for url in &config.flags.listen_peer_urls {
        let handshake = if url.scheme().is_tls() { tls.clone() } else { None };
        let bound = bind(url, config)?;
        chosen.record(url, &bound);
        ports.push(PeerPort { bound, handshake });
    }

    chosen.assign(&mut config.flags.listen_peer_urls);
    chosen.advertise_to_peers(config);
    tracing::info!(kind = "peer", urls = ?texts(&config.flags.listen_peer_urls), "configured listeners");
    Ok(ports)
}

/// Binds all other URLs, and replaces port 0 in `config`.
pub(crate) fn for_clients(config: &mut Config) -> Result<Vec<ClientPort>, StartError> {
    let acceptor = config.security.clients.as_ref().map(renewal::acceptor).transpose()?;
    warn_of_plain_console(config);

    // With `--listen-client-http-urls`, the main listeners serve only gRPC.
    let main =
        if config.flags.listen_client_http_urls.is_empty() { Scope::All } else { Scope::Grpc };

    // The loop changes the URLs in `config`, so it reads the other settings from a copy.
    let given = config.clone();
    let mut ports = Vec::new();
    for (kind, urls, scope) in [
        ("client", &mut config.flags.listen_client_urls, main),
        ("client-http", &mut config.flags.listen_client_http_urls, Scope::Http),
        ("metrics", &mut config.flags.listen_metrics_urls, Scope::Metrics),
        ("console", &mut config.flags.listen_console_urls, Scope::Console),
    ] {
        let mut chosen = ChosenPorts::default();
        for (url, protocol) in protocols(urls, acceptor.as_ref()) {
            // A console that more people can reach than the client ports requires a login. Both
            // schemes of an address share one listener, so each of their URLs counts.
            let is_wider = |other: &EndpointUrl| {
                other.address() == url.address() && !given.is_as_open_as_clients(other)
            };
            let needs_users = scope == Scope::Console && urls.iter().any(is_wider);
            let scope = if needs_users { Scope::ConsoleForUsers } else { scope };

            let bound = bind(url, &given)?;
            chosen.record(url, &bound);
            ports.push(ClientPort { bound, protocol, scope });
        }

        chosen.assign(urls);
        if scope == main {
            chosen.assign(&mut config.flags.advertise_client_urls);
        }
        if !urls.is_empty() {
            tracing::info!(kind, urls = ?texts(urls), "configured listeners");
        }
    }
    Ok(ports)
}

/// Warns of each console URL without TLS, if clients need a certificate.
fn warn_of_plain_console(config: &Config) {
    if !config.needs_client_certificates() {
        return;
    }
    for url in config.flags.listen_console_urls.iter().filter(|url| !url.scheme().is_tls()) {
        tracing::warn!(
            url = url.as_str(),
            "clients need a certificate, but this console URL accepts passwords without one, \
             unencrypted; use https in --listen-console-urls"
        );
    }
}

/// Returns one URL for each address. As in etcd, `http` and `https` URLs may share an address.
fn protocols<'a>(
    urls: &'a [EndpointUrl],
    acceptor: Option<&Acceptor>,
) -> Vec<(&'a EndpointUrl, ListenerProtocol)> {
    let mut listeners: BTreeMap<&str, (&EndpointUrl, ListenerProtocol)> = BTreeMap::new();
    for url in urls {
        let protocol = match acceptor {
            Some(acceptor) if url.scheme().is_tls() => ListenerProtocol::Tls(acceptor.clone()),
            _ => ListenerProtocol::Plain,
        };

        // The first byte of a connection over a unix socket cannot be read without consuming it, so
        // the server could not tell plain connections from TLS. Each scheme therefore needs its own
        // socket.
        let address = if url.scheme().is_unix() { url.as_str() } else { url.address() };
        let combined = match (listeners.remove(address), protocol) {
            (Some((_, ListenerProtocol::Plain)), ListenerProtocol::Tls(acceptor)) => {
                ListenerProtocol::Either(acceptor)
            }
            (_, protocol) => protocol,
        };
        listeners.insert(address, (url, combined));
    }
    listeners.into_values().collect()
}
