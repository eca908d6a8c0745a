//! The instances of services, as they are stored under the key of a zone.

use std::net::IpAddr;

use skydns::Record;

/// Where the services are: `web` in the zone `service.internal` is under
/// `/skydns/internal/service/web`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Zone {
    /// The key of the zone, without a trailing slash.
    key: String,
    name: String,
}

/// One instance of a service.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Instance {
    /// The name of the service, without the zone.
    pub service: String,
    /// The last part of the key; empty for a record that is stored at the name of the service.
    pub id: String,
    /// The address, port, tags and so on.
    pub record: Record,
}

impl Zone {
    /// The zone with this name, whose records are under the key `prefix`.
    #[must_use]
    pub fn new(prefix: &str, name: &str) -> Self {
        Self { key: skydns::key(prefix, name), name: name.trim_end_matches('.').to_owned() }
    }

    /// The DNS name of a service, without a final dot.
    #[must_use]
    pub fn name_of(&self, service: &str) -> String {
        format!("{}.{}", service.trim_end_matches('.'), self.name).to_ascii_lowercase()
    }

    /// The key of an instance.
    #[must_use]
    pub fn instance_key(&self, instance: &Instance) -> String {
        format!("{}/{}", self.key_of(&instance.service), instance.id)
    }

    /// The key prefix of a service's instances; for the empty name, that of all services.
    #[must_use]
    pub fn key_of(&self, service: &str) -> String {
        skydns::key(&self.key, service)
    }

    /// Reads a key as an instance. Returns `None` for a key outside the zone, and for a value that
    /// is not a record with an address and a port that can be dialled.
    #[must_use]
    pub fn instance(&self, key: &[u8], value: &[u8]) -> Option<Instance> {
        let (service, id) = self.service_and_id(key)?;
        Instance::sanitized(&service, id, Record::parse(value).ok()?)
    }

    /// Splits a key of the zone into the name of its service and its last part.
    #[must_use]
    pub fn service_and_id<'a>(&self, key: &'a [u8]) -> Option<(String, &'a str)> {
        let path = std::str::from_utf8(key).ok()?.strip_prefix(&self.key)?.strip_prefix('/')?;
        let (service, id) = path.rsplit_once('/').unwrap_or((path, ""));
        Some((service.rsplit('/').map(plain).collect::<Vec<_>>().join("."), id))
    }
}

fn is_dialable(record: &Record) -> bool {
    let Record { host, port, priority, weight, .. } = record;
    let last_label = host.trim_end_matches('.').rsplit('.').next().unwrap_or_default();
    let is_number = last_label.bytes().all(|byte| byte.is_ascii_digit());
    let is_name = skydns::check_name(host).is_ok() && !is_number;
    (is_name || host.parse::<IpAddr>().is_ok())
        && u16::try_from(*port).and(u16::try_from(*priority)).is_ok()
        && u32::try_from(*weight).is_ok()
}

fn plain(word: &str) -> String {
    let is_plain = word.chars().all(|it| it.is_ascii_alphanumeric() || "-_.:".contains(it));
    if is_plain { word.to_owned() } else { skydns::label(word) }
}

impl Default for Zone {
    fn default() -> Self {
        Self::new(skydns::PREFIX, skydns::ZONE)
    }
}

impl Instance {
    /// Instances are written into configuration files, where one odd record must not add a line or
    /// break the file for its neighbours. So an unusual name becomes a DNS label, and tags and
    /// metadata with control characters are dropped.
    pub(crate) fn sanitized(service: &str, id: &str, mut record: Record) -> Option<Self> {
        let is_printable = |text: &String| !text.contains(char::is_control);
        record.tags.retain(is_printable);
        record.meta.retain(|name, value| is_printable(name) && is_printable(value));
        is_dialable(&record).then(|| Self { service: plain(service), id: plain(id), record })
    }

    /// Whether the instance has all of these tags.
    #[must_use]
    pub fn has_tags(&self, tags: &[String]) -> bool {
        tags.iter().all(|tag| self.record.tags.contains(tag))
    }

    /// Returns a non-empty ID that is unique among the instances of `service`. For example, within
    /// `web`, instance `a` of `eu.web` has the ID `a.eu`.
    #[must_use]
    pub fn id_among(&self, service: &str) -> String {
        let length = self.service.len().saturating_sub(service.trim_end_matches('.').len());
        match (self.id.as_str(), self.service[..length].trim_end_matches('.')) {
            ("", "") => skydns::label(&self.endpoint()),
            (id, "") => id.to_owned(),
            (id, part) => format!("{id}.{part}"),
        }
    }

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
    fn a_valid_skydns_entry_parses_to_service_instance_id_and_endpoint() {
        let record = r#"{"host":"fd00::1","port":80}"#;
        for (key, value, expected) in [
            ("/skydns/internal/service/web/a", record, Some("web a [fd00::1]:80")),
            ("/skydns/internal/service/db/eu/a", record, Some("eu.db a [fd00::1]:80")),
            ("/skydns/internal/service/web", record, Some("web  [fd00::1]:80")),
            ("/skydns/internal/service2/web/a", record, None),
            ("/skydns/internal/service/web/a", "oops", None),
            ("/skydns/internal/service/web/a", r#"{"text":"t"}"#, None),
            ("/skydns/internal/service/web/a", r#"{"host":"10.0.0.1\n  bogus"}"#, None),
            ("/skydns/internal/service/web/a", r#"{"host":"10.0.0.256"}"#, None),
            ("/skydns/internal/service/web/a", r#"{"host":"db.lan","port":70000}"#, None),
            ("/skydns/internal/service/web/a", r#"{"host":"db.lan."}"#, Some("web a db.lan.:0")),
            ("/skydns/internal/service/w b/a\n#b", record, Some("w-b a--b [fd00::1]:80")),
        ] {
            let found = Zone::default().instance(key.as_bytes(), value.as_bytes());
            let found = found.map(|it| format!("{} {} {}", it.service, it.id, it.endpoint()));
            assert_eq!(found.as_deref(), expected, "{key}");
        }
    }

    #[test]
    fn instances_of_one_service_have_different_names() {
        let names = ["web", "web/a", "web/eu/a", "web/us/a"].map(|path| {
            let key = format!("/skydns/internal/service/{path}");
            let instance = Zone::default().instance(key.as_bytes(), br#"{"host":"h","port":1}"#);
            instance.unwrap().id_among("web")
        });
        assert_eq!(names, ["h-1", "a", "a.eu", "a.us"]);
    }
}
