//! The keys and values under which other programs look for an instance.

use crate::instance::{Instance, Zone};

/// A key that is registered, with its value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The whole key.
    pub key: String,
    /// The value.
    pub value: String,
    /// Where the key is written.
    pub store: Store,
}

/// The store that holds an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Store {
    /// The v3 store, under a lease.
    V3,
    /// The v2 store, under a TTL. It is an error if the cluster does not serve the v2 API.
    V2,
    /// The v3 store, and the v2 store too if the cluster serves it to this user.
    Both,
}

/// A way to store an instance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Layout {
    /// `<key of the zone>/<service>/<id>` holds the record, for DNS and for `service list`.
    SkyDns(Zone),
    /// `<prefix>/<service>/<id>` holds `address:port`. Registrator's usual prefix is `/services`.
    Registrator(String),
    /// `<prefix>/<service>/<id>`, or `<service>/<id>` if the prefix is empty, holds the JSON that
    /// the gRPC resolver in etcd's Go client reads.
    Grpc(String),
}

impl Layout {
    /// The entry of an instance. Its ID is used as it is; [`skydns::label`] makes one for DNS.
    ///
    /// Registrator's keys go to both stores, because most of their readers only know v2.
    #[must_use]
    pub fn entry(&self, instance: &Instance) -> Entry {
        let Instance { service, id, record } = instance;
        let below = |prefix: &str| format!("{}/{service}/{id}", prefix.trim_end_matches('/'));
        let (key, value, store) = match self {
            Self::SkyDns(zone) => {
                (format!("{}/{id}", zone.key_of(service)), record.to_json(), Store::V3)
            }
            Self::Registrator(prefix) => (below(prefix), instance.endpoint(), Store::Both),
            Self::Grpc(prefix) => {
                let key = if prefix.is_empty() { format!("{service}/{id}") } else { below(prefix) };
                let address = serde_json::Value::from(instance.endpoint());
                // gRPC compares addresses with `==`, which panics in Go if the metadata is a map.
                (key, format!(r#"{{"Op":0,"Addr":{address},"Metadata":null}}"#), Store::V3)
            }
        };
        Entry { key, value, store }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_layout_has_its_key_and_value() {
        let record = skydns::Record { host: "fd00::5".into(), port: 80, ..Default::default() };
        let instance = Instance { service: "eu.web".into(), id: "a".into(), record };
        let grpc = r#"{"Op":0,"Addr":"[fd00::5]:80","Metadata":null}"#;
        for (layout, key, value) in [
            (Layout::SkyDns(Zone::default()), "/skydns/internal/service/web/eu/a", {
                r#"{"host":"fd00::5","port":80}"#
            }),
            (Layout::Registrator("/services/".into()), "/services/eu.web/a", "[fd00::5]:80"),
            (Layout::Registrator(String::new()), "/eu.web/a", "[fd00::5]:80"),
            (Layout::Grpc(String::new()), "eu.web/a", grpc),
            (Layout::Grpc("shop/".into()), "shop/eu.web/a", grpc),
        ] {
            let entry = layout.entry(&instance);
            assert_eq!((entry.key.as_str(), entry.value.as_str()), (key, value));
        }
    }
}
