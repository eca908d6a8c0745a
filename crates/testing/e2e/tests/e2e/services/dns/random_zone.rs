//! A zone with random records, and random queries about it.

use std::collections::BTreeMap;

use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use serde_json::{Value, json};

/// Few labels, so that names collide. Some are prefixes of others, or sort next to the slash.
const LABELS: [&str; 6] = ["web", "web2", "web-a", "db", "eu", "1"];
const KINDS: [&str; 16] = [
    "A", "A", "A", "A", "AAAA", "AAAA", "SRV", "SRV", "SRV", "MX", "TXT", "CNAME", "PTR", "NS",
    "SOA", "HINFO",
];

pub(super) struct RandomZone {
    pub(super) zone: String,
    /// Keyed by the labels under the zone, rightmost first. A broken record is not a JSON object.
    pub(super) records: BTreeMap<Vec<&'static str>, Value>,
}

impl RandomZone {
    pub(super) fn generate(zone: String, rng: &mut StdRng) -> Self {
        let mut world = Self { zone, records: BTreeMap::new() };
        for _ in 0..rng.random_range(0..20) {
            let mut path = match rng.random_range(0..20) {
                0 | 1 => vec!["dns", "ns"],
                2 => vec!["dns", "apex"],
                _ => Vec::new(),
            };
            path.extend((0..pick(&[1, 2, 2, 2, 3, 3], rng)).map(|_| pick(&LABELS, rng)));
            if rng.random_ratio(1, 25) {
                path.push(pick(&["*", "Node1:web:80", "a.b"], rng));
            }
            let overlaps = |other: &Vec<&str>| other.starts_with(&path) || path.starts_with(other);
            if !world.records.keys().any(overlaps) || rng.random_ratio(1, 8) {
                let record = world.record(rng);
                world.records.insert(path, record);
            }
        }
        world
    }

    /// Returns a record without a lease, because CoreDNS before 1.12.4 uses the lease ID as the
    /// TTL.
    fn record(&self, rng: &mut StdRng) -> Value {
        let mut record = match rng.random_range(0..100) {
            0 => return json!("oops"),
            1..52 => json!({ "host": format!("10.0.0.{}", rng.random_range(1..12)) }),
            52..68 => json!({ "host": format!("fd00::{}", rng.random_range(1..6)) }),
            68..86 => json!({ "host": self.name(&self.some_path(rng.random_range(1..4), rng)) }),
            86..90 => json!({ "host": "elsewhere.example." }),
            _ => json!({ "text": pick(&["t", r"v=1\; \065", &"long ".repeat(60)], rng) }),
        };
        for (field, one_in, values) in [
            ("port", 1, json!([0, 80, 443, 65_535])),
            ("priority", 3, json!([1, 10, 20])),
            ("weight", 3, json!([1, 29, 33, 100, 1000])),
            ("ttl", 4, json!([1, 60, 3600])),
            ("mail", 3, json!([true])),
            ("targetstrip", 8, json!([1, 2, 9])),
            ("group", 3, json!(["g", "h"])),
            ("text", 20, json!(["beside"])),
        ] {
            if rng.random_ratio(1, one_in) {
                record[field] = values.as_array().and_then(|it| it.choose(rng)).cloned().into();
            }
        }
        record
    }

    pub(super) fn pairs(&self) -> Vec<(String, String)> {
        let zone = self.zone.rsplit('.').collect::<Vec<_>>().join("/");
        let key = |path: &[&str]| format!("/skydns/{zone}/{}", path.join("/"));
        self.records.iter().map(|(path, record)| (key(path), record.to_string())).collect()
    }

    pub(super) fn query(&self, rng: &mut StdRng) -> (String, &'static str) {
        let kind = pick(&KINDS, rng);
        let is_exact = ["TXT", "CNAME", "PTR"].contains(&kind) && rng.random_ratio(3, 4);
        let mut path = self.some_path(if is_exact { 5 } else { rng.random_range(1..4) }, rng);
        if rng.random_ratio(1, if kind == "NS" { 2 } else { 25 }) {
            path.clear();
        } else if rng.random_ratio(1, 6) {
            let position = rng.random_range(0..path.len());
            path[position] = pick(&["*", "any"], rng);
        }
        let name = self.name(&path);
        (if rng.random_ratio(1, 10) { name.to_uppercase() } else { name }, kind)
    }

    /// Mostly a key or one of its parents; never empty.
    fn some_path(&self, labels_max: usize, rng: &mut StdRng) -> Vec<&'static str> {
        let paths: Vec<_> = self.records.keys().collect();
        let mut path = paths.choose(rng).map_or_else(Vec::new, |path| (*path).clone());
        path.retain(|label| LABELS.contains(label) || ["dns", "ns", "apex"].contains(label));
        path.truncate(labels_max);
        if path.is_empty() || rng.random_ratio(1, 8) {
            path.push(pick(&LABELS, rng));
        }
        path
    }

    fn name(&self, path: &[&str]) -> String {
        path.iter().rev().chain([&self.zone.as_str()]).copied().collect::<Vec<_>>().join(".")
    }
}

fn pick<T: Copy>(items: &[T], rng: &mut StdRng) -> T {
    *items.choose(rng).expect("not empty")
}
