//! A key that is registered.

use registry::{Instance, Layout, STATUS_PREFIX, Scheme, Zone};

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
    /// The v3 store, under a lease, if this user may write the key.
    Optional,
    /// The v3 store, without a lease, if this user may write the key. The registrar never deletes it.
    Permanent,
}

impl Entry {
    /// The entry by which a service without instances is known, and reported as down.
    #[must_use]
    pub fn of_service(zone: &Zone, service: &str) -> Self {
        let key = format!("{STATUS_PREFIX}{}/", zone.key_of(service));
        Self { key, value: zone.name_of(service), store: Store::Permanent }
    }

    /// The entry of an instance. Registrator's keys go to both stores, because most of their
    /// readers only know v2.
    #[must_use]
    pub fn of(layout: &Layout, instance: &Instance, scheme: Option<Scheme>) -> Self {
        let (key, value) = layout.write(instance, scheme);
        let store = if matches!(layout, Layout::Registrator(_)) { Store::Both } else { Store::V3 };
        Self { key, value, store }
    }
}
