//! The DNS port of a member.

mod cluster;
mod consistency;
#[cfg(feature = "real")]
mod coredns;
mod limits;
#[cfg(feature = "real")]
mod random_zone;
#[cfg(feature = "real")]
mod real_resolvers;
mod resolver;
mod skydns;
mod standards;

use std::net::SocketAddr;

use e2e::{Cluster, Etcd, Program, Spec, metrics};
use proto::etcdserverpb::{DeleteRangeRequest, LeaseGrantRequest, PutRequest};

use resolver::Resolver;

/// The port on the member's own address.
const PORT: u16 = 8053;
/// The key of the zone `shop.lan`.
const ZONE_KEY: &str = "/skydns/lan/shop";

/// Starts members that serve `shop.lan`.
fn start(label: &str, count: usize, settings: &[(&str, &str)]) -> Cluster {
    Cluster::start_with(label, &vec![Program::Ours; count], |_, spec| with_dns(spec, settings))
}

fn with_dns(spec: Spec, settings: &[(&str, &str)]) -> Spec {
    let url = spec.setting("listen-client-urls").expect("a member");
    let address = url.replace("http://", "").replace(":2379", &format!(":{PORT}"));
    let spec = spec.set("listen-dns", address).set("dns-zones", "shop.lan");
    let spec = spec.set("unsafe-no-fsync", "true").set("max-txn-ops", "10000");
    spec.set_all(settings)
}

fn resolver(member: &Etcd) -> Resolver {
    Resolver::new(SocketAddr::new(member.client().ip(), PORT))
}

fn metric(member: &Etcd, name: &str) -> u64 {
    metrics::value(member.client(), name)
}

/// Writes through one member. A key that does not begin with a slash is below [`ZONE_KEY`].
struct Writer(e2e::Client);

impl Writer {
    fn new(member: &Etcd) -> Self {
        Self(member.connect())
    }

    /// Single quotes in the value stand for double ones.
    fn put(&self, key: &str, value: &str) {
        self.put_all([(key.to_owned(), value.to_owned())], 0);
    }

    /// Puts keys in one transaction.
    fn put_all(&self, pairs: impl IntoIterator<Item = (String, String)>, lease: i64) {
        let put = |(key, value): (String, String)| {
            let (key, value) = (full_key(&key).into(), value.replace('\'', "\"").into());
            PutRequest { key, value, lease, ..PutRequest::default() }
        };
        self.0.put_all(pairs.into_iter().map(put).collect()).expect("a transaction");
    }

    /// Deletes the keys under a key.
    fn delete_below(&self, key: &str) {
        let [key, range_end] = ["/", "0"].map(|end| (full_key(key) + end).into());
        self.call("KV/DeleteRange", &DeleteRangeRequest { key, range_end, prev_kv: false });
    }

    fn grant(&self, id: i64, ttl: i64) {
        self.call("Lease/LeaseGrant", &LeaseGrantRequest { id, ttl });
    }

    fn call(&self, method: &str, request: &impl prost::Message) {
        self.0.unary::<()>(&format!("/etcdserverpb.{method}"), request).expect(method);
    }
}

fn full_key(key: &str) -> String {
    if key.starts_with('/') { key.to_owned() } else { format!("{ZONE_KEY}/{key}") }
}

/// Returns the keys and records of a service whose instances have different addresses.
fn instances(service: &str, count: u16) -> impl Iterator<Item = (String, String)> {
    (0..count).map(move |number| {
        let [high, low] = number.to_be_bytes();
        (format!("{service}/{number}"), format!("{{'host':'10.0.{high}.{low}','port':80}}"))
    })
}
