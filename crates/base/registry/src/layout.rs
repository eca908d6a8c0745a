//! The keys and values in which each registry stores an instance.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use skydns::Record;

use crate::instance::{Instance, Zone};

/// The part of a Traefik key between the service name and the server number.
const TRAEFIK_SERVERS: &str = "/loadbalancer/servers/";

/// A way to store an instance. Each string is the key prefix: empty, or ending with a slash.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Layout {
    /// `<key of the zone>/<service>/<id>` holds the record, for DNS and for `service list`.
    SkyDns(Zone),
    /// `<prefix><service>/<id>` holds `address:port`.
    Registrator(String),
    /// `<prefix><service>/<id>` holds the JSON of the gRPC resolver in etcd's Go client.
    Grpc(String),
    /// `<prefix><service>/<id>` holds `address:port`.
    GoZero(String),
    /// `<prefix><service>/<id>` holds Kratos's JSON, with one URL for each protocol.
    Kratos(String),
    /// `<prefix><service>/loadbalancer/servers/<number>/url` holds a URL.
    Traefik(String),
}

/// The name of a layout is not known.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "expected skydns, or one of registrator, grpc, go-zero, kratos and traefik with an optional =PREFIX"
)]
pub struct UnknownLayout;

/// The protocol of an instance, for the layouts that store URLs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the variants are named after URL schemes")]
pub enum Scheme {
    Http,
    Https,
    Grpc,
    Grpcs,
}

impl Scheme {
    /// Parses `http`, `https`, `grpc` or `grpcs`.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        [Self::Http, Self::Https, Self::Grpc, Self::Grpcs].into_iter().find(|it| it.name() == text)
    }

    fn name(self) -> &'static str {
        match self {
            Self::Http => "http",
            Self::Https => "https",
            Self::Grpc => "grpc",
            Self::Grpcs => "grpcs",
        }
    }
}

impl Layout {
    /// Parses `NAME` or `NAME=PREFIX`. `skydns` means `zone`.
    ///
    /// # Errors
    /// The name is unknown.
    pub fn parse(text: &str, zone: &Zone) -> Result<Self, UnknownLayout> {
        let (name, given) = text.split_once('=').map_or((text, None), |it| (it.0, Some(it.1)));
        let prefix = |default| format!("{}/", given.unwrap_or(default).trim_end_matches('/'));
        let optional = || if given.is_none_or(str::is_empty) { String::new() } else { prefix("") };
        Ok(match name {
            "skydns" if given.is_none() => Self::SkyDns(zone.clone()),
            "registrator" => Self::Registrator(prefix("/services")),
            "grpc" => Self::Grpc(optional()),
            "go-zero" | "gozero" => Self::GoZero(optional()),
            "kratos" => Self::Kratos(prefix("/microservices")),
            "traefik" => Self::Traefik(prefix("traefik") + "http/services/"),
            _ => return Err(UnknownLayout),
        })
    }

    /// Whether instances can be in the v2 store too. Registrator itself writes only there.
    #[must_use]
    pub fn is_also_in_v2(&self) -> bool {
        matches!(self, Self::Registrator(prefix) if prefix.starts_with('/'))
    }

    /// The key prefix of a service's instances, without a trailing slash.
    #[must_use]
    pub fn key_of(&self, service: &str) -> String {
        match self {
            Self::SkyDns(zone) => zone.key_of(service),
            Self::Registrator(prefix)
            | Self::Grpc(prefix)
            | Self::GoZero(prefix)
            | Self::Kratos(prefix)
            | Self::Traefik(prefix) => format!("{prefix}{service}"),
        }
    }

    /// Returns the start and end of a key range that covers all instances of `service`, or of all
    /// services if `service` is empty. The range may contain other keys too.
    #[must_use]
    pub fn range(&self, service: &str) -> (String, String) {
        let key = self.key_of(service);
        match (self, key.strip_suffix('/').unwrap_or(&key)) {
            // Covers only keys that begin with a letter or digit, and so skips Kubernetes' keys.
            _ if key.is_empty() => ("0".to_owned(), "{".to_owned()),
            (Self::SkyDns(_), key) => (key.to_owned(), format!("{key}0")),
            (_, key) => (format!("{key}/"), format!("{key}0")),
        }
    }

    /// The key and value of an instance. Its ID is used as it is; [`skydns::label`] makes one for
    /// DNS. Without a scheme, Traefik gets HTTP, and Kratos both HTTP and gRPC.
    #[must_use]
    pub fn write(&self, instance: &Instance, scheme: Option<Scheme>) -> (String, String) {
        let Instance { service, id, record } = instance;
        let endpoint = instance.endpoint();
        let value = match self {
            Self::SkyDns(_) => record.to_json(),
            Self::Registrator(_) | Self::GoZero(_) => endpoint,
            // gRPC compares addresses with `==`, which panics in Go if the metadata is a map.
            Self::Grpc(_) => format!(r#"{{"Op":0,"Addr":{},"Metadata":null}}"#, json!(endpoint)),
            Self::Kratos(_) => kratos_value(instance, scheme),
            Self::Traefik(_) => {
                let scheme = match scheme {
                    None | Some(Scheme::Http) => "http",
                    Some(Scheme::Grpc) => "h2c",
                    Some(Scheme::Https | Scheme::Grpcs) => "https",
                };
                // Traefik needs a number here, but the numbers need not be consecutive.
                let number = crc32c::crc32c(id.as_bytes());
                let key = format!("{}{TRAEFIK_SERVERS}{number}/url", self.key_of(service));
                return (key, format!("{scheme}://{endpoint}"));
            }
        };
        (format!("{}/{id}", self.key_of(service)), value)
    }

    /// Parses the instances stored in a key; a Kratos key can hold several. Returns none if the key
    /// is invalid or belongs to another service. An empty `service` matches all services.
    #[must_use]
    pub fn read(&self, service: &str, key: &[u8], value: &[u8]) -> Vec<Instance> {
        let rest = key.strip_prefix(self.key_of(service).as_bytes());
        // The range of `web` also has the keys of `web-2`.
        if !service.is_empty() && !matches!(rest, Some([] | [b'/', ..])) {
            return Vec::new();
        }
        self.instances(key, value).unwrap_or_default()
    }

    fn instances(&self, key: &[u8], value: &[u8]) -> Option<Vec<Instance>> {
        let text = || std::str::from_utf8(value).ok();
        let json = || serde_json::from_slice::<Value>(value).ok();
        let records = match self {
            Self::SkyDns(zone) => return Some(vec![zone.instance(key, value)?]),
            Self::Registrator(_) | Self::GoZero(_) => vec![of_endpoint(text()?)?],
            Self::Grpc(_) => {
                let json = json()?;
                vec![Record {
                    meta: metadata(&json["Metadata"]),
                    ..of_endpoint(json["Addr"].as_str()?)?
                }]
            }
            Self::Kratos(_) => kratos_records(&json()?)?,
            Self::Traefik(_) => vec![of_url(text()?)?],
        };
        let path = std::str::from_utf8(key).ok()?.strip_prefix(&self.key_of(""))?;
        let (service, id) = if matches!(self, Self::Traefik(_)) {
            let (service, server) = path
                .strip_suffix("/url")?
                .split_at(path.to_ascii_lowercase().find(TRAEFIK_SERVERS)?);
            (service, server.get(TRAEFIK_SERVERS.len()..)?)
        } else {
            path.rsplit_once('/')?
        };
        let instances = records.into_iter().enumerate().filter_map(|(position, record)| {
            let id = if position == 0 { id.to_owned() } else { format!("{id}:{position}") };
            Instance::sanitized(service, &id, record)
        });
        Some(instances.collect())
    }
}

fn kratos_value(instance: &Instance, scheme: Option<Scheme>) -> String {
    let Instance { service, id, record } = instance;
    let schemes = scheme.map_or(vec![Scheme::Http, Scheme::Grpc], |scheme| vec![scheme]);
    let urls: Vec<_> =
        schemes.iter().map(|it| format!("{}://{}", it.name(), instance.endpoint())).collect();
    let mut meta = record.meta.clone();
    let version = meta.remove("version").unwrap_or_default();
    if record.weight != 0 {
        meta.insert("weight".to_owned(), record.weight.to_string());
    }
    json!({"id": id, "name": service, "version": version, "metadata": meta, "endpoints": urls})
        .to_string()
}

/// URLs with the same address and port are one instance, which has each scheme as a tag.
fn kratos_records(json: &Value) -> Option<Vec<Record>> {
    /// Further URLs are ignored, because each instance gets a copy of the metadata.
    const URLS_MAX: usize = 16;
    let mut meta = metadata(&json["metadata"]);
    let weight = meta.remove("weight").and_then(|it| it.parse::<u32>().ok()).unwrap_or(0).into();
    if let Some(version) = json["version"].as_str().filter(|it| !it.is_empty()) {
        meta.insert("version".to_owned(), version.to_owned());
    }
    let mut records = Vec::<Record>::new();
    for found in
        json["endpoints"].as_array()?.iter().take(URLS_MAX).filter_map(|url| of_url(url.as_str()?))
    {
        match records.iter_mut().find(|it| it.host == found.host && it.port == found.port) {
            Some(same) => same.tags.extend(found.tags),
            None => records.push(Record { weight, meta: meta.clone(), ..found }),
        }
    }
    Some(records)
}

fn metadata(json: &Value) -> BTreeMap<String, String> {
    let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    json.as_object()
        .into_iter()
        .flatten()
        .map(|(name, value)| (name.clone(), text(value)))
        .collect()
}

fn of_endpoint(text: &str) -> Option<Record> {
    let (host, port) = gourl::split_host(text);
    Some(Record { host: host.to_owned(), port: port?.parse().ok()?, ..Record::default() })
}

fn of_url(url: &str) -> Option<Record> {
    let url = gourl::Url::split(url);
    let scheme = url.scheme()?;
    let port = url.port_or(if scheme.ends_with('s') { 443 } else { 80 })?.into();
    Some(Record { host: url.hostname(), port, tags: vec![scheme.to_owned()], ..Record::default() })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn layout(text: &str) -> Layout {
        Layout::parse(text, &Zone::default()).unwrap()
    }

    #[test]
    fn an_instance_survives_a_round_trip_in_each_registry_layout() {
        let record = Record { host: "fd00::5".into(), port: 80, ..Default::default() };
        let instance = Instance { service: "eu.web".into(), id: "a".into(), record };
        let grpc = r#"{"Op":0,"Addr":"[fd00::5]:80","Metadata":null}"#;
        for (name, key, part) in [
            ("skydns", "/skydns/internal/service/web/eu/a", r#"{"host":"fd00::5","port":80}"#),
            ("registrator=/services/", "/services/eu.web/a", "[fd00::5]:80"),
            ("registrator=", "/eu.web/a", "[fd00::5]:80"),
            ("grpc", "eu.web/a", grpc),
            ("grpc=shop/", "shop/eu.web/a", grpc),
            ("go-zero", "eu.web/a", "[fd00::5]:80"),
            (
                "kratos",
                "/microservices/eu.web/a",
                r#"["http://[fd00::5]:80","grpc://[fd00::5]:80"]"#,
            ),
            (
                "traefik",
                "traefik/http/services/eu.web/loadbalancer/servers/3251651376/url",
                "http://[fd00::5]:80",
            ),
        ] {
            let layout = layout(name);
            let (written, value) = layout.write(&instance, None);
            assert!(written == key && value.contains(part), "{written} {value}");
            for service in ["", "eu.web"] {
                let (first, end) = layout.range(service);
                assert!((first..end).contains(&written), "{name}");
                let [read] = &layout.read(service, key.as_bytes(), value.as_bytes())[..] else {
                    panic!("{name}")
                };
                assert_eq!((&*read.service, read.endpoint()), ("eu.web", instance.endpoint()));
            }
            assert_eq!(layout.read("eu.we", key.as_bytes(), value.as_bytes()), []);
        }
    }

    #[test]
    fn entries_written_by_other_frameworks_are_parsed_or_skipped_if_invalid() {
        let kratos = r#"{"version":"v1","endpoints":["http://h:1?isSecure=false",7,"grpc://h:2"]}"#;
        for (name, key, value, expected) in [
            (
                "kratos=k",
                "k/Web/a",
                kratos,
                r#"Web a h:1 {"version": "v1"};Web a:1 h:2 {"version": "v1"};"#,
            ),
            (
                "grpc",
                "web/h:1",
                r#"{"Addr":"h:1","Metadata":{"n":1,"x":"\n"}}"#,
                r#"web h:1 h:1 {"n": "1"};"#,
            ),
            (
                "traefik",
                "traefik/http/services/w/loadBalancer/servers/0/url",
                "https://h/",
                "w 0 h:443 {};",
            ),
            ("traefik", "traefik/http/services/w/loadbalancer/servers/url", "http://h", ""),
            ("go-zero", "web/1", "h\n:1", ""),
            ("go-zero", "web/1", "12:30", ""),
            ("go-zero", "web/1", "h:70000", ""),
            ("kratos=k", "k/web/a", "[]", ""),
        ] {
            let found = layout(name).read("", key.as_bytes(), value.as_bytes());
            let show = |it: &Instance| {
                format!("{} {} {} {:?};", it.service, it.id, it.endpoint(), it.record.meta)
            };
            assert_eq!(found.iter().map(show).collect::<String>(), expected, "{value}");
        }
    }
}
