//! registrator's URIs, and the keys and values that they stand for.

use discovery::{Entry, Store};
use registry::{Layout, Zone};
use skydns::Record;

use crate::naming::Instance;

/// The client port, for a URI whose host has none.
const PORT: u16 = 2379;
/// The zone of `coredns://` without `?zone=`.
const COREDNS_ZONE: &str = "local";

/// How instances are stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Backend {
    /// The host and port in the URI, if it has them.
    pub endpoint: Option<String>,
    /// The key prefix of all entries, without a trailing slash.
    pub root: String,
    /// Where the entries are written.
    pub store: Store,
    kind: Kind,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Kind {
    /// The layout of `service run`, with DNS-safe names and with tags.
    Services {
        zone: Zone,
        name: String,
        dns_ttl: u32,
    },
    Etcd,
    SkyDns2,
    CoreDns,
}

/// Why a URI cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UriError {
    /// It has no scheme, or a part that no backend reads.
    #[error("expected BACKEND://HOST:PORT/PATH, such as etcd://127.0.0.1:2379/services")]
    Syntax,
    /// The scheme is not a supported backend.
    #[error("the backend {0:?} is not supported; use etcd, etcd2, etcd-legacy, skydns2 or coredns")]
    Backend(String),
    /// The path has an empty part, `.`, `..` or a control character.
    #[error("its path is not a valid key prefix")]
    Path,
    /// The zone is missing or wrong.
    #[error("it needs a valid DNS zone, as in skydns2://HOST:PORT/shop.lan: {0}")]
    Zone(#[from] skydns::NameError),
}

impl Backend {
    /// The layout of `service run`, in a zone with this name. Resolvers may cache a record for
    /// `dns_ttl` seconds.
    #[must_use]
    pub fn services(zone: Zone, name: &str, dns_ttl: u32) -> Self {
        let root = zone.key_of("");
        let kind = Kind::Services { zone, name: name.to_owned(), dns_ttl };
        Self { endpoint: None, root, store: Store::V3, kind }
    }

    /// Reads a URI of registrator.
    ///
    /// # Errors
    /// The URI is malformed, or its backend is not etcd.
    pub fn parse(uri: &str) -> Result<Self, UriError> {
        let url = gourl::Url::split(uri);
        let scheme = url.scheme().filter(|_| url.user.is_none()).ok_or(UriError::Syntax)?;
        let query = url.query.unwrap_or_default();
        let path = url.path.strip_prefix('/').unwrap_or_default().trim_end_matches('/');
        if !path.is_empty() && !is_path(path) {
            return Err(UriError::Path);
        }
        let prefix = if path.is_empty() { String::new() } else { format!("/{path}") };
        let key = |prefix, zone| skydns::check_name(zone).map(|()| skydns::key(prefix, zone));
        let (kind, store, root) = match scheme {
            "etcd" => (Kind::Etcd, Store::Both, prefix),
            "etcd2" => (Kind::Etcd, Store::V3, prefix),
            "etcd-legacy" => (Kind::Etcd, Store::V2, prefix),
            "skydns2" => (Kind::SkyDns2, Store::Both, key(skydns::PREFIX, path)?),
            "coredns" => {
                let zone = query.split('&').find_map(|pair| pair.strip_prefix("zone="));
                let zone = zone.filter(|zone| !zone.is_empty()).unwrap_or(COREDNS_ZONE);
                let prefix = if prefix.is_empty() { skydns::PREFIX } else { &prefix };
                (Kind::CoreDns, Store::V3, key(prefix, zone)?)
            }
            _ => return Err(UriError::Backend(scheme.to_owned())),
        };
        let endpoint = match url.host {
            "" => None,
            host if url.port().is_none() => Some(format!("{host}:{PORT}")),
            host => Some(host.to_owned()),
        };
        Ok(Self { endpoint, root, store, kind })
    }

    /// Whether the values can hold tags.
    #[must_use]
    pub fn has_tags(&self) -> bool {
        matches!(self.kind, Kind::Services { .. })
    }

    /// The zone, if the layout is that of `service run`.
    pub(crate) fn zone(&self) -> Option<&Zone> {
        let Kind::Services { zone, .. } = &self.kind else { return None };
        Some(zone)
    }

    /// Returns the instance in its stored form, and its entry. The key is always under the root.
    pub(crate) fn entry(&self, instance: Instance) -> Result<(registry::Instance, Entry), String> {
        let Instance { service, id, address: host, port, tags, meta, .. } = instance;
        let record = Record { host, port: port.into(), ..Record::default() };
        let mut instance = registry::Instance { service, id: self.stored_id(&id), record };
        if let Kind::Services { zone, name, dns_ttl } = &self.kind {
            instance.record = Record { tags, meta, ttl: *dns_ttl, ..instance.record };
            if skydns::check_name(&instance.service).is_err() {
                instance.service = skydns::label(&instance.service);
            }
            let whole =
                format!("{}.{}.{name}", instance.id, instance.service.trim_end_matches('.'));
            skydns::check_name(&whole)
                .map_err(|error| format!("invalid DNS name {whole:.80?}: {error}"))?;
            let entry = Entry::of(&Layout::SkyDns(zone.clone()), &instance, None);
            return Ok((instance, entry));
        }
        let path = format!("{}/{}", instance.service, instance.id);
        if !is_path(&path) {
            return Err(format!("its name and ID cannot be part of a key: {path:?}"));
        }
        let value =
            if self.kind == Kind::Etcd { instance.endpoint() } else { instance.record.to_json() };
        Ok((instance, Entry { key: format!("{}/{path}", self.root), value, store: self.store }))
    }

    /// Whether an entry belongs to a container on the host with this name and address.
    pub(crate) fn is_of_host(&self, key: &str, value: &[u8], name: &str, address: &str) -> bool {
        let id = key.rsplit('/').next().unwrap_or_default();
        let separator = if self.has_plain_ids() { ':' } else { '-' };
        let rest = id.strip_prefix(&self.stored_id(name)).and_then(|it| it.strip_prefix(separator));
        let Some(rest) = rest else { return false };
        let rest = rest.strip_suffix(&format!("{separator}udp")).unwrap_or(rest);
        let Some((container, port)) = rest.rsplit_once(separator) else { return false };
        // The ID `node1-b-web-80` fits both host `node1` and host `node1-b`, so compare addresses.
        let is_here = || Record::parse(value).is_ok_and(|record| record.host == address);
        !container.is_empty()
            && !container.contains(':')
            && port.parse::<u16>().is_ok()
            && (self.has_plain_ids() || is_here())
    }

    /// Whether IDs keep their colons, so that the key alone identifies the host.
    pub(crate) fn has_plain_ids(&self) -> bool {
        matches!(self.kind, Kind::Etcd | Kind::SkyDns2)
    }

    fn stored_id(&self, id: &str) -> String {
        match self.kind {
            Kind::Services { .. } => skydns::label(id),
            Kind::CoreDns => id.replace([':', '.'], "-"),
            Kind::Etcd | Kind::SkyDns2 => id.to_owned(),
        }
    }
}

/// Whether a path is safe in a key: v2 would resolve `..`, and a control character would break a
/// line of a file.
fn is_path(path: &str) -> bool {
    path.split('/').all(|part| !matches!(part, "" | "." | "..")) && !path.contains(char::is_control)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn backend(uri: &str) -> Backend {
        match uri {
            "" => Backend::services(Zone::default(), skydns::ZONE, 2),
            _ => Backend::parse(uri).unwrap(),
        }
    }

    fn entry(uri: &str, service: &str, id: &str) -> Result<Entry, String> {
        let (service, id, tags) = (service.to_owned(), id.to_owned(), vec!["a\"\n".to_owned()]);
        backend(uri)
            .entry(Instance {
                service,
                id,
                address: "fd00::5".into(),
                port: 80,
                tags,
                ..Instance::default()
            })
            .map(|(_, entry)| entry)
    }

    #[test]
    fn the_backend_uri_determines_the_key_value_and_api_version() {
        let (plain, json) = ("[fd00::5]:80", r#"{"host":"fd00::5","port":80}"#);
        let tagged = r#"{"host":"fd00::5","port":80,"ttl":2,"tags":["a\"\n"]}"#;
        for (uri, key, value, store) in [
            ("", "/skydns/internal/service/web/n-1-c-80", tagged, Store::V3),
            ("etcd://h/services/", "/services/Web/n.1:c:80", plain, Store::Both),
            ("etcd://h", "/Web/n.1:c:80", plain, Store::Both),
            ("etcd2://h/a/b", "/a/b/Web/n.1:c:80", plain, Store::V3),
            ("etcd-legacy:///a", "/a/Web/n.1:c:80", plain, Store::V2),
            ("skydns2://h/shop.lan", "/skydns/lan/shop/Web/n.1:c:80", json, Store::Both),
            ("coredns://h/dns?a=b&zone=shop.lan", "/dns/lan/shop/Web/n-1-c-80", json, Store::V3),
            ("coredns://h", "/skydns/local/Web/n-1-c-80", json, Store::V3),
        ] {
            let expected = Entry { key: key.into(), value: value.into(), store };
            assert_eq!(entry(uri, "Web", "n.1:c:80"), Ok(expected), "{uri}");
        }
    }

    #[test]
    fn the_host_of_a_uri_is_the_endpoint() {
        for (uri, expected) in [
            ("etcd://h:4001/a", Ok(Some("h:4001"))),
            ("etcd://h/a", Ok(Some("h:2379"))),
            ("etcd://[fd00::1]", Ok(Some("[fd00::1]:2379"))),
            ("etcd:///a", Ok(None)),
            ("h:2379", Err(UriError::Syntax)),
            ("etcd://me:secret@h/a", Err(UriError::Syntax)),
            ("consul://h:8500", Err(UriError::Backend("consul".into()))),
            ("etcd://h/a/../b", Err(UriError::Path)),
            ("skydns2://h", Err(UriError::Zone(skydns::NameError::EmptyLabel))),
            ("coredns://h?zone=a/b", Err(UriError::Zone(skydns::NameError::Character('/')))),
        ] {
            let expected = expected.map(|endpoint| endpoint.map(str::to_owned));
            assert_eq!(Backend::parse(uri).map(|it| it.endpoint), expected, "{uri}");
        }
    }

    #[test]
    fn service_names_and_ids_cannot_escape_the_key_prefix() {
        let long = ["a".repeat(60).as_str(); 4].join(".");
        for (service, id, in_etcd, in_zone) in [
            ("eu/web", "a/b", Some("eu/web/a/b"), Some("eu-web/a-b")),
            ("eu.web", "x", Some("eu.web/x"), Some("web/eu/x")),
            ("../../etc", "x", None, Some("etc/x")),
            ("web", "../../x", None, Some("web/x")),
            ("/web", "x/", None, Some("web/x")),
            ("web\nserver evil", "x\0", None, Some("web-server-evil/x")),
            ("wéb *", "x", Some("wéb */x"), Some("w-b/x")),
            (&long, "x", Some(&format!("{long}/x")), None),
        ] {
            for (uri, expected) in [("etcd://h/services", in_etcd), ("", in_zone)] {
                let expected = expected.map(|path| format!("{}/{path}", backend(uri).root));
                assert_eq!(entry(uri, service, id).ok().map(|it| it.key), expected, "{service}");
            }
        }
    }

    #[test]
    fn cleanup_matches_only_entries_registered_by_this_host() {
        for (uri, id, host, expected) in [
            ("etcd://h", "node1:web:80", "", true),
            ("skydns2://h/a", "node1:web:53:udp", "10.0.0.9", true),
            ("etcd://h", "node11:web:80", "", false),
            ("etcd://h", "node1:80", "", false),
            ("etcd://h", "node1:a:web:80", "", false),
            ("etcd://h", "node1:web:http", "", false),
            ("", "node1-my-web-80", "10.0.0.1", true),
            ("coredns://h", "node1-web-53-udp", "10.0.0.1", true),
            ("", "node1-b-web-80", "10.0.0.2", false),
            ("", "node1-80", "10.0.0.1", false),
        ] {
            let (key, value) = (format!("/a/{id}"), format!(r#"{{"host":"{host}"}}"#));
            let found = backend(uri).is_of_host(&key, value.as_bytes(), "node1", "10.0.0.1");
            assert_eq!(found, expected, "{id}");
        }
    }
}
