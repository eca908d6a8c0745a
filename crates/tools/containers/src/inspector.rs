//! Inspects a container, and builds its entries.

use std::cell::Cell;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use discovery::Candidate;
use etch_client::Client;
use gonet::Address;
use gotemplate::{Dialect, Template};
use tokio::time::timeout;

use crate::checks;
use crate::container::{Condition, Container, Id};
use crate::engine::EngineError;
use crate::follow::Settings;
use crate::naming::{self, Context};
use crate::tracker::Inspection;

/// Timeout for each method of detecting this host's address.
const LOOKUP_TIME: Duration = Duration::from_secs(5);

/// `-tags`: a template whose dot is the engine's description of a container.
#[derive(Clone, Debug)]
pub struct Tags(Arc<Template>);

impl Tags {
    /// Parses the template.
    ///
    /// # Errors
    /// The syntax is wrong, or a function is unknown.
    pub fn parse(text: &[u8]) -> Result<Self, gotemplate::Error> {
        Template::parse("tags", text, Dialect::Registrator).map(|it| Self(Arc::new(it)))
    }

    async fn render(&self, json: Vec<u8>) -> Result<String, String> {
        let template = Arc::clone(&self.0);
        // A slow template must not delay the renewal of the lease.
        let rendered = tokio::task::spawn_blocking(move || template.render_json(&json)).await;
        let text = rendered.map_err(|error| error.to_string())?.map_err(|it| it.to_string())?;
        Ok(String::from_utf8_lossy(&text).into_owned())
    }
}

pub(crate) struct Inspector<'a> {
    settings: &'a Settings,
    host_address: Cell<Option<IpAddr>>,
    host_ipv6: Cell<Option<IpAddr>>,
    is_tagless_said: Cell<bool>,
}

impl<'a> Inspector<'a> {
    pub(crate) fn new(settings: &'a Settings) -> Self {
        Self {
            settings,
            host_address: Cell::new(None),
            host_ipv6: Cell::new(None),
            is_tagless_said: Cell::new(false),
        }
    }

    /// `-ip`, or the address that has been found; empty if there is none.
    pub(crate) fn host_address(&self) -> String {
        let found = || self.host_address.get().map(|address| address.to_string());
        self.settings.rules.ip.clone().or_else(found).unwrap_or_default()
    }

    /// Detects this host's address, and returns whether it changed. Resolves the host name first.
    /// That often gives a loopback address, so the fallback is the source address of the route to a
    /// member.
    pub(crate) async fn find_host_address(&self, client: &Client) -> bool {
        let rules = &self.settings.rules;
        self.host_ipv6.set(own_ipv6());
        if rules.ip.is_some() {
            return false;
        }
        let is_reachable = |address: &IpAddr| naming::is_reachable(&address.to_string());
        let named = timeout(LOOKUP_TIME, Address::new(&rules.hostname, 0).resolve()).await;
        let mut named = named.ok().and_then(Result::ok).unwrap_or_default();
        named.retain(|address| is_reachable(&address.ip()));
        let mut found = gonet::preferred(&named).map(|address| address.ip());
        if found.is_none() {
            let routed = timeout(LOOKUP_TIME, discovery::own_address(client)).await;
            found = routed.ok().and_then(Result::ok).map(|own| own.ip).filter(is_reachable);
        }
        // A failing name server must not deregister the containers.
        found.is_some() && self.host_address.replace(found) != found
    }

    /// Returns `None` if the container does not exist.
    pub(crate) async fn inspect(&self, id: &Id) -> Result<Option<Inspection>, EngineError> {
        let Settings { engine, tags, .. } = self.settings;
        let Some(json) = engine.inspect(id).await? else { return Ok(None) };
        let container: Container = serde_json::from_slice(&json)?;
        let mut inspection = Inspection {
            name: container.name().to_owned(),
            condition: container.condition(),
            started_at: container.started_at().to_owned(),
            stop_signal: container.stop_signal(),
            stop_timeout: container.stop_timeout(),
            candidates: Vec::new(),
            notes: Vec::new(),
        };
        if inspection.condition != Condition::Ready {
            return Ok(Some(inspection));
        }
        let mut owner: Option<Container> = None;
        if let Some(id) = container.network_owner() {
            let json = engine.inspect(&id).await?;
            owner = Some(json.map_or(Ok(Container::default()), |it| serde_json::from_slice(&it))?);
        }
        let tags = match tags {
            Some(tags) => tags.render(json).await,
            None => Ok(String::new()),
        };
        let context = Context {
            host_address: self.host_address.get(),
            host_ipv6: self.host_address.get().filter(IpAddr::is_ipv6).or(self.host_ipv6.get()),
            network_owner: owner.as_ref(),
            tags: tags.as_deref().unwrap_or_default(),
        };
        for instance in naming::instances(&container, &self.settings.rules, context) {
            // Without its tags an instance could get requests that are not meant for it.
            let instance = tags.clone().and(instance);
            match instance
                .and_then(|instance| self.candidate(instance, &container, &mut inspection.notes))
            {
                Ok(candidate) => inspection.candidates.push(candidate),
                Err(reason) => inspection.notes.push(format!("not registered: {reason}")),
            }
        }
        inspection.notes.dedup();
        Ok(Some(inspection))
    }

    fn candidate(
        &self,
        mut instance: naming::Instance,
        container: &Container,
        notes: &mut Vec<String>,
    ) -> Result<Candidate, String> {
        let Settings { backend, say, .. } = self.settings;
        let has_tags = instance.tags.iter().any(|tag| tag != "udp");
        if has_tags && !backend.has_tags() && !self.is_tagless_said.replace(true) {
            say("SERVICE_TAGS has no effect: registrator's keys cannot hold tags");
        }
        if !instance.meta.is_empty() && !backend.has_tags() {
            notes.push(
                "ignoring SERVICE_META_*: registrator's keys cannot hold metadata".to_owned(),
            );
        }
        let checks = checks::read(std::mem::take(&mut instance.checks), notes);
        let (instance, entry) = backend.entry(instance)?;
        Ok(Candidate { instance, entries: vec![entry], checks, failure: container.failure() })
    }
}

/// Returns the first IPv6 address of this host that can be reached from other networks.
fn own_ipv6() -> Option<IpAddr> {
    let interfaces = nix::ifaddrs::getifaddrs().ok()?;
    let mut addresses = interfaces.filter_map(|it| Some(it.address?.as_sockaddr_in6()?.ip()));
    addresses.find(|it| !it.is_loopback() && !it.is_unicast_link_local()).map(IpAddr::V6)
}
