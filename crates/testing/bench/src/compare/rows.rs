//! The measurements that `--only` selects.
//!
//! Source:     docs/performance.md.

use std::time::Duration;

use anyhow::{Result, ensure};

use super::floods::Flood;
use super::followers::{self, events, renewals};
use super::options::Options;
use super::paths::{self, connections, growth, lists};
use super::run::{Run, Samples};
use super::{
    beyond_memory, dns, failover, features, files, history, kubernetes, lost_leases, maintenance,
    proxy, scale, sizing, stalls, stored, teams, templates, typical, update_rate,
};
use crate::load::{Kind, Load};

pub(super) struct Row {
    pub(super) name: &'static str,
    pub(super) title: &'static str,
    pub(super) work: Work,
}

#[derive(Clone, Copy)]
pub(super) enum Work {
    /// A load on new servers, so that its results do not depend on the other rows.
    Fresh {
        members: usize,
        load: Load,
    },
    /// A load on one member that holds `--keys` keys.
    Stored(Load),
    Flood(Flood),
    Other(fn(&Run) -> Result<Samples>),
}

const LARGE_PUTS: Load = Load { keys: 1000, value_bytes: 100_000, ..Load::new(Kind::Put, 10, 4) };
const HUGE_PUTS: Load = Load { keys: 100, value_bytes: 1_000_000, ..Load::new(Kind::Put, 4, 1) };
const LARGE_V2_GETS: Load =
    Load { keys: 100, value_bytes: 100_000, ..Load::new(Kind::V2Get, 10, 1) };
const LOCKS: Load = Load { keys: 10_000_000, ..Load::new(Kind::Lock, 100, 10) };
/// The emulated round trip between members.
const RTT: Option<Duration> = Some(Duration::from_millis(1));

const GROUPS: &[(&str, &[Row])] = &[
    ("real", REAL),
    ("kubernetes", KUBERNETES),
    ("saturated", SATURATED),
    ("training", TRAINING),
    ("services", SERVICES),
    ("v2", V2),
    ("faults", FAULTS),
    ("events", EVENTS),
    ("followers", FOLLOWERS),
    ("floods", FLOODS),
    ("paths", PATHS),
    ("large", LARGE),
    ("huge", HUGE),
    ("maintenance", MAINTENANCE),
    ("discovery", DISCOVERY),
    ("proxy", PROXY),
    ("features", FEATURES),
];

/// Three members with mutual TLS and a watcher each.
const REAL: &[Row] = &[
    other("idle", "no requests", |run| typical::measure(run, 0)),
    other("updates-30", "30 gets and updates of 4 KB a second", |run| typical::measure(run, 30)),
    other("updates-100", "100 gets and updates of 4 KB a second", |run| typical::measure(run, 100)),
    other("updates-300", "300 gets and updates of 4 KB a second", |run| typical::measure(run, 300)),
];

/// The same cluster under a real API server, and under a client that imitates a busy one.
const KUBERNETES: &[Row] = &[
    other("kube-apiserver", "50 writes a second through kube-apiserver", kubernetes::measure),
    other(
        "beyond-memory",
        "updates, watchers, lists and a compaction; a quarter of the values fit into memory",
        beyond_memory::measure,
    ),
];

/// Values have 256 B. The numbers are the connections, and the requests in flight on each.
const SATURATED: &[Row] = &[
    row("put", "put", fresh(Kind::Put, 100, 10)),
    row(
        "put-3",
        "put, three members",
        Work::Fresh { members: 3, load: Load::new(Kind::Put, 100, 10) },
    ),
    row("put-latency", "put of a single client", fresh(Kind::Put, 1, 1)),
    row("put-100k", "put of 100 KB", Work::Fresh { members: 1, load: LARGE_PUTS }),
    row("watch-1000", "event for one of 1,000 watchers", fresh(Kind::Watch(1000), 100, 1)),
    row("get", "linearizable get", stored(Kind::Get, 100, 10)),
    row("range-10000", "range of 10,000 keys", stored(Kind::Range(10_000), 4, 1)),
    row("count", "count of all keys", stored(Kind::CountOnly, 1, 1)),
    row("page-500", "first 500 of all keys", stored(Kind::Page(500), 1, 1)),
];

/// Further loads for the profile that `cargo xtask dist` records.
const TRAINING: &[Row] = &[
    row("mixed", "90 % gets, 10 % puts", stored(Kind::Mixed, 100, 10)),
    row("range-1000", "range of 1,000 keys", stored(Kind::Range(1000), 10, 1)),
    row("keys-only", "range of 1,000 keys without values", stored(Kind::KeysOnly(1000), 10, 1)),
    row("put-lease", "put with a lease", fresh(Kind::PutLease, 100, 10)),
    row("txn", "compare and put", fresh(Kind::Txn, 100, 10)),
    row("delete", "delete", fresh(Kind::Delete, 100, 10)),
    row("watch-catch-up", "event from the past", fresh(Kind::CatchUp(10_000), 10, 1)),
    row("keepalive", "lease renewal", fresh(Kind::Keepalive, 100, 10)),
];

const SERVICES: &[Row] = &[
    row("lock", "uncontended lock", Work::Fresh { members: 1, load: LOCKS }),
    row("gateway-put", "put as JSON", fresh(Kind::GatewayPut, 100, 1)),
    other("put-auth", "put with and without auth", |run| features::auth(run, Kind::Put)),
    other("get-auth", "get with and without auth", |run| features::auth(run, Kind::Get)),
];

const V2: &[Row] = &[
    row("v2-set", "set", v2(Kind::V2Set)),
    row("v2-get", "get", v2(Kind::V2Get)),
    row("v2-quorum-get", "get with quorum=true", v2(Kind::V2QuorumGet)),
    row("v2-watch", "event for one of 100 long polls", v2(Kind::V2Watch)),
    row("v2-get-100k", "get of 100 KB", Work::Fresh { members: 1, load: LARGE_V2_GETS }),
    other(
        "v2-directory",
        "sets among 20,000 keys, a restart, and their delete",
        paths::v2::measure,
    ),
];

const FAULTS: &[Row] = &[
    other("failover", "time without a write after the leader is killed", failover::measure),
    other("lost-leases", "leases of 30 s through five leader changes", lost_leases::measure),
];

/// The time from a put until a watcher on a follower has its event.
const EVENTS: &[Row] = &[
    other("events-30", "30 puts a second", |run| events(run, 30, None)),
    other("events-100", "100 puts a second", |run| events(run, 100, None)),
    other("events-300", "300 puts a second", |run| events(run, 300, None)),
    other("events-30-rtt", "30 puts a second, 1 ms round trip", |run| events(run, 30, RTT)),
    other("events-100-rtt", "100 puts a second, 1 ms round trip", |run| events(run, 100, RTT)),
    other("events-300-rtt", "300 puts a second, 1 ms round trip", |run| events(run, 300, RTT)),
];

const FOLLOWERS: &[Row] = &[
    other("stale", "serializable gets that miss a put after 1 ms", followers::stale_reads),
    other("renewal-1200", "renewals while the leader's syncs take 1.2 s", |run| {
        renewals(run, 1200)
    }),
    other("renewal-2000", "renewals while the leader's syncs take 2 s", |run| renewals(run, 2000)),
];

/// A well-behaved client beside a careless one.
const FLOODS: &[Row] = &[
    row("flood-none", "no flood", Work::Flood(Flood::None)),
    row("flood-lists", "200 sorted lists of 20 MB", Work::Flood(Flood::Lists)),
    row("flood-json", "16 such lists as JSON", Work::Flood(Flood::JsonLists)),
    row("flood-txns", "50 such lists in writing transactions", Work::Flood(Flood::TxnLists)),
    row("flood-puts", "600 puts of 1 MB on one connection", Work::Flood(Flood::LargePuts)),
    row("flood-connections", "the same on 600 connections", Work::Flood(Flood::Connections)),
    row("flood-small-puts", "20,000 small puts", Work::Flood(Flood::SmallPuts)),
    row("flood-watches", "a stream that leaks a million watches", Work::Flood(Flood::Watches)),
    row("flood-leases", "5,000 grants of short leases", Work::Flood(Flood::Leases)),
    row("flood-readers", "100 lists that nobody reads", Work::Flood(Flood::StalledReaders)),
    row("flood-senders", "600 puts of 1 MB that stop halfway", Work::Flood(Flood::StalledSenders)),
];

/// For `tcp-proxy`, the other servers must have the command `gateway`.
const PATHS: &[Row] = &[
    other("disk-page", "page of 500 values of 2 KiB on disk", lists::from_disk),
    other("behind-a-list", "get behind a page of 500 values of 4 KiB", lists::behind_a_list),
    other("tcp-proxy", "such pages, and gets, through each `gateway`", lists::tcp_proxy),
    row("put-1m", "put of 1 MB", Work::Fresh { members: 1, load: HUGE_PUTS }),
    other(
        "connections",
        "/metrics and an event of 100 KB, 3,000 connections",
        connections::measure,
    ),
    other("lock-queue", "a lock for each of 100 and of 1,000 waiters", growth::lock_queue),
    other("large-lease", "put of a user, with a lease that has 20,000 keys", growth::large_lease),
    other("small-compaction", "1,000 revisions among --keys keys", growth::small_compaction),
    other("lagging-member", "a member catches up with 4,000 puts of 4 KiB", growth::lagging_member),
];

const LARGE: &[Row] = &[
    other("files", "etcdctl apply, export and diff of --keys keys", files::measure),
    other(
        "history",
        "etcdctl history of --keys / 10 changes, and of a tenth of that",
        history::measure,
    ),
    other("start", "memory and restart after single puts", stored::after_puts),
    other("start-txn", "memory and restart after transactions of 500 puts", stored::after_txns),
    other(
        "update-rate",
        "highest rate of guarded 1 KB updates, p99 under 50 ms",
        update_rate::measure,
    ),
];

/// `--keys` keys of `--value-bytes`. These need free disk space of three times the database.
const HUGE: &[Row] = &[
    other("scale", "pages, hash, backup, a new member, and deleting all keys", scale::measure),
    other("sizing", "etch's maintenance under 500 updates a second", sizing::measure),
];

/// 500 puts a second during other work.
const MAINTENANCE: &[Row] = &[
    other("tail-purge", "puts of 4 KB while the log is purged", maintenance::purge),
    other("tail-compaction", "puts of 4 KB during a compaction", maintenance::compaction),
    other("tail-defragment", "puts of 4 KB during a defragmentation", maintenance::defragmentation),
    other("stall-compaction", "puts during a compaction", stalls::compaction),
    other("stall-snapshot", "puts while a snapshot is saved", stalls::snapshot),
    other("stall-list", "puts while one request lists all keys", stalls::list),
    other("stall-delete", "puts while one request deletes all keys", stalls::delete),
    other("expiry", "puts while 50,000 leases expire, three members", stalls::expiry),
];

const DISCOVERY: &[Row] = &[
    other("dns", "A and SRV queries, 64 at a time", dns::answers),
    other("dns-delay", "from a put until the DNS answer has it", dns::delay),
    other("template-delay", "from a put until the rendered file has it", templates::measure),
];

/// The other servers must have the command `grpc-proxy`.
const PROXY: &[Row] = &[other(
    "proxy-watches",
    "30,000 watches through each gRPC proxy to our member; 200 a second come and go",
    proxy::measure,
)];

/// Only etch runs these.
const FEATURES: &[Row] = &[
    other("authors-300", "updates-300 with and without authors", features::authors),
    other("archive-300", "the same for an archive", |run| features::archive(run, Some(300))),
    other("archive", "put with and without an archive", |run| features::archive(run, None)),
    other("replay", "restore of --keys archived puts", features::replay),
    other("limits", "put with and without 1,000 limits", teams::limits),
    other("limited-flood", "put beside a flood of a limited prefix", teams::limited_flood),
    other("du-history", "du --history of --keys revisions, and puts meanwhile", teams::du_history),
];

const fn row(name: &'static str, title: &'static str, work: Work) -> Row {
    Row { name, title, work }
}

const fn other(name: &'static str, title: &'static str, work: fn(&Run) -> Result<Samples>) -> Row {
    row(name, title, Work::Other(work))
}

const fn fresh(kind: Kind, connections: u64, outstanding: u64) -> Work {
    Work::Fresh { members: 1, load: Load::new(kind, connections, outstanding) }
}

const fn stored(kind: Kind, connections: u64, outstanding: u64) -> Work {
    Work::Stored(Load::new(kind, connections, outstanding))
}

const fn v2(kind: Kind) -> Work {
    Work::Fresh { members: 1, load: Load { keys: 1000, ..Load::new(kind, 100, 1) } }
}

/// Returns each row with the name of its group.
fn all() -> impl Iterator<Item = (&'static str, &'static Row)> {
    GROUPS.iter().flat_map(|(group, rows)| rows.iter().map(|row| (*group, row)))
}

/// Describes the rows for the help text.
pub(super) fn list() -> String {
    all().map(|(group, row)| format!("\n  {group:12} {:18} {}", row.name, row.title)).collect()
}

/// Returns the rows that `--only` names, each once and in the order of this file.
///
/// # Errors
/// If a name is unknown.
pub(super) fn select(options: &Options) -> Result<Vec<&'static Row>> {
    let names: Vec<&str> = options.only.split(',').collect();
    for name in &names {
        let is_known = all().any(|(group, row)| [group, row.name].contains(name));
        ensure!(is_known, "no row or group is named {name:?}: see --help");
    }
    let selected = all().filter(|(group, row)| names.contains(group) || names.contains(&row.name));
    Ok(selected.map(|(_, row)| row).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_of_a_row_selects_only_that_row() {
        for (_, row) in all() {
            let options = Options::parse(&["--only".into(), format!("{0},{0}", row.name)]).unwrap();
            assert_eq!(select(&options).unwrap().len(), 1, "{}", row.name);
        }
    }
}
