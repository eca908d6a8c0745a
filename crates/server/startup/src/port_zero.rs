//! Replaces port 0 in the configured URLs with the ports that the system has chosen.

use config::bootstrap::{cluster_text, parse_initial_cluster};
use config::{Config, EndpointUrl};

use crate::listeners::Bound;

/// The listen URLs of one flag that had port 0, each with its real port.
#[derive(Default)]
pub(crate) struct ChosenPorts(Vec<(EndpointUrl, u16)>);

impl ChosenPorts {
    /// Remembers the port of a listener, if its URL has port 0.
    pub(crate) fn record(&mut self, url: &EndpointUrl, bound: &Bound) {
        if url.has_port_zero()
            && let Bound::Tcp(listener) = bound
            && let Ok(address) = listener.local_addr()
        {
            self.0.push((url.clone(), address.port()));
        }
    }

    /// Gives each URL with port 0 the port of the listener that matches it best: by host, then by
    /// scheme, then by listening on all addresses.
    pub(crate) fn assign(&self, urls: &mut [EndpointUrl]) {
        for url in urls.iter_mut() {
            let best = self.0.iter().max_by_key(|(listen, _)| {
                let is_wildcard = matches!(listen.host(), "" | "0.0.0.0" | "::");
                (listen.host() == url.host(), listen.scheme() == url.scheme(), is_wildcard)
            });
            if let Some((_, port)) = best {
                url.assign_port(*port);
            }
        }
        urls.sort();
    }

    /// Updates the advertised peer URLs, and this member's entries in `--initial-cluster`.
    pub(crate) fn advertise_to_peers(&self, config: &mut Config) {
        let advertised = &mut config.flags.initial_advertise_peer_urls;
        if self.0.is_empty() || !advertised.iter().any(EndpointUrl::has_port_zero) {
            return;
        }

        // Each start has another port, which the member must announce.
        self.assign(advertised);
        config.has_own_peer_urls = true;

        // An invalid list is left as it is. The bootstrap reports it, if it needs the list.
        let Ok(mut cluster) = parse_initial_cluster(&config.flags.initial_cluster) else { return };
        if let Some((_, urls)) = cluster.iter_mut().find(|(name, _)| *name == config.flags.name) {
            self.assign(urls);
            config.flags.initial_cluster = cluster_text(&cluster);
        }
    }
}
