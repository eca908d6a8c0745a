//! The instances of services, as they are stored below the key of a zone.

use skydns::Record;

/// Where the services are: `web` in the zone `service.internal` is below `/skydns/internal/service/web`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Zone {
    /// The key of the zone, without a final slash.
    key: String,
}

/// One instance of a service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Instance {
    /// The name of the service, without the zone.
    pub service: String,
    /// The last part of the key; empty for a record that is stored at the name of the service.
    pub id: String,
    /// The address, port, tags and so on.
    pub record: Record,
}

impl Zone {
    /// The zone with this name, whose records are below the key `prefix`.
    #[must_use]
    pub fn new(prefix: &str, name: &str) -> Self {
        Self { key: skydns::key(prefix, name) }
    }

    /// The key below which the instances of a service are; for the empty name, those of all services.
    #[must_use]
    pub fn key_of(&self, service: &str) -> String {
        skydns::key(&self.key, service)
    }

    /// Reads a key as an instance. Returns `None` for a key outside the zone, and for a value that
    /// is no record with a host.
    #[must_use]
    pub fn instance(&self, key: &[u8], value: &[u8]) -> Option<Instance> {
        let path = std::str::from_utf8(key).ok()?.strip_prefix(&self.key)?.strip_prefix('/')?;
        let record = Record::parse(value).ok().filter(|record| !record.host.is_empty())?;
        let (service, id) = path.rsplit_once('/').unwrap_or((path, ""));
        let service = service.rsplit('/').collect::<Vec<_>>().join(".");
        Some(Instance { service, id: id.to_owned(), record })
    }
}

impl Default for Zone {
    fn default() -> Self {
        Self::new(skydns::PREFIX, skydns::ZONE)
    }
}

impl Instance {
    /// `address:port`, with an IPv6 address in brackets.
    #[must_use]
    pub fn endpoint(&self) -> String {
        let Record { host, port, .. } = &self.record;
        if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_name_service_and_instance() {
        let record = r#"{"host":"fd00::1","port":80}"#;
        for (key, value, expected) in [
            ("/skydns/internal/service/web/a", record, Some("web a [fd00::1]:80")),
            ("/skydns/internal/service/db/eu/a", record, Some("eu.db a [fd00::1]:80")),
            ("/skydns/internal/service/web", record, Some("web  [fd00::1]:80")),
            ("/skydns/internal/service2/web/a", record, None),
            ("/skydns/internal/service/web/a", "oops", None),
            ("/skydns/internal/service/web/a", r#"{"text":"t"}"#, None),
        ] {
            let found = Zone::default().instance(key.as_bytes(), value.as_bytes());
            let found = found.map(|it| format!("{} {} {}", it.service, it.id, it.endpoint()));
            assert_eq!(found.as_deref(), expected, "{key}");
        }
    }
}
