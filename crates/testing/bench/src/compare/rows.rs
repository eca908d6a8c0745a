//! The rows of the results table. Each row names the measurement to make, the figure to compare and
//! the required result.
//!
//! Owns:       the names for the option `--only`.
//! Invariants: names are unique. If several rows need the same measurement, it is made only once.
//! Source:     docs/performance.md.

mod features;
mod floods;
mod followers;
mod real;

use std::time::Duration;

use anyhow::{Result, bail};

use super::figures::Figure;
use super::options::Scale;
use super::verdict::Bar;

/// A row of the results table.
#[derive(Clone, Debug)]
pub(super) struct Row {
    /// The name of the row for the option `--only`.
    pub(super) name: &'static str,
    /// The description; `{keys}`, `{leases}` and `{services}` are replaced by their numbers.
    pub(super) title: &'static str,
    /// The figure that is compared.
    pub(super) measure: Figure,
    /// The required result.
    pub(super) bar: Option<Bar>,
    /// The long-term goal.
    pub(super) goal: &'static str,
    /// The measurement that this row needs.
    pub(super) work: Work,
}

/// What is measured for a row of the results table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Work {
    /// Three members with TLS and watchers, and this many updates per second, each after a get.
    Updates(u32),
    /// Three members with TLS that back a kube-apiserver.
    Kubernetes,
    /// Puts during storage maintenance.
    Upkeep(Upkeep),
    /// A load that the load generator runs.
    Load(Load),
    /// Stopping and starting a server that has many keys.
    Start(Amount),
    /// Memory use after many keys were put.
    Loaded(Amount),
    /// Memory use after a restart with many keys and a short log.
    Restarted(Amount),
    /// Reads of a key with many old revisions, and reads of a new key.
    OldRevisions,
    /// Sets through v2 and puts through v3 on the same server.
    BothApis,
    /// A load with and without auth on the same server.
    Auth(Load),
    /// Puts during a compaction of many revisions.
    Compaction,
    /// Puts during the defragmentation after that compaction.
    Defragmentation,
    /// Puts while a snapshot is saved.
    Snapshot,
    /// Puts while this many clients list all keys.
    List(usize),
    /// The latency of puts while one request deletes many other keys.
    Delete,
    /// Many leases that expire together.
    Expiry,
    /// Many leases that are renewed through leader changes.
    LostLeases,
    /// Writes after the leader was killed.
    Failover,
    /// DNS queries, as fast as they are answered.
    DnsAnswers,
    /// The time until a put appears in DNS answers.
    DnsDelay,
    /// The time until a put appears in a template's destination file.
    TemplateDelay,
    /// Our server with and without a feature, at so many updates a second or at saturation.
    Cost(Feature, Option<u32>),
    /// A restore of many entries from the archive.
    Replay,
    /// Three members, as the clients of the followers see them.
    Followers(FollowerLoad),
    /// A well-behaved client while another client floods the server.
    Flood(super::floods::Flood),
    /// The highest rate of guarded updates on many objects.
    Scale,
}

/// What the clients of followers do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FollowerLoad {
    /// They watch a key that is updated `rate` times a second.
    Events { rate: u32, peer_round_trip: Option<Duration> },
    /// They make serializable gets right after puts.
    StaleReads,
    /// They renew a lease while each sync of the leader is delayed.
    Renewals { sync_delay: Duration },
}

/// Something that only our server has, and that can be turned off.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Feature {
    Authors,
    Archive,
}

/// Storage maintenance that a server performs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Upkeep {
    /// It deletes old segments of the log.
    Purge,
    /// It deletes old revisions.
    Compaction,
    /// It rewrites the database after that.
    Defragmentation,
}

/// How many keys a measurement needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Amount {
    /// Many keys: their number is [`Scale::keys`].
    Many,
    /// As many as [`Amount::Many`], but written by large transactions.
    InTransactions,
}

/// The keys in the servers before a load.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Content {
    /// The servers contain only the keys that the load generator itself puts.
    Own,
    /// The servers contain [`Scale::keys`] keys of 64 bytes with values of 256 bytes.
    ManyKeys,
}

/// The options for one load of the generator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Load {
    /// The name of the load, as the option `--load` of `bench load` expects it.
    pub(super) load: &'static str,
    /// The keys in the servers before the load.
    pub(super) content: Content,
    /// The number of members in the cluster.
    pub(super) members: usize,
    /// The number of connections.
    pub(super) connections: u32,
    /// The number of concurrent requests per connection.
    pub(super) outstanding: u32,
    /// The number of keys that the load uses. With [`Content::ManyKeys`], this number is ignored,
    /// and the load uses the existing keys.
    pub(super) keys: u32,
    /// Further options of `bench load`.
    pub(super) extra: &'static [&'static str],
    /// Whether the load needs servers with an enabled v2 API.
    pub(super) v2: bool,
}

/// The rows with a required result.
static BARS: &[Row] = &[
    bar("put", "put 256 B, 100 x 10, 1 member", 0.4, "1/4", load("put", 100, 10)),
    bar(
        "put-3",
        "put 256 B, 100 x 10, 3 members, CPU of all together",
        0.4,
        "1/4",
        Load { members: 3, ..load("put", 100, 10) },
    ),
    bar("get", "linearizable get of 256 B, 100 x 10", 0.4, "1/3.5", many("get", 100, 10)),
    bar(
        "get-serializable",
        "serializable get of 256 B, 100 x 10",
        0.4,
        "1/3.5",
        many("get-serializable", 100, 10),
    ),
    Row {
        name: "get-old",
        title: "get of a key with {keys} old revisions against a fresh key, CPU of our own \
                (instructions: the micro-benchmarks)",
        measure: Figure::OldOverFresh,
        bar: Some(Bar::Own(1.05)),
        goal: "1.05",
        work: Work::OldRevisions,
    },
    bar(
        "range-10000",
        "range of 10,000 keys x 256 B",
        0.25,
        "1/8",
        Load { extra: &["--limit", "10000"], ..many("range", 4, 1) },
    ),
    bar("count", "count-only over {keys} keys", 0.02, "1/200", many("count-only", 1, 1)),
    bar(
        "page-500",
        "first page of 500 of {keys} keys",
        0.02,
        "1/200",
        Load { extra: &["--limit", "500"], ..many("page", 1, 1) },
    ),
    bar(
        "watch-1000",
        "watch fan-out, 1 key to 1,000 watchers, per delivered event",
        0.4,
        "1/4",
        Load { extra: &["--watchers", "1000"], ..load("watch-one", 100, 1) },
    ),
    Row {
        name: "put-latency",
        title: "one-connection put of 256 B: median latency",
        measure: Figure::P50Ms,
        bar: Some(Bar::Ratio(1.0)),
        goal: "fdatasync + 80 us",
        work: Work::Load(load("put", 1, 1)),
    },
    Row {
        name: "put-tail",
        title: "one-connection put of 256 B: p99 against the own median",
        measure: Figure::P99OverP50,
        bar: Some(Bar::Own(4.0)),
        goal: "own <= 3",
        work: Work::Load(load("put", 1, 1)),
    },
    Row {
        name: "start",
        title: "restart with {keys} keys (64 B + 256 B) to the first linearizable answer, all cores",
        measure: Figure::StartS,
        bar: Some(Bar::Ratio(0.2)),
        goal: "1/20",
        work: Work::Start(Amount::Many),
    },
    Row {
        name: "memory-loaded",
        title: "RSS after {keys} keys (64 B + 256 B) were put and {idle} s of rest",
        measure: Figure::RssMib,
        bar: Some(Bar::Ratio(0.45)),
        goal: "0.35",
        work: Work::Loaded(Amount::Many),
    },
    Row {
        name: "memory-restarted",
        title: "RSS after a restart with {keys} keys on a compacted log and {idle} s of rest",
        measure: Figure::RssMib,
        bar: Some(Bar::Ratio(0.75)),
        goal: "0.50",
        work: Work::Restarted(Amount::Many),
    },
    Row {
        name: "stall-compaction",
        title: "longest write stall while {keys} revisions are compacted, 500 put/s",
        measure: Figure::MaxMs,
        bar: Some(Bar::Ratio(1.0 / 3.0)),
        goal: "p99.9 <= 20 ms",
        work: Work::Compaction,
    },
    Row {
        name: "stall-snapshot",
        title: "longest write stall while a snapshot of {keys} revisions is saved, 500 put/s",
        measure: Figure::MaxMs,
        bar: Some(Bar::Ratio(1.0 / 3.0)),
        goal: "p99.9 <= 20 ms",
        work: Work::Snapshot,
    },
    Row {
        name: "failover",
        title: "kill -9 of the leader of 3, default time-outs: no acknowledged write for",
        measure: Figure::GapMs,
        bar: Some(Bar::Ratio(1.0)),
        goal: "1/2",
        work: Work::Failover,
    },
];

/// Rows without a required result, for further loads of the v3 API.
static LOADS: &[Row] = &[
    Row {
        name: "stall-defragment",
        title: "longest write stall during a defragmentation after {keys} revisions, 500 put/s",
        measure: Figure::MaxMs,
        bar: None,
        goal: "p99.9 <= 20 ms",
        work: Work::Defragmentation,
    },
    Row {
        name: "stall-list",
        title: "longest write stall while one request lists {keys} keys, 500 put/s",
        measure: Figure::MaxMs,
        bar: None,
        goal: "p99.9 <= 20 ms",
        work: Work::List(1),
    },
    Row {
        name: "stall-list-8",
        title: "longest write stall while eight requests list {keys} keys each, 500 put/s",
        measure: Figure::MaxMs,
        bar: None,
        goal: "p99.9 <= 20 ms",
        work: Work::List(8),
    },
    Row {
        name: "stall-delete",
        title: "longest write stall while one request deletes {keys} keys, 500 put/s",
        measure: Figure::MaxMs,
        bar: None,
        goal: "p99.9 <= 20 ms",
        work: Work::Delete,
    },
    Row {
        name: "expiry",
        title: "50,000 leases end within one second, 3 members, 500 put/s: all are gone after",
        measure: Figure::LateS,
        bar: None,
        goal: "2 s",
        work: Work::Expiry,
    },
    plain(
        "put-100k",
        "put 100 KB, 10 x 4",
        Load { keys: 1000, extra: &["--value-bytes", "100000"], ..load("put", 10, 4) },
    ),
    plain("put-lease", "put 256 B with a lease, 100 x 10", load("put-lease", 100, 10)),
    plain("txn", "compare-and-put of 256 B, 100 x 10", load("txn", 100, 10)),
    plain("delete", "delete, 100 x 10", load("delete", 100, 10)),
    plain("mixed", "90 % linearizable get, 10 % put, 100 x 10", many("mixed", 100, 10)),
    plain(
        "range-100",
        "range of 100 keys x 256 B",
        Load { extra: &["--limit", "100"], ..many("range", 10, 4) },
    ),
    plain(
        "range-1000",
        "range of 1,000 keys x 256 B",
        Load { extra: &["--limit", "1000"], ..many("range", 10, 1) },
    ),
    plain(
        "keys-only",
        "range of 1,000 keys, keys only",
        Load { extra: &["--limit", "1000"], ..many("keys-only", 10, 1) },
    ),
    plain(
        "watch-many",
        "watch fan-out, 1,000 keys to 1,000 watchers, per delivered event",
        Load { extra: &["--watchers", "1000"], ..load("watch-many", 100, 1) },
    ),
    plain("watch-catch-up", "watchers that start in the past", load("watch-catch-up", 10, 1)),
    plain("keepalive", "lease keepalive, 100 x 10", load("keepalive", 100, 10)),
];

/// Rows for leases that are renewed in time.
static LEASES: &[Row] = &[Row {
    name: "lost-leases",
    title: "{leases} leases of 30 s on ten streams, five leader changes: leases lost",
    measure: Figure::LostLeases,
    bar: Some(Bar::Own(0.0)),
    goal: "0",
    work: Work::LostLeases,
}];

/// Rows for auth, locks and the JSON gateway.
static SERVICES: &[Row] = &[
    auth("put-auth", "put with auth against one without, CPU of our own", "put"),
    auth("get-auth", "linearizable get with auth against one without, CPU of our own", "get"),
    bar(
        "lock",
        "lock that is free, 100 x 10",
        0.5,
        "1/4",
        Load { keys: 10_000_000, ..load("lock", 100, 10) },
    ),
    bar("gateway-put", "put 256 B as JSON, 100 x 1", 0.5, "1/4", load("gateway-put", 100, 1)),
];

/// Rows for loads of the v2 API.
static V2: &[Row] = &[
    bar("v2-set", "v2 set of 256 B, 100 x 1", 0.5, "1/4", v2("v2-set")),
    bar("v2-get", "v2 get of 256 B, 100 x 1", 0.5, "1/4", v2("v2-get")),
    bar("v2-quorum-get", "v2 get with quorum=true, 100 x 1", 0.5, "1/4", v2("v2-quorum-get")),
    bar("v2-watch", "v2 watch fan-out, 100 long polls, per event", 0.5, "1/4", v2("v2-watch")),
    Row {
        name: "v2-set-put",
        title: "v2 set against v3 put of 256 B, 100 x 1 each, CPU of our own",
        measure: Figure::V2OverV3,
        bar: Some(Bar::Own(1.25)),
        goal: "1",
        work: Work::BothApis,
    },
];

/// Rows for service discovery.
static DISCOVERY: &[Row] = &[
    Row {
        name: "dns",
        title: "DNS answer, A and SRV of {services} services x 3 instances, 64 at a time",
        measure: Figure::ServerCpuUs,
        bar: Some(Bar::Ratio(0.1)),
        goal: "1/10",
        work: Work::DnsAnswers,
    },
    Row {
        name: "dns-rate",
        title: "DNS answers a second from one core, with the load of the row dns",
        measure: Figure::RequestsPerSecond,
        bar: Some(Bar::AtLeast(50_000.0)),
        goal: "50,000",
        work: Work::DnsAnswers,
    },
    Row {
        name: "dns-delay",
        title: "from sending a put until the DNS answer has it, {services} services x 3 instances",
        measure: Figure::P99Ms,
        bar: Some(Bar::Own(10.0)),
        goal: "10 ms",
        work: Work::DnsDelay,
    },
    Row {
        name: "template-delay",
        title: "from sending a put until the file of a template has it, beside {services} others",
        measure: Figure::P99Ms,
        bar: Some(Bar::Own(100.0)),
        goal: "100 ms",
        work: Work::TemplateDelay,
    },
];

pub(super) const fn load(load: &'static str, connections: u32, outstanding: u32) -> Load {
    let content = Content::Own;
    Load {
        load,
        content,
        members: 1,
        connections,
        outstanding,
        keys: 100_000,
        extra: &[],
        v2: false,
    }
}

const fn many(name: &'static str, connections: u32, outstanding: u32) -> Load {
    Load { content: Content::ManyKeys, ..load(name, connections, outstanding) }
}

/// Returns the options for a load of the v2 API. The load has one concurrent request per
/// connection, because it uses HTTP/1.1.
pub(super) const fn v2(name: &'static str) -> Load {
    Load { v2: true, keys: 1000, ..load(name, 100, 1) }
}

const fn bar(
    name: &'static str,
    title: &'static str,
    ratio: f64,
    goal: &'static str,
    load: Load,
) -> Row {
    let (bar, work) = (Some(Bar::Ratio(ratio)), Work::Load(load));
    Row { name, title, measure: Figure::ServerCpuUs, bar, goal, work }
}

const fn auth(name: &'static str, title: &'static str, kind: &'static str) -> Row {
    let (bar, work) = (Some(Bar::Own(1.1)), Work::Auth(load(kind, 100, 10)));
    Row { name, title, measure: Figure::AuthOverOpen, bar, goal: "1", work }
}

const fn plain(name: &'static str, title: &'static str, load: Load) -> Row {
    let (measure, work) = (Figure::ServerCpuUs, Work::Load(load));
    Row { name, title, measure, bar: None, goal: "", work }
}

/// The groups for the option `--only`, in the order of the table.
static GROUPS: &[(&str, &[Row])] = &[
    ("real", real::UPDATES),
    ("kubernetes", real::KUBERNETES),
    ("transactions", real::TRANSACTIONS),
    ("upkeep", real::UPKEEP),
    ("bars", BARS),
    ("events", followers::EVENTS),
    ("stale", followers::STALE),
    ("renewals", followers::RENEWALS),
    ("leases", LEASES),
    ("floods", floods::FLOODS),
    ("scale", floods::SCALE),
    ("loads", LOADS),
    ("services", SERVICES),
    ("v2", V2),
    ("discovery", DISCOVERY),
    ("features", features::FEATURES),
];

/// The number of groups, from the first on, that are measured if none is named.
const DEFAULT_GROUPS: usize = 5;

/// Returns all rows of the results table.
pub(super) fn all() -> Vec<&'static Row> {
    GROUPS.iter().flat_map(|(_, rows)| *rows).collect()
}

/// Returns the rows with these names or in these groups, each once and in the order of the table.
/// If there are no names, returns the default groups.
///
/// # Errors
/// If a name is unknown.
pub(super) fn select(names: &[String]) -> Result<Vec<&'static Row>> {
    if names.is_empty() {
        return Ok(GROUPS[..DEFAULT_GROUPS].iter().flat_map(|(_, rows)| *rows).collect());
    }
    let mut wanted: Vec<&str> = Vec::new();
    for name in names {
        let before = wanted.len();
        for (group, rows) in GROUPS {
            let named = rows.iter().filter(|row| ["all", group, row.name].contains(&name.as_str()));
            wanted.extend(named.map(|row| row.name));
        }
        if wanted.len() == before {
            bail!("no row is named {name:?} (--list prints them)");
        }
    }
    Ok(all().into_iter().filter(|row| wanted.contains(&row.name)).collect())
}

impl Row {
    /// Returns the row for a comparison with another etch: ours may be at most 5 % worse. The rows
    /// for DNS (where CoreDNS answers for every baseline), feature costs, replay, lost leases and
    /// stale reads keep their own requirements.
    pub(super) fn against_etch(&self) -> Self {
        let stays = matches!(
            self.work,
            Work::DnsAnswers
                | Work::DnsDelay
                | Work::Cost(..)
                | Work::Replay
                | Work::LostLeases
                | Work::Followers(FollowerLoad::StaleReads)
        );
        if stays { self.clone() } else { Self { bar: Some(Bar::Ratio(1.05)), goal: "", ..*self } }
    }

    /// Returns the description of the row. It includes the numbers of keys in this run.
    pub(super) fn title(&self, scale: &Scale) -> String {
        self.title
            .replace("{keys}", &thousands(scale.keys))
            .replace("{leases}", &thousands(scale.leases()))
            .replace("{services}", &thousands(scale.services().into()))
            .replace("{idle}", &scale.idle_s.to_string())
    }
}

/// Formats a count as `1M`, `100k` or the plain number.
fn thousands(count: u64) -> String {
    match count {
        count if count >= 1_000_000 && count % 1_000_000 == 0 => format!("{}M", count / 1_000_000),
        count if count >= 1000 && count % 1000 == 0 => format!("{}k", count / 1000),
        count => count.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn names_are_unique_and_differ_from_groups() {
        let names: BTreeSet<&str> = all().iter().map(|row| row.name).collect();
        assert_eq!(names.len(), all().len());
        assert!(GROUPS.iter().all(|(group, _)| !names.contains(group)) && !names.contains("all"));
    }

    #[test]
    fn every_required_result_has_a_row() {
        assert_eq!(BARS.len(), 17);
        assert!(BARS.iter().all(|row| row.bar.is_some() && !row.goal.is_empty()));
    }

    #[test]
    fn selections_keep_the_order_of_the_table() {
        let names = |words: &[&str]| -> Vec<&str> {
            let words: Vec<String> = words.iter().map(|word| (*word).to_owned()).collect();
            select(&words).unwrap().iter().map(|row| row.name).collect()
        };
        assert_eq!(names(&["get", "put", "get"]), ["put", "get"]);
        assert_eq!(names(&[]), names(&["bars", "real", "kubernetes", "transactions", "upkeep"]));
        assert_eq!(names(&["all"]).len(), all().len());
        assert!(select(&["nothing".to_owned()]).is_err());
    }

    #[test]
    fn numbers_of_keys() {
        assert_eq!([1_000_000, 100_000, 1500].map(thousands), ["1M", "100k", "1500"]);
    }
}
